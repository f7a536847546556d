//! Starts the agent's tasks and connects them.

use std::process::ExitCode;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Context;
use hatrack_service::endpoints;
use hatrack_service::log::FailureLog;
use hatrack_service::systemd::notify;
use sd_notify::NotifyState;
use tokio::net::TcpListener;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::{Notify, watch};
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::timeout;

use crate::cleanup::{Claims, Cleaner, States};
use crate::client::ApiServer;
use crate::clock::Clock;
use crate::config::{Config, Enrollment};
use crate::enroll::{CertificateManager, CertificateStatus};
use crate::lease::{self, LeaseRenewer, LeaseStatus};
use crate::metrics::Metrics;
use crate::node_store::NodeStore;
use crate::node_store::reflector::Reflector;
use crate::observe::{Activity, Observation, Observer, Outputs};
use crate::ownership::Ownership;
use crate::publish::{PublishStatus, Publisher};
use crate::serve::View;
use crate::shares::Overused;
use crate::shares::monitor::Monitor;
use crate::state::writer::{self, SaveStatus};
use crate::state::{State, StateFile};
use crate::supervisor;
use crate::wear::WearStatus;
use crate::wear::wearer::{self, Wearer};

/// Exit status if the ClusterNode belonged to another machine when the agent stopped.
const ANOTHER_MACHINE: u8 = 3;

/// How long the agent may take to save the newest state when it stops.
const LAST_WRITE: Duration = Duration::from_secs(2);

/// Runs until SIGTERM or SIGINT.
pub fn run(config: Config) -> anyhow::Result<ExitCode> {
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_all().build().context("failed to start the event loop")?;
    let ended = runtime.block_on(run_until_stopped(config));
    runtime.shutdown_timeout(LAST_WRITE);
    ended
}

async fn run_until_stopped(config: Config) -> anyhow::Result<ExitCode> {
    let mut signals = Signals::open().context("failed to listen for signals")?;
    let listener = endpoints::listen(config.listen)
        .await
        .with_context(|| format!("failed to listen on {} (`listen` in the configuration)", config.listen))?;
    let wiring = Wiring::new(config);
    let view = Arc::new(wiring.view());
    let mut tasks = JoinSet::new();
    let mut state_writer = wiring.start(&mut tasks, listener, &view);
    loop {
        tokio::select! {
            _ = signals.terminate.recv() => break,
            _ = signals.interrupt.recv() => break,
            Some(()) = signals.reload.recv() => {
                tracing::info!("reloading the credentials and scanning the hardware");
                notify(&[NotifyState::Reloading, monotonic()]);
                wiring.server.reload().await;
                wiring.rescan.notify_one();
                notify(&[NotifyState::Ready]);
            }
            Some(task) = tasks.join_next() => {
                task.context("an agent task failed")?;
                anyhow::bail!("an agent task ended unexpectedly");
            }
            ended = &mut state_writer => {
                ended.context("an agent task failed")?;
                anyhow::bail!("an agent task ended unexpectedly");
            }
        }
    }
    notify(&[NotifyState::Stopping]);
    tracing::info!("stopping; the ClusterNode, the Lease and running hats are left as they are");
    let ownership = view.ownership();
    // After the other tasks, no new observation can come: the state writer writes the last one and ends.
    let last = async {
        tasks.shutdown().await;
        drop(wiring);
        state_writer.await
    };
    if timeout(LAST_WRITE, last).await.is_err() {
        tracing::warn!("the state file was not written in time: the last NVML report and new device names may be lost");
    }
    Ok(match ownership {
        Ownership::AnotherMachine { .. } => ExitCode::from(ANOTHER_MACHINE),
        _ => ExitCode::SUCCESS,
    })
}

/// Required with RELOADING since systemd 253.
fn monotonic() -> NotifyState<'static> {
    NotifyState::monotonic_usec_now().unwrap_or(NotifyState::MonotonicUsec(0))
}

/// Shared values and the channels between the tasks.
struct Wiring {
    config: Arc<Config>,
    clock: Arc<Clock>,
    metrics: Arc<Metrics>,
    server: Arc<ApiServer>,
    node: NodeStore,
    rescan: Arc<Notify>,
    observations: watch::Sender<Option<Arc<Observation>>>,
    activity: watch::Sender<Activity>,
    publish: watch::Sender<PublishStatus>,
    lease: watch::Sender<LeaseStatus>,
    save: watch::Sender<SaveStatus>,
    wear: watch::Sender<WearStatus>,
    certificate: watch::Sender<CertificateStatus>,
    claims: watch::Sender<Option<Claims>>,
    cleanup: watch::Sender<States>,
    overused: watch::Sender<Overused>,
}

impl Wiring {
    fn new(config: Config) -> Self {
        let clock = Arc::new(Clock::default());
        let metrics = Arc::new(Metrics::new());
        let server = ApiServer::new(&config.api, Arc::clone(&clock), metrics.requests.clone());
        Self {
            config: Arc::new(config),
            clock,
            metrics,
            server: Arc::new(server),
            node: NodeStore::default(),
            rescan: Arc::default(),
            observations: watch::Sender::new(None),
            activity: watch::Sender::default(),
            publish: watch::Sender::new(PublishStatus::Waiting("the agent has just started".to_owned())),
            lease: watch::Sender::default(),
            save: watch::Sender::default(),
            wear: watch::Sender::default(),
            certificate: watch::Sender::default(),
            claims: watch::Sender::default(),
            cleanup: watch::Sender::default(),
            overused: watch::Sender::default(),
        }
    }

    /// Starts all tasks. The state writer is separate, because it has to end after the others.
    fn start(&self, tasks: &mut JoinSet<()>, listener: TcpListener, view: &Arc<View>) -> JoinHandle<()> {
        let file = StateFile::of(&self.config.state_dir);
        let cleaner =
            Cleaner::new(&self.config, self.claims.subscribe(), self.observations.subscribe(), self.cleanup.clone());
        if let Some(cleaner) = cleaner {
            tasks.spawn(cleaner.run());
        }
        tasks.spawn(self.observer(file.load()).run());
        tasks.spawn(Reflector::new(&self.config, self.node.clone(), Arc::clone(&self.server)).run());
        tasks.spawn(self.lease_renewer().run());
        if let Some(enrollment) = self.config.enrollment.clone() {
            tasks.spawn(self.certificate_manager(enrollment).run());
        }
        tasks.spawn(self.publisher().run());
        tasks.spawn(self.wearer().run());
        tasks.spawn(self.monitor().run());
        tasks.spawn(endpoints::serve(listener, Arc::clone(view)));
        tasks.spawn(supervisor::report(Arc::clone(view), self.observations.subscribe()));
        let retry = self.config.backoff.max.get();
        tokio::spawn(writer::run(file, self.observations.subscribe(), retry, self.save.clone()))
    }

    fn observer(&self, saved: Option<State>) -> Observer {
        let outputs = Outputs {
            observations: self.observations.clone(),
            activity: self.activity.clone(),
            scans: self.metrics.scans.clone(),
            nvml_measurements: self.metrics.cards.nvml.clone(),
            batteries: self.metrics.batteries.readings.clone(),
        };
        Observer::new(
            &self.config,
            saved,
            self.node.clone(),
            Arc::clone(&self.rescan),
            self.cleanup.subscribe(),
            outputs,
        )
    }

    fn certificate_manager(&self, enrollment: Enrollment) -> CertificateManager {
        CertificateManager::new(
            &self.config,
            enrollment,
            Arc::clone(&self.server),
            Arc::clone(&self.clock),
            self.observations.subscribe(),
            self.certificate.clone(),
        )
    }

    fn lease_renewer(&self) -> LeaseRenewer {
        let inputs = lease::Inputs {
            node: self.node.subscribe(),
            observations: self.observations.subscribe(),
            wear: self.wear.subscribe(),
        };
        LeaseRenewer::new(
            &self.config,
            inputs,
            self.node.clone(),
            Arc::clone(&self.server),
            Arc::clone(&self.clock),
            self.lease.clone(),
        )
    }

    fn wearer(&self) -> Wearer {
        let inputs = wearer::Inputs {
            node: self.node.subscribe(),
            observations: self.observations.subscribe(),
            lease: self.lease.subscribe(),
            cleanup: self.cleanup.subscribe(),
            overused: self.overused.subscribe(),
        };
        Wearer::new(&self.config, inputs, Arc::clone(&self.clock), self.wear.clone(), self.claims.clone())
    }

    fn monitor(&self) -> Monitor {
        Monitor {
            root: self.config.root.clone(),
            period: self.config.nvml.interval.get(),
            node: self.node.subscribe(),
            observations: self.observations.subscribe(),
            nvml: self.metrics.cards.nvml.subscribe(),
            overused: self.overused.clone(),
        }
    }

    fn publisher(&self) -> Publisher {
        Publisher {
            config: Arc::clone(&self.config),
            server: Arc::clone(&self.server),
            store: self.node.clone(),
            observations: self.observations.subscribe(),
            wear: self.wear.subscribe(),
            clock: Arc::clone(&self.clock),
            settled_by: Instant::now() + self.config.discovery.settle.get(),
            status: self.publish.clone(),
            tunnel_trouble: FailureLog::default(),
            host_period: None,
        }
    }

    fn view(&self) -> View {
        View {
            observations: self.observations.subscribe(),
            activity: self.activity.subscribe(),
            node: self.node.clone(),
            publish: self.publish.subscribe(),
            lease: self.lease.subscribe(),
            wear: self.wear.subscribe(),
            lease_duration: self.config.lease.duration.get(),
            save: self.save.subscribe(),
            certificate: self.certificate.subscribe(),
            clock: Arc::clone(&self.clock),
            metrics: Arc::clone(&self.metrics),
            root: self.config.root.clone(),
        }
    }
}

struct Signals {
    terminate: Signal,
    interrupt: Signal,
    reload: Signal,
}

impl Signals {
    fn open() -> std::io::Result<Self> {
        Ok(Self {
            terminate: signal(SignalKind::terminate())?,
            interrupt: signal(SignalKind::interrupt())?,
            reload: signal(SignalKind::hangup())?,
        })
    }
}
