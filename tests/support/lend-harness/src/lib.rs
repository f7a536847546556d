//! Lending with its real parts, for the tests and the benchmark.

#![allow(clippy::missing_panics_doc, clippy::unwrap_used, reason = "a helper of a test fails the test")]

mod computer;
mod queue;

pub use computer::Computer;
pub use queue::Queue;
