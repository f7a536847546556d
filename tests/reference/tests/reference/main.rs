//! The pages that need no program, the links of the manual, and the tests of the generator.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod commands;
mod configuration;
mod links;
mod metrics;
mod pages;
mod reasons;
mod resources;
mod staleness;
