//! `hatrack proposal`.

mod apply;
mod check;
pub mod create;
mod patch;
mod review;

use crate::args::{Proposal, ProposalVerb};
use crate::cluster::Cluster;
use crate::cluster::kubernetes::Kubernetes;
use crate::errors::CommandError;
use crate::exit::Exit;
use crate::output::Printer;

pub async fn run(options: Proposal, printer: &Printer) -> anyhow::Result<Exit> {
    match options.verb {
        ProposalVerb::List(options) => super::proposals::run(&options, printer).await,
        ProposalVerb::Create(options) => create::run(options, printer).await,
        ProposalVerb::Review(options) => review::run(options, printer).await,
        ProposalVerb::Apply(options) => apply::run(&options, printer).await,
    }
}

/// The cluster, if it can have proposals.
pub fn kubernetes(cluster: &Cluster) -> Result<&Kubernetes, CommandError> {
    match cluster {
        Cluster::Kubernetes(kubernetes) => Ok(kubernetes),
        Cluster::Folder(_) => {
            Err(CommandError::failed("a cluster in a folder has no proposals, because it authenticates nobody")
                .with_hint("use the cluster of a kubeconfig: leave out `--cluster`, and unset HATRACK_CLUSTER"))
        }
    }
}
