//! Leader election with a Lease, as in client-go.
//!
//! The operator that renews the Lease leads. Another one takes over when it has not seen a renewal for the duration of the Lease. Each operator
//! measures that on its own monotonic clock. A leader stops acting `deadline` after it sent its last successful renewal, which is earlier than
//! any takeover. Updates of the Lease carry its `resourceVersion`, so only one operator can take it.

mod mirror;

use std::sync::Arc;
use std::time::Duration;

use hatrack_api::{LEADER_LEASE, SYSTEM_NAMESPACE};
use hatrack_client::Decoded;
use hatrack_service::backoff::jittered;
use hatrack_service::clock::since_boot;
use hatrack_service::log::{FailureLog, chain};
use jiff::Timestamp;
use k8s_openapi::api::coordination::v1::{Lease, LeaseSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{MicroTime, ObjectMeta};
use kube::Api;
use kube::api::{PatchParams, PostParams};
use serde_json::json;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

pub use self::mirror::LeaseMirror;
use crate::api_error::{ApiError, Reason, with_timeout};
use crate::client::json_patch;
use crate::config;

/// Who leads.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LeaderStatus {
    /// Until when this operator leads without another renewal, as time since boot.
    pub until: Option<Duration>,
    /// The holder of the Lease.
    pub holder: Option<String>,
    /// Why the Lease could not be read or written.
    pub failure: Option<String>,
}

/// Whether this operator leads.
#[derive(Debug, Clone)]
pub struct Leadership(watch::Receiver<LeaderStatus>);

impl Leadership {
    pub fn is_leader(&self) -> bool {
        self.0.borrow().until.is_some_and(|until| since_boot() < until)
    }

    pub fn status(&self) -> LeaderStatus {
        self.0.borrow().clone()
    }

    /// Waits until this operator no longer leads if `leads`, otherwise until it leads. Returns the new state.
    pub async fn changed_from(&mut self, leads: bool) -> bool {
        if leads {
            self.wait_until_follower().await;
        } else {
            self.wait_until_leader().await;
        }
        !leads
    }

    async fn wait_until_leader(&mut self) {
        while !self.is_leader() {
            if self.0.changed().await.is_err() {
                std::future::pending::<()>().await;
            }
        }
    }

    async fn wait_until_follower(&mut self) {
        loop {
            let until = self.0.borrow_and_update().until.unwrap_or_default();
            let left = until.saturating_sub(since_boot());
            if left.is_zero() {
                return;
            }
            if let Ok(Err(_)) = timeout(left, self.0.changed()).await {
                return;
            }
        }
    }
}

/// Takes and renews the Lease.
pub struct Elector {
    leases: Api<Lease>,
    config: config::Leader,
    timeout: Duration,
    identity: String,
    status: Arc<watch::Sender<LeaderStatus>>,
    /// The Lease after its last change, and when that was seen.
    seen: Option<(Lease, Duration)>,
}

impl Elector {
    pub fn new(config: &config::Config, client: kube::Client) -> Self {
        Self {
            leases: Api::namespaced(client, SYSTEM_NAMESPACE),
            config: config.leader.clone(),
            timeout: config.api.request_timeout.get().min(config.leader.deadline.get()),
            identity: identity(config.leader.name.clone()),
            status: Arc::default(),
            seen: None,
        }
    }

    pub fn leadership(&self) -> Leadership {
        Leadership(self.status.subscribe())
    }

    /// Releases the Lease when the operator stops, so that the next leader need not wait.
    pub fn lease_release(&self) -> LeaseRelease {
        LeaseRelease {
            leases: self.leases.clone(),
            name: self.config.lease.clone(),
            identity: self.identity.clone(),
            status: Arc::clone(&self.status),
            timeout: self.timeout,
        }
    }

    /// Runs forever.
    pub async fn run(mut self) {
        let mut failures = FailureLog::default();
        let mut led = false;
        loop {
            let sent = since_boot();
            match self.take_or_renew().await {
                Ok(leads) => {
                    failures.log_end("writing the leader's Lease again");
                    let until = leads.then(|| sent + self.config.deadline.get());
                    let holder = self.seen.as_ref().and_then(|(lease, _)| holder(lease).map(str::to_owned));
                    if leads != led {
                        tracing::info!(
                            holder,
                            "{}",
                            if leads { "this operator leads" } else { "another operator leads" }
                        );
                        led = leads;
                    }
                    self.status.send_if_modified(|status| {
                        let next = LeaderStatus { until, holder, failure: None };
                        std::mem::replace(status, next.clone()) != next
                    });
                }
                Err(failure) => {
                    self.seen = self.seen.take().filter(|_| failure.reason() != Reason::Conflict);
                    failures.log("failed to write the leader's Lease", &failure, failure.hint());
                    self.status.send_modify(|status| status.failure = Some(chain(&failure)));
                }
            }
            sleep(jittered(self.config.period.get())).await;
        }
    }

    /// Takes the Lease if it is free, or renews it. Returns whether this operator holds it.
    async fn take_or_renew(&mut self) -> Result<bool, ApiError> {
        let known = read(&self.leases, &self.config.lease, self.timeout).await?;
        let Some(lease) = known else {
            let (params, mine) = (PostParams::default(), self.renewed(None));
            let created = with_timeout(self.timeout, self.leases.create(&params, &mine)).await?;
            return Ok(self.remember(created));
        };
        let leads = self.remember(lease.clone());
        if !leads && !self.is_free() {
            return Ok(false);
        }
        let mine = self.renewed(Some(&lease));
        let params = PostParams::default();
        let replaced = with_timeout(self.timeout, self.leases.replace(&self.config.lease, &params, &mine)).await?;
        Ok(self.remember(replaced))
    }

    /// Stores the Lease if it has changed. Returns whether this operator holds it.
    fn remember(&mut self, lease: Lease) -> bool {
        let mine = holder(&lease) == Some(self.identity.as_str());
        let is_known = self.seen.as_ref().is_some_and(|(seen, _)| seen.spec == lease.spec);
        if !is_known {
            self.seen = Some((lease, since_boot()));
        }
        mine
    }

    /// Whether the Lease has no holder or has expired.
    fn is_free(&self) -> bool {
        let Some((lease, since)) = &self.seen else { return false };
        let seconds = lease.spec.as_ref().and_then(|spec| spec.lease_duration_seconds).unwrap_or_default();
        let lasts = u64::try_from(seconds).map_or(self.config.duration.get(), Duration::from_secs);
        holder(lease).is_none() || since_boot().saturating_sub(*since) > lasts.max(self.config.duration.get())
    }

    /// The Lease with this operator as its holder.
    fn renewed(&self, lease: Option<&Lease>) -> Lease {
        let before = lease.and_then(|lease| lease.spec.clone()).unwrap_or_default();
        let now = MicroTime(Timestamp::now());
        let is_mine = before.holder_identity.as_deref() == Some(self.identity.as_str());
        let spec = LeaseSpec {
            holder_identity: Some(self.identity.clone()),
            lease_duration_seconds: Some(seconds(self.config.duration.get())),
            acquire_time: if is_mine { before.acquire_time.clone() } else { Some(now.clone()) },
            lease_transitions: Some(before.lease_transitions.unwrap_or(0).saturating_add(i32::from(!is_mine))),
            renew_time: Some(now),
            ..before
        };
        let new = || ObjectMeta { name: Some(self.config.lease.clone()), ..ObjectMeta::default() };
        let metadata = lease.map_or_else(new, |lease| lease.metadata.clone());
        Lease { metadata, spec: Some(spec) }
    }
}

/// Releases the Lease.
pub struct LeaseRelease {
    leases: Api<Lease>,
    name: String,
    identity: String,
    status: Arc<watch::Sender<LeaderStatus>>,
    timeout: Duration,
}

impl LeaseRelease {
    /// Call this when no task acts any more. If it fails, the others wait until the Lease expires.
    pub async fn release(self) {
        if self.status.send_replace(LeaderStatus::default()).until.is_none() {
            return;
        }

        // The copy of the `LeaseMirror` comes last, because the election does not depend on it.
        let copy = (self.name != LEADER_LEASE).then_some(LEADER_LEASE);
        for lease in std::iter::once(self.name.as_str()).chain(copy) {
            if let Err(failure) = self.clear_holder(lease).await {
                tracing::debug!(lease, error = %chain(&failure), "failed to release a Lease");
            }
        }
    }

    /// Fails if another operator holds the Lease. Unlike an update, the patch does not conflict with a renewal that is still under way.
    async fn clear_holder(&self, name: &str) -> Result<(), ApiError> {
        let path = "/spec/holderIdentity";
        let operations = json!([{"op": "test", "path": path, "value": self.identity}, {"op": "remove", "path": path}]);
        let patch = json_patch(operations)?;

        with_timeout(self.timeout, self.leases.patch_metadata(name, &PatchParams::default(), &patch)).await.map(drop)
    }
}

/// Times that cannot be read are left out. The election compares none with a clock, and the next leader replaces them.
async fn read(leases: &Api<Lease>, name: &str, timeout: Duration) -> Result<Option<Lease>, ApiError> {
    let leases = Api::<Decoded<Lease>>::namespaced(leases.clone().into_client(), SYSTEM_NAMESPACE);
    with_timeout(timeout, leases.get_opt(name)).await?.map(Decoded::or_rest).transpose().map_err(ApiError::Unreadable)
}

fn holder(lease: &Lease) -> Option<&str> {
    lease.spec.as_ref()?.holder_identity.as_deref().filter(|holder| !holder.is_empty())
}

/// Whole seconds, at least one, as the API requires.
fn seconds(duration: Duration) -> i32 {
    i32::try_from(duration.as_secs()).unwrap_or(i32::MAX).max(1)
}

/// The name with a random number, since several operators may run on one machine.
fn identity(name: Option<String>) -> String {
    let host = || nix::unistd::gethostname().ok().and_then(|name| name.into_string().ok());
    format!("{}_{:016x}", name.or_else(host).unwrap_or_default(), fastrand::u64(..))
}
