//! The rules of operations, which repair a machine from outside Kubernetes. No I/O and no clock: both are arguments.
//!
//! ```text
//!   requester ──request──> keeper ──order──> applier ──> hatrack-op-NAME@ARGUMENT.service
//!                          person ──order──────┘└──journal──> ledger
//! ```

mod admission;
pub mod applier;
pub mod config;
mod deprecated;
pub mod journal;
pub mod key;
pub mod ledger;
pub mod line;
pub mod policy;
pub mod protocol;
pub mod redact;
pub mod refusal;
pub mod ssh_wire;
pub mod token;
pub mod validated;

#[allow(deprecated, reason = "released names")]
pub use deprecated::values;
