//! Shared by the programs. This crate does not depend on Kubernetes.

pub mod backoff;
pub mod clock;
pub mod config;
mod deprecated;
pub mod endpoints;
pub mod error;
pub mod file;
pub mod log;
pub mod lookalike;
mod period;
pub mod program;
pub mod systemd;
pub mod text;
pub mod untrusted;

#[allow(deprecated, reason = "released names")]
pub use deprecated::{manager, pages};
pub use period::{Period, seconds};
