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
mod ports;
mod results;
mod session;
mod spec;
mod terminal;
mod upload;

use hatrack_api::Hat;
use kube::ResourceExt;

use self::ports::Ports;
use self::session::Session;
use self::upload::Upload;
use super::wear::process::Signals;
use super::wear::{heartbeat, node, request};
use crate::args::{IdentityOptions, Run};
use crate::cluster::Cluster;
use crate::cluster::kubernetes::Kubernetes;
use crate::errors::CommandError;
use crate::exit::Exit;
use crate::hints::apply_manifests;
use crate::output::{Printer, yaml};

/// Everything that would keep the command from starting is checked first, because a hat that was worn starts its cooldown.
pub async fn run(options: &Run, printer: &Printer) -> anyhow::Result<Exit> {
    let cluster = Cluster::open(&options.cluster).await?;
    let kubernetes = kubernetes(&cluster)?;
    let (hat, mut request) = request::of(&cluster, &options.request, &IdentityOptions::default()).await?;
    let limits = hat.spec.run.as_ref().ok_or_else(|| no_runs(&hat))?;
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
        let hint = format!(
            "ask an administrator to set `hatrack.society.runs.enable`, or to run `{}`",
            apply_manifests("runs")
        );
        return Err(CommandError::refused("the cluster has no component for runs", hint).into());
    }
    let ports = Ports::open(&options.port, printer).await?;
    let mut signals = Signals::open()?;
    let binding = cluster.request(&request).await?;
    let session = Session { cluster: &cluster, kubernetes, options, binding: &binding, limits, size, printer };
    if stays { Box::pin(session.run(upload, ports, &mut signals)).await } else { session.leave() }
}

/// The cluster, if it can have runs.
pub fn kubernetes(cluster: &Cluster) -> Result<&Kubernetes, CommandError> {
    match cluster {
        Cluster::Kubernetes(kubernetes) => Ok(kubernetes),
        Cluster::Folder(_) => Err(CommandError::refused(
            "a folder-based cluster has no runs: they need Kubernetes, with the operator and the component for runs",
            "use the kubeconfig of such a cluster; `hatrack wear HAT -- COMMAND` runs a command on this machine",
        )),
    }
}

fn no_runs(hat: &Hat) -> CommandError {
    let name = hat.name_any();
    let hint = if hat.spec.has_tunnel() {
        format!("`hatrack wear {name} -- COMMAND` brings its phones to a command on this computer")
    } else {
        "ask an administrator to add `run`, with images and sizes, to its spec".to_owned()
    };
    CommandError::refused(format!("the hat {name} grants no runs"), hint)
}
