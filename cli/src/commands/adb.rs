//! `hatrack adb`: brings the phones of a hat to this computer, for programs that `hatrack wear` does not start.

use super::wear::request;
use super::wear::session::{self, Work};
use crate::args::Adb;
use crate::cluster::Cluster;
use crate::errors::CommandError;
use crate::exit::Exit;
use crate::output::Printer;

pub async fn run(options: &Adb, printer: &Printer) -> anyhow::Result<Exit> {
    let cluster = Cluster::open(&options.cluster).await?;
    if cluster.is_folder() {
        let hint = "use the kubeconfig of a cluster with an operator; on the machine with the phones, `hatrack wear HAT -- COMMAND` needs none";
        return Err(CommandError::refused("a folder-based cluster has no tunnels", hint).into());
    }
    let (hat, request) = request::of(&cluster, &options.request, Some(&options.identity)).await?;
    if !hat.spec.has_tunnel() {
        let hint =
            "ask an administrator to set `tunnel: true` in its spec; `hatrack hats HAT` shows whether a hat has one";
        return Err(CommandError::refused(format!("the hat {} has no tunnel", request.hat), hint).into());
    }
    session::run(&cluster, &hat, request, &options.request, Work::Adb { port: options.port }, printer).await
}
