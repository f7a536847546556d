//! Lists and watches one kind, and updates the cache.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::StreamExt;
use hatrack_api::{GROUP, VERSION};
use hatrack_client::Decoded;
use hatrack_service::clock::since_boot;
use hatrack_service::log::{FailureLog, chain};
use kube::runtime::watcher::{self, Event};
use kube::{Api, Client, Resource};
use serde::de::DeserializeOwned;
use tokio::time::sleep;

use super::cache::{Cache, Unavailable};
use super::kinds::{Cached, version};
use super::list_watch::list_and_watch;
use crate::api_error::{ApiError, Reason, with_timeout};
use crate::config::{BackoffLimits, Config};

/// Interval at which an optional kind that is unavailable is looked for. The API server delays the first objects of a new kind by two seconds.
const LOOK_AGAIN: Duration = Duration::from_secs(1);

/// Number of refusals after which an optional kind counts as forbidden. An API server that has just started does not know all roles yet.
const REFUSALS: u32 = 3;

/// Logs an outage of the API server once for all watches.
#[derive(Clone, Default)]
pub struct Outage(Arc<Mutex<FailureLog>>);

impl Outage {
    fn log(&self, failure: &ApiError) {
        self.failures().log("failed to watch the cluster", failure, failure.hint());
    }

    fn end(&self) {
        self.failures().log_end("watching the cluster again");
    }

    fn failures(&self) -> MutexGuard<'_, FailureLog> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Keeps the objects of one kind in the cache.
pub struct Reflector {
    cache: Cache,
    outage: Outage,
    backoff: BackoffLimits,
    watch_timeout: u32,
    resync: Duration,
    timeout: Duration,
}

impl Reflector {
    /// `outage` is shared by all reflectors.
    pub fn new(config: &Config, cache: Cache, outage: Outage) -> Self {
        let (backoff, watch_timeout) = (config.backoff, config.api.watch_seconds());
        Self {
            cache,
            outage,
            backoff,
            watch_timeout,
            resync: config.api.resync.get(),
            timeout: config.api.request_timeout.get(),
        }
    }

    /// Runs forever.
    pub async fn run<K>(self, api: Api<Decoded<K>>)
    where
        K: Cached<DynamicType = ()> + DeserializeOwned + Clone + Debug + Send + 'static,
    {
        let config = watcher::Config::default().timeout(self.watch_timeout);
        let (client, mut refusals) = (api.clone().into_client(), 0_u32);
        let mut events = list_and_watch(&self.cache, api, config, self.resync);
        let mut list = PendingList::default();
        let mut contact = Contact { last: since_boot(), is_lost: false };
        let mut failures = FailureLog::default();
        let mut backoff = self.backoff.start();
        let mut is_served = !K::IS_OPTIONAL;
        loop {
            let event = async {
                if !is_served {
                    self.wait_until_served::<Decoded<K>>(&client, || backoff.reset()).await?;
                }
                Ok(events.next().await.transpose()?)
            };
            let event: Result<_, ApiError> = event.await;
            is_served = !K::IS_OPTIONAL || event.is_ok();
            match event {
                Ok(None) => return,
                Ok(Some(event)) => {
                    // `Init` is sent before the API server has answered.
                    if !matches!(event, Event::Init) {
                        backoff.reset();
                        refusals = 0;
                        failures.log_end(&format!("watching {} again", K::KIND));
                        self.outage.end();
                        self.update_contact(&event, &mut contact);
                    }
                    self.apply(event, &mut list);
                }
                Err(failure) => {
                    contact.is_lost = true;
                    let is_refused = K::IS_OPTIONAL && matches!(failure.reason(), Reason::Forbidden | Reason::NotFound);
                    refusals = if is_refused { refusals.saturating_add(1) } else { 0 };
                    self.failed::<K>(&failure, refusals >= REFUSALS, &mut failures);
                    sleep(if is_refused { LOOK_AGAIN } else { backoff.next_delay() }).await;
                }
            }
        }
    }

    /// Counts a kind as empty for as long as discovery says that it does not exist. A list cannot tell, because roles are checked first.
    async fn wait_until_served<K: Cached>(&self, client: &Client, mut absent: impl FnMut()) -> Result<(), ApiError> {
        let group = format!("{GROUP}/{VERSION}");
        let mut was_absent = false;
        loop {
            let mut relists = self.cache.relists();
            let served = with_timeout(self.timeout, client.list_api_group_resources(&group)).await?;
            if served.resources.iter().any(|resource| resource.name == K::KIND) {
                break;
            }
            was_absent = true;
            absent();
            self.cache.update(|state| {
                state.errors.remove(K::KIND);
                for key in K::cached_versions(state).keys() {
                    K::forget(state, key);
                }
                state.set_listed(K::KIND, Some(Unavailable::NotServed))
            });
            _ = tokio::time::timeout(LOOK_AGAIN, relists.changed()).await;
        }
        if was_absent {
            self.cache.update_own(|state| _ = state.listed.remove(K::KIND));
        }
        Ok(())
    }

    /// Once a failed watch is synced again, tells the world how long it was blind. That starts with the last event, because a connection can
    /// be dead for a while before it fails.
    fn update_contact<K: Cached>(&self, event: &Event<K>, contact: &mut Contact) {
        let now = since_boot();
        if contact.is_lost && matches!(event, Event::InitDone) {
            self.cache.update_own(|state| K::was_unwatched(state, now.saturating_sub(contact.last), now));
            contact.is_lost = false;
        }
        if !contact.is_lost {
            contact.last = now;
        }
    }

    /// The kind counts as not listed until the next list, which may show that the API server was restored. A forbidden optional kind
    /// holds only the requests that depend on it.
    fn failed<K: Cached>(&self, failure: &ApiError, is_forbidden: bool, failures: &mut FailureLog) {
        match failure.reason() {
            Reason::Credentials | Reason::Unreachable => self.outage.log(failure),
            _ => failures.log(&format!("failed to watch {}", K::KIND), failure, failure.hint()),
        }
        self.cache.update_own(|state| {
            if is_forbidden {
                state.revision += u64::from(state.set_listed(K::KIND, Some(Unavailable::Forbidden)));
            } else {
                state.listed.remove(K::KIND);
            }
            state.errors.insert(K::KIND, chain(failure));
        });
    }

    fn apply<K: Cached>(&self, event: Event<K>, list: &mut PendingList) {
        let now = since_boot();
        if list.shows_restore(&event) {
            return self.cache.reset();
        }
        let reached = list.version_after(&event);
        self.cache.update(|state| {
            if let Some(version) = reached {
                state.versions.insert(K::KIND, version);
            }
            let had_error = !matches!(event, Event::Init) && state.errors.remove(K::KIND).is_some();
            let has_changed = K::expect((&event).into(), state);
            let is_relevant = match event {
                Event::Init => {
                    let (before, generation) = (K::cached_versions(state), state.generation);
                    *list = PendingList { before, generation, ..PendingList::default() };
                    false
                }
                Event::InitApply(object) => {
                    list.before.remove(&object.key());
                    object.observe(state, now)
                }
                // A newer list was requested.
                Event::InitDone if list.generation != state.generation => false,
                Event::InitDone => {
                    let forgotten = list.before.keys().filter(|key| K::forget(state, key)).count();
                    *list = PendingList::default();
                    state.set_listed(K::KIND, None) || forgotten > 0
                }
                Event::Apply(object) => object.observe(state, now),
                Event::Delete(object) => K::forget(state, &object.key()),
            };
            is_relevant || had_error || has_changed
        });
        if let Some(version) = reached {
            K::watch_reached(&self.cache, version);
        }
    }
}

/// When the last event of a kind arrived.
struct Contact {
    last: Duration,
    /// Whether the watch has failed since.
    is_lost: bool,
}

/// A list that is being received.
#[derive(Default)]
struct PendingList {
    /// Objects that were cached when the list was requested and that it has not brought yet, with their versions.
    before: BTreeMap<String, u64>,
    newest: u64,
    /// [`super::ClusterState::generation`] when the list was requested.
    generation: u64,
}

impl PendingList {
    /// Whether the list has an older version of an object than was cached when the list was requested.
    fn shows_restore<K: Cached>(&self, event: &Event<K>) -> bool {
        let Event::InitApply(object) = event else { return false };
        let Some(before) = self.before.get(&object.key()) else { return false };
        version(object).is_some_and(|listed| listed < *before)
    }

    /// The version up to which everything is known after this event. A list is not sorted by version, so it counts only when it is complete.
    fn version_after<K: Resource>(&mut self, event: &Event<K>) -> Option<u64> {
        match event {
            Event::Init => None,
            Event::InitApply(object) => {
                self.newest = self.newest.max(version(object)?);
                None
            }
            Event::InitDone => Some(self.newest),
            Event::Apply(object) | Event::Delete(object) => version(object),
        }
    }
}
