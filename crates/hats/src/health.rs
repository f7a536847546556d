//! What keeps hats from working: the problems that their nodes report, and expressions that do not compile.

use std::time::Duration;

use hatrack_api::cluster_node::{HatAssignment, WornHat};
use hatrack_api::health::Problem;
use hatrack_service::untrusted::clean_to;

use crate::requirements::Flaw;
use crate::world::{Id, NodeView, World};

/// Most characters of a node's message, as in the schema. Escapes can make it longer.
const MAX_MESSAGE: usize = 512;

/// The message of a problem for conditions and Events: escaped, and with the name of the node.
pub fn message(problem: Problem<'_>, node: &str) -> String {
    format!("{} (node {node})", clean_to(problem.message, MAX_MESSAGE))
}

/// The hats that are assigned to a node and have a problem. Reports about other bindings are ignored: a node speaks only for its own hats.
pub fn problems<'a>(
    assigned: &'a [HatAssignment],
    reports: &'a [WornHat],
    is_ready: bool,
) -> impl Iterator<Item = (&'a HatAssignment, Problem<'a>)> {
    assigned.iter().filter_map(move |hat| {
        let report = reports.iter().find(|report| report.binding == hat.binding);
        let problem = if hat.is_worn() { Problem::of_worn(report, is_ready) } else { Problem::of_ended(report?) };
        Some((hat, problem?))
    })
}

/// The first expression of a hat that cannot work on any node.
pub fn flaw(world: &World, hat: &str) -> Option<Flaw> {
    world.evaluator.flaw(world.hat(hat)?.spec.requirements.as_ref()?)
}

/// The problem of a binding, and its node: the one on which it is worn, else one that is still stopping it.
pub(crate) fn of_binding<'a>(world: &'a World, id: &'a Id, steady: Duration) -> Option<(&'a str, Problem<'a>)> {
    let status = world.status(id)?;
    if status.phase.is_worn() {
        let name = status.node_name.as_deref()?;
        let node = world.node(name)?;
        let is_ready = node.is_registered() && node.is_ready(steady);
        return Some((name, Problem::of_worn(report(node, id), is_ready)?));
    }
    world.stopping_nodes(id).find_map(|name| Some((name, Problem::of_ended(report(world.node(name)?, id)?)?)))
}

fn report<'a>(node: &'a NodeView, id: &Id) -> Option<&'a WornHat> {
    node.worn().iter().find(|report| Id::from(report.binding.as_str()) == *id)
}
