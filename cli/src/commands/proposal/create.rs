//! `hatrack proposal create`.

use anyhow::Context;
use hatrack_api::proposal::{Proposal, ProposalAction, ProposalSpec};
use kube::ResourceExt;
use serde_json::{Map, Value};

use crate::args::{CreateProposal, object_name};
use crate::cluster::Cluster;
use crate::errors::CommandError;
use crate::exit::Exit;
use crate::hints::cluster_options;
use crate::identity;
use crate::output::{Printer, lines};
use crate::view::proposals;

/// A proposal as its author states it.
pub struct Draft {
    /// `RESOURCE[.GROUP]/NAME`.
    pub target: String,
    /// `None` deletes the target.
    pub patch: Option<Map<String, Value>>,
    pub auto_merge: bool,
    pub rationale: String,
    pub ttl_seconds: i64,
}

pub async fn run(options: CreateProposal, printer: &Printer) -> anyhow::Result<Exit> {
    let text = match &options.patch_file {
        Some(file) => {
            Some(hatrack_service::text::read(file).with_context(|| format!("failed to read `{}`", file.display()))?)
        }
        None => options.patch,
    };
    let draft = Draft {
        target: options.target,
        patch: text.as_deref().map(parse).transpose()?,
        auto_merge: options.auto_merge,
        rationale: options.rationale.unwrap_or_default(),
        ttl_seconds: options.ttl.as_secs().cast_signed(),
    };
    let cluster = Cluster::open(&options.cluster).await?;
    let proposal =
        propose(&cluster, options.namespace.as_deref().unwrap_or_else(|| cluster.namespace()), draft).await?;
    printer.data(&lines([proposal.name_any()]))?;
    let (name, option) = (proposals::argument(&proposal), cluster_options(&options.cluster));
    printer.hint(&format!("run `hatrack proposals {name}{option}` to see its risk and its phase"));
    Ok(Exit::Success)
}

fn parse(text: &str) -> Result<Map<String, Value>, CommandError> {
    let invalid = CommandError::failed("the patch is not a map of fields in JSON or YAML")
        .with_hint("write a merge patch, such as `{\"spec\": {\"replicas\": 3}}`");
    match serde_json::from_str(text).or_else(|_| serde_saphyr::from_str(text)) {
        Ok(Value::Object(patch)) if !patch.is_empty() => Ok(patch),
        Ok(_) => Err(invalid),
        Err(error) => Err(invalid.caused_by(error.to_string())),
    }
}

pub async fn propose(cluster: &Cluster, namespace: &str, draft: Draft) -> anyhow::Result<Proposal> {
    const FORM: &str =
        "write the target as RESOURCE.GROUP/NAME, such as `deployments.apps/web` or `configmaps/settings`";
    let kubernetes = super::kubernetes(cluster)?;
    let parts = draft.target.split_once('/').filter(|(_, name)| object_name(name).is_ok());
    let (resource, name) =
        parts.ok_or_else(|| CommandError::failed(format!("{:?} is not a target", draft.target)).with_hint(FORM))?;
    let target = kubernetes.resolve(resource, namespace, name).await?;
    let mut target = target.ok_or_else(|| CommandError::refused(format!("there is no resource {resource:?}"), FORM))?;
    let (action, patch) = if let Some(patch) = draft.patch {
        (ProposalAction::Patch, Value::Object(patch).to_string())
    } else {
        let missing =
            || CommandError::refused(format!("there is no `{}`", draft.target), "check the name and the namespace");
        target.uid = kubernetes.target(&target).await?.ok_or_else(missing)?.uid();
        (ProposalAction::Delete, String::new())
    };
    let spec = ProposalSpec {
        proposer: identity::author(cluster, namespace).await?,
        target,
        action,
        patch,
        auto_merge: draft.auto_merge,
        rationale: draft.rationale,
        ttl_seconds: draft.ttl_seconds,
        reviews: Vec::new(),
    };
    Ok(kubernetes.create_in(namespace, Proposal::new(&format!("{:.50}-", name.replace('.', "-")), spec)).await?)
}
