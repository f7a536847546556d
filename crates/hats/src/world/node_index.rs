//! Indexes of the nodes.

use std::time::Duration;

use imbl::OrdSet;

use super::id::{Id, Name};
use super::node::NodeView;
use crate::placement::node_groups::{NodeGroups, Slot};
use crate::placement::reasons::Reasons;
use crate::requirements::Evaluator;

/// Finds nodes by what they offer, by the hats that they are stopping, and by the end of their Leases.
#[derive(Clone, Debug, Default)]
pub(crate) struct NodeIndex {
    pub groups: NodeGroups,
    pub reasons: Reasons,
    /// Bindings that a node is stopping, and the node.
    pub(super) stopping: OrdSet<(Id, Name)>,
    /// When each node stops being ready, on the steady clock.
    pub(super) ready_until: OrdSet<(Duration, Name)>,
}

/// The entries of a node in these indexes.
pub(super) struct NodeEntries {
    slot: Option<Slot>,
    stopping: Vec<Id>,
}

impl NodeEntries {
    pub fn of(node: &NodeView) -> Self {
        Self { slot: Slot::of(node), stopping: node.stopping().map(|(id, _)| id.clone()).collect() }
    }
}

impl NodeIndex {
    /// Updates the entries of a node. `before` is `None` for a new node.
    pub(super) fn update(&mut self, evaluator: &Evaluator, name: &Name, before: Option<NodeEntries>, node: &NodeView) {
        let (slot, stopping) = before.map_or_else(Default::default, |before| (before.slot, before.stopping));
        self.reasons.invalidate(name);
        self.groups.update(evaluator, name, slot, node);
        for id in stopping.into_iter().filter(|id| !node.stopping().any(|(other, _)| other == id)) {
            self.stopping.remove(&(id, name.clone()));
        }
        self.stopping.extend(node.stopping().map(|(id, _)| (id.clone(), name.clone())));
    }

    /// The nodes whose Leases ran out between two times of the steady clock.
    pub(super) fn silent_between(&self, from: Duration, to: Duration) -> impl Iterator<Item = &Name> {
        let since = self.ready_until.range((from, Name::default())..);
        since.take_while(move |(until, _)| *until <= to).map(|(_, name)| name)
    }
}
