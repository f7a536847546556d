//! Counts why the nodes do not fit a hat. The counts follow the changes of nodes, so that many waiting requests do not each check every node.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use hatrack_api::hat::Requirements;

use super::PlacementRequest;
use crate::explain::{Misfit, Unschedulable};
use crate::objects::status_of;
use crate::world::{Id, Name, World};

/// The counts of each hat that has waiting requests.
#[derive(Debug, Default)]
pub(crate) struct Reasons(Mutex<BTreeMap<Name, Counts>>);

/// A copy starts empty, because the nodes of two worlds change apart.
impl Clone for Reasons {
    fn clone(&self) -> Self {
        Self::default()
    }
}

#[derive(Debug)]
struct Counts {
    requirements: Requirements,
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
        for counts in self.0.get_mut().unwrap_or_else(PoisonError::into_inner).values_mut() {
            counts.changed.insert(node.clone());
        }
    }
}

/// Why no node fits a request: `0/5 nodes: 4 have no gpu, 1 is cordoned`.
pub(super) fn summary(world: &World, request: PlacementRequest<'_>, steady: Duration) -> String {
    // A node that has worn this binding may refuse it alone.
    if !request.exclusive || world.bound(request.binding).is_some_and(|known| status_of(known).bound_at.is_some()) {
        let registered = world.nodes.values().filter(|node| node.is_registered());
        let misfits = registered.filter_map(|node| request.check(world, node, steady).err());
        return Unschedulable::NoNode(misfits.collect()).to_string();
    }
    let fresh = || Counts {
        requirements: request.requirements.spec().clone(),
        steady,
        changed: world.nodes.keys().cloned().collect(),
        of_node: BTreeMap::new(),
        of_reason: BTreeMap::new(),
    };
    let mut known = world.node_index.reasons.0.lock().unwrap_or_else(PoisonError::into_inner);
    let counts = known.entry(request.hat.into()).or_insert_with(fresh);
    if counts.steady != steady || counts.requirements != *request.requirements.spec() {
        *counts = fresh();
    }
    let any_request = PlacementRequest { binding: &Id::FIRST, ..request };
    for name in std::mem::take(&mut counts.changed) {
        let node = world.node(&name).filter(|node| node.is_registered());
        counts.set(name, node.and_then(|node| any_request.check(world, node, steady).err()));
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
