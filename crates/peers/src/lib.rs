//! Lends hats to other clusters. Only the lender has state.
//!
//! ```text
//!   client ──> ssh ═══════ sshd ──> gate ──> the hat's service, on its node
//!               │            │       │ asks
//!   `hatrack borrow` (login) └─ `hatrack peer serve` (lender) ──> API server
//! ```
//!
//! Each call and each TCP connection is a session of one ssh login, with a gate process of its own. sshd forwards no ports, because an old login
//! would then reach the service of the next wearer.
//!
//! This crate is a part of the command line. Its items are not a stable interface.

pub mod account;
pub mod gate;
pub mod lender;
pub mod login;
pub mod protocol;
