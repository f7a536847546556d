//! The operator with its real, restricted credentials, against a real control plane.
//!
//! Most tests share one control plane and one operator, and use unique names. Tests that break something have a control plane of
//! their own.

#![allow(clippy::expect_used, clippy::panic, clippy::unwrap_used, reason = "a helper of a test fails the test")]

mod announcements;
mod applicant;
mod author;
mod canary;
mod cluster;
mod contention;
mod enrollment;
mod extremes;
mod grants;
mod life;
mod machine;
mod nats;
mod nix;
mod node_labels;
mod obstacles;
mod outages;
mod people;
mod placement;
mod pod;
mod program;
mod readiness;
mod refusal;
mod released;
mod rights;
mod sharing;
mod takeover;
mod unlisted;
mod unreadable;
