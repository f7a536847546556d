//! Counts why the nodes do not fit a hat. The counts follow the changes of nodes, so that many waiting requests do not each check every node.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use jiff::Timestamp;

use super::backfill::check;
use super::demand::{Demand, RunDemand};
use super::fit::HatRequirements;
use crate::explain::{Misfit, Unschedulable};
use crate::objects::status_of;
use crate::world::{Id, Name, World};

/// Maximum number of different demands that are counted. A full cache is cleared.
const MAX_DEMANDS: usize = 64;

/// The counts of each demand that waits.
#[derive(Debug, Default)]
pub(crate) struct Reasons(Mutex<Vec<Counts>>);

/// A copy starts empty, because the nodes of two worlds change apart.
impl Clone for Reasons {
    fn clone(&self) -> Self {
        Self::default()
    }
}

#[derive(Debug)]
struct Counts {
    requirements: Arc<HatRequirements>,
    run: Option<RunDemand>,
    ends: Option<Timestamp>,
    steady: Duration,
    /// The nodes that have to be checked again.
    changed: BTreeSet<Name>,
    /// The reason of each node, as text.
    of_node: BTreeMap<Name, String>,
    /// The number of nodes for each such text.
    of_reason: BTreeMap<String, (usize, Misfit)>,
}

impl Reasons {
    pub fn invalidate(&mut self, node: &Name) {
        for counts in self.0.get_mut().unwrap_or_else(PoisonError::into_inner) {
            counts.changed.insert(node.clone());
        }
    }
}

/// Why no node fits a request: `0/5 nodes: 4 have no gpu, 1 is cordoned`.
pub(super) fn summary(world: &World, demand: &Demand<'_>) -> String {
    // A node that has worn this binding may refuse it alone, and one that is reserved for it refuses all others.
    let status = status_of(demand.binding);
    if status.bound_at.is_some() || status.reservation.is_some() {
        let misfits = demand.nodes(world).filter_map(|(_, node)| check(world, demand, node).err());
        return Unschedulable::NoNode(misfits.collect()).to_string();
    }

    // Only a reservation makes the end matter.
    let ends = demand.ends.filter(|_| world.reservations().next().is_some());
    let is_same = |counts: &Counts| {
        Arc::ptr_eq(&counts.requirements, &demand.requirements)
            && (&counts.run, counts.ends, counts.steady) == (&demand.run, ends, demand.now.steady)
    };

    let mut known = world.node_index.reasons.0.lock().unwrap_or_else(PoisonError::into_inner);
    let position = known.iter().position(is_same).unwrap_or_else(|| {
        if known.len() >= MAX_DEMANDS {
            known.clear();
        }
        known.push(Counts {
            requirements: Arc::clone(&demand.requirements),
            run: demand.run.clone(),
            ends,
            steady: demand.now.steady,
            changed: world.nodes.keys().cloned().collect(),
            of_node: BTreeMap::new(),
            of_reason: BTreeMap::new(),
        });
        known.len() - 1
    });

    let counts = &mut known[position];
    let anybody = Demand { id: &Id::FIRST, ..demand.clone() };
    for name in std::mem::take(&mut counts.changed) {
        let node = world.node(&name).filter(|node| node.is_registered());
        counts.set(name, node.and_then(|node| check(world, &anybody, node).err()));
    }
    counts.text()
}

impl Counts {
    fn set(&mut self, node: Name, misfit: Option<Misfit>) {
        if let Some(before) = self.of_node.remove(&node) {
            match self.of_reason.get_mut(&before) {
                Some((count, _)) if *count > 1 => *count -= 1,
                _ => _ = self.of_reason.remove(&before),
            }
        }
        if let Some(misfit) = misfit {
            let reason = misfit.of(1);
            self.of_node.insert(node, reason.clone());
            self.of_reason.entry(reason).or_insert((0, misfit)).0 += 1;
        }
    }

    /// The same text as that of [`Unschedulable::NoNode`].
    fn text(&self) -> String {
        if self.of_node.is_empty() {
            return Unschedulable::NoNode(vec![]).to_string();
        }
        let mut reasons: Vec<_> = self.of_reason.values().collect();
        reasons.sort_by_key(|(nodes, _)| Reverse(*nodes));
        let reasons: Vec<String> = reasons.into_iter().map(|(nodes, misfit)| misfit.of(*nodes)).collect();
        format!("0/{} nodes: {}", self.of_node.len(), reasons.join(", "))
    }
}
