//! `hatrack run`: requests a hat with a command, and follows that command in the cluster.
//!
//! | module | job |
//! |---|---|
//! | [`spec`] | `spec.run`, from the options and the hat |
//! | [`session`] | from the request to the last line |
//! | [`job`] | how the run stands |
//! | [`log`], [`terminal`] | its output |
//! | [`upload`], [`results`], [`ports`] | its files and connections |

pub mod job;
pub mod log;
pub mod ports;
mod results;
pub mod session;
mod spec;
mod terminal;
pub mod upload;

use hatrack_api::Hat;
use hatrack_api::run::Kind;
use kube::ResourceExt;

use self::ports::Ports;
use self::session::{End, Mode, Session};
pub use self::spec::last_values;
use self::upload::Upload;
use super::wear::process::Signals;
use super::wear::{heartbeat, node, request, start};
use crate::args::Run;
use crate::cluster::Cluster;
use crate::cluster::kubernetes::Kubernetes;
use crate::errors::CommandError;
use crate::exit::Exit;
use crate::hints::apply_manifests;
use crate::output::{Printer, yaml};

/// Everything that would keep the command from starting is checked first, because a hat that was worn starts its cooldown.
pub async fn run(options: &Run, printer: &Printer) -> anyhow::Result<Exit> {
    let cluster = Cluster::open(&options.cluster).await?;
    let kubernetes = kubernetes(&cluster, Kind::Command)?;
    let (hat, mut request) = request::of(&cluster, &options.request, None).await?;
    let limits = hat.spec.run.as_ref().filter(|limits| !limits.build).ok_or_else(|| no_runs(&hat))?;
    let mut run = spec::of(options, &request.hat, limits)?;
    let upload = if options.no_files { None } else { Some(Upload::pack(options, printer)?) };
    run.files = upload.as_ref().map(|upload| upload.files.clone());
    if options.only_prints {
        printer.data(&yaml(&run)?)?;
        return Ok(Exit::Success);
    }
    if options.tty {
        terminal::must_exist()?;
    }
    let size = limits.size_of(&request.hat, &run).map_err(anyhow::Error::msg)?;
    request.run = Some(run);
    request.node = node::choose(&cluster, &hat, options.request.node.as_deref(), false, printer).await?;
    let stays = !options.detach || upload.is_some();
    if stays {
        request.grace = heartbeat::grace(&cluster, &request.namespace, options.request.grace, false).await?;
    }
    if !kubernetes.has_runs().await? {
        return Err(no_component(Kind::Command).into());
    }
    if request.term.is_some() {
        request::must_be_stored(&cluster, &request).await?;
    }
    if !stays && let Some(never) = start::never(&cluster, &hat, &request).await {
        printer.no(&start::sentence(&request.hat, &never));
        return Ok(Exit::No);
    }
    let ports = Ports::open(&options.port, printer).await?;
    let mut signals = Signals::open()?;
    let binding = cluster.request(&request).await?;
    let mode = Mode { output: options.output.as_deref(), tty: options.tty, detach: options.detach };
    let session = Session {
        cluster: &cluster,
        kubernetes,
        request: &options.request,
        mode,
        binding: &binding,
        limits,
        size,
        printer,
    };
    if !stays {
        return session.leave();
    }
    Ok(match Box::pin(session.run(upload.as_ref(), ports, &mut signals)).await? {
        End::Ended(state) => state.conclude(printer),
        End::Exit(exit) => exit,
    })
}

/// The cluster, if it can have runs.
pub fn kubernetes(cluster: &Cluster, kind: Kind) -> Result<&Kubernetes, CommandError> {
    let Cluster::Kubernetes(kubernetes) = cluster else {
        let noun = kind.noun();
        let instead =
            if kind == Kind::Command { "; `hatrack wear HAT -- COMMAND` runs a command on this machine" } else { "" };
        return Err(CommandError::refused(
            format!(
                "a folder-based cluster has no {noun}s: they need Kubernetes, with the operator and the component for {noun}s"
            ),
            format!("use the kubeconfig of such a cluster{instead}"),
        ));
    };
    Ok(kubernetes)
}

pub fn no_component(kind: Kind) -> CommandError {
    let name = format!("{}s", kind.noun());
    let hint =
        format!("ask an administrator to set `hatrack.society.{name}.enable`, or to run `{}`", apply_manifests(&name));
    CommandError::refused(format!("the cluster has no component for {name}"), hint)
}

fn no_runs(hat: &Hat) -> CommandError {
    let name = hat.name_any();
    let hint = if hat.spec.has_tunnel() {
        format!("`hatrack wear {name} -- COMMAND` brings its phones to a command on this computer")
    } else if hat.spec.run.is_some() {
        format!("it is for builds: `hatrack build --hat {name} -t NAME`")
    } else {
        "ask an administrator to add `run`, with images and sizes, to its spec".to_owned()
    };
    CommandError::refused(format!("the hat {name} grants no runs"), hint)
}
