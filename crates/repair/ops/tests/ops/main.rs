//! The rules of operations.

#![allow(clippy::panic, clippy::unwrap_used, reason = "a helper of a test fails the test")]

mod deprecated;
mod guards;
mod machine;
mod policy;
mod redaction;
mod released;
mod simulation;
mod tokens;
