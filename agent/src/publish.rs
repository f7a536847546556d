//! Creates the ClusterNode and keeps its status current.
//!
//! After each change of the inputs, [`plan::next_step`] compares the desired and the current ClusterNode. There is no
//! queue, so a retry always sends the newest state.

pub mod plan;
pub mod status;
mod tunnel;

use std::sync::Arc;
use std::time::{Duration, Instant};

use hatrack_api::cluster_node::Tunnel;
use hatrack_api::{ClusterNode, ClusterNodeStatus};
use hatrack_checks::condition::{self, HostHealth};
use hatrack_checks::facts::{Basics, Declared};
use hatrack_entrypoint::{STORE_FOLDER, Space};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use self::plan::{Inputs, Step};
use crate::client::backoff::Backoff;
use crate::client::outcome::Failure;
use crate::client::{ApiServer, Write};
use crate::clock::Clock;
use crate::config::Config;
use crate::log::{FailureLog, chain};
use crate::node_store::{CachedNode, NodeStore, path};
use crate::observe::Observation;
use crate::ownership::Ownership;
use crate::shares::offers_shares;
use crate::wear::WearStatus;

/// Time between two looks at the host, and at the disk for the results of runs.
const HOST_PERIOD: Duration = Duration::from_secs(10);

/// The same while a fault of the host keeps runs away. Each start of the kubelet plugin is one for a moment.
const FAULT_PERIOD: Duration = Duration::from_secs(1);

/// Whether the ClusterNode shows the newest observation.
#[derive(Debug, Clone)]
pub enum PublishStatus {
    /// Not yet, for this reason.
    Waiting(String),
    UpToDate,
    /// No: the last write failed.
    Failed(String),
}

/// Writes the ClusterNode.
pub struct Publisher {
    pub config: Arc<Config>,
    pub server: Arc<ApiServer>,
    pub store: NodeStore,
    pub observations: watch::Receiver<Option<Arc<Observation>>>,
    pub wear: watch::Receiver<WearStatus>,
    pub clock: Arc<Clock>,
    /// When silent sources no longer delay a write.
    pub settled_by: Instant,
    pub status: watch::Sender<PublishStatus>,
    pub tunnel_trouble: FailureLog,
    /// Time until the next look at the host, unless none of its checks applies.
    pub host_period: Option<Duration>,
}

/// The last status that was sent, and the API server's version of it.
struct Sent {
    status: ClusterNodeStatus,
    stored: ClusterNodeStatus,
}

impl Publisher {
    /// Runs until the task is dropped.
    pub async fn run(mut self) {
        let mut backoff = Backoff::new(self.config.backoff);
        let mut trouble = FailureLog::default();
        let mut node = self.store.subscribe();
        let mut sent = None;
        let mut had_conflict = false;
        loop {
            self.observations.mark_unchanged();
            node.mark_unchanged();
            self.wear.mark_unchanged();
            match self.write(&mut sent).await {
                Ok(true) => {
                    had_conflict = false;
                    backoff.reset();
                    trouble.log_end("this machine can be registered again");
                }
                Ok(false) => self.changed(&mut node).await,
                // The operator writes the same object, so a single conflict is normal.
                Err(failure @ Failure::Outdated { .. }) if !had_conflict => {
                    had_conflict = true;
                    tracing::debug!(error = chain(&failure), "the object has a newer version");
                    self.refresh().await;
                }
                Err(failure) => {
                    trouble.log("this machine's state cannot be written to its ClusterNode", &failure, failure.hint());
                    self.status.send_replace(PublishStatus::Failed(chain(&failure)));
                    self.pause(&failure, &mut backoff, &mut node).await;
                }
            }
        }
    }

    /// Does the next write. Returns whether there was one.
    async fn write(&mut self, sent: &mut Option<Sent>) -> Result<bool, Failure> {
        let step = self.next_step(sent.as_ref());
        let (name, path) = (&self.config.name, path(&self.config.name));
        match step {
            Step::Wait(why) => {
                self.status.send_replace(PublishStatus::Waiting(why));
                return Ok(false);
            }
            Step::UpToDate => {
                self.status.send_if_modified(|status| {
                    let has_changed = !matches!(status, PublishStatus::UpToDate);
                    if has_changed {
                        *status = PublishStatus::UpToDate;
                    }
                    has_changed
                });
                return Ok(false);
            }
            Step::Create(object) => {
                let node: ClusterNode = self.server.write(Write::Apply, &path, &object).await?;
                tracing::info!(name, "registered this machine");
                self.store.update(node);
            }
            Step::Pin(patch) => {
                let node: ClusterNode = self.server.write(Write::Merge, &path, &patch).await?;
                tracing::info!(name, hardware_id = node.spec.hardware_id, "pinned this machine to its ClusterNode");
                self.store.update(node);
            }
            Step::UpdateStatus { object, status } => {
                let node: ClusterNode = self.server.write(Write::Apply, &format!("{path}/status"), &object).await?;
                let stored = node.status.as_ref().map(status::ours).unwrap_or_default();
                if !status::same(&status, &stored) {
                    tracing::error!(
                        "the API server dropped a part of the status; update the CRDs: `hatrack manifests crds | \
                         kubectl apply -f -`"
                    );
                }
                *sent = Some(Sent { status: *status, stored });
                self.store.update(node);
            }
        }
        Ok(true)
    }

    /// Without its host key a tunnel is of no use, and the rest is published.
    fn tunnel(&mut self) -> Option<Tunnel> {
        let read = tunnel::read(self.config.tunnel.as_ref()?);
        match &read {
            Ok(_) => self.tunnel_trouble.log_end("this machine offers its tunnel again"),
            Err(error) => self.tunnel_trouble.log(
                "this machine offers no tunnel: the host key cannot be read",
                error,
                Some("set `tunnel.host-key` to the file of sshd's public Ed25519 key"),
            ),
        }
        read.ok()
    }

    fn lacks_disk(&self) -> bool {
        let space = || Space::at(&self.config.root.join(STORE_FOLDER.trim_start_matches('/')));

        self.config.runs && space().is_ok_and(|space| space.is_below(Space::LOW))
    }

    fn host_health(&self) -> Option<HostHealth> {
        let root = &self.config.root;
        let holds = self.config.runs.then_some(self.config.wear.holds.as_path());

        condition::evaluate(&Basics::read(root, &Declared::read(root), holds))
    }

    fn next_step(&mut self, sent: Option<&Sent>) -> Step {
        let (node, tunnel) = (self.store.get(), self.tunnel());
        let host = self.host_health();
        self.host_period = host.as_ref().map(|host| if host.status == "False" { FAULT_PERIOD } else { HOST_PERIOD });

        let Some(observation) = self.observations.borrow().clone() else {
            return Step::Wait("the first hardware scan has not finished yet".to_owned());
        };
        let ownership = Ownership::of(&node, observation.inventory().hardware_id.as_deref());
        let inputs = Inputs {
            config: &self.config,
            observation: &observation,
            ownership,
            node: if let CachedNode::Present(node) = &node { Some(node) } else { None },
            worn: self.wear.borrow().worn.clone(),
            tunnel,
            lacks_disk: self.lacks_disk(),
            offers_shares: offers_shares(&self.config),
            host,
            now: self.clock.now(),
            settled: Instant::now() >= self.settled_by,
        };
        match plan::next_step(&inputs) {
            Step::UpdateStatus { status, .. } if sent.is_some_and(|sent| sent.has_no_effect(&status, &inputs)) => {
                Step::UpToDate
            }
            step => step,
        }
    }

    /// Waits for a change of the inputs, or until silent sources no longer delay a write.
    async fn changed(&mut self, node: &mut watch::Receiver<CachedNode>) {
        let rest = self.settled_by.saturating_duration_since(Instant::now());
        let idle = self.host_period.unwrap_or(Duration::MAX);
        let limit = if rest.is_zero() { idle } else { rest.min(idle) };
        let either = async {
            tokio::select! {
                result = self.observations.changed() => if result.is_err() { std::future::pending().await },
                result = node.changed() => if result.is_err() { std::future::pending().await },
                result = self.wear.changed() => if result.is_err() { std::future::pending().await },
            }
        };
        _ = timeout(limit, either).await;
    }

    /// Waits after a failure. If the content was refused, a change of the inputs ends the wait.
    async fn pause(&mut self, failure: &Failure, backoff: &mut Backoff, node: &mut watch::Receiver<CachedNode>) {
        let wait = backoff.after(failure);
        if let Failure::Outdated { .. } | Failure::NotFound { .. } = failure {
            self.refresh().await;
        }
        if failure.is_about_content() {
            let shortest = backoff.min().min(wait);
            sleep(shortest).await;
            _ = timeout(wait.saturating_sub(shortest), self.changed(node)).await;
        } else {
            sleep(wait).await;
        }
    }

    async fn refresh(&self) {
        match self.server.get::<ClusterNode>(&path(&self.config.name)).await {
            Ok(node) => self.store.update(node),
            Err(failure) => tracing::debug!(error = chain(&failure), "failed to read the ClusterNode again"),
        }
    }
}

impl Sent {
    /// Whether the same status was sent before and the API server did not store all of it. Without this check, the
    /// agent would send it forever.
    fn has_no_effect(&self, status: &ClusterNodeStatus, inputs: &Inputs) -> bool {
        let current = inputs.node.and_then(|node| node.status.as_ref()).map(status::ours).unwrap_or_default();
        status::same(&self.status, status) && status::same(&self.stored, &current)
    }
}
