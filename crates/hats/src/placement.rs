//! Placement: chooses a node and its devices for a request.
//!
//! **Filter.** The node is registered, ready, not cordoned, revoked or set aside. It is not stopping hats, and has room for another one. Every node
//! expression is true, and there are enough free devices that match the selectors. For a run it also has the cores and the memory, starts pods, and
//! can mount the volume. On a node that is reserved for another request, the hat ends in time or leaves enough.
//!
//! **Score.** The smallest sufficient devices win, so that a small hat does not take the big GPU. Then the fewest free devices left of the requested
//! classes (of all classes, if the hat requests no device), the devices that are closest to each other, the fewest bindings on the node, and the
//! first name. Nothing is preempted. Equal worlds give equal placements.
//!
//! Nodes that offer the same are grouped (`node_groups`) and checked together. Only reserved nodes, and all nodes for a share, a multi-node job
//! or a hat whose expressions use identifying fields, such as names, are checked one by one.
//!
//! An expression that fails on any node that might take the hat holds the request, even if another node fits. Otherwise the placement would depend on
//! which nodes are up.
//!
//! A request with `spec.nodeName` is checked on that node alone.

pub(crate) mod backfill;
mod closeness;
pub(crate) mod demand;
pub(crate) mod fit;
mod needs;
mod never;
pub(crate) mod node_groups;
pub(crate) mod reasons;
mod run_demand;
mod shares;
mod volume;

use std::sync::Arc;

use hatrack_api::cluster_node::Device;
use hatrack_api::share::Share;

use self::demand::Demand;
use self::fit::Score;
pub use self::needs::needs;
pub(crate) use self::needs::{device_count, term};
use self::reasons::Question;
use crate::explain::{self, Misfit, Unschedulable};
use crate::gangs::Gang;
use crate::moment::Moment;
use crate::objects::status_of;
use crate::types::Rule;
use crate::world::{Id, NodeView, World};

/// A node with devices.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Placement {
    pub node: String,
    /// Names of the devices, sorted.
    pub devices: Vec<String>,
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

/// Places a request, or says why no node fits.
pub(crate) fn place(world: &World, demand: &Demand<'_>) -> Result<Placement, String> {
    if let Some(name) = &demand.binding.spec.node_name {
        return place_on(world, demand, name);
    }

    let placed = place_on_best(world, demand).map_err(|failure| failure.to_string())?;
    placed.ok_or_else(|| summary(world, demand))
}

/// Places the waiting ranks of a job, each on another node, or says why too few fit.
pub(crate) fn place_gang(world: &World, demand: &Demand<'_>, gang: &Gang<'_>) -> Result<Vec<(Id, Placement)>, String> {
    let nodes = demand.nodes(world).filter(|(name, _)| !gang.is_worn_on(name));
    let is_stopping = |node: &NodeView| gang.waiting.iter().any(|(id, _)| node.lists(id));
    let (placements, misfits) = rank_nodes(world, demand, nodes, is_stopping).map_err(|failure| failure.to_string())?;

    let wanted = gang.waiting.len();
    if placements.len() >= wanted {
        return Ok(gang.waiting.iter().map(|(id, _)| (*id).clone()).zip(placements).collect());
    }

    let all = placements.len() + misfits.len();
    let others = if misfits.is_empty() { String::new() } else { format!(": {}", explain::summary(&misfits)) };
    Err(format!("{}/{all} nodes, and the job needs {wanted}{others}", placements.len()))
}

/// Checks nodes one by one. Returns the places on those that fit, the best first, and why the others do not.
fn rank_nodes<'a>(
    world: &World,
    demand: &Demand<'_>,
    nodes: impl Iterator<Item = (&'a str, &'a NodeView)>,
    is_stopping: impl Fn(&NodeView) -> bool,
) -> Result<(Vec<Placement>, Vec<Misfit>), Unschedulable> {
    let mut offers = vec![];
    let mut misfits = vec![];

    for (name, node) in nodes {
        match if is_stopping(node) { Err(Misfit::Stopping) } else { backfill::check(world, demand, node) } {
            Ok(offer) => offers.push((offer.score, node.bindings().len(), name, offer.devices)),
            Err(Misfit::Fails { expression, error }) => {
                return Err(Unschedulable::Expression { expression, node: name.to_owned(), error });
            }
            Err(misfit) => misfits.push(misfit),
        }
    }

    offers.sort();
    Ok((offers.into_iter().map(|(.., name, devices)| Placement { node: name.to_owned(), devices }).collect(), misfits))
}

/// What a wearer of a hat has of the cards of its place, unless it has them alone.
pub(crate) fn share(world: &World, hat: &str, placement: &Placement) -> Option<Share> {
    let bytes = world.requirements_of(hat)?.share()?;
    let cards = world.node(&placement.node)?.devices().iter().filter(|device| placement.devices.contains(&device.name));

    Some(Share::of(bytes, cards.filter_map(Device::memory)))
}

/// Why no node fits a request: `0/5 nodes: 4 have no gpu, 1 is cordoned`.
fn summary(world: &World, demand: &Demand<'_>) -> String {
    // A node that has worn this binding may refuse it alone, and one that is reserved for it refuses all others.
    let status = status_of(demand.binding);
    if status.bound_at.is_some() || status.reservation.is_some() {
        let misfits = demand.nodes(world).filter_map(|(_, node)| backfill::check(world, demand, node).err());
        return Unschedulable::NoNode(misfits.collect()).to_string();
    }

    // Only a reservation makes the end matter.
    let ends = demand.ends.filter(|_| world.reservations().next().is_some());
    let requirements = Arc::clone(&demand.requirements);
    let question = Question { requirements, run: demand.run.clone(), ends, steady: demand.now.steady };

    let anybody = Demand { id: &Id::FIRST, ..demand.clone() };
    let reserved = world.reservations().map(|(.., reservation)| reservation.node_name.as_str().into());
    world.node_index.reasons.summary(question, world.nodes.keys(), reserved, |name| {
        let node = world.node(name).filter(|node| node.is_registered())?;
        backfill::check(world, &anybody, node).err()
    })
}

/// Whether an expression that fails holds the request, so that room would not help it.
pub(crate) fn has_failing_expression(world: &World, demand: &Demand<'_>) -> bool {
    demand.binding.spec.node_name.is_none() && place_on_best(world, demand).is_err()
}

fn place_on(world: &World, demand: &Demand<'_>, name: &str) -> Result<Placement, String> {
    let subject = || format!("node {name}, which the request names,");
    let unfit = |misfit: Misfit| match misfit {
        Misfit::TooSmall { .. } => format!("{} does not fit: {misfit}", subject()),
        _ => format!("{} {misfit}", subject()),
    };
    let node = world.node(name).filter(|node| node.is_registered());
    let node = node.ok_or_else(|| format!("{} is not registered", subject()))?;
    let offer = backfill::check(world, demand, node).map_err(unfit)?;
    Ok(Placement { node: name.to_owned(), devices: offer.devices })
}

fn place_on_best(world: &World, demand: &Demand<'_>) -> Result<Option<Placement>, Unschedulable> {
    if demand.requirements.share().is_some() {
        return Ok(rank_nodes(world, demand, demand.nodes(world), |_| false)?.0.into_iter().next());
    }

    let others = world.reservations_beside(demand.id);
    let reserved: Vec<&str> = others.map(|(.., reservation)| reservation.node_name.as_str()).collect();
    let is_open =
        |name: &&str| !reserved.contains(name) && world.node(name).is_some_and(|node| demand.is_open(world, node));

    let exclusive = world.rules.has(Rule::Exclusive);
    let groups = &world.node_index.groups;
    let mut best = if !demand.requirements.is_by_group() || !exclusive {
        try_nodes(world, demand, demand.nodes(world).map(|(name, _)| name).filter(is_open))
    } else if groups.is_ranked(&demand.binding.spec.hat, &demand.requirements) {
        try_by_rank(world, demand, is_open)
    } else {
        try_nodes(world, demand, groups.iter().filter_map(|names| first_open(world, demand, names, is_open)))
    }?;

    let registered = |name: &str| world.node(name).filter(|node| node.is_registered());
    for (name, node) in reserved.iter().filter_map(|name| Some((*name, registered(name)?))) {
        match backfill::check(world, demand, node) {
            Ok(offer) => best.offer(offer.score, node, name),
            Err(misfit) if misfit.is_failure() => return Err(failure(world, demand, name)),
            Err(_) => {}
        }
    }

    Ok(best.0.and_then(|(_, _, name)| {
        let node = world.node(name)?;
        let devices = if reserved.contains(&name) {
            backfill::check(world, demand, node).ok()?.devices
        } else {
            demand.fit(world, node).ok()?.devices(node, &node.available(exclusive))
        };
        Some(Placement { node: name.to_owned(), devices })
    }))
}

/// The first node of a group that is open to a request. A group that lacks the devices is not searched.
fn first_open<'a>(
    world: &World,
    demand: &Demand<'_>,
    names: impl Iterator<Item = &'a str>,
    is_open: impl Fn(&&str) -> bool,
) -> Option<&'a str> {
    let mut names = names.peekable();
    let fit = demand.fit(world, world.node(names.peek()?)?);

    if fit.is_err_and(|misfit| !misfit.is_failure()) { None } else { names.find(is_open) }
}

/// Takes the first ranked group with an open node. If that is not the first node of its group, one in the next group can be better.
fn try_by_rank<'a>(
    world: &'a World,
    demand: &Demand<'_>,
    is_open: impl Fn(&&str) -> bool + Copy,
) -> Result<Best<'a>, Unschedulable> {
    let hat = &demand.binding.spec.hat;
    if let Some(name) = world.node_index.groups.failing(hat).filter(is_open).min() {
        return Err(failure(world, demand, name));
    }
    let mut best = Best(None);
    for (score, first, mut names) in world.node_index.groups.ranked(hat) {
        if best.0.is_some_and(|known| known <= (*score, first.0, &*first.1)) {
            break;
        }
        if let Some((name, node)) = names.find(is_open).and_then(|name| Some((name, world.node(name)?))) {
            best.offer(*score, node, name);
        }
    }
    Ok(best)
}

/// The best of these nodes. An expression that fails on any of them takes precedence.
fn try_nodes<'a>(
    world: &'a World,
    demand: &Demand<'_>,
    names: impl Iterator<Item = &'a str>,
) -> Result<Best<'a>, Unschedulable> {
    let mut best = Best(None);
    let mut failing: Option<&str> = None;
    for name in names {
        let Some(node) = world.node(name) else { continue };
        match demand.fit(world, node) {
            Ok(fit) => best.offer(fit.score, node, name),
            Err(misfit) if misfit.is_failure() && failing.is_none_or(|known| name < known) => failing = Some(name),
            Err(_) => {}
        }
    }
    failing.map_or(Ok(best), |name| Err(failure(world, demand, name)))
}

/// The error for an expression that fails on a node.
fn failure(world: &World, demand: &Demand<'_>, name: &str) -> Unschedulable {
    match world.node(name).map(|node| demand.fit(world, node)) {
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
    let demand = Demand::of(world, &id, world.bound(&id)?, now).ok()??;
    let check = |node| backfill::check(world, &demand, node).map(|offer| offer.devices);

    Some(demand.nodes(world).map(|(name, node)| (name.to_owned(), check(node))).collect())
}

/// Whether a node might take a request if it were idle and in order.
pub fn could_fit(world: &World, uid: &str, node: &str, now: Moment) -> bool {
    let id = Id::from(uid);
    let Some(Ok(Some(demand))) = world.bound(&id).map(|binding| Demand::of(world, &id, binding, now)) else {
        return false;
    };

    demand.nodes(world).any(|(name, view)| name == node && never::lasting_misfit(world, &demand, view).is_none())
}

/// Why a request would not start even if every machine were idle and in order. `None` if it would, or if that cannot be told.
pub fn never(world: &World, uid: &str, now: Moment) -> Option<String> {
    let id = Id::from(uid);
    let binding = world.bound(&id)?;
    if let Some(reason) = never::exceeded_limit(world, world.hat(&binding.spec.hat)?, binding) {
        return Some(reason);
    }

    match Demand::of(world, &id, binding, now) {
        Ok(demand) => never::reason(world, &demand?),
        Err(reason) => Some(reason),
    }
}
