//! What hats take of a node, and what that leaves.

use std::borrow::Cow;

use hatrack_api::cluster_node::HatAssignment;
use hatrack_api::resources::Resources;
use hatrack_api::{ClusterNode, HatBindingStatus, quantity};
use jiff::Timestamp;

use crate::moment::seconds_after;

/// Seconds after which a hat that has not stopped counts as stuck. It is far above the stop timeout, so that a slow node keeps its reservation.
pub const STUCK_AFTER: i64 = 300;

/// What one hat takes of a node, and until when.
#[derive(Clone, Debug)]
pub(crate) struct Usage {
    pub devices: Vec<String>,
    /// The bytes that it has of each. `None` if it has them alone.
    pub share: Option<i64>,
    /// `None` unless it is a run.
    pub resources: Option<Resources>,
    /// `None` if no end is in sight.
    pub ends: Option<Timestamp>,
}

impl Usage {
    pub fn of(status: &HatBindingStatus) -> Self {
        let ends = status.expires_at.as_ref().map(|ends| ends.0);

        Self {
            devices: status.devices.clone(),
            share: status.share.map(|share| share.bytes),
            resources: status.resources,
            ends,
        }
    }

    /// Whether two statuses have the same usage.
    pub fn is_same(one: &HatBindingStatus, other: &HatBindingStatus) -> bool {
        (&one.devices, one.share, one.resources, &one.expires_at)
            == (&other.devices, other.share, other.resources, &other.expires_at)
    }

    /// A hat that is stopping ends now, unless it is stuck.
    pub fn of_stopping(hat: &HatAssignment, now: Timestamp) -> Self {
        let ends = stuck_at(hat).is_none_or(|stuck| now < stuck).then_some(now);

        Self { devices: hat.devices.clone(), share: hat.share.map(|share| share.bytes), resources: hat.resources, ends }
    }
}

/// When a hat that is stopping begins to count as stuck.
pub(crate) fn stuck_at(hat: &HatAssignment) -> Option<Timestamp> {
    hat.stopping_since.as_ref().map(|since| seconds_after(since.0, STUCK_AFTER))
}

/// What a node has for another hat.
#[derive(Clone, Debug)]
pub(crate) struct Room<'a> {
    /// Indexes of devices, in the order of allocation.
    pub devices: Cow<'a, [usize]>,
    /// The cards that have only shares.
    pub shared: Cow<'a, [SharedCard]>,
    pub resources: Resources,
    pub when: When,
}

/// A card on which another share may fit.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SharedCard {
    /// Among the devices of its node.
    pub index: usize,
    /// The bytes of its memory that no share has.
    pub left: u128,
}

/// The time at which a node has some room.
#[derive(Clone, Copy, Debug)]
pub(crate) enum When {
    Now,
    /// If each hat ends with its term.
    At(Timestamp),
    /// If no hat were worn anywhere.
    Idle,
}

/// The cores and memory that all runs on a node have together. An amount that the node does not report is left to kube-scheduler.
pub(crate) fn allocatable(node: &ClusterNode) -> Resources {
    let system = node.status.as_ref().and_then(|status| status.system.as_ref());
    let millicores = system.map(|system| i64::from(system.cpu.threads) * 1000);
    let memory = system.and_then(|system| quantity::to_whole(system.memory.as_ref()?)?.try_into().ok());

    let percent = node.status.as_ref().and_then(|status| status.reserved_cpu_percent).unwrap_or(0);
    let reserved = node.spec.reserved.clone().unwrap_or_default();
    let reserved = reserved.resources(millicores.unwrap_or(0) / 100 * i64::from(percent));

    Resources::new(millicores.unwrap_or(i64::MAX), memory.unwrap_or(i64::MAX)).minus(reserved)
}
