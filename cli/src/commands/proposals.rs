//! `hatrack proposals`.

use hatrack_api::Proposal;
use hatrack_api::proposal::ProposalPhase;
use hatrack_service::untrusted::clean;
use hatrack_society::change::{self, Step};
use hatrack_society::risk;
use kube::ResourceExt;
use kube::api::DynamicObject;

use super::{list, proposal};
use crate::args::{Format, Proposals};
use crate::clock;
use crate::cluster::Cluster;
use crate::cluster::kubernetes::Kubernetes;
use crate::exit::Exit;
use crate::hints::cluster_options;
use crate::ops::held_here;
use crate::output::Printer;
use crate::view::proposals;

pub async fn run(options: &Proposals, printer: &Printer) -> anyhow::Result<Exit> {
    let cluster = Cluster::open(&options.cluster).await?;
    let kubernetes = proposal::kubernetes(&cluster)?;
    let found: Vec<Proposal> = match &options.name {
        Some(name) => vec![list::one(&cluster, &options.namespace, name, printer).await?],
        None => list::readable(&cluster, &options.namespace, printer).await?.0,
    };
    let now = clock::now();
    let (Some(_), [proposal], Format::Table | Format::Wide) = (&options.name, found.as_slice(), options.output.output)
    else {
        let held = held_here().await.unwrap_or_else(|error| {
            printer.note(&clean(&format!("the held requests of this machine are unknown: {error:#}")));
            None
        });
        list::print(&found, &options.output, printer, |wide| {
            proposals::table(held.iter().flatten(), proposals::waiting_first(&found), wide, now)
        })?;
        printer.message(&proposals::summary(&found));
        if held.is_some_and(|held| !held.is_empty()) {
            printer.hint(
                "this machine holds requests for operations: `hatrack op sign NAME`, or `hatrack op refuse NAME`",
            );
        }
        return Ok(Exit::Success);
    };
    printer.data(&proposals::report(proposal, now))?;
    if proposals::phase(proposal).is_open() {
        match difference(kubernetes, proposal).await {
            Ok(difference) => printer.data(&difference)?,
            Err(error) => printer.note(&clean(&format!("the difference is not available: {error:#}"))),
        }
    }
    if proposals::phase(proposal) == ProposalPhase::Pending {
        let (name, option) = (proposals::argument(proposal), cluster_options(&options.cluster));
        let uid = proposal.uid().unwrap_or_default();
        printer.hint(&format!("run `hatrack proposal review {name}{option} --uid {uid} --approve`, or `--reject`"));
    }
    Ok(Exit::Success)
}

/// The effect on the target, by a dry run with the user's permissions.
async fn difference(kubernetes: &Kubernetes, proposal: &Proposal) -> anyhow::Result<String> {
    let before = kubernetes.target(&proposal.spec.target).await?;
    let after = match change::step(proposal, before.as_ref().map(|target| &target.metadata)) {
        Step::Patch(_) => {
            Some(kubernetes.patch_target(&proposal.spec.target, &risk::patch(&proposal.spec)?.into(), true).await?)
        }
        Step::Delete => None,
        Step::Done(reason) | Step::Fail(reason) => anyhow::bail!(reason),
    };
    Ok(proposals::difference(&manifest(before)?, &manifest(after)?))
}

/// An object as YAML, without the fields that the API server and controllers change.
fn manifest(object: Option<DynamicObject>) -> anyhow::Result<String> {
    let Some(mut object) = object else { return Ok(String::new()) };
    if let Some(fields) = object.data.as_object_mut() {
        fields.remove("status");
    }
    let metadata = &mut object.metadata;
    (metadata.managed_fields, metadata.generation, metadata.resource_version) = (None, None, None);
    Ok(serde_saphyr::to_string(&object)?)
}
