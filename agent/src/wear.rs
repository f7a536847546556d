//! Wears the hats in `status.hats` of this machine's ClusterNode.
//!
//! ```text
//!   ClusterNode, Lease, time ──> planner ──> records ──> targets ──> systemd: hat@<hat>.target
//!                                               │           ▲
//!                  files for the hat's services <┘           └── states of its units
//! ```
//!
//! | module | job |
//! |---|---|
//! | [`wearer`] | the loop: runs the others when something changes |
//! | [`planner`] | decides for each binding whether it is worn now ([`desired`]), and updates its record |
//! | [`record`] | what the agent has started, saved before it is done |
//! | [`targets`] | starts and stops the targets ([`target`]) over D-Bus ([`systemd`], [`unit_signals`]) |
//! | [`service_files`] | the files that the services of hats read ([`files`]) |
//! | [`holds`] | keeps a hat from counting as stopped while its tunnel is open or its container runs |
//! | [`claims`] | tells the [clean-up](crate::cleanup) which phones are in use |
//! | [`report`] | `status.worn`, with commands for people ([`manager`]) |
//!
//! Each pass compares everything, so a lost signal or a restart loses nothing.
//!
//! Hats keep running when the agent ends: an update of the agent must not stop them, and at a shutdown systemd stops
//! the targets.

mod claims;
mod desired;
mod files;
mod holds;
mod manager;
mod planner;
mod problems;
mod record;
mod report;
mod service_files;
mod systemd;
mod target;
mod targets;
mod unit_signals;
pub mod wearer;
mod wearer_id;

use hatrack_api::cluster_node::WornHat;

/// What the agent wears.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct WearStatus {
    /// `status.worn`; `None` until the assigned hats are known.
    pub worn: Option<Vec<WornHat>>,
    /// The `leaseTransitions` under which all running hats were started. The Lease may be renewed with this value.
    pub cleared_fence: Option<i32>,
}
