//! The cached state of the cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use hatrack_api::{ClusterNode, Hat, HatBinding, HatPolicy, HatSwap};
use hatrack_hats::record_cache::RecordCache;
use hatrack_hats::world::ObjectKey;
use hatrack_hats::{Listed, Periods, World};
use k8s_openapi::api::rbac::v1::{ClusterRoleBinding, RoleBinding};
use tokio::sync::watch;

use super::flaws::Flaws;
use super::grants::GrantParts;
use super::kinds::{Cached, KINDS, version};

/// Everything that is known about the cluster.
#[derive(Debug, Default)]
pub struct ClusterState {
    /// The input of the rules.
    pub world: World,
    /// Roles and role bindings, from which the grants in `world` are assembled.
    pub grant_parts: GrantParts,
    /// Evicts the records from `world` that no decision needs.
    pub(super) record_cache: RecordCache,
    /// Counts the changes that may affect a decision, without those that the operator made itself.
    pub revision: u64,
    /// Counts the requests to list everything again. Lists that were requested before are ignored.
    pub(super) generation: u64,
    /// Kinds that were listed.
    pub(super) listed: BTreeSet<&'static str>,
    /// Kinds that were listed in this generation, whether or not their watch has failed since.
    once_listed: BTreeSet<&'static str>,
    /// Objects that cannot be read, by kind and key: their `resourceVersion`, and their key in `world`.
    pub(super) unreadable: BTreeMap<(&'static str, String), (u64, Option<ObjectKey>)>,
    /// Optional kinds that count as listed, although they cannot be.
    unavailable: BTreeMap<&'static str, Unavailable>,
    /// Errors of the watches, by kind.
    pub(super) errors: BTreeMap<&'static str, String>,
    /// The `resourceVersion` that the watch of each kind has reached.
    pub(super) versions: BTreeMap<&'static str, u64>,
}

/// Why an optional kind cannot be listed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unavailable {
    /// The API server does not serve it, so there are no objects.
    NotServed,
    /// The operator may not list it, so its objects are unknown.
    Forbidden,
}

impl ClusterState {
    /// A state with this world and nothing else.
    pub fn of(world: World) -> Self {
        Self { world, ..Self::default() }
    }

    /// Whether every kind was listed.
    pub fn is_synced(&self) -> bool {
        KINDS.iter().all(|kind| self.listed.contains(kind))
    }

    /// Whether all objects of a kind are known.
    pub fn is_listed<K: Cached>(&self) -> bool {
        self.listed.contains(K::KIND)
    }

    /// What is known while the cache is not synced. Only the leader creates grants, so it needs their list only once.
    pub fn listed_kinds(&self) -> Listed {
        Listed {
            bindings: self.is_listed::<HatBinding>(),
            hats: self.is_listed::<Hat>(),
            policy: self.is_listed::<HatPolicy>(),
            nodes: self.is_listed::<ClusterNode>(),
            grants: [RoleBinding::KIND, ClusterRoleBinding::KIND].iter().all(|kind| self.once_listed.contains(kind)),
            records: self.is_listed::<HatSwap>(),
        }
    }

    /// Whether the cluster has the optional kinds, and the operator may read them.
    pub fn has_society(&self) -> bool {
        self.is_synced() && self.unavailable.is_empty()
    }

    /// Counts a kind as listed. Returns whether that may affect a decision.
    pub(super) fn set_listed(&mut self, kind: &'static str, unavailable: Option<Unavailable>) -> bool {
        let before = match unavailable {
            Some(why) => self.unavailable.insert(kind, why),
            None => self.unavailable.remove(kind),
        };
        self.world.set_ceilings_unknown(self.unavailable.values().any(|why| *why == Unavailable::Forbidden));
        self.once_listed.insert(kind);
        self.listed.insert(kind) || before != unavailable
    }

    /// Whether the watch has passed this version of an object, so that a later change or deletion of it is known.
    pub fn is_past<K: Cached>(&self, object: &K) -> bool {
        version(object).is_some_and(|version| self.versions.get(K::KIND).is_some_and(|reached| *reached > version))
    }

    /// Kinds that are not watched, with the reason.
    pub fn problems(&self) -> Vec<String> {
        let mut kinds_by_error: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        for (kind, error) in &self.errors {
            kinds_by_error.entry(error).or_default().push(kind);
        }
        let mut problems: Vec<String> = kinds_by_error
            .into_iter()
            .map(|(error, kinds)| format!("{} are not watched: {error}", kinds.join(", ")))
            .collect();
        let is_missing = |kind: &&&str| !self.listed.contains(**kind) && !self.errors.contains_key(**kind);
        let missing: Vec<&str> = KINDS.iter().filter(is_missing).copied().collect();
        if !missing.is_empty() {
            problems.push(format!("{} are not listed yet", missing.join(", ")));
        }
        problems
    }
}

/// The newest [`ClusterState`], shared by all tasks.
#[derive(Clone, Debug)]
pub struct Cache(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    state: watch::Sender<ClusterState>,
    /// The `resourceVersion` that the watch of HatSwaps has reached.
    records: watch::Sender<u64>,
    /// Counts the restores of the API server.
    restores: watch::Sender<u64>,
    /// Counts the requests to list everything again.
    relists: watch::Sender<u64>,
    flaws: Flaws,
    periods: Periods,
}

impl Cache {
    /// An empty cache.
    pub fn new(periods: Periods) -> Self {
        let state = watch::Sender::new(ClusterState::of(World::new(periods).with_pod_conditions()));
        let count = || watch::Sender::new(0);
        let flaws = Flaws::default();
        Self(Arc::new(Inner { state, records: count(), restores: count(), relists: count(), flaws, periods }))
    }

    /// A copy of the newest world.
    pub fn world(&self) -> World {
        self.0.state.borrow().world.clone()
    }

    /// The objects that cannot be read, of all watches.
    pub fn flaws(&self) -> Flaws {
        self.0.flaws.clone()
    }

    /// Changes as they come.
    pub fn subscribe(&self) -> watch::Receiver<ClusterState> {
        self.0.state.subscribe()
    }

    /// Applies news from the API server. `change` returns whether it may affect a decision.
    pub fn update(&self, change: impl FnOnce(&mut ClusterState) -> bool) {
        self.0.state.send_if_modified(|state| {
            let is_relevant = change(state);
            state.revision += u64::from(is_relevant);
            is_relevant
        });
    }

    /// Applies what the operator did itself, which the next decision expects.
    pub fn update_own(&self, change: impl FnOnce(&mut ClusterState)) {
        self.0.state.send_modify(change);
    }

    /// Lists everything again. The cache is not synced until that is done.
    pub fn relist(&self) {
        self.0.state.send_modify(|state| {
            state.listed.clear();
            state.once_listed.clear();
            state.generation += 1;
        });
        self.0.relists.send_modify(|count| *count += 1);
    }

    /// Changes when everything has to be listed again.
    pub fn relists(&self) -> watch::Receiver<u64> {
        self.0.relists.subscribe()
    }

    /// Discards everything after a restore of the API server.
    pub(super) fn reset(&self) {
        tracing::warn!("the API server was restored from a backup: listing everything again");
        self.0.state.send_modify(|state| {
            let (revision, generation) = (state.revision + 1, state.generation + 1);
            *state = ClusterState {
                revision,
                generation,
                ..ClusterState::of(World::new(self.0.periods).with_pod_conditions())
            };
        });
        self.0.records.send_replace(0);
        self.0.restores.send_modify(|count| *count += 1);
        self.0.relists.send_modify(|count| *count += 1);
    }

    /// Changes when the API server was restored from a backup.
    pub fn restores(&self) -> watch::Receiver<u64> {
        self.0.restores.subscribe()
    }

    /// The `resourceVersion` up to which all HatSwaps are known. Those that this operator wrote may be newer.
    pub fn records(&self) -> watch::Receiver<u64> {
        self.0.records.subscribe()
    }

    /// The watch of HatSwaps has reached this version.
    pub(super) fn set_records(&self, version: u64) {
        self.0.records.send_if_modified(|known| {
            version > *known && {
                *known = version;
                true
            }
        });
    }
}

/// Pause of the tasks that look at every node after a change. Each write of the operator is a change.
const SCAN_PAUSE: Duration = Duration::from_millis(100);

/// Waits for a change, but at least for [`SCAN_PAUSE`].
pub async fn next_scan(changes: &mut watch::Receiver<ClusterState>) -> Result<(), watch::error::RecvError> {
    tokio::time::sleep(SCAN_PAUSE).await;
    changes.changed().await
}
