//! What nodes report about hats that were taken off them. No other change of a node affects such a binding.

use hatrack_api::cluster_node::HatAssignment;
use hatrack_api::health::Problem;

use super::{Id, Name, NodeView, UidTask, World};

/// The bindings that a node reports as `Stopping`, each with its message.
#[derive(Default, PartialEq)]
pub(super) struct StopReports(Vec<(Id, String)>);

impl StopReports {
    pub fn of(node: &NodeView) -> Self {
        let reports = node.worn().iter().filter_map(|report| Some((&report.binding, Problem::of_ended(report)?)));
        let reports = reports.map(|(uid, problem)| (Id::from(uid.as_str()), problem.message.to_owned()));
        Self(reports.filter(|(id, _)| node.stopping().any(|(stopping, _)| stopping == id)).collect())
    }
}

impl World {
    /// The nodes that are stopping a binding.
    pub(crate) fn stopping_nodes<'a>(&'a self, id: &'a Id) -> impl Iterator<Item = &'a str> {
        let from = self.node_index.stopping.range((id.clone(), Name::default())..);
        from.take_while(move |(stopping, _)| stopping == id).map(|(_, node)| &**node)
    }

    /// The entries of all hats that nodes are stopping.
    pub(crate) fn stopping_hats(&self) -> impl Iterator<Item = &HatAssignment> {
        self.node_index.stopping.iter().filter_map(|(id, node)| self.node(node)?.assignment(id))
    }

    /// Queues the work that updates the health of the bindings, whether they wait again or have ended.
    pub(super) fn invalidate_health(&mut self, before: &StopReports, after: &StopReports) {
        if before == after {
            return;
        }
        for (id, _) in before.0.iter().chain(&after.0) {
            self.invalidate_binding(id);
            self.work.add_uid(UidTask::Remove, id);
        }
    }
}
