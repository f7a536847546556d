//! Runs a reconciler over the complete list of its kind.
//!
//! kube's controller does not fit: it keeps whole objects, decides about one at a time, and goes on with a list that lacks its own writes.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use hatrack_client::Decoded;
use hatrack_hats::World;
use hatrack_service::log::{FailureLog, chain};
use jiff::Timestamp;
use k8s_openapi::NamespaceResourceScope;
use kube::api::{DeleteParams, Patch, PatchParams, Preconditions};
use kube::runtime::watcher::{self, Event};
use kube::{Api, Client, Resource, ResourceExt};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep, sleep_until};

use crate::api_error::{ApiError, Reason, with_timeout};
use crate::config::Config;
use crate::context::Context;
use crate::leader::Leadership;
use crate::observe::{Cache, ClusterState, list_and_watch, version};

/// Time between two passes while no object changes. The clock and the world still do.
const IDLE: Duration = Duration::from_secs(2);

/// Changes within this time share a pass.
const DEBOUNCE: Duration = Duration::from_millis(100);

pub enum Write {
    /// Merges these fields into the status.
    Status(Value),
    Delete,
}

/// Writes, each with the index of its entry.
pub type Plan = Vec<(usize, Write)>;

pub trait Reconciler: Send + Sync {
    type Kind: Resource<DynamicType = (), Scope = NamespaceResourceScope>
        + DeserializeOwned
        + Clone
        + Debug
        + Send
        + Sync
        + 'static;
    /// The part of an object that is kept.
    type Entry: Send + Sync;

    fn entry(object: Self::Kind) -> Self::Entry;

    fn plan(
        &self,
        entries: &[&Self::Entry],
        world: &World,
        now: Timestamp,
    ) -> impl Future<Output = Result<Plan, ApiError>> + Send;
}

/// Namespace and name.
type Key = (String, String);

struct Known<E> {
    /// `None` if the object cannot be read. It is neither judged nor deleted.
    entry: Option<E>,
    version: u64,
    /// Until when the object is skipped, because the API server has rejected a write.
    skipped: Option<Instant>,
}

pub struct Runner<R: Reconciler> {
    reconciler: R,
    client: Client,
    config: Arc<Config>,
    cache: Cache,
    leadership: Leadership,
    objects: BTreeMap<Key, Known<R::Entry>>,
}

impl<R: Reconciler> Runner<R> {
    pub fn new(context: &Context, reconciler: R) -> Self {
        Self {
            reconciler,
            client: context.client.clone(),
            config: Arc::clone(&context.config),
            cache: context.cache.clone(),
            leadership: context.leadership.clone(),
            objects: BTreeMap::new(),
        }
    }

    /// Runs until it is aborted. After a failure it lists again: a write without an answer may have been stored.
    pub async fn run(mut self) {
        let plural = R::Kind::plural(&());
        let (mut failures, mut backoff) = (FailureLog::default(), self.config.backoff.start());
        while self.cache.subscribe().wait_for(ClusterState::has_society).await.is_ok() {
            let succeeded = || {
                failures.log_end(&format!("reconciling {plural} again"));
                backoff.reset();
            };
            if let Err(failure) = self.follow(succeeded).await {
                failures.log(&format!("failed to reconcile {plural}"), &failure, failure.hint());
            }
            sleep(backoff.next_delay()).await;
        }
    }

    async fn follow(&mut self, mut succeeded: impl FnMut()) -> Result<(), ApiError> {
        let config = watcher::Config::default().timeout(self.config.api.watch_seconds());
        let api = Api::<Decoded<R::Kind>>::all(self.client.clone());
        let mut events = list_and_watch(&self.cache, api, config, self.config.api.resync.get());
        let (mut is_complete, mut next) = (false, Instant::now());
        loop {
            tokio::select! {
                event = events.next() => {
                    match event.transpose()? {
                        Some(Event::Init) => (self.objects, is_complete) = (BTreeMap::new(), false),
                        Some(Event::InitApply(object) | Event::Apply(object)) => self.observe(object),
                        Some(Event::InitDone) => is_complete = true,
                        Some(Event::Delete(object)) => _ = self.objects.remove(&key(&object)),
                        None => return Ok(()),
                    }
                    next = next.min(Instant::now() + DEBOUNCE);
                }
                () = sleep_until(next), if is_complete => {
                    self.pass().await?;
                    succeeded();
                    next = Instant::now() + IDLE;
                }
            }
        }
    }

    /// The answer to a write can come before older events of the watch.
    fn observe(&mut self, object: Decoded<R::Kind>) {
        let (key, version) = (key(&object), version(&object).unwrap_or_default());
        if self.objects.get(&key).is_none_or(|known| known.version < version) {
            self.objects.insert(key, Known { entry: object.whole().ok().map(R::entry), version, skipped: None });
        }
    }

    async fn pass(&mut self) -> Result<(), ApiError> {
        if !self.cache.subscribe().borrow().is_synced() {
            return Ok(());
        }
        let objects: Vec<_> = self.objects.iter().filter(|(_, known)| known.entry.is_some()).collect();
        let entries: Vec<_> = objects.iter().filter_map(|(_, known)| known.entry.as_ref()).collect();
        let mut writes = Vec::new();
        for (index, write) in self.reconciler.plan(&entries, &self.cache.world(), Timestamp::now()).await? {
            let (key, known) = objects[index];
            if known.skipped.is_none_or(|until| until <= Instant::now()) {
                writes.push((key.clone(), known.version, write));
            }
        }
        for (key, version, write) in writes {
            if !self.leadership.is_leader() {
                break;
            }
            match self.write(&key, version, write).await {
                // The watch brings the change.
                Err(failure) if matches!(failure.reason(), Reason::Conflict | Reason::NotFound) => {}
                Err(failure) if failure.is_permanent() || failure.is_webhook_failure() => self.skip(&key, &failure),
                written => written?,
            }
        }
        Ok(())
    }

    async fn write(&mut self, key: &Key, version: u64, write: Write) -> Result<(), ApiError> {
        let (namespace, name) = key;
        let api = Api::<Decoded<R::Kind>>::namespaced(self.client.clone(), namespace);
        let (timeout, version) = (self.config.api.request_timeout.get(), version.to_string());
        match write {
            Write::Status(status) => {
                let patch = Patch::Merge(json!({"metadata": {"resourceVersion": version}, "status": status}));
                let stored = with_timeout(timeout, api.patch_status(name, &PatchParams::default(), &patch)).await?;
                self.observe(stored);
            }
            Write::Delete => {
                let params =
                    DeleteParams::default().preconditions(Preconditions { resource_version: Some(version), uid: None });
                with_timeout(timeout, api.delete(name, &params)).await?;
                self.objects.remove(key);
            }
        }
        Ok(())
    }

    fn skip(&mut self, key: &Key, failure: &ApiError) {
        let (kind, (namespace, name), error) = (R::Kind::kind(&()), key, chain(failure));
        tracing::warn!(%kind, namespace, name, error, hint = failure.hint(), "the API server rejects a write: skipping the object for a while");
        if let Some(known) = self.objects.get_mut(key) {
            known.skipped = Some(Instant::now() + self.config.requests.set_aside.get());
        }
    }
}

fn key(object: &impl ResourceExt) -> Key {
    (object.namespace().unwrap_or_default(), object.name_any())
}
