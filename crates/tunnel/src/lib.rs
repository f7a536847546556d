//! Brings the phones of a hat to another computer.
//!
//! ```text
//!   adb, Gradle ──> proxy ──> ssh ═══ sshd ──> gate ──> adb server ──> phones
//!   `hatrack` on the wearer's computer │        └── reads the agent's file of the binding (access)
//! ```
//!
//! Each connection of an adb client becomes a session of one ssh connection, and each session has a gate process of its own. Short
//! questions share a session.
//!
//! For `adb reverse`, one session has the phone's listener and reports its connections. The proxy takes each with a further session.
//!
//! `client`, `forced_command` and `relay` know nothing of adb. They also carry the port of a hat to a peer.

pub mod access;
pub mod client;
pub mod forced_command;
#[cfg(target_os = "linux")]
pub mod gate;
pub mod key;
pub mod proxy;
pub mod relay;
pub mod request;
mod reverse;
pub mod ssh;

/// The user as whom wearers log in.
pub const USER: &str = "hatrack-gate";
