//! Starts the operator's tasks.

use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use hatrack_service::endpoints;
use hatrack_service::systemd::{self, notify};
use sd_notify::NotifyState;
use tokio::net::TcpListener;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::announce;
use crate::canary::Canary;
use crate::client::client;
use crate::config::Config;
use crate::context::Context;
use crate::decide::{Backstop, Decider};
use crate::leader::{Elector, LeaseRelease};
use crate::metrics::Metrics;
use crate::observe::{self, Cache};
use crate::serve::Status;
use crate::{
    enroll, health, members, mesh, node_labels, readiness, retention, revocation, society, unreadable, upkeep,
};

/// Threads for requests, watches and HTTP. Decisions run on a thread of their own.
const THREADS: usize = 2;

/// Time for open requests when the operator stops.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(2);

/// Runs until SIGTERM or SIGINT.
pub fn run(config: Config) -> anyhow::Result<ExitCode> {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(THREADS)
        .enable_all()
        .build()
        .context("failed to start the event loop")?;
    let ended = runtime.block_on(run_until_stopped(config));
    runtime.shutdown_timeout(SHUTDOWN_TIMEOUT);
    ended
}

async fn run_until_stopped(config: Config) -> anyhow::Result<ExitCode> {
    let mut signals = Signals::new().context("failed to listen for signals")?;
    let listener = endpoints::listen(config.listen)
        .await
        .with_context(|| format!("failed to listen on {} (`listen` in the configuration)", config.listen))?;
    let mut tasks = JoinSet::new();
    let mut leading = JoinSet::new();
    let (context, lease) = start(&mut tasks, config, listener);
    let mut leadership = context.leadership.clone();
    loop {
        tokio::select! {
            () = signals.stop() => break,
            leads = leadership.changed_from(!leading.is_empty()) => {
                if leads {
                    start_leading(&mut leading, &context)?;
                } else {
                    tracing::warn!("this operator no longer leads");
                    leading.shutdown().await;
                }
            }
            Some(task) = tasks.join_next() => {
                task.context("a task of the operator failed")?;
                anyhow::bail!("a task of the operator ended");
            }
            Some(task) = leading.join_next() => {
                task.context("a task of the leading operator failed")?;
                anyhow::bail!("a task of the leading operator ended");
            }
        }
    }
    notify(&[NotifyState::Stopping]);
    leading.shutdown().await;
    tasks.shutdown().await;
    lease.release().await;
    tracing::info!("stopped: hats stay as they are");
    Ok(ExitCode::SUCCESS)
}

/// Starts the tasks that always run.
fn start(tasks: &mut JoinSet<()>, config: Config, listener: TcpListener) -> (Context, LeaseRelease) {
    let metrics = Arc::new(Metrics::new());
    let client = client(&config.api, metrics.requests.clone());
    let elector = Elector::new(&config, &client);
    let canary = Canary::new(&config, client.clone());
    let context = Context {
        cache: Cache::new(config.periods()),
        leadership: elector.leadership(),
        fence: canary.subscribe(),
        progress: watch::Sender::default(),
        config: Arc::new(config),
        client,
        metrics,
    };
    let lease = elector.lease_release();
    observe::start(tasks, &context.config, &context.client, &context.cache);
    tasks.spawn(elector.run());
    tasks.spawn(canary.run(context.cache.clone()));
    tasks.spawn(upkeep::run(context.clone()));
    let status = Arc::new(Status::new(&context));
    tasks.spawn(endpoints::serve(listener, Arc::clone(&status)));
    tasks.spawn(systemd::report(move || status.line()));
    (context, lease)
}

/// Starts the tasks that run only while this operator leads. They are aborted when it no longer does.
fn start_leading(tasks: &mut JoinSet<()>, context: &Context) -> anyhow::Result<()> {
    context.cache.relist();
    let decider = Decider::new(context).context("failed to create a timer for the wall clock")?;
    tasks.spawn(decider.run());
    tasks.spawn(Backstop::new(context).run());
    tasks.spawn(unreadable::FlawAnnouncer::new(context).run());
    tasks.spawn(health::ProblemAnnouncer::new(context).run());
    tasks.spawn(node_labels::Labeller::new(context).run());
    tasks.spawn(announce::Announcer::new(context).run());
    tasks.spawn(retention::Collector::new(context).run());
    tasks.spawn(enroll::Approver::new(context).run());
    tasks.spawn(revocation::Revoker::new(context).run());
    tasks.spawn(readiness::ConditionWriter::new(context).run());
    tasks.spawn(members::Inspector::new(context).run());
    if let Some(writer) = mesh::ReportWriter::new(context) {
        tasks.spawn(writer.run());
    }
    society::start(tasks, context);
    Ok(())
}

/// The signals that stop the process.
pub struct Signals {
    terminate: Signal,
    interrupt: Signal,
}

impl Signals {
    pub fn new() -> std::io::Result<Self> {
        Ok(Self { terminate: signal(SignalKind::terminate())?, interrupt: signal(SignalKind::interrupt())? })
    }

    pub async fn stop(&mut self) {
        tokio::select! {
            _ = self.terminate.recv() => {}
            _ = self.interrupt.recv() => {}
        }
    }
}
