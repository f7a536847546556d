//! `hatrack logs`: the output of a run. It comes from the store of its node, or else from the kubelet.

mod kept;

use hatrack_api::hat_binding::Phase;
use hatrack_api::run::{Kind, container};
use hatrack_api::{HatBinding, HatSwap};
use kube::ResourceExt;

use super::run::job::Job;
use super::run::log::{self, Cursor};
use super::wear::process::Signals;
use super::wear::wait::{BindingWatch, WaitResult};
use crate::args::Logs;
use crate::clock;
use crate::cluster::Cluster;
use crate::cluster::kubernetes::Kubernetes;
use crate::errors::{self, CommandError};
use crate::exit::Exit;
use crate::output::Printer;
use crate::runs;
use crate::view::bindings;

pub async fn run(options: &Logs, printer: &Printer) -> anyhow::Result<Exit> {
    let cluster = Cluster::open(&options.cluster).await?;
    let kubernetes = super::run::kubernetes(&cluster, Kind::Command)?;
    let name = &options.run.name;
    let record = runs::only(runs::named(&cluster, options.run.namespace.as_deref(), name).await?, name)?;

    let mut signals = Signals::open()?;
    if let Some(record) = record {
        tokio::select! {
            shown = Box::pin(kept::show(&cluster, kubernetes, record, options, printer)) => if let Some(exit) = shown? {
                return Ok(exit);
            },
            code = signals.next() => return Ok(Exit::Code(code)),
        }
    }
    tokio::select! {
        exit = Box::pin(from_kubelet(&cluster, kubernetes, options, printer)) => exit,
        code = signals.next() => Ok(Exit::Code(code)),
    }
}

async fn from_kubelet(
    cluster: &Cluster,
    kubernetes: &Kubernetes,
    options: &Logs,
    printer: &Printer,
) -> anyhow::Result<Exit> {
    let name = &options.run.name;
    let namespace = options.run.namespace.as_deref().unwrap_or_else(|| cluster.namespace());
    let binding = cluster.binding(namespace, name).await?;
    if binding.as_ref().is_some_and(|binding| binding.spec.run.is_none()) {
        return Err(CommandError::refused(format!("the binding {name} is no run"), "`hatrack run` makes one").into());
    }
    if binding.as_ref().and_then(|binding| binding.spec.run.as_ref()).is_some_and(|run| run.kind() == Kind::Build) {
        let hint = "its output goes to the `hatrack build` that has asked for it";
        return Err(CommandError::refused(format!("the binding {name} is a build"), hint).into());
    }
    let uid = match &binding {
        Some(binding) => binding.uid(),
        None => last_uid(kubernetes, namespace, name).await?,
    };
    let job = Job::new(kubernetes, Kind::Command, uid.ok_or_else(|| cluster.not_found::<HatBinding>(name))?, printer);
    let mut state = job.look().await?;
    if let Some(binding) = binding.filter(|binding| !state.has_job && !bindings::phase(binding).is_ended()) {
        if !options.follow {
            printer.no(&match bindings::phase(&binding) {
                Phase::Active => {
                    format!("{name} has no output for you: only its wearer may read it, once it has started")
                }
                _ => format!("{name} has not started: {}", bindings::why(&binding, clock::now())),
            });
            return Ok(Exit::No);
        }
        if let Some(code) = until_begun(cluster, &binding, &job).await? {
            return Ok(Exit::Code(code));
        }
        state = job.look().await?;
    }
    if !state.has_job {
        let message = format!(
            "{name} has no output for you: it has never started, has ended more than a day ago, or is another's"
        );
        return Err(CommandError::refused(message, "only the wearer may read the output").into());
    }

    printer.note("no store has this log, and the node keeps only the newest part of a long one");
    if options.follow {
        let followed = async {
            let state = job.until(|state| state.has_started(container::COMMAND) || state.cause.is_some()).await?;
            Ok(job.with_cause(log::follow(&job, state, options.tail).await?).await.conclude(printer))
        };
        return tokio::select! {
            exit = followed => exit,
            () = job.is_unread() => Ok(Exit::Success),
        };
    }
    let mut shown = Ok(());
    if state.has_started(container::COMMAND) {
        shown = log::show(&job, &state.pod_name(), &mut Cursor::new(options.tail), false).await?;
    }
    let exit = shown.map_or_else(|error| errors::report(&error, printer), |()| Exit::Success);
    if state.is_over() {
        job.with_cause(state).await.conclude(printer);
    } else {
        printer.hint("the command has not ended yet: `--follow` shows the rest");
    }
    Ok(exit)
}

/// Waits for the hat, and then a while for the Job. Returns the exit code after a signal.
async fn until_begun(cluster: &Cluster, binding: &HatBinding, job: &Job<'_>) -> anyhow::Result<Option<u8>> {
    let (mut watch, mut signals) =
        (BindingWatch::open(cluster, binding, job.printer)?.labelled("run:"), Signals::open()?);
    Ok(match watch.until_active(None, &mut signals).await? {
        WaitResult::Interrupted(code) => Some(code),
        WaitResult::NotGranted(_) => None,
        WaitResult::Active(_) => tokio::select! {
            _ = tokio::time::timeout(std::time::Duration::from_secs(30), job.until(|state| state.has_job)) => None,
            code = signals.next() => Some(code),
        },
    })
}

/// The UID of the newest binding that had this name.
async fn last_uid(kubernetes: &Kubernetes, namespace: &str, name: &str) -> anyhow::Result<Option<String>> {
    let named = |record: HatSwap| {
        let binding =
            record.spec.binding_ref.filter(|binding| binding.namespace == namespace && binding.name == name)?;
        Some((record.spec.occurred_at.0, binding.uid))
    };

    Ok(kubernetes.records(named).await?.into_iter().max().map(|(_, uid)| uid))
}
