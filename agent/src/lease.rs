//! Renews the node's Lease, which shows that the machine is alive.
//!
//! Renewals depend only on the ownership of the ClusterNode and on the fence, so a rejected status does not let the
//! Lease expire. The Lease is renewed by PUT with its `resourceVersion`, so that an outdated renewal is refused.
//!
//! **Fence.** The operator increases `leaseTransitions` to fence the node. The agent renews the Lease with the new
//! value only after every hat that was started under another value has ended.
//!
//! **Registration.** The Lease is read for the first time during the first scan. This opens a second connection (the
//! watch keeps the first one), so that registration does not wait for a TLS handshake.

use std::sync::Arc;
use std::time::Duration;

use hatrack_api::cluster_node::NodeLease;
use hatrack_api::{ClusterNode, SYSTEM_NAMESPACE};
use k8s_openapi::api::coordination::v1::LeaseSpec;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;
use serde_json::json;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until};

use crate::client::backoff::Backoff;
use crate::client::outcome::Failure;
use crate::client::{ApiServer, Write};
use crate::clock::{Clock, since_boot};
use crate::config::{self, Config};
use crate::log::{FailureLog, chain};
use crate::node_store::{CachedNode, NodeStore, path};
use crate::observe::Observation;
use crate::ownership::Ownership;
use crate::wear::WearStatus;

/// The state of the Lease.
#[derive(Debug, Clone, Default)]
pub struct LeaseStatus {
    /// The last successful renewal.
    pub renewed: Option<Renewal>,
    /// Why the last attempt failed.
    pub failure: Option<String>,
    /// `leaseTransitions` of the next renewal. It waits until every hat that was started under another value has ended.
    pub next_fence: Option<i32>,
}

/// A successful renewal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Renewal {
    /// When it was sent, as time since boot. The Lease lasts from then, not from the response.
    pub sent: Duration,
    /// `leaseTransitions`, which the operator increases to fence the node.
    pub fence: i32,
}

/// What decides whether the Lease may be renewed.
pub struct Inputs {
    pub node: watch::Receiver<CachedNode>,
    pub observations: watch::Receiver<Option<Arc<Observation>>>,
    pub wear: watch::Receiver<WearStatus>,
}

/// The Lease as last read or written.
enum CachedLease {
    Unread,
    Absent,
    Present(Box<NodeLease>),
}

/// Renews the Lease.
pub struct LeaseRenewer {
    inputs: Inputs,
    store: NodeStore,
    server: Arc<ApiServer>,
    clock: Arc<Clock>,
    status: watch::Sender<LeaseStatus>,
    name: String,
    timing: config::Lease,
    cached: CachedLease,
    backoff: Backoff,
    trouble: FailureLog,
}

impl LeaseRenewer {
    pub fn new(
        config: &Config,
        inputs: Inputs,
        store: NodeStore,
        server: Arc<ApiServer>,
        clock: Arc<Clock>,
        status: watch::Sender<LeaseStatus>,
    ) -> Self {
        Self {
            inputs,
            store,
            server,
            clock,
            status,
            name: config.name.clone(),
            timing: config.lease,
            cached: CachedLease::Unread,
            backoff: Backoff::new(config.backoff),
            trouble: FailureLog::default(),
        }
    }

    /// Runs until the task is dropped.
    pub async fn run(mut self) {
        self.read_ahead().await;
        loop {
            let holder = holder(&mut self.inputs).await;
            let due = Instant::now() + self.timing.period.get();
            match self.renew(&holder).await {
                Ok(renewal) => {
                    self.succeeded(renewal);
                    sleep_until(due).await;
                }
                Err(failure) => {
                    // At least once per period, even if a busy server asks for a longer wait: fencing the node and
                    // moving its hats would cost the server more than this write.
                    let wait = self.failed(&failure).min(self.timing.period.get());
                    sleep(wait).await;
                }
            }
        }
    }

    /// Reads the Lease while the owner of the ClusterNode is still unknown. The result is dropped if the first renewal
    /// follows much later.
    async fn read_ahead(&mut self) {
        let began = Instant::now();
        let path = self.path();
        let read = read(&self.server, &path);
        let (lease, _) = tokio::join!(read, holder(&mut self.inputs));
        match lease {
            Ok(lease) if began.elapsed() < self.timing.period.get() => self.cached = lease,
            Ok(_) => {}
            Err(failure) => tracing::debug!(error = chain(&failure), "the Lease cannot be read yet"),
        }
    }

    /// Renews the Lease, or creates it.
    async fn renew(&mut self, holder: &str) -> Result<Renewal, Failure> {
        if let CachedLease::Unread = self.cached {
            self.cached = read(&self.server, &self.path()).await?;
        }
        self.wait_for_fence().await?;
        let sent = since_boot();
        let written: NodeLease = match &self.cached {
            CachedLease::Present(lease) => {
                let lease = json!(self.renewed(lease, holder));
                self.server.write(Write::Replace, &self.path(), &lease).await?
            }
            CachedLease::Absent | CachedLease::Unread => {
                self.server.write(Write::Apply, &self.path(), &self.new_lease(holder)).await?
            }
        };
        let fence = fence(&written);
        self.cached = CachedLease::Present(Box::new(written));
        Ok(Renewal { sent, fence })
    }

    /// Waits until every hat that was started under another fence has ended. After a new fence, the ClusterNode is read
    /// again, so that no hat restarts that the operator has removed in the meantime.
    async fn wait_for_fence(&mut self) -> Result<(), Failure> {
        let fence = if let CachedLease::Present(lease) = &self.cached { fence(lease) } else { 0 };
        let before = self.status.borrow().renewed;
        self.status.send_if_modified(|status| status.next_fence.replace(fence) != Some(fence));
        if before.is_some_and(|before| before.fence != fence) {
            tracing::warn!(transitions = fence, "the operator has fenced this node");
            let node: ClusterNode = self.server.get(&path(&self.name)).await?;
            self.store.update(node);
        }
        let is_cleared = |wear: &WearStatus| wear.cleared_fence == Some(fence);
        if !is_cleared(&self.inputs.wear.borrow()) {
            let why = "waiting for the hats of this fenced node to stop".to_owned();
            self.status.send_modify(|status| status.failure = Some(why));
        }
        let cleared = self.inputs.wear.wait_for(is_cleared).await.is_ok();
        if cleared { Ok(()) } else { std::future::pending().await }
    }

    fn renewed(&self, lease: &NodeLease, holder: &str) -> NodeLease {
        let now = MicroTime(self.clock.now());
        let before = lease.spec.clone().unwrap_or_default();
        let held = before.holder_identity.as_deref() == Some(holder);
        let spec = LeaseSpec {
            holder_identity: Some(holder.to_owned()),
            acquire_time: if held { before.acquire_time.clone() } else { Some(now.clone()) },
            renew_time: Some(now),
            lease_duration_seconds: Some(self.seconds()),
            ..before
        };
        NodeLease { spec: Some(spec), ..lease.clone() }
    }

    /// Created by server-side apply: RBAC allows a node to write only objects of its own name, and a POST has no name
    /// in its path.
    fn new_lease(&self, holder: &str) -> serde_json::Value {
        let lease = self.renewed(&NodeLease::default(), holder);
        json!({
            "apiVersion": "coordination.k8s.io/v1", "kind": "Lease",
            "metadata": {"name": self.name, "namespace": SYSTEM_NAMESPACE}, "spec": lease.spec,
        })
    }

    fn seconds(&self) -> i32 {
        i32::try_from(self.timing.duration.get().as_secs()).unwrap_or(i32::MAX).max(1)
    }

    fn path(&self) -> String {
        format!("/apis/coordination.k8s.io/v1/namespaces/{SYSTEM_NAMESPACE}/leases/{}", self.name)
    }

    fn succeeded(&mut self, renewal: Renewal) {
        self.backoff.reset();
        self.trouble.log_end("the Lease is renewed again");
        let next_fence = Some(renewal.fence);
        self.status.send_replace(LeaseStatus { renewed: Some(renewal), failure: None, next_fence });
    }

    /// Reads the Lease again if the cached one may be the cause. Returns how long to wait.
    fn failed(&mut self, failure: &Failure) -> Duration {
        if failure.is_about_content() {
            self.cached = CachedLease::Unread;
        }
        self.trouble.log("the Lease cannot be renewed", failure, failure.hint());
        self.status.send_modify(|status| status.failure = Some(chain(failure)));
        self.backoff.after(failure)
    }
}

/// Waits until the ClusterNode belongs to this machine, and returns the machine's hardware id.
async fn holder(inputs: &mut Inputs) -> String {
    let Inputs { node, observations, .. } = inputs;
    loop {
        let ours = observations.borrow_and_update().as_ref().and_then(|seen| seen.inventory().hardware_id.clone());
        let ownership = Ownership::of(&node.borrow_and_update(), ours.as_deref());
        if let (Ownership::Ours, Some(ours)) = (ownership, ours) {
            return ours;
        }
        tokio::select! {
            Ok(()) = observations.changed() => {}
            Ok(()) = node.changed() => {}
            else => std::future::pending().await,
        }
    }
}

async fn read(server: &ApiServer, path: &str) -> Result<CachedLease, Failure> {
    match server.get(path).await {
        Ok(lease) => Ok(CachedLease::Present(Box::new(lease))),
        Err(Failure::NotFound { kind, .. }) if kind != "namespaces" => Ok(CachedLease::Absent),
        Err(failure) => Err(failure),
    }
}

fn fence(lease: &NodeLease) -> i32 {
    lease.spec.as_ref().and_then(|spec| spec.lease_transitions).unwrap_or_default()
}
