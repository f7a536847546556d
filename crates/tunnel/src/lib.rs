//! Brings the phones of a hat to another computer.
//!
//! ```text
//!   adb, Gradle ──> proxy ──> ssh ═══ sshd ──> gate ──> adb server ──> phones
//!   `hatrack` on the wearer's computer │        └── reads the agent's file of the binding (access)
//! ```
//!
//! Each connection of an adb client becomes a session of one ssh connection, and each session has a gate process of its own.

pub mod access;
pub mod gate;
pub mod key;
pub mod proxy;
pub mod request;
pub mod ssh;
mod wire;

/// The user as whom wearers log in.
pub const USER: &str = "hatrack-gate";
