//! Shared by agent, operator and command line. This crate does not depend on Kubernetes.

pub mod backoff;
pub mod clock;
pub mod config;
pub mod endpoints;
pub mod log;
mod period;
pub mod program;
pub mod systemd;
pub mod text;
pub mod untrusted;

pub use period::Period;
