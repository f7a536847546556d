//! `hatrack exec`: a further command in a run.

use anyhow::Context;
use hatrack_api::Hat;
use hatrack_api::run::{Kind, container};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Status;
use kube::ResourceExt;
use kube::api::AttachedProcess;
use tokio::io::{self, AsyncRead, AsyncWrite};

use super::run::job::Job;
use super::run::kubernetes;
use super::run::ports::Ports;
use super::run::terminal::{self, RawMode};
use crate::args::Exec;
use crate::cluster::Cluster;
use crate::errors::CommandError;
use crate::exit::Exit;
use crate::output::Printer;
use crate::runs;

pub async fn run(options: &Exec, printer: &Printer) -> anyhow::Result<Exit> {
    let cluster = Cluster::open(&options.cluster).await?;
    let kubernetes = kubernetes(&cluster, Kind::Command)?;
    let name = &options.run.name;
    if options.tty {
        terminal::must_exist()?;
    }

    let (hat, uid) = attempt(&cluster, options).await?;
    if cluster.get::<Hat>(&hat).await?.is_some_and(|hat| !hat.spec.run.is_some_and(|limits| limits.exec)) {
        let hint = "an administrator can set run.exec in a hat without co-signers, for the runs that start after that";
        return Err(CommandError::refused(format!("the hat {hat} allows no further commands"), hint).into());
    }

    let job = Job::new(kubernetes, Kind::Command, uid, printer);
    let state = job.look().await?;
    if !state.has_started(container::COMMAND) || state.is_over() {
        let hint = format!("`hatrack runs {name}` shows how it stands");
        return Err(CommandError::refused(format!("{name} is not running, or is not yours"), hint).into());
    }

    let pod = state.pod_name();
    let ports = Ports::open(&options.port, printer).await?;
    let process = kubernetes.exec(&pod, &options.command, options.tty).await?;
    let relayed = async {
        if !options.tty {
            return relay(process).await;
        }

        let _raw = RawMode::enter()?;
        terminal::relay(&job, process, &mut io::stdin()).await
    };

    tokio::select! {
        status = relayed => exit(status?),
        never = ports.serve(&job, &pod) => match never {},
    }
}

/// The hat of the run, and the UID of its present binding. That is empty between two attempts.
async fn attempt(cluster: &Cluster, options: &Exec) -> anyhow::Result<(String, String)> {
    let name = &options.run.name;
    let namespace = options.run.namespace.as_deref();

    if let Some(record) = runs::only(runs::named(cluster, namespace, name).await?, name)? {
        return Ok((record.hat, record.binding.map(|binding| binding.uid).unwrap_or_default()));
    }

    let binding = cluster.existing_binding(namespace.unwrap_or_else(|| cluster.namespace()), name).await?;
    Ok((binding.spec.hat.clone(), binding.uid().unwrap_or_default()))
}

async fn relay(mut process: AttachedProcess) -> anyhow::Result<Option<Status>> {
    async fn copy(from: Option<impl AsyncRead + Unpin>, mut to: impl AsyncWrite + Unpin) -> io::Result<u64> {
        if let Some(mut from) = from { io::copy(&mut from, &mut to).await } else { Ok(0) }
    }

    let status = process.take_status().context("the connection has no status")?;
    let output = futures::future::try_join(copy(process.stdout(), io::stdout()), copy(process.stderr(), io::stderr()));

    // The pipes stay open until the connection is dropped.
    let ended = async {
        let status = status.await;
        _ = process.join().await;
        Ok(status)
    };
    let (_, status) = tokio::try_join!(output, ended).map_err(crate::output::OutputError::from)?;
    Ok(status)
}

fn exit(status: Option<Status>) -> anyhow::Result<Exit> {
    let status = status.context("the connection has ended before the command")?;
    let mut causes = status.details.iter().flat_map(|details| &details.causes).flatten();
    let code = causes
        .find(|cause| cause.reason.as_deref() == Some("ExitCode"))
        .and_then(|cause| cause.message.as_ref()?.parse().ok());

    match code {
        Some(code) => Ok(Exit::Code(code)),
        None if status.status.as_deref() == Some("Success") => Ok(Exit::Success),
        None => anyhow::bail!("the command could not start: {}", status.message.unwrap_or_default()),
    }
}
