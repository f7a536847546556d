//! The pages that need no program, and the tests of the generator.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod commands;
mod configuration;
mod metrics;
mod pages;
mod reasons;
mod resources;
mod staleness;
