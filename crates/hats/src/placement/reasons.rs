//! Counts why the nodes do not fit a hat. The counts follow the changes of nodes, so that many waiting requests do not each check every node.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use jiff::Timestamp;

use super::fit::HatRequirements;
use super::run_demand::RunDemand;
use crate::explain::{Misfit, Unschedulable};
use crate::world::id::Name;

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

/// All that the reasons depend on, beside the nodes.
#[derive(Debug)]
pub(super) struct Question {
    pub requirements: Arc<HatRequirements>,
    pub run: Option<RunDemand>,
    pub ends: Option<Timestamp>,
    pub steady: Duration,
}

impl PartialEq for Question {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.requirements, &other.requirements)
            && (&self.run, self.ends, self.steady) == (&other.run, other.ends, other.steady)
    }
}

#[derive(Debug)]
struct Counts {
    question: Question,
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

    /// The reasons of all nodes as text. `check` is called only for those that have changed since the same question was asked, and for the
    /// `reserved` ones, whose answers also depend on other nodes.
    pub(super) fn summary<'a>(
        &self,
        question: Question,
        nodes: impl Iterator<Item = &'a Name>,
        reserved: impl Iterator<Item = Name>,
        check: impl Fn(&str) -> Option<Misfit>,
    ) -> String {
        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let position = known.iter().position(|counts| counts.question == question).unwrap_or_else(|| {
            if known.len() >= MAX_DEMANDS {
                known.clear();
            }
            let changed = nodes.cloned().collect();
            known.push(Counts { question, changed, of_node: BTreeMap::new(), of_reason: BTreeMap::new() });
            known.len() - 1
        });

        let counts = &mut known[position];
        for name in std::mem::take(&mut counts.changed).into_iter().chain(reserved) {
            let misfit = check(&name);
            counts.set(name, misfit);
        }
        counts.text()
    }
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
