//! The service on a lent computer.
//!
//! While a job runs, the service looks for the owner ten times a second, and only a finished look feeds systemd's watchdog. The job is a cgroup
//! within the service. So the job ends when the owner is back, or when the service cannot tell, without any word from the network.
//!
//! | module | job |
//! |---|---|
//! | [`activity`], [`power`], [`load`] | whether the computer is free |
//! | [`calls`], [`progress`] | takes a job, and reports to its sender |
//! | [`store`], [`container`] | gets its image, and runs it |
//! | [`podman`], [`cgroup`], [`child`] | what those two start programs with |
//! | [`status`] | tells the owner |

pub mod activity;
mod calls;
mod cgroup;
pub mod child;
mod container;
mod load;
pub mod podman;
mod power;
mod progress;
pub mod status;
pub mod store;

use std::convert::Infallible;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result};
use async_nats::Client;
use hatrack_service::backoff::ExponentialBackoff;
use hatrack_service::error::{reason, refusal};
use hatrack_service::systemd::notify;
use sd_notify::NotifyState;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use self::activity::Activity;
use self::calls::Sender;
use self::cgroup::Cgroup;
use self::podman::Podman;
use self::progress::Progress;
use self::status::Status;
use crate::account::{Account, Role, TIMEOUT};
use crate::config::{Config, Home};
use crate::protocol::{End, Job};

/// Times between two looks for the owner.
const WITH_JOB: Duration = Duration::from_millis(100);
const WITHOUT_JOB: Duration = Duration::from_secs(2);

struct Lender<'a> {
    config: &'a Config,
    account: Account,
    cgroup: &'a Cgroup,
    store: PathBuf,
    status: Status,
    /// Why the computer is not free.
    in_use: watch::Sender<Option<String>>,
    /// Whether a job can have processes.
    has_job: watch::Sender<bool>,
}

pub async fn serve(home: &Home) -> Result<()> {
    let watchdog = sd_notify::watchdog_enabled();
    let watchdog = watchdog.ok_or_else(|| refusal("only systemd starts the service", "run `hatrack-lend on`"))?;
    if !home.consent()?.exists() {
        tracing::info!("lending is off until `hatrack-lend on`");
        notify(&[NotifyState::Ready]);
        return Ok(());
    }
    let mut terminated = signal(SignalKind::terminate()).context("failed to listen for signals")?;
    let config = home.config()?;
    let cgroup = Cgroup::create(config.lender.memory_percent)?;
    let mut activity = Activity::new(home.consent()?, &cgroup, config.lender.load_percent).await?;
    let lender = Lender {
        config: &config,
        account: Account::read(home, Role::Lender)?,
        cgroup: &cgroup,
        store: home.store()?,
        status: Status::default(),
        in_use: watch::Sender::new(activity.in_use().await),
        has_job: watch::Sender::new(false),
    };
    lender.status.idle(lender.in_use.borrow().as_deref().unwrap_or("the service is starting"));
    notify(&[NotifyState::Ready]);
    let mut backoff = ExponentialBackoff::new(Duration::from_secs(2), Duration::from_mins(1));
    let mut guard = Box::pin(lender.guard(&mut activity, watchdog));
    loop {
        tokio::select! {
            never = &mut guard => match never {},
            _ = terminated.recv() => return Ok(()),
            () = lender.until_free() => {}
        }
        let mut working = Box::pin(lender.work(&mut backoff));
        tokio::select! {
            never = &mut guard => match never {},
            result = &mut working => result?,
            _ = terminated.recv() => {
                lender.in_use.send_replace(Some("the service is stopped".to_owned()));
                return working.await;
            }
        }
    }
}

impl Lender<'_> {
    async fn guard(&self, activity: &mut Activity<'_>, usual_watchdog: Duration) -> Infallible {
        let mut has_job = self.has_job.subscribe();
        loop {
            self.in_use.send_replace(activity.in_use().await);
            let (period, watchdog) = if *has_job.borrow_and_update() {
                (WITH_JOB, self.config.lender.watchdog.get())
            } else {
                (WITHOUT_JOB, usual_watchdog)
            };
            feed_watchdog(watchdog);
            _ = timeout(period, has_job.changed()).await;
        }
    }

    async fn until_free(&self) {
        _ = self.in_use.subscribe().wait_for(|why| why.as_deref().inspect(|why| self.status.idle(why)).is_none()).await;
    }

    async fn until_in_use(&self) -> String {
        self.in_use.subscribe().wait_for(Option::is_some).await.ok().and_then(|why| why.clone()).unwrap_or_default()
    }

    async fn while_free<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            _ = self.until_in_use() => None,
            done = Box::pin(work) => Some(done),
        }
    }

    /// Runs jobs until the computer is in use or the queue is away. After an error, only the end of the service is sure to kill the job.
    async fn work(&self, backoff: &mut ExponentialBackoff) -> Result<()> {
        let Some(connected) = self.while_free(self.account.connect(&self.config.server)).await else { return Ok(()) };
        let trouble = match connected {
            Ok(client) => self.take_jobs(&client, backoff).await?,
            Err(error) => Some(error),
        };
        if let Some(error) = trouble {
            self.status.idle(&reason(&error));
            self.while_free(sleep(TIMEOUT)).await;
        }
        Ok(())
    }

    /// Returns the error of the queue, if that is why it has stopped.
    async fn take_jobs(&self, client: &Client, backoff: &mut ExponentialBackoff) -> Result<Option<anyhow::Error>> {
        loop {
            let next = async {
                self.status.idle("the computer is free, and asks the queue for one");
                calls::next_job(client).await
            };
            let (sender, job) = match self.while_free(next).await {
                Some(Ok(next)) => next,
                other => return Ok(other.and_then(Result::err)),
            };
            if self.attempt(sender, &job).await? {
                backoff.reset();
            } else {
                // A broken lender would otherwise use up the attempts of each job before another is free.
                self.status.idle("pausing after a failure");
                self.while_free(sleep(backoff.next_delay())).await;
            }
        }
    }

    /// Returns false after a failure.
    async fn attempt(&self, mut sender: Sender<'_>, job: &Job) -> Result<bool> {
        if sender.begin().await.is_err() {
            return Ok(true);
        }
        self.status.running(sender.name(), job);
        self.has_job.send_replace(true);
        feed_watchdog(self.config.lender.watchdog.get());
        let progress = Progress::default();
        let mut reporting = Box::pin(sender.report(&progress));
        let (end, outcome) = tokio::select! {
            biased;
            why = self.until_in_use() => (Some(End::Interrupted), format!("killed: {why}")),
            why = &mut reporting => (None, format!("killed: {}", why.err().unwrap_or_default())),
            end = Box::pin(self.run(job, &progress)) => {
                let end = end.unwrap_or_else(|error| End::Failed(reason(&error)));
                (Some(end.clone()), status::outcome(&end))
            }
        };
        self.cgroup.clear().await?;
        self.has_job.send_replace(false);
        self.status.ended(&outcome);
        let has_failed = matches!(end, Some(End::Failed(_)));
        if let Some(end) = end {
            progress.end(end);
            _ = reporting.await;
        }
        store::delete_unless_whole(&self.store).await?;
        Ok(!has_failed)
    }

    async fn run(&self, job: &Job, progress: &Progress) -> Result<End> {
        let podman = Podman::new(&self.store, self.cgroup)?;
        if let Some(why) = store::provide(&podman, &job.image, &self.config.lender).await? {
            return Ok(End::Declined(why));
        }
        // A damaged store must not fail the next job too.
        container::run(&podman, job, progress).await.inspect_err(|_| store::distrust(&self.store))
    }
}

fn feed_watchdog(time: Duration) {
    notify(&[NotifyState::WatchdogUsec(time.as_micros().try_into().unwrap_or(u32::MAX)), NotifyState::Watchdog]);
}
