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
    let (assigned, reports) = (status.hats.as_deref().unwrap_or_default(), status.worn.as_deref().unwrap_or_default());
    health::problems(assigned, reports, !is_silent(node)).collect()
}

fn is_silent(node: &ClusterNode) -> bool {
    let mut conditions = node.status.iter().flat_map(|status| status.conditions.iter().flatten());

    conditions.any(|found| found.type_ == condition::READY && found.status != "True")
}

/// What a node reports about its hats, the worst first: `trainer is Failed: …`. The silence of a node is a problem of the node.
pub fn reported(node: &ClusterNode) -> Vec<String> {
    let found = of_node(node).into_iter().filter(|(_, problem)| problem.reason != Reason::NodeSilent);
    let distinct: BTreeSet<_> = found.map(|(hat, problem)| (problem.reason, &hat.name, problem.message)).collect();
    let of_assigned = distinct.into_iter().map(|(reason, hat, message)| format!("{hat} is {reason}: {message}"));

    of_assigned.chain(blocking_stop(node)).collect()
}

/// Says that a node gets no hats because of [`unassigned`] ones. The last report of a node that is not ready tells nothing about that.
pub fn blocking_stop(node: &ClusterNode) -> Option<String> {
    unassigned(node).next().filter(|_| !is_silent(node))?;

    let cause = unassigned(node).find_map(Problem::of_ended).map(|problem| format!(": {}", problem.message));
    Some(format!("no new hats until it has stopped its earlier ones{}", cause.unwrap_or_default()))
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

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn only_a_node_that_is_ready_says_once_that_it_still_stops_hats_which_it_no_longer_has() {
        let said = |ready: &str, state: &str| {
            let since = "2026-01-01T00:00:00Z";
            let ready =
                json!({"type": "Ready", "status": ready, "reason": "A", "message": "", "lastTransitionTime": since});
            let worn =
                ["a", "b"].map(|uid| json!({"binding": uid, "state": state, "since": since, "message": "it hangs"}));
            let status = json!({"conditions": [ready], "worn": worn});

            reported(&from_value(json!({"metadata": {}, "spec": {"class": "gpu-worker"}, "status": status})).unwrap())
        };

        assert_eq!(said("True", "Stopping"), ["no new hats until it has stopped its earlier ones: it hangs"]);
        assert_eq!(said("True", "Running"), ["no new hats until it has stopped its earlier ones"]);
        assert_eq!(said("True", "Stopped"), [""; 0]);
        assert_eq!(said("False", "Stopping"), [""; 0]);
    }
}
