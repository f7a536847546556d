//! The request that the options of a command describe.

use std::time::Duration;

use hatrack_api::hat_binding::DeviceCount;
use hatrack_api::rank::{self, Rank};
use hatrack_api::{Hat, HatBindingSpec};
use hatrack_hats::placement::needs;
use hatrack_hats::throttles::Limits;
use jiff::SignedDuration;
use kube::ResourceExt;

use crate::args::{IdentityOptions, RequestOptions};
use crate::cluster::Cluster;
use crate::cluster::request::HatRequest;
use crate::errors::CommandError;
use crate::hints::apply_manifests;
use crate::identity;

/// The hat, and a request for it that names no node yet.
pub async fn of(
    cluster: &Cluster,
    options: &RequestOptions,
    identity: Option<&IdentityOptions>,
) -> anyhow::Result<(Hat, HatRequest)> {
    let me = identity::find(cluster, identity).await?;
    let hat = cluster.get::<Hat>(&options.hat).await?.ok_or_else(|| cluster.not_found::<Hat>(&options.hat))?;
    let request = HatRequest {
        namespace: options.namespace.clone().unwrap_or_else(|| cluster.namespace().to_owned()),
        name: options.name.clone(),
        hat: options.hat.clone(),
        spiffe_id: me.spiffe_id,
        account: me.account,
        devices: granted_counts(&hat, options.devices.clone())?,
        term: granted_term(cluster, &hat, options.term).await?,
        ..HatRequest::default()
    };
    Ok((hat, request))
}

/// The counts by name. Refuses those for which the request would wait forever.
fn granted_counts(hat: &Hat, mut counts: Vec<DeviceCount>) -> Result<Vec<DeviceCount>, CommandError> {
    counts.sort_by(|one, other| one.name.cmp(&other.name));
    if let Some([twice, _]) = counts.array_windows().find(|[one, next]| one.name == next.name) {
        return Err(CommandError::failed(format!("`--devices` names {} twice", twice.name)).with_hint("keep one count"));
    }
    let request = HatBindingSpec { hat: hat.name_any(), devices: counts, ..HatBindingSpec::default() };
    let Err(reason) = needs(&hat.spec, &request) else { return Ok(request.devices) };
    let devices = hat.spec.requirements.iter().flat_map(|requirements| &requirements.devices);
    let most: Vec<String> =
        devices.clone().map(|devices| format!("{}={}", devices.name, devices.count.unwrap_or(1))).collect();

    let spread = devices.filter(|_| hat.spec.run.is_some() && !hat.spec.gives_phones()).find_map(|granted| {
        let most = granted.count.unwrap_or(1);
        let wanted = request.devices.iter().find(|wanted| wanted.name == granted.name && wanted.count > most)?;
        Some(format!("; {}", rank::hint(&granted.name, wanted.count.try_into().ok()?, most.try_into().ok()?)))
    });
    let hint = if most.is_empty() {
        "leave out `--devices`".to_owned()
    } else {
        format!("ask for at most `--devices {}`{}", most.join(","), spread.unwrap_or_default())
    };
    Err(CommandError::refused(reason, hint))
}

/// The seconds of a term. Refuses one that is longer than that of the hat, or that would be over before the warmup is.
pub async fn granted_term(cluster: &Cluster, hat: &Hat, term: Option<Duration>) -> anyhow::Result<Option<i64>> {
    let Some(term) = term else { return Ok(None) };
    let seconds = term.as_secs().max(1).try_into().unwrap_or(i64::MAX);
    let words = |seconds| format!("{:#}", SignedDuration::from_secs(seconds)).replace(' ', "");
    let name = hat.name_any();

    if let Some(most) = hat.spec.term_seconds.filter(|most| (1..seconds).contains(most)).map(words) {
        let message = format!("the term of the hat {name} is at most {most}");
        return Err(CommandError::refused(message, format!("ask for at most {most}, or for the whole term")).into());
    }

    // A service account may not be allowed to read the policy.
    let warmup = cluster.policy().await.map_or(0, |policy| Limits::under(Some(hat), Some(&policy)).warmup);
    if seconds <= warmup {
        let message = format!("the term would end within the warmup of the hat {name}");
        return Err(
            CommandError::refused(message, format!("add its {} to the time that you need", words(warmup))).into()
        );
    }
    Ok(Some(seconds))
}

/// Refuses a request of which the cluster would drop a part.
pub async fn must_be_stored(cluster: &Cluster, request: &HatRequest) -> anyhow::Result<()> {
    let Cluster::Kubernetes(kubernetes) = cluster else { return Ok(()) };
    let has_new_parts = request.run.as_ref().is_some_and(|run| run.signature_format().is_some());
    let has_runner_node = request.run.iter().flat_map(|run| &run.build).any(|build| build.node.is_some());
    if request.node.is_none()
        && !has_runner_node
        && request.devices.is_empty()
        && request.term.is_none()
        && !has_new_parts
    {
        return Ok(());
    }
    let stored = kubernetes.dry_run(request).await?.spec;
    let dropped = [
        ("--devices", stored.devices != request.devices),
        ("--node", stored.node_name != request.node || (has_runner_node && stored.run != request.run)),
        ("--for", stored.term_seconds != request.term),
        ("--nodes", stored.run.as_ref().and_then(Rank::of_run) != request.run.as_ref().and_then(Rank::of_run)),
        ("submit` and `--secret", has_new_parts && stored.run != request.run),
    ];
    let Some((option, _)) = dropped.into_iter().find(|(_, is_dropped)| *is_dropped) else { return Ok(()) };
    let hint = format!("ask an administrator to run `{}` and to upgrade the operator", apply_manifests("crds"));
    Err(CommandError::refused(format!("the resource types of the cluster are too old for `{option}`"), hint).into())
}
