//! Groups of nodes that offer the same, so that a placement looks at one node for each group.
//!
//! A decision that places a hat ranks the groups for it ([`Ranking`]). The ranking is kept up to date while nodes move between groups.

use std::collections::BTreeMap;
use std::sync::Arc;

use imbl::{OrdMap, OrdSet};

use super::fit::{HatRequirements, Score};
use crate::requirements::Evaluator;
use crate::world::id::Name;
use crate::world::node::{GroupKey, NodeView};

/// A node in its group: by number of worn bindings, then by name.
type Member = (usize, Name);

/// The group of a node, and its number of worn bindings.
#[derive(PartialEq, Eq)]
pub(crate) struct Slot(GroupKey, usize);

/// All nodes that can take new hats, by group.
#[derive(Clone, Debug, Default)]
pub(crate) struct NodeGroups {
    groups: OrdMap<GroupKey, OrdSet<Member>>,
    rankings: BTreeMap<Name, Ranking>,
}

/// The groups that fit a hat, the best first.
#[derive(Clone, Debug)]
struct Ranking {
    requirements: Arc<HatRequirements>,
    /// Groups by score, then by their first node.
    order: OrdMap<(Score, Member), GroupKey>,
    scores: OrdMap<GroupKey, Score>,
    /// Groups for which an expression fails.
    failing: OrdSet<GroupKey>,
}

impl Slot {
    /// `None` if the node takes no new hats.
    pub fn of(node: &NodeView) -> Option<Self> {
        (node.is_registered() && !node.is_closed()).then(|| Self(node.group().clone(), node.bindings().len()))
    }
}

impl NodeGroups {
    /// The names of the nodes in each group.
    pub fn iter(&self) -> impl Iterator<Item = impl Iterator<Item = &str>> {
        self.groups.values().map(names)
    }

    /// Ranks the groups for a hat, unless that is done already. `node` finds a node by its name.
    pub fn rank<'a>(
        &mut self,
        hat: &str,
        requirements: &Arc<HatRequirements>,
        evaluator: &Evaluator,
        node: impl Fn(&str) -> Option<&'a NodeView>,
    ) {
        if self.is_ranked(hat, requirements) {
            return;
        }
        let mut ranking = Ranking::new(requirements);
        for first in self.groups.values().filter_map(OrdSet::get_min) {
            if let Some(node) = node(&first.1) {
                ranking.add(evaluator, node, first);
            }
        }
        self.rankings.insert(hat.into(), ranking);
    }

    /// Whether the groups are ranked for a hat with these requirements. A request may have its own.
    pub fn is_ranked(&self, hat: &str, requirements: &HatRequirements) -> bool {
        self.rankings.get(hat).is_some_and(|known| std::ptr::eq(&raw const *known.requirements, requirements))
    }

    /// The groups that fit a ranked hat, the best first: score, first node, and the names of all nodes.
    pub fn ranked(&self, hat: &str) -> impl Iterator<Item = (&Score, &Member, impl Iterator<Item = &str>)> {
        let ranks = self.rankings.get(hat).into_iter().flat_map(|ranking| &ranking.order);
        ranks.map(|((score, first), key)| (score, first, self.names_in(key)))
    }

    /// Names of the nodes for which an expression of a ranked hat fails.
    pub fn failing(&self, hat: &str) -> impl Iterator<Item = &str> {
        self.rankings.get(hat).into_iter().flat_map(|ranking| &ranking.failing).flat_map(|key| self.names_in(key))
    }

    fn names_in(&self, key: &GroupKey) -> impl Iterator<Item = &str> {
        self.groups.get(key).into_iter().flat_map(names)
    }

    /// Moves a node from its previous slot to the one that it belongs to now.
    pub fn update(&mut self, evaluator: &Evaluator, name: &Name, before: Option<Slot>, node: &NodeView) {
        let after = Slot::of(node);
        if before == after {
            return;
        }
        if let Some(Slot(key, bindings)) = before {
            self.remove(&key, &(bindings, name.clone()));
        }
        if let Some(Slot(key, bindings)) = after {
            self.insert(evaluator, key, (bindings, name.clone()), node);
        }
    }

    fn remove(&mut self, key: &GroupKey, member: &Member) {
        let Some(members) = self.groups.get_mut(key) else { return };
        let was_first = members.get_min() == Some(member);
        members.remove(member);
        let first = members.get_min().cloned();
        if first.is_none() {
            self.groups.remove(key);
        }
        for ranking in self.rankings.values_mut().filter(|_| was_first) {
            ranking.replace_first(key, member, first.as_ref());
        }
    }

    fn insert(&mut self, evaluator: &Evaluator, key: GroupKey, member: Member, node: &NodeView) {
        let first = self.groups.get(&key).and_then(OrdSet::get_min).cloned();
        for ranking in self.rankings.values_mut() {
            match &first {
                None => ranking.add(evaluator, node, &member),
                Some(first) if member < *first => ranking.replace_first(&key, first, Some(&member)),
                Some(_) => {}
            }
        }
        self.groups.entry(key).or_default().insert(member);
    }
}

impl Ranking {
    fn new(requirements: &Arc<HatRequirements>) -> Self {
        Self {
            requirements: Arc::clone(requirements),
            order: OrdMap::new(),
            scores: OrdMap::new(),
            failing: OrdSet::new(),
        }
    }

    /// Adds the group of a node, which is its first member.
    fn add(&mut self, evaluator: &Evaluator, node: &NodeView, first: &Member) {
        let key = node.group();
        match self.requirements.fit(evaluator, node) {
            Ok(fit) => {
                self.scores.insert(key.clone(), fit.score);
                self.order.insert((fit.score, first.clone()), key.clone());
            }
            Err(misfit) if misfit.is_failure() => _ = self.failing.insert(key.clone()),
            Err(_) => {}
        }
    }

    /// Updates the first member of a group. `None` removes the group, which is empty then.
    fn replace_first(&mut self, key: &GroupKey, before: &Member, after: Option<&Member>) {
        if let Some(score) = self.scores.get(key).copied() {
            self.order.remove(&(score, before.clone()));
            after.map(|first| self.order.insert((score, first.clone()), key.clone()));
        }
        if after.is_none() {
            self.scores.remove(key);
            self.failing.remove(key);
        }
    }
}

fn names(members: &OrdSet<Member>) -> impl Iterator<Item = &str> {
    members.iter().map(|(_, name)| &**name)
}
