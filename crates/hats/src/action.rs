//! The actions that a decision asks for.

use std::sync::Arc;

use hatrack_api::HatSwap;
use hatrack_api::cluster_node::HatAssignment;
use hatrack_api::hat::HatStatus;
use hatrack_api::hat_binding::HatBindingStatus;
use hatrack_api::hat_policy::HatPolicyStatus;

use crate::moment::Moment;
pub use crate::record::{record_name, throttled_name};
pub use crate::types::Uid;
use crate::types::{Grant, Scope};
use crate::world::Outlook;

/// The result of a decision.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Plan {
    /// To be carried out in this order. If one fails, drop the rest, observe the world and decide again.
    pub actions: Vec<Action>,
    /// When to decide again if nothing changes until then. After a step of the wall clock, decide at once.
    pub wake_at: Option<Moment>,
    /// How many items of the work queue the decision processed.
    pub questions: usize,
    /// For [`World::conclude`](crate::World::conclude), after all actions are done. If an action is skipped that no other one depends on, pass it
    /// to [`World::leave_open`](crate::World::leave_open).
    pub outlook: Outlook,
}

/// One idempotent write.
#[derive(Clone, Debug, PartialEq)]
pub enum Action {
    /// Add the finalizer [`hatrack_api::hat_binding::FINALIZER`], so that the end of the binding is recorded.
    Finalize { binding: Uid },
    /// Create a record. "Already exists" means that another operator has recorded this transition: observe its record, drop the rest of the plan
    /// and decide again. That decision completes the transition as recorded.
    Record(Arc<HatSwap>),
    /// Write the status of a binding, with the resourceVersion that was observed or that the last write of this plan returned.
    SetStatus {
        binding: Uid,
        /// The whole status.
        status: Box<HatBindingStatus>,
    },
    /// Remove the finalizer, after the end is recorded and the authority withdrawn.
    Unfinalize { binding: Uid },
    /// Delete a binding that ended `ttlSecondsAfterEnd` ago, or whose heartbeat has stopped. One with a heartbeat must be unchanged.
    Delete { binding: Uid },
    /// Set `leaseTransitions` in the Lease of a silent node. The node stops every hat before it renews again.
    Fence {
        node: String,
        /// The new value.
        transitions: i32,
    },
    /// Write `status.hats` of a ClusterNode.
    Assign {
        node: String,
        /// The whole list.
        hats: Arc<[HatAssignment]>,
    },
    /// Create or update the role of a wearer's service account.
    Grant(Box<Grant>),
    /// Delete such a role.
    Withdraw { binding: Uid, scope: Scope },
    SetHatStatus {
        hat: String,
        /// The whole status.
        status: Box<HatStatus>,
    },
    SetPolicyStatus {
        /// The whole status.
        status: Box<HatPolicyStatus>,
    },
    /// Delete a record that is older than `swapRetentionDays` and that no rule needs.
    Collect {
        /// Name of the record.
        swap: String,
    },
}
