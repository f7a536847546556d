//! Formats the problems of hats on their nodes.

use std::collections::{BTreeMap, BTreeSet};

use hatrack_api::cluster_node::{HatAssignment, WornHat, WornState, condition};
use hatrack_api::health::{CONDITION, Problem, Reason};
use hatrack_api::{ClusterNode, HatBinding};
use hatrack_hats::health;
use kube::ResourceExt;

/// A problem of a hat: its reason, and a message that names the node.
pub type Trouble = (Reason, String);

/// The problem that the operator has written into a binding.
pub fn of_binding(binding: &HatBinding) -> Option<Trouble> {
    let found = binding.status.as_ref()?.conditions.iter().find(|found| found.type_ == CONDITION)?;
    Some((Reason::named(&found.reason)?, found.message.clone()))
}

/// The hats of a node that have a problem, by its own report. Without an operator, as in a folder, a node is not known to be silent.
pub fn of_node(node: &ClusterNode) -> Vec<(&HatAssignment, Problem<'_>)> {
    let Some(status) = &node.status else { return Vec::new() };
    let mut conditions = status.conditions.iter().flatten();
    let is_ready = !conditions.any(|found| found.type_ == condition::READY && found.status != "True");
    let (assigned, reports) = (status.hats.as_deref().unwrap_or_default(), status.worn.as_deref().unwrap_or_default());
    health::problems(assigned, reports, is_ready).collect()
}

/// What a node reports about its hats, the worst first: `trainer is Failed: …`. The silence of a node is a problem of the node.
pub fn reported(node: &ClusterNode) -> Vec<String> {
    let found = of_node(node).into_iter().filter(|(_, problem)| problem.reason != Reason::NodeSilent);
    let distinct: BTreeSet<_> = found.map(|(hat, problem)| (problem.reason, &hat.name, problem.message)).collect();
    let of_assigned = distinct.into_iter().map(|(reason, hat, message)| format!("{hat} is {reason}: {message}"));

    let of_unassigned = unassigned(node).map(|worn| {
        let cause = Problem::of_ended(worn).map(|problem| format!(": {}", problem.message));
        format!("no new hats until it has stopped that of binding {}{}", worn.binding, cause.unwrap_or_default())
    });
    of_assigned.chain(of_unassigned).collect()
}

/// The hats that a node still runs although it no longer has them, as after it was lost. It gets no new hats until it has stopped them.
pub fn unassigned(node: &ClusterNode) -> impl Iterator<Item = &WornHat> {
    node.status.iter().flat_map(|status| {
        let is_assigned = |worn: &WornHat| status.hats.iter().flatten().any(|hat| hat.binding == worn.binding);

        status.worn.iter().flatten().filter(move |worn| worn.state != WornState::Stopped && !is_assigned(worn))
    })
}

/// The problems by hat, also of bindings that are gone. Bindings speak for nodes that are not listed.
pub fn by_hat<'a>(nodes: &'a [ClusterNode], bindings: &'a [HatBinding]) -> BTreeMap<&'a str, BTreeSet<Trouble>> {
    let mut found: BTreeMap<&str, BTreeSet<Trouble>> = BTreeMap::new();
    for node in nodes {
        for (hat, problem) in of_node(node) {
            found.entry(&hat.name).or_default().insert((problem.reason, health::message(problem, &node.name_any())));
        }
    }
    let assigned = nodes.iter().filter_map(|node| node.status.as_ref()?.hats.as_ref()).flatten();
    let assigned: BTreeSet<&str> = assigned.map(|hat| hat.binding.as_str()).collect();
    for binding in bindings.iter().filter(|binding| !assigned.contains(binding.metadata.uid.as_deref().unwrap_or(""))) {
        found.entry(&binding.spec.hat).or_default().extend(of_binding(binding));
    }
    found
}

/// `Failed: job.service failed …`.
pub fn words((reason, message): &Trouble) -> String {
    format!("{reason}: {message}")
}

/// Whether a problem means that the hat does not work, or is not known to. A hat that waits for its start is on its way.
pub fn is_fault(reason: Reason) -> bool {
    reason != Reason::Starting
}

/// Whether the operator says that the hat of a binding does not work.
pub fn is_unhealthy(binding: &HatBinding) -> bool {
    of_binding(binding).is_some_and(|(reason, _)| is_fault(reason))
}
