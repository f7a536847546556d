//! Follows a run from its request to the last line.

use std::cell::Cell;
use std::path::Path;
use std::time::Duration;

use hatrack_api::HatBinding;
use hatrack_api::run::{Kind, Run, RunLimits, STOP_SECONDS, Size, container};
use jiff::{SignedDuration, Timestamp};
use kube::ResourceExt;
use tokio::time::{sleep, timeout};

use super::job::{Job, State};
use super::ports::Ports;
use super::upload::Upload;
use super::{log, results, terminal};
use crate::args::RequestOptions;
use crate::clock;
use crate::cluster::Cluster;
use crate::cluster::kubernetes::Kubernetes;
use crate::commands::wear::process::Signals;
use crate::commands::wear::wait::{BindingWatch, WaitResult};
use crate::commands::wear::{heartbeat, release};
use crate::errors::{self, CommandError};
use crate::exit::Exit;
use crate::output::{Printer, lines};
use crate::view::{age, runs};

/// A controller that runs makes the Job within a fraction of this.
const CONTROLLER_IS_LATE: Duration = Duration::from_secs(10);

/// How long after the end of the hat a command may take to be reported as ended.
const STOP_TIMEOUT: Duration = Duration::from_secs(STOP_SECONDS.unsigned_abs() + 40);

/// How long before the end of the term the results are copied, at most. They go with the pod.
const BEFORE_TERM_END: SignedDuration = SignedDuration::from_mins(2);

pub struct Session<'a> {
    pub cluster: &'a Cluster,
    pub kubernetes: &'a Kubernetes,
    pub request: &'a RequestOptions,
    pub mode: Mode<'a>,
    pub binding: &'a HatBinding,
    pub limits: &'a RunLimits,
    pub size: &'a Size,
    pub printer: &'a Printer,
}

/// What the wearer does beside reading the log.
#[derive(Default)]
pub struct Mode<'a> {
    pub output: Option<&'a Path>,
    pub tty: bool,
    pub detach: bool,
}

pub enum End {
    /// The last line is still to be printed.
    Ended(Box<State>),
    Exit(Exit),
}

enum Outcome {
    Ended(Box<State>),
    /// The hat has ended, and nothing is known about the command.
    Refused(String),
    Interrupted(u8),
    Detached,
}

impl Session<'_> {
    pub async fn run(&self, upload: Option<&Upload>, ports: Ports, signals: &mut Signals) -> anyhow::Result<End> {
        let job = Job::new(self.kubernetes, self.kind(), self.binding.uid().unwrap_or_default(), self.printer);
        let is_complete = Cell::new(true);
        let work = Box::pin(self.work(&job, upload, &ports, signals, &is_complete));
        let outcome = heartbeat::during(self.cluster, self.binding, work, self.printer).await;
        if let Ok(Outcome::Detached) = outcome {
            return self.leave().map(End::Exit);
        }
        // After a signal, the next one gives up at once.
        let patience = if let Ok(Outcome::Interrupted(_)) = outcome { Duration::from_secs(2) } else { Duration::MAX };
        let released = tokio::select! {
            released = timeout(patience, release::take_off(self.cluster, self.binding, self.printer)) => released.ok(),
            _ = signals.next() => None,
        };
        if let Some(Err(error)) = &released {
            errors::report(error, self.printer);
        }
        if !matches!(released, Some(Ok(()))) {
            self.printer
                .note(&format!("the hat may still be worn: `hatrack release {}` takes it off", self.arguments()));
        }
        Ok(End::Exit(match outcome? {
            Outcome::Ended(state) => {
                return Ok(End::Ended(State { lacks_results: !is_complete.get(), ..*state }.into()));
            }
            Outcome::Refused(reason) => {
                self.printer.no(&reason);
                Exit::No
            }
            Outcome::Interrupted(code) => {
                self.printer.no("interrupted");
                Exit::Code(code)
            }
            Outcome::Detached => Exit::Success,
        }))
    }

    fn kind(&self) -> Kind {
        self.binding.spec.run.as_ref().map_or(Kind::Command, Run::kind)
    }

    /// Leaves the run to the cluster.
    pub fn leave(&self) -> anyhow::Result<Exit> {
        self.printer.data(&lines([self.binding.name_any()]))?;
        let arguments = self.arguments();
        self.printer.hint(&format!(
            "`hatrack logs -f {arguments}` shows its output, and `hatrack release {arguments}` ends it"
        ));
        Ok(Exit::Success)
    }

    fn arguments(&self) -> String {
        let namespace = self.request.namespace.as_ref().map(|namespace| format!("-n {namespace} "));
        namespace.unwrap_or_default() + &self.binding.name_any()
    }

    /// `is_complete` becomes false if results are lost.
    async fn work(
        &self,
        job: &Job<'_>,
        upload: Option<&Upload>,
        ports: &Ports,
        signals: &mut Signals,
        is_complete: &Cell<bool>,
    ) -> anyhow::Result<Outcome> {
        let mut watch = BindingWatch::open(self.cluster, self.binding, self.printer)?.labelled(job.label());
        let worn = match watch.until_active(self.request.timeout, signals).await? {
            WaitResult::Active(binding) => binding,
            WaitResult::Interrupted(code) => return Ok(Outcome::Interrupted(code)),
            // A short command can be over before a slow watch has shown the hat.
            WaitResult::NotGranted(_) if job.look().await.is_ok_and(|state| state.has_job) => {
                self.binding.clone().into()
            }
            WaitResult::NotGranted(reason) => return Ok(Outcome::Refused(reason)),
        };
        job.say(&self.announcement(&worn));
        // The controller tells why a run has ended. Without it, the run cannot outlast the hat for long either.
        let hat_ends = async {
            let reason = watch.until_ended().await;
            let has_job = job.look().await.map_or(true, |state| state.has_job);
            sleep(if has_job { STOP_TIMEOUT } else { Duration::ZERO }).await;
            reason
        };
        tokio::pin!(hat_ends);
        let state = tokio::select! {
            state = self.start(job, upload) => state?,
            reason = &mut hat_ends => return Ok(Outcome::Refused(reason)),
            code = signals.next() => return Ok(Outcome::Interrupted(code)),
        };
        if self.mode.detach && state.end_of(container::FILES).is_some_and(|end| end.exit_code == 0) {
            self.kubernetes.end_heartbeat(self.binding).await?;
            return Ok(Outcome::Detached);
        }
        if !state.has_started(container::COMMAND) {
            return Ok(Outcome::Ended(job.with_cause(state).await.into()));
        }
        let pod = state.pod_name();
        let fetch = async |folder: &Path| {
            let fetched = results::fetch(job, &pod, folder).await;
            is_complete.set(fetched.is_ok());
            _ = fetched.map_err(|error| errors::report(&error, self.printer));
        };
        let output = async {
            let state = if self.mode.tty {
                Box::pin(terminal::attach(job, state)).await
            } else {
                log::follow(job, state).await
            };
            anyhow::Ok(job.with_cause(state?).await)
        };
        tokio::pin!(output);
        let before_term_ends = async {
            if let Some((folder, time)) = self.mode.output.zip(last_copy(&worn)) {
                clock::sleep_until(time).await;
                job.say("the term ends soon: copying the results so far");
                fetch(folder).await;
            }
            std::future::pending().await
        };
        // A slow reader of stdout can keep the output going long after a command that has ended by itself.
        let cut_off = async {
            let reason = hat_ends.await;
            if job.look().await.is_ok_and(|state| state.is_over()) {
                std::future::pending::<()>().await;
            }
            reason
        };
        let first = tokio::select! {
            state = &mut output => Some(state?),
            _ = signals.next() => None,
            () = job.is_unread() => None,
            reason = cut_off => return Ok(Outcome::Refused(reason)),
            never = before_term_ends => never,
            never = ports.serve(job, &pod) => match never {},
        };
        if first.is_none() {
            let copies = if self.mode.output.is_some() { "copying the results so far, then " } else { "" };
            job.say(&format!(
                "{copies}stopping the {}; Ctrl-C now returns at once",
                if job.kind == Kind::Build { "build" } else { "command" }
            ));
        }
        let last = async {
            if let Some(folder) = self.mode.output {
                fetch(folder).await;
            }
            if let Some(state) = first {
                return Ok(Outcome::Ended(state.into()));
            }
            release::take_off(self.cluster, self.binding, self.printer).await?;
            let stopped = timeout(STOP_TIMEOUT, output).await;
            let late = || {
                Outcome::Refused("the hat is off, and the machine has not reported the end of the command".to_owned())
            };
            stopped.map_or_else(
                |_| Ok(late()),
                |state| Ok(Outcome::Ended(State { is_interrupted: true, ..state? }.into())),
            )
        };
        tokio::select! {
            outcome = last => outcome,
            code = signals.next() => Ok(Outcome::Interrupted(code)),
        }
    }

    /// `trainer-x7k2p on gpu-1 with gpu-0, gpu-1; cpu 8, memory 32Gi; for at most 8h`.
    fn announcement(&self, worn: &HatBinding) -> String {
        let status = worn.status.clone().unwrap_or_default();
        let node = status.node_name.map(|node| format!(" on {node}")).unwrap_or_default();
        let devices =
            if status.devices.is_empty() { String::new() } else { format!(" with {}", runs::some(&status.devices)) };
        let term =
            status.expires_at.map(|end| format!("; for at most {}", age::between(clock::now().min(end.0), end.0)));
        format!("{}{node}{devices}; {}{}", worn.name_any(), runs::size(self.size), term.unwrap_or_default())
    }

    /// Waits until the command has started or never will; for a detached run, until the files are there.
    async fn start(&self, job: &Job<'_>, upload: Option<&Upload>) -> anyhow::Result<State> {
        let exists = || job.until(|state| state.has_job);
        if timeout(CONTROLLER_IS_LATE, exists()).await.ok().transpose()?.is_none() {
            let noun = self.kind().noun();
            job.say(&format!("waiting for the controller of {noun}s"));
            timeout(Duration::from_secs(self.limits.start_limit().unsigned_abs()), exists()).await.map_err(
                |_| {
                    let hint = format!(
                        "ask an administrator to look at `kubectl logs -n society-system deployment/hatrack-{noun}s`"
                    );
                    CommandError::failed(format!(
                        "the controller of {noun}s has made no Job, or no Role that lets you read it"
                    ))
                    .with_hint(hint)
                },
            )??;
        }
        if let Some(upload) = upload {
            let state = upload.send(job).await?;
            if self.mode.detach {
                return Ok(state);
            }
        }
        Ok(job.until(|state| state.has_started(container::COMMAND) || state.cause.is_some()).await?)
    }
}

/// When to copy the results of a command that still runs.
fn last_copy(worn: &HatBinding) -> Option<Timestamp> {
    let end = worn.status.as_ref()?.expires_at.as_ref()?.0;
    end.checked_sub((end.duration_since(clock::now()) / 4).min(BEFORE_TERM_END)).ok()
}
