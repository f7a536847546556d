//! Leader election with a Lease, as in client-go.
//!
//! The operator that renews the Lease leads. Another one takes over when it has not seen a renewal for the duration of the Lease. Each operator
//! measures that on its own monotonic clock. A leader stops acting `deadline` after it sent its last successful renewal, which is earlier than
//! any takeover. Updates of the Lease carry its `resourceVersion`, so only one operator can take it.
//!
//! An operator whose `leader.lease` is not the default must hold both Leases. That of the default name keeps operators with different
//! configurations from leading together, and the command line reads it. Operators of earlier releases take only the configured one.

mod lock;

use std::sync::Arc;
use std::time::Duration;

use hatrack_api::LEADER_LEASE;
use hatrack_service::backoff::jittered;
use hatrack_service::clock::since_boot;
use hatrack_service::log::{FailureLog, chain};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use self::lock::LeaseLock;
use crate::api_error::ApiError;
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

/// Takes and renews the Leases.
pub struct Elector {
    /// The Lease of the default name is always the last, so that two operators never wait for each other.
    locks: Vec<LeaseLock>,
    config: config::Leader,
    identity: String,
    status: Arc<watch::Sender<LeaderStatus>>,
}

impl Elector {
    pub fn new(config: &config::Config, client: &kube::Client) -> Self {
        let identity = identity(config.leader.name.clone());
        let mut names = vec![config.leader.lease.as_str(), LEADER_LEASE];
        names.dedup();

        let locks = names.into_iter().map(|name| LeaseLock::new(name, &identity, config, client.clone())).collect();
        Self { locks, config: config.leader.clone(), identity, status: Arc::default() }
    }

    pub fn leadership(&self) -> Leadership {
        Leadership(self.status.subscribe())
    }

    /// Releases the Lease when the operator stops, so that the next leader need not wait.
    pub fn lease_release(&self) -> LeaseRelease {
        LeaseRelease { locks: self.locks.clone(), status: Arc::clone(&self.status) }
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
                    let holder = Some(self.holder());
                    let resumes = until.is_some_and(|until| since_boot() < until) && !self.leadership().is_leader();
                    if leads != led || resumes {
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
                    failures.log("failed to write the leader's Lease", &failure, failure.hint());
                    self.status.send_modify(|status| status.failure = Some(chain(&failure)));
                }
            }
            sleep(jittered(self.config.period.get())).await;
        }
    }

    /// Takes or renews the Leases in their order. Returns whether this operator holds them all.
    ///
    /// While it waits for one, it observes the next, so that the Leases of a dead leader expire together.
    async fn take_or_renew(&mut self) -> Result<bool, ApiError> {
        let mut holds_all = true;

        for lock in &mut self.locks {
            if holds_all {
                holds_all = lock.take_or_renew().await?;
            } else if let Err(failure) = lock.observe().await {
                tracing::debug!(error = %chain(&failure), "failed to read the leader's Lease");
            }
        }
        Ok(holds_all)
    }

    /// This operator if it leads. Otherwise the holder of the last Lease that another one holds.
    fn holder(&self) -> String {
        self.locks.iter().rev().find_map(LeaseLock::other_holder).unwrap_or(&self.identity).to_owned()
    }
}

/// Releases the Leases.
pub struct LeaseRelease {
    locks: Vec<LeaseLock>,
    status: Arc<watch::Sender<LeaderStatus>>,
}

impl LeaseRelease {
    /// Call this when no task acts any more. If it fails, the others wait until the Lease expires.
    pub async fn release(mut self) {
        let has_led = self.status.send_replace(LeaderStatus::default()).until.is_some();
        if !has_led {
            // It may hold the configured Lease while it waits for the last one.
            self.locks.pop();
        }

        for lock in &self.locks {
            if let Err(failure) = lock.release().await {
                tracing::debug!(error = %chain(&failure), "failed to release the leader's Lease");
            }
        }
    }
}

/// The name with a random number, since several operators may run on one machine.
fn identity(name: Option<String>) -> String {
    let host = || nix::unistd::gethostname().ok().and_then(|name| name.into_string().ok());
    format!("{}_{:016x}", name.or_else(host).unwrap_or_default(), fastrand::u64(..))
}
