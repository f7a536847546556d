//! What is known about a cluster right now, to look at.
//!
//! Only the module `view` can read the objects, because some of them may be out of date.

use std::cmp::Reverse;
use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use hatrack_api::hat_binding::Phase;
use hatrack_api::{Agent, ClusterNode, Hat, HatBinding, HatPolicy, HatSwap, Pheromone, Proposal, Umwelt};
use hatrack_hats::Moment;
use hatrack_hats::throttles::identity_of;
use hatrack_ops::protocol::HeldRequest;
use hatrack_store::id::Id;
use hatrack_store::record::Record;
use k8s_openapi::jiff::Timestamp;

use super::last_known::LastKnown;
use super::{bindings, changes, proposals, records, transitions};
use crate::clock;
use crate::cluster::copies::Copies;
use crate::cluster::kind::Kind;
use crate::cluster::snapshot::{self, Snapshot};
use crate::cluster::watch::Change;
use crate::forecast::start::{self, Effort, Outlook, Start};

/// Maximum number of events.
const MAX_EVENTS: usize = 200;

/// Shortest time between two forecasts, for each hundred nodes and bindings.
const FORECAST_PAUSE: Duration = Duration::from_secs(1);

/// Longest time between two forecasts.
const FORECAST_AGE: Duration = Duration::from_mins(1);

/// How current the objects of a kind are.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub enum Source {
    /// There is no list yet.
    #[default]
    Awaited,
    Live,
    /// They are as they were at this time.
    Old(Timestamp),
    /// The user may not list them.
    Refused,
    /// The cluster has no such resource type.
    NotServed,
}

impl Source {
    pub const fn has_list(&self) -> bool {
        matches!(self, Self::Live | Self::Old(_))
    }
}

/// The objects of a kind, sorted by key.
#[derive(Debug)]
pub struct Objects<K> {
    pub(super) all: Vec<K>,
    pub(super) source: Source,
    /// The only namespace in which the user may list them.
    pub(super) only: Option<String>,
    /// Why objects cannot be read, by key. `all` has the rest of them, or lacks them.
    pub(super) unreadable: BTreeMap<String, String>,
    /// How often the list was read whole.
    pub(super) lists: u64,
    /// Whether the list has been live since the start.
    was_live: bool,
    /// Whether the list has changed since it was last saved.
    is_unsaved: bool,
}

impl<K> Default for Objects<K> {
    fn default() -> Self {
        Self {
            all: Vec::new(),
            source: Source::Awaited,
            only: None,
            unreadable: BTreeMap::new(),
            lists: 0,
            was_live: false,
            is_unsaved: false,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Event {
    pub at: Timestamp,
    pub(super) kind: &'static str,
    /// The key of the object.
    pub about: String,
    pub text: String,
}

/// The kind of the event for the end of a run.
const RUN: &str = "run";

impl Event {
    pub fn is_end_of_run(&self) -> bool {
        self.kind == RUN
    }
}

#[derive(Debug, Default)]
pub struct ClusterView {
    pub name: String,
    /// The option that selects the cluster, for commands to type: ` --cluster lab`.
    pub option: String,
    pub is_folder: bool,
    pub(super) nodes: Objects<ClusterNode>,
    pub(super) hats: Objects<Hat>,
    pub(super) bindings: Objects<HatBinding>,
    pub(super) policies: Objects<HatPolicy>,
    pub(super) records: Objects<HatSwap>,
    /// These four are optional. They are not saved, and do not count for how current the view is.
    pub(super) agents: Objects<Agent>,
    pub(super) umwelts: Objects<Umwelt>,
    pub(super) signals: Objects<Pheromone>,
    pub(super) proposals: Objects<Proposal>,
    /// The records of runs, by their ids. They are optional too.
    pub(super) runs: BTreeMap<Id, Record>,
    pub(super) runs_source: Source,
    /// The requests of `hatrack op` that this machine holds for a person.
    pub held: Vec<HeldRequest>,
    pub is_held_unknown: bool,
    /// Changes since the start that have no record, the latest first.
    events: VecDeque<Event>,
    /// The ends of the last runs, with their ids, the latest first.
    run_ends: Vec<(Id, Event)>,
    /// Why the last request failed. Empty while the cluster answers.
    pub error: String,
    forecast: Mutex<CachedOutlook>,
}

/// The last forecast.
#[derive(Debug, Default)]
struct CachedOutlook {
    outlook: Arc<Outlook>,
    made_at: Option<Timestamp>,
    is_outdated: bool,
}

/// A kind in the view.
pub trait ViewKind: Kind {
    fn objects(view: &mut ClusterView) -> &mut Objects<Self>;

    /// Describes a change. `old` is absent for a new object, and `new` for one that was deleted. Empty if the change is not an event.
    fn describe(_old: Option<&Self>, _new: Option<&Self>) -> String {
        String::new()
    }
}

impl ViewKind for ClusterNode {
    fn objects(view: &mut ClusterView) -> &mut Objects<Self> {
        &mut view.nodes
    }

    fn describe(old: Option<&Self>, new: Option<&Self>) -> String {
        match (old, new) {
            (Some(old), Some(new)) => changes::between(old, new),
            (None, Some(new)) => changes::appeared(new),
            _ => "deleted".to_owned(),
        }
    }
}

impl ViewKind for HatBinding {
    fn objects(view: &mut ClusterView) -> &mut Objects<Self> {
        &mut view.bindings
    }

    /// Only new requests and problems, because the other changes have records.
    fn describe(old: Option<&Self>, new: Option<&Self>) -> String {
        match (old, new) {
            (None, Some(new)) => bindings::appeared(new, clock::now()),
            (Some(old), Some(new)) => bindings::new_problems(old, new).join("; "),
            (_, None) => String::new(),
        }
    }
}

impl ViewKind for Agent {
    fn objects(view: &mut ClusterView) -> &mut Objects<Self> {
        &mut view.agents
    }

    fn describe(old: Option<&Self>, new: Option<&Self>) -> String {
        let state = |agent: Option<&Self>| Some(agent?.status.as_ref()?.health.as_ref()?.state);
        match state(new) {
            _ if old.is_none() => "new agent".to_owned(),
            _ if new.is_none() => "the agent was deleted".to_owned(),
            Some(reported) if state(old) != Some(reported) => format!("the agent reports {reported}"),
            _ => String::new(),
        }
    }
}

impl ViewKind for Proposal {
    fn objects(view: &mut ClusterView) -> &mut Objects<Self> {
        &mut view.proposals
    }

    fn describe(old: Option<&Self>, new: Option<&Self>) -> String {
        let phase = |proposal: Option<&Self>| Some(proposal?.status.as_ref()?.phase);
        let text = |new| format!("{} is {}: {}", proposals::change(new), proposals::phase(new), proposals::why(new));
        new.filter(|_| phase(old) != phase(new)).map(text).unwrap_or_default()
    }
}

macro_rules! view_kinds {
    ($($kind:ty: $field:ident;)*) => {$(
        impl ViewKind for $kind {
            fn objects(view: &mut ClusterView) -> &mut Objects<Self> {
                &mut view.$field
            }
        }
    )*};
}

view_kinds! {
    Hat: hats;
    HatPolicy: policies;
    HatSwap: records;
    Umwelt: umwelts;
    Pheromone: signals;
}

impl ClusterView {
    pub fn of(name: String, option: String) -> Self {
        Self { name, option, ..Self::default() }
    }

    /// Starts from the last known state, so that there is something to see at once.
    pub fn recall<K: ViewKind>(&mut self, known: LastKnown<Vec<K>>) {
        let objects = K::objects(self);
        objects.all = sorted(known.state);
        objects.source = Source::Old(known.seen_at);
    }

    pub fn apply<K: ViewKind>(&mut self, change: Change<K>, now: Timestamp) {
        let objects = K::objects(self);
        let mut described = Vec::new();
        let mut note = |key: &str, text: String| {
            if !text.is_empty() {
                described.push(Event { at: now, kind: K::NOUN, about: key.to_owned(), text });
            }
        };
        match change {
            Change::All(all) => {
                let old = std::mem::replace(&mut objects.all, sorted(all));
                if objects.was_live {
                    differences(&old, &objects.all, |key, old, new| note(key, K::describe(old, new)));
                }
                (objects.source, objects.was_live) = (Source::Live, true);
                objects.lists += 1;
            }
            Change::Applied(object) => {
                let key = object.key();
                let old = match objects.position(&key) {
                    Ok(index) => Some(std::mem::replace(&mut objects.all[index], *object.clone())),
                    Err(index) => {
                        objects.all.insert(index, *object.clone());
                        None
                    }
                };
                note(&key, K::describe(old.as_ref(), Some(&object)));
            }
            Change::Deleted(key) => {
                if let Ok(index) = objects.position(&key) {
                    let old = objects.all.remove(index);
                    if !objects.unreadable.contains_key(&key) {
                        note(&key, K::describe(Some(&old), None));
                    }
                }
            }
            Change::Error(error) => return self.fail::<K>(&error, false, now),
        }
        objects.is_unsaved = true;
        self.forecast.get_mut().unwrap_or_else(PoisonError::into_inner).is_outdated = true;
        self.error.clear();
        for event in described {
            self.events.push_front(event);
        }
        self.events.truncate(MAX_EVENTS);
    }

    /// The list of a kind can no longer be followed. If the user may not read it any more, it is removed.
    pub fn fail<K: ViewKind>(&mut self, error: &anyhow::Error, is_denied: bool, now: Timestamp) {
        let objects = K::objects(self);
        if is_denied {
            *objects = Objects { source: Source::Refused, ..Objects::default() };
            self.events.retain(|event| event.kind != K::NOUN);
            return;
        }
        if objects.source == Source::Live {
            objects.source = Source::Old(now);
        }
        self.error = format!("{error:#}");
    }

    /// The cluster has no resource type for a kind.
    pub fn lack<K: ViewKind>(&mut self) {
        *K::objects(self) = Objects { source: Source::NotServed, ..Objects::default() };
    }

    /// The list of a kind is that of one namespace, or of all.
    pub fn limit<K: ViewKind>(&mut self, namespace: Option<String>) {
        K::objects(self).only = namespace;
    }

    /// Sets the objects of a kind that cannot be read. Each new one is an event.
    pub fn set_unreadable<K: ViewKind>(&mut self, unreadable: BTreeMap<String, String>, now: Timestamp) {
        let before = std::mem::replace(&mut K::objects(self).unreadable, unreadable.clone());
        for (about, text) in unreadable.into_iter().filter(|(key, _)| !before.contains_key(key)) {
            self.events.push_front(Event { at: now, kind: K::NOUN, about, text });
        }
    }

    /// Why the last request failed, or else the first object that cannot be read. Empty if all is well.
    pub(super) fn problem(&self) -> &str {
        let Self { nodes, hats, bindings, policies, records, agents, umwelts, signals, proposals, .. } = self;
        let kinds = [
            &nodes.unreadable,
            &hats.unreadable,
            &bindings.unreadable,
            &policies.unreadable,
            &records.unreadable,
            &agents.unreadable,
            &umwelts.unreadable,
            &signals.unreadable,
            &proposals.unreadable,
        ];
        let first = kinds.into_iter().flat_map(BTreeMap::values).next();
        first.filter(|_| self.error.is_empty()).unwrap_or(&self.error)
    }

    /// The cluster has not answered since a time.
    pub fn lose(&mut self, since: Timestamp, error: &anyhow::Error) {
        for source in self.sources_mut() {
            if *source == Source::Live {
                *source = Source::Old(since);
            }
        }
        self.error = format!("{error:#}");
    }

    fn sources_mut(&mut self) -> [&mut Source; 9] {
        let Self { nodes, hats, bindings, policies, records, agents, umwelts, signals, proposals, .. } = self;
        [
            &mut nodes.source,
            &mut hats.source,
            &mut bindings.source,
            &mut policies.source,
            &mut records.source,
            &mut agents.source,
            &mut umwelts.source,
            &mut signals.source,
            &mut proposals.source,
        ]
    }

    /// How current the whole view is: as its oldest part. `Awaited` if nothing is known yet.
    pub fn source(&self) -> Source {
        let Self { nodes, hats, bindings, policies, records, .. } = self;
        let all = [&nodes.source, &hats.source, &bindings.source, &policies.source, &records.source];
        let oldest =
            all.into_iter().filter(|source| matches!(source, Source::Old(_))).min_by_key(|source| match source {
                Source::Old(at) => Some(*at),
                _ => None,
            });
        let first = [Source::Awaited, Source::Live].into_iter().find(|state| all.contains(&state));
        oldest.cloned().or(first).unwrap_or(Source::Refused)
    }

    /// Saves the live lists that have changed.
    pub fn save(&mut self, copies: &Copies, now: Timestamp) {
        self.nodes.save(copies, now);
        self.hats.save(copies, now);
        self.bindings.save(copies, now);
        self.policies.save(copies, now);
        self.records.save(copies, now);
    }

    /// `None` also if the user may not read the policy.
    pub fn spiffe_id_of(&self, user: &str) -> Option<String> {
        identity_of(&self.policy()?.spec, user)
    }

    pub(super) fn policy(&self) -> Option<&HatPolicy> {
        self.policies.all.iter().find(|policy| policy.metadata.name.as_deref() == Some(hatrack_api::hat_policy::NAME))
    }

    /// Replaces the records of all runs.
    pub fn set_runs(&mut self, runs: &[Record], source: Source) {
        self.runs.clear();
        if !source.has_list() {
            self.run_ends.clear();
        }
        self.runs_source = source;

        for run in runs {
            self.add_run(run);
        }
    }

    /// The records of runs can no longer be followed.
    pub fn lose_runs(&mut self, now: Timestamp) {
        if self.runs_source == Source::Live {
            self.runs_source = Source::Old(now);
        }
    }

    pub fn run(&self, id: &Id) -> Option<&Record> {
        self.runs.get(id)
    }

    pub fn remove_run(&mut self, id: &Id) {
        self.runs.remove(id);
    }

    /// A run is new or has changed. Its end is an event.
    pub fn add_run(&mut self, run: &Record) {
        self.runs.insert(run.id.clone(), run.clone());

        let Some(at) = run.ended_at.filter(|_| self.run_ends.iter().all(|(known, _)| *known != run.id)) else { return };
        let event =
            Event { at, kind: RUN, about: format!("{}/{}", run.namespace, run.name), text: records::outcome(run) };

        let position = self.run_ends.partition_point(|(_, known)| known.at > at);
        self.run_ends.insert(position, (run.id.clone(), event));
        self.run_ends.truncate(MAX_EVENTS);
    }

    /// All events, the latest first: records, the ends of runs, and changes since the start.
    pub fn events(&self) -> Vec<Event> {
        let mut records: Vec<&HatSwap> = self.records.all.iter().collect();
        records.sort_by_key(|record| Reverse(record.spec.occurred_at.0));
        let records = records.into_iter().take(MAX_EVENTS).map(|record| Event {
            at: record.spec.occurred_at.0,
            kind: HatSwap::NOUN,
            about: transitions::binding_key(record),
            text: transitions::sentence(record),
        });
        let runs = self.run_ends.iter().map(|(_, event)| event);
        let mut events: Vec<Event> = records.chain(self.events.iter().chain(runs).cloned()).collect();
        events.sort_by_key(|event| Reverse(event.at));
        events.truncate(MAX_EVENTS);
        events
    }

    /// When and where the waiting requests start. Empty unless all of the cluster is known as it is now.
    pub(super) fn outlook(&self, now: Timestamp) -> Arc<Outlook> {
        let sources = [&self.nodes.source, &self.hats.source, &self.bindings.source, &self.policies.source];
        let is_known = sources.into_iter().all(|source| *source == Source::Live) && self.bindings.only.is_none();
        if !is_known || !self.bindings.all.iter().any(|binding| bindings::phase(binding) == Phase::Pending) {
            return Arc::default();
        }

        let mut cached = self.forecast.lock().unwrap_or_else(PoisonError::into_inner);
        let hundreds = u32::try_from((self.nodes.all.len() + self.bindings.all.len()) / 100).unwrap_or(u32::MAX);
        let is_overdue = |start: &Start| matches!(start, Start::By(at, _) | Start::About(at) if *at < now);
        let is_outdated = cached.is_outdated || cached.outlook.starts.values().any(is_overdue);
        let pause = if is_outdated { FORECAST_PAUSE.saturating_mul(hundreds) } else { FORECAST_AGE };
        if cached.made_at.is_none_or(|at| now.duration_since(at).unsigned_abs() >= pause.min(FORECAST_AGE)) {
            let mut snapshot = Snapshot { is_folder: self.is_folder, ..self.snapshot() };
            if self.agents.source.has_list() && self.umwelts.source.has_list() {
                snapshot.agents.clone_from(&self.agents.all);
                snapshot.umwelts.clone_from(&self.umwelts.all);
            }

            let outlook = start::outlook(&snapshot, Moment { wall: now, ..snapshot::now() }, Effort::Quick);
            *cached = CachedOutlook { outlook: outlook.into(), made_at: Some(now), is_outdated: false };
        }
        Arc::clone(&cached.outlook)
    }

    /// The objects in the form that the formatters of hats need.
    pub(super) fn snapshot(&self) -> Snapshot {
        Snapshot {
            hats: self.hats.all.clone(),
            bindings: self.bindings.all.clone(),
            swaps: self.records.all.clone(),
            policies: self.policies.all.clone(),
            nodes: self.nodes.all.clone(),
            ..Snapshot::default()
        }
    }
}

impl<K> Objects<K> {
    /// Whether the cluster has not answered about them since the start.
    pub(super) const fn is_awaited(&self) -> bool {
        !self.was_live && matches!(self.source, Source::Awaited | Source::Old(_))
    }
}

impl<K: Kind> Objects<K> {
    fn position(&self, key: &str) -> Result<usize, usize> {
        self.all.binary_search_by(|object| object.key().as_str().cmp(key))
    }

    fn save(&mut self, copies: &Copies, now: Timestamp) {
        // A copy stands for all namespaces.
        if self.source == Source::Live && self.only.is_none() && std::mem::take(&mut self.is_unsaved) {
            copies.keep(&self.all, now);
        }
    }
}

fn sorted<K: Kind>(mut objects: Vec<K>) -> Vec<K> {
    objects.sort_by_cached_key(Kind::key);
    objects
}

/// Calls `tell` for each object that is new, has changed or was deleted.
fn differences<K: Kind>(old: &[K], new: &[K], mut tell: impl FnMut(&str, Option<&K>, Option<&K>)) {
    let mut before: BTreeMap<String, &K> = old.iter().map(|object| (object.key(), object)).collect();
    for object in new {
        let key = object.key();
        match before.remove(&key) {
            Some(old) if old == object => {}
            old => tell(&key, old, Some(object)),
        }
    }
    for (key, old) in before {
        tell(&key, Some(old), None);
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, from_value, json};

    use super::*;

    fn list<K: ViewKind>(view: &mut ClusterView, objects: Value) {
        view.apply(Change::All(from_value::<Vec<K>>(objects).unwrap()), Timestamp::UNIX_EPOCH);
    }

    #[test]
    fn the_forecast_admits_no_hat_that_the_umwelt_of_an_agent_does_not_afford() {
        let start = |afforded: &str| {
            let mut view = ClusterView::of("a".to_owned(), String::new());
            let metadata = json!({"name": "a", "namespace": "farm", "uid": "a"});
            let wearer = json!({"spiffeID": "spiffe://x/ns/farm/sa/a"});

            list::<ClusterNode>(&mut view, json!([]));
            list::<HatPolicy>(&mut view, json!([{"metadata": {"name": "default"}, "spec": {"trustDomain": "x"}}]));
            list::<Hat>(&mut view, json!([{"metadata": {"name": "trainer", "uid": "hat"}, "spec": {}}]));
            list::<HatBinding>(
                &mut view,
                json!([{"metadata": metadata, "spec": {"hat": "trainer", "wearer": wearer}}]),
            );
            list::<Agent>(&mut view, json!([{"metadata": metadata, "spec": {"umwelt": "a"}}]));
            list::<Umwelt>(&mut view, json!([{"metadata": metadata, "spec": {"affordances": [afforded]}}]));
            view.outlook(snapshot::now().wall).starts["a"].clone()
        };

        assert_eq!(start("trainer"), Start::Now);
        assert_eq!(start("tester"), Start::Open);
    }

    #[test]
    fn a_promise_that_is_overdue_is_forecast_again_although_nothing_has_changed() {
        let at = |second| Timestamp::from_second(second).unwrap();
        let spec = json!({"hat": "a", "wearer": {"spiffeID": "spiffe://x/ada"}});
        let status = json!({"phase": "Pending", "reservation": {"nodeName": "gpu-1", "startsBy": at(0)}});
        let mut view = ClusterView::default();
        list::<ClusterNode>(&mut view, json!([]));
        list::<HatPolicy>(&mut view, json!([]));
        list::<Hat>(&mut view, json!([]));
        list::<HatBinding>(&mut view, json!([{"metadata": {"name": "a", "uid": "a"}, "spec": spec, "status": status}]));

        assert_eq!(view.outlook(at(29)).starts["a"].time(), Some(at(30)));
        assert_eq!(view.outlook(at(31)).starts["a"].time(), None);
    }

    #[test]
    fn the_ends_of_runs_go_with_the_access_to_their_records() {
        let id = "0".repeat(32);
        let record = json!({"id": id, "name": "a", "namespace": "default", "hat": "a", "keepDays": 7, "wearer": "spiffe://x/ada",
            "member": {"name": "", "id": id}, "state": "Failed", "submittedAt": "2026-01-31T12:00:00Z", "endedAt": "2026-01-31T13:00:00Z"});
        let mut view = ClusterView::of("a".to_owned(), String::new());
        view.set_runs(&[from_value(record).unwrap()], Source::Live);

        view.set_runs(&[], Source::Live);
        assert_eq!(view.events().len(), 1);

        view.set_runs(&[], Source::Refused);
        assert!(view.events().is_empty());
    }
}
