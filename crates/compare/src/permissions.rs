//! What the Active wearer of a hat may do. The operator grants less than some rules say, and only that counts.

use std::collections::{BTreeMap, BTreeSet};

use hatrack_api::hat::{Authority, AuthorityRule};
use hatrack_hats::authority;

/// Most combinations of API group, resource and verb in the rules of one hat. The schema allows millions.
const MAX_COMBINATIONS: usize = 4096;

/// Most permissions of all hats of an export, with `*` expanded.
pub const MAX_IN_ALL: usize = 200_000;

#[derive(Debug, PartialEq)]
pub struct Permissions {
    scope: Scope,
    /// Verbs by API group and resource.
    verbs: BTreeMap<String, BTreeMap<String, BTreeSet<String>>>,
}

#[derive(Debug, PartialEq)]
enum Scope {
    OfTheBinding,
    Namespaces(BTreeSet<String>),
    Cluster,
}

impl Permissions {
    /// `budget` is what the other hats of the export have left of [`MAX_IN_ALL`].
    pub fn of(authority: &Authority, is_quorum_gated: bool, budget: &mut usize) -> Result<Self, String> {
        let size = |rule: &AuthorityRule| rule.api_groups.len().max(1) * rule.resources.len() * rule.verbs.len();
        if authority.rules.iter().map(size).sum::<usize>() > MAX_COMBINATIONS {
            return Err(format!(
                "its rules have more than {MAX_COMBINATIONS} combinations of group, resource and verb"
            ));
        }
        let scope = match authority.namespaces.as_slice() {
            [] if is_quorum_gated => Scope::Cluster,
            [] => Scope::OfTheBinding,
            named => Scope::Namespaces(named.iter().filter(|name| !authority::is_system(name)).cloned().collect()),
        };
        let mut all = Self { scope, verbs: BTreeMap::new() };
        if all.scope != Scope::Namespaces(BTreeSet::new()) {
            for rule in authority::rules(authority, true, all.scope == Scope::Cluster) {
                let left = budget.checked_sub(rule.resources.len() * rule.verbs.len());
                *budget = left.ok_or_else(|| format!("the hats have more than {MAX_IN_ALL} permissions in all"))?;
                let resources = all.verbs.entry(rule.api_groups.concat()).or_default();
                for resource in rule.resources {
                    resources.entry(resource).or_default().extend(rule.verbs.iter().cloned());
                }
            }
        }
        Ok(all)
    }

    pub fn is_empty(&self) -> bool {
        self.verbs.is_empty()
    }

    /// The number of permissions that `other` lacks, if these include all of its.
    pub fn excess_over(&self, other: &Self) -> Option<usize> {
        let includes = other.place_beyond(self).is_none() && other.verbs_beyond(self).next().is_none();
        includes.then(|| self.verbs_beyond(other).count() + usize::from(self.place_beyond(other).is_some()))
    }

    /// What `other` lacks, as the end of a sentence: `delete pods, jobs.batch`, `act in farm`.
    pub fn beyond(&self, other: &Self) -> Vec<String> {
        let mut by_resource: BTreeMap<String, Vec<&str>> = BTreeMap::new();
        for (group, resource, verb) in self.verbs_beyond(other) {
            let name = if group.is_empty() { resource.to_owned() } else { format!("{resource}.{group}") };
            by_resource.entry(name).or_default().push(verb);
        }
        let mut by_verbs: BTreeMap<Vec<&str>, Vec<String>> = BTreeMap::new();
        for (resource, verbs) in by_resource {
            by_verbs.entry(verbs).or_default().push(resource);
        }
        let place = self.place_beyond(other).map(|place| format!("act in {place}"));
        let verbs = by_verbs.iter().map(|(verbs, resources)| format!("{} {}", verbs.join("/"), resources.join(", ")));
        place.into_iter().chain(verbs).collect()
    }

    fn verbs_beyond<'a>(&'a self, other: &'a Self) -> impl Iterator<Item = (&'a str, &'a str, &'a str)> {
        let resources = self.verbs.iter().flat_map(|(group, resources)| resources.iter().map(move |one| (group, one)));
        resources
            .flat_map(|(group, (resource, verbs))| verbs.iter().map(|verb| (&**group, &**resource, &**verb)))
            .filter(|(group, resource, verb)| !other.allows(group, resource, verb))
    }

    /// `*` remains a resource in the groups that hatrack does not know.
    fn allows(&self, group: &str, resource: &str, verb: &str) -> bool {
        [resource, "*"].iter().filter_map(|name| self.verbs.get(group)?.get(*name)).any(|verbs| verbs.contains(verb))
    }

    fn place_beyond(&self, other: &Self) -> Option<String> {
        let list = |names: Vec<&str>| (!names.is_empty()).then(|| names.join(", "));
        match (&self.scope, &other.scope) {
            _ if self.is_empty() => None,
            (_, Scope::Cluster) | (Scope::OfTheBinding, Scope::OfTheBinding) => None,
            (Scope::Cluster, _) => Some("the whole cluster".to_owned()),
            (Scope::OfTheBinding, _) => Some("the namespace of its binding".to_owned()),
            (Scope::Namespaces(own), Scope::Namespaces(others)) => {
                list(own.difference(others).map(String::as_str).collect())
            }
            (Scope::Namespaces(own), Scope::OfTheBinding) => list(own.iter().map(String::as_str).collect()),
        }
    }
}
