//! Tests of the rules. Each rule has a case that it holds and one that it admits.

#![allow(
    clippy::unwrap_used,
    clippy::needless_pass_by_value,
    reason = "a test fails by panicking; JSON is written in place"
)]

mod authority;
mod endings;
mod floods;
mod gangs;
mod health;
mod heartbeats;
mod life;
mod named_node;
mod own_needs;
mod people;
mod phones;
mod places;
mod probation;
mod reasons;
mod record_cache;
mod resources;
mod shares;
mod sharing;
mod stage;
mod succession;
mod throttles;
mod umwelts;
mod unreadable;
mod unused;
