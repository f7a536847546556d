//! What `hatrack-fleet` works on, for tests and the benchmark. Functions panic, and so fail the test, when something goes wrong.

#![allow(clippy::unwrap_used, clippy::panic, clippy::missing_panics_doc, reason = "a helper of a test fails the test")]

mod deployer;
mod lan;
mod rack;
mod run;

pub use deployer::Deployer;
pub use lan::Lan;
pub use rack::Rack;
pub use run::Run;
