//! How much is known of the lists behind an answer. A model takes "none" and "there is no" for facts.

use std::collections::BTreeMap;

use hatrack_service::untrusted::quote;
use k8s_openapi::jiff::Timestamp;

use super::Resource;
use crate::hints::apply_manifests;
use crate::output::lines;
use crate::view::age;
use crate::view::cluster_view::{ClusterView, Objects, Source};
use crate::view::screen::Panel;
use crate::view::table::MAX_QUOTED;

/// Most objects that an answer names as unreadable, and the characters for each.
const MAX_UNREADABLE: (usize, usize) = (3, 600);

/// The state of the list of one kind.
#[derive(Clone, Copy)]
struct List<'a> {
    nouns: &'static str,
    source: &'a Source,
    only: Option<&'a str>,
    is_awaited: bool,
    unreadable: &'a BTreeMap<String, String>,
}

impl<'a> List<'a> {
    fn of<K>(nouns: &'static str, objects: &'a Objects<K>) -> Self {
        Self {
            nouns,
            source: &objects.source,
            only: objects.only.as_deref(),
            is_awaited: objects.is_awaited(),
            unreadable: &objects.unreadable,
        }
    }

    /// Why there is no list.
    fn lack(&self) -> Option<String> {
        match self.source {
            Source::Live | Source::Old(_) => None,
            Source::Awaited => Some("nothing is known yet: the cluster has not answered".to_owned()),
            Source::Refused => Some(format!("the user may not list {}", self.nouns)),
            Source::NotServed => {
                let is_optional = ["agents", "proposals", "signals"].contains(&self.nouns);
                let install = apply_manifests(if is_optional { "agents" } else { "core" });
                Some(format!("the cluster has no such resource type: an administrator installs it with `{install}`"))
            }
        }
    }

    /// What the list leaves out.
    fn gap(&self) -> Option<String> {
        self.lack().or_else(|| Some(format!("only the namespace {}", self.only?)))
    }
}

pub struct Knowledge<'a> {
    /// The list that the resource is about. The status has none.
    subject: Option<List<'a>>,
    /// The lists that add to it.
    others: Vec<List<'a>>,
    /// Whether a list is on its way that only filters the subject, or fills one of its columns.
    is_detail_awaited: bool,
    error: &'a str,
}

impl<'a> Knowledge<'a> {
    pub fn of(view: &'a ClusterView, resource: &Resource) -> Self {
        let (nodes, bindings) = (List::of("nodes", &view.nodes), List::of("bindings", &view.bindings));
        let (agents, proposals) = (List::of("agents", &view.agents), List::of("proposals", &view.proposals));
        let (subject, others, is_detail_awaited) = match resource {
            Resource::Status => {
                let others = vec![nodes, bindings, List::of("records", &view.records)];
                (None, others, agents.is_awaited || proposals.is_awaited)
            }
            Resource::Nodes | Resource::Node(_) => (Some(nodes), vec![], false),
            Resource::Hats | Resource::Hat(_) => {
                (Some(List::of("hats", &view.hats)), vec![bindings, List::of("policies", &view.policies)], false)
            }
            Resource::Bindings | Resource::Binding(_) => (Some(bindings), vec![], false),
            Resource::Society(Panel::Agents, _) => (Some(agents), vec![], bindings.is_awaited),
            Resource::Society(Panel::Proposals, _) => (Some(proposals), vec![], false),
            Resource::Society(..) => {
                (Some(List::of("signals", &view.signals)), vec![], agents.is_awaited || view.umwelts.is_awaited())
            }
        };
        Self { subject, others, is_detail_awaited, error: &view.error }
    }

    fn lists(&self) -> impl Iterator<Item = &List<'a>> {
        self.subject.iter().chain(&self.others)
    }

    /// Whether a first list is on its way, and no request has failed.
    pub fn is_awaited(&self) -> bool {
        self.error.is_empty() && (self.is_detail_awaited || self.lists().any(|list| list.is_awaited))
    }

    /// The whole answer if there is nothing to show.
    pub fn lack(&self) -> Option<String> {
        let list = match &self.subject {
            Some(subject) => subject,
            None if self.others.iter().any(|list| list.source.has_list()) => return None,
            None => self.others.first()?,
        };
        let has_failed = *list.source == Source::Awaited && !self.error.is_empty();
        let error = has_failed.then(|| format!("last error: {}", quote(self.error, MAX_QUOTED)));
        Some(lines([list.lack()?].into_iter().chain(error)))
    }

    /// The first lines of an answer: how current it is, and what it leaves out.
    pub fn head(&self, now: Timestamp) -> String {
        let seen = self.lists().filter_map(|list| if let Source::Old(at) = list.source { Some(*at) } else { None });
        let freshness = seen.min().map_or_else(|| "live".to_owned(), |at| format!("last known, {}", age::ago(at, now)));
        let others = self.others.iter().filter_map(|list| Some(format!("{}: {}", list.nouns, list.gap()?)));
        let (most, length) = MAX_UNREADABLE;
        let flaws = || self.lists().flat_map(|list| list.unreadable.values());
        let named = flaws().take(most).map(|why| format!("unreadable: {}", quote(why, length)));
        let more = flaws().skip(most).count();
        let unreadable = named.chain((more > 0).then(|| format!("{more} more objects cannot be read")));
        lines([freshness].into_iter().chain(self.subject.and_then(|list| list.gap())).chain(others).chain(unreadable))
    }

    /// Why an object that the list lacks may exist all the same. `None` if it does not exist.
    pub fn doubt(&self, key: &str) -> Option<String> {
        let list = self.subject?;
        let namespace = key.split_once('/').map(|(namespace, _)| namespace);
        let is_named = |known: &String| known == key || known.rsplit('/').next() == Some(key);
        match list.only {
            _ if list.unreadable.keys().any(is_named) => Some("an object of this name cannot be read".to_owned()),
            _ if *list.source != Source::Live => Some("it is not in the last known state".to_owned()),
            Some(only) if namespace != Some(only) => Some(format!("it is not among the {} of {only}", list.nouns)),
            _ => None,
        }
    }
}
