//! Placement: chooses a node and its devices for a request.
//!
//! **Filter.** The node is registered, ready, not cordoned, revoked or set aside. It is not stopping hats, and has room for another one. Every node
//! expression is true, and there are enough free devices that match the selectors.
//!
//! **Score.** The smallest sufficient devices win, so that a small hat does not take the big GPU. Then the fewest free devices left of the requested
//! classes (of all classes, if the hat requests no device), the fewest bindings on the node, and the first name. Nothing is preempted. Equal worlds
//! give equal placements.
//!
//! Nodes that offer the same are grouped (`node_groups`) and checked together. Only hats whose expressions use identifying fields, such as names,
//! are checked on each node.
//!
//! An expression that fails on any node that might take the hat holds the request, even if another node fits. Otherwise the placement would depend on
//! which nodes are up.
//!
//! A request with `spec.nodeName` is checked on that node alone.

pub(crate) mod fit;
mod needs;
pub(crate) mod node_groups;
pub(crate) mod reasons;

use std::sync::Arc;
use std::time::Duration;

use hatrack_api::HatBinding;

use self::fit::{Fit, HatRequirements, Score, fit};
pub use self::needs::needs;
use crate::explain::{Misfit, Unschedulable};
use crate::moment::Moment;
use crate::world::{Id, NodeView, World};

/// A node with devices.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Placement {
    pub node: String,
    /// Names of the devices, sorted.
    pub devices: Vec<String>,
}

/// A request for a placement.
#[derive(Clone, Copy)]
pub(crate) struct PlacementRequest<'a> {
    pub hat: &'a str,
    pub requirements: &'a HatRequirements,
    /// The binding. It is not placed on a node that is still stopping it.
    pub binding: &'a Id,
    /// Whether devices in use are excluded. False only where the simulation disables that rule.
    pub exclusive: bool,
}

/// The best node so far: score, number of bindings, name.
struct Best<'a>(Option<(Score, usize, &'a str)>);

impl<'a> Best<'a> {
    fn offer(&mut self, score: Score, node: &NodeView, name: &'a str) {
        let offered = (score, node.bindings().len(), name);
        if self.0.is_none_or(|known| offered < known) {
            self.0 = Some(offered);
        }
    }
}

/// The requirements of a request, or why it asks for more than its hat grants. `None` if it needs no node.
fn requirements_of(world: &World, binding: &HatBinding) -> Result<Option<Arc<HatRequirements>>, String> {
    let spec = &binding.spec;
    let is_plain = spec.devices.is_empty() && spec.tunnel_key.is_none() && spec.run.is_none();
    let Some(hat) = world.hat(&spec.hat).filter(|_| !is_plain) else {
        return Ok(world.requirements_of(&spec.hat).cloned());
    };
    let needs = needs(&hat.spec, spec)?;
    Ok(needs.map(|needs| Arc::new(HatRequirements::new(&world.evaluator, needs))))
}

/// Places a request, or says why no node fits. `None` if it needs no node.
pub(crate) fn place(
    world: &World,
    id: &Id,
    binding: &HatBinding,
    exclusive: bool,
    steady: Duration,
) -> Result<Option<Placement>, String> {
    let Some(requirements) = requirements_of(world, binding)? else { return Ok(None) };
    let request = PlacementRequest { hat: &binding.spec.hat, requirements: &requirements, binding: id, exclusive };
    let placed = match request.named_node(world) {
        Some(name) => place_on(world, request, name, steady),
        None => place_on_best(world, request, steady),
    };
    placed.map(Some)
}

fn place_on(world: &World, request: PlacementRequest<'_>, name: &str, steady: Duration) -> Result<Placement, String> {
    let subject = || format!("node {name}, which the request names,");
    let unfit = |misfit: Misfit| match misfit {
        Misfit::TooSmall { .. } => format!("{} does not fit: {misfit}", subject()),
        _ => format!("{} {misfit}", subject()),
    };
    let node = world.node(name).filter(|node| node.is_registered());
    let node = node.ok_or_else(|| format!("{} is not registered", subject()))?;
    let devices = request.check(world, node, steady).map_err(unfit)?;
    Ok(Placement { node: name.to_owned(), devices })
}

fn place_on_best(world: &World, request: PlacementRequest<'_>, steady: Duration) -> Result<Placement, String> {
    let best = if !request.requirements.is_by_group() || !request.exclusive {
        try_each_node(world, request, steady)
    } else if world.node_index.groups.is_ranked(request.hat, request.requirements) {
        try_by_rank(world, request, steady)
    } else {
        try_each_group(world, request, steady)
    };
    let placed = best.map_err(|failure| failure.to_string())?.0.and_then(|(_, _, name)| {
        let node = world.node(name)?;
        let devices = request.fit(world, node).ok()?.devices(node, request.exclusive);
        Some(Placement { node: name.to_owned(), devices })
    });
    placed.ok_or_else(|| reasons::summary(world, request, steady))
}

/// Takes the first ranked group with an available node. If that is not the first node of its group, one in the next group can be better.
fn try_by_rank<'a>(
    world: &'a World,
    request: PlacementRequest<'_>,
    steady: Duration,
) -> Result<Best<'a>, Unschedulable> {
    let is_available =
        |name: &&str| world.node(name).is_some_and(|node| unavailable(node, request.binding, steady).is_none());
    if let Some(name) = world.node_index.groups.failing(request.hat).filter(is_available).min() {
        return Err(failure(world, request, name));
    }
    let mut best = Best(None);
    for (score, first, mut names) in world.node_index.groups.ranked(request.hat) {
        if best.0.is_some_and(|known| known <= (*score, first.0, &*first.1)) {
            break;
        }
        if let Some((name, node)) = names.find(is_available).and_then(|name| Some((name, world.node(name)?))) {
            best.offer(*score, node, name);
        }
    }
    Ok(best)
}

/// Tries the first available node of each group.
fn try_each_group<'a>(
    world: &'a World,
    request: PlacementRequest<'_>,
    steady: Duration,
) -> Result<Best<'a>, Unschedulable> {
    let is_available =
        |name: &&str| world.node(name).is_some_and(|node| unavailable(node, request.binding, steady).is_none());
    let firsts = world.node_index.groups.iter().filter_map(|mut names| names.find(is_available));
    try_nodes(world, request, firsts)
}

fn try_each_node<'a>(
    world: &'a World,
    request: PlacementRequest<'_>,
    steady: Duration,
) -> Result<Best<'a>, Unschedulable> {
    let is_available = |node: &NodeView| node.is_registered() && unavailable(node, request.binding, steady).is_none();
    try_nodes(world, request, world.nodes().filter(|(_, node)| is_available(node)).map(|(name, _)| name))
}

/// The best of these nodes. An expression that fails on any of them takes precedence.
fn try_nodes<'a>(
    world: &'a World,
    request: PlacementRequest<'_>,
    names: impl Iterator<Item = &'a str>,
) -> Result<Best<'a>, Unschedulable> {
    let mut best = Best(None);
    let mut failing: Option<&str> = None;
    for name in names {
        let Some(node) = world.node(name) else { continue };
        match request.fit(world, node) {
            Ok(fit) => best.offer(fit.score, node, name),
            Err(misfit) if misfit.is_failure() && failing.is_none_or(|known| name < known) => failing = Some(name),
            Err(_) => {}
        }
    }
    failing.map_or(Ok(best), |name| Err(failure(world, request, name)))
}

/// The error for an expression that fails on a node.
fn failure(world: &World, request: PlacementRequest<'_>, name: &str) -> Unschedulable {
    match world.node(name).map(|node| request.fit(world, node)) {
        Some(Err(Misfit::Fails { expression, error })) => {
            Unschedulable::Expression { expression, node: name.to_owned(), error }
        }
        _ => Unschedulable::NoNode(vec![]),
    }
}

/// Name of a node, and the devices that a request would get there or why the node does not fit.
pub type NodeFit = (String, Result<Vec<String>, Misfit>);

/// Old name of [`NodeFit`].
#[deprecated(note = "use `NodeFit`")]
pub type Says = NodeFit;

/// Checks a request on each registered node, by name, or on the node that it names. `None` if the request or its hat does not exist, or
/// if the hat needs no node or grants less than the request asks for.
pub fn per_node(world: &World, uid: &str, now: Moment) -> Option<Vec<NodeFit>> {
    let id = Id::from(uid);
    let binding = world.bound(&id)?;
    let requirements = requirements_of(world, binding).ok()??;
    let request =
        PlacementRequest { hat: &binding.spec.hat, requirements: &requirements, binding: &id, exclusive: true };
    let named = request.named_node(world);
    let nodes = world.nodes().filter(|(name, node)| node.is_registered() && named.is_none_or(|named| named == *name));
    Some(nodes.map(|(name, node)| (name.to_owned(), request.check(world, node, now.steady))).collect())
}

/// Why a node takes no hat at all, or not this binding again.
fn unavailable(node: &NodeView, binding: &Id, steady: Duration) -> Option<Misfit> {
    let spec = &node.node.spec;
    if spec.revoked == Some(true) {
        Some(Misfit::Revoked)
    } else if spec.unschedulable == Some(true) {
        Some(Misfit::Cordoned)
    } else if node.is_set_aside() {
        Some(Misfit::SetAside)
    } else if !node.is_ready(steady) || node.is_unreadable {
        Some(Misfit::NotReady)
    } else if node.wears_unassigned() || node.lists(binding) {
        Some(Misfit::Stopping)
    } else if node.is_full() {
        Some(Misfit::Full)
    } else {
        None
    }
}

impl PlacementRequest<'_> {
    fn named_node<'a>(&self, world: &'a World) -> Option<&'a str> {
        world.bound(self.binding)?.spec.node_name.as_deref()
    }

    /// The devices that the request would get on a node, or why that does not fit.
    fn check(&self, world: &World, node: &NodeView, steady: Duration) -> Result<Vec<String>, Misfit> {
        match unavailable(node, self.binding, steady) {
            Some(misfit) => Err(misfit),
            None => self.fit_uncached(world, node).map(|fit| fit.devices(node, self.exclusive)),
        }
    }

    /// How a node meets the requirements, from the cache where possible.
    fn fit(&self, world: &World, node: &NodeView) -> Result<Arc<Fit>, Misfit> {
        if self.exclusive && self.requirements.is_by_group() {
            self.requirements.fit(&world.evaluator, node)
        } else {
            self.fit_uncached(world, node).map(Arc::new)
        }
    }

    fn fit_uncached(&self, world: &World, node: &NodeView) -> Result<Fit, Misfit> {
        fit(&world.evaluator, node, self.requirements.spec(), self.exclusive)
    }
}
