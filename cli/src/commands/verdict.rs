//! `hatrack verdict`.

mod known;

use hatrack_api::HatBinding;
use hatrack_api::hat_binding::{DeviceCount, Verdict as Entry, VerdictAction};
use hatrack_api::hat_policy::WearerVerdict;
use hatrack_hats::supervision::current_verdict;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt;

use self::known::{Known, Target};
use crate::args::Verdict;
use crate::clock;
use crate::cluster::request::HatRequest;
use crate::cluster::{Cluster, missing_binding};
use crate::errors::CommandError;
use crate::exit::Exit;
use crate::hints::cluster_options;
use crate::identity;
use crate::output::Printer;
use crate::view::{bindings, wearer};

/// A namespace that cannot be deleted.
const LASTING_NAMESPACE: &str = "default";

pub async fn run(options: &Verdict, printer: &Printer) -> anyhow::Result<Exit> {
    let cluster = Cluster::open(&options.cluster).await?;
    let me = identity::of(&cluster, &options.identity).await?.spiffe_id;
    let action = options.action.0;

    let namespace = options.binding.namespace.as_deref().unwrap_or_else(|| cluster.namespace());
    let known = match Known::read(&cluster, namespace).await {
        // Only the report of a revocation needs it.
        Err(_) if action == VerdictAction::Revoke => Known::default(),
        known => known?,
    };

    let target = match action {
        VerdictAction::Restore => known.target_of_restore(namespace, &options.binding.name)?,
        VerdictAction::Probation | VerdictAction::Revoke => Target::Named,
    };
    let is_temporary = matches!(target, Target::Nowhere(_));
    let target = match target {
        Target::Named => None,
        Target::Other(binding) => Some(binding.clone()),
        Target::Nowhere(probation) => Some(request_for(&cluster, probation).await?),
    };
    let name = target.as_ref().map_or_else(|| options.binding.name.clone(), ResourceExt::name_any);
    let namespace = target.as_ref().and_then(ResourceExt::namespace).unwrap_or_else(|| namespace.to_owned());

    let now = clock::now().as_second();
    let judge = |binding: &HatBinding| {
        identity::must_not_be_wearer(&me, binding, "judge")?;
        let at = Time(Timestamp::from_second(known.second_for(action, binding, &me, now))?);

        let mut spec = binding.spec.clone();
        spec.verdicts.push(Entry { by: me.clone(), action, reason: options.reason.clone(), at });
        Ok(Some(spec))
    };
    let judged = cluster.update_binding(&namespace, &name, judge).await;
    if let Some(temporary) = target.filter(|_| is_temporary) {
        // In a folder, this adds the finalizer, without which the verdict would go with its binding.
        cluster.schedule()?;
        cluster.release(&temporary).await?;
    }
    let judged = missing_binding::explained(judged, &cluster, &namespace).await?;

    if let Some(own) = judged.spec.verdicts.iter().rfind(|verdict| verdict.by == me) {
        clock::sleep_until(own.at.0).await;
    }
    cluster.schedule()?;

    report(options, &judged, &known, printer);
    Ok(Exit::Success)
}

/// A request that only carries a verdict. It names a device that the hat lacks, so that it is never granted.
async fn request_for(cluster: &Cluster, probation: &WearerVerdict) -> Result<HatBinding, CommandError> {
    let WearerVerdict { wearer, hat, binding_ref, .. } = probation;
    let request = HatRequest {
        namespace: binding_ref.namespace.clone(),
        hat: hat.clone(),
        spiffe_id: wearer.clone(),
        devices: vec![DeviceCount { name: "only-for-a-verdict".to_owned(), count: 1 }],
        ..HatRequest::default()
    };

    // The namespace may have gone with the binding.
    let made = match cluster.request(&request).await {
        Err(first) => {
            let elsewhere = HatRequest { namespace: LASTING_NAMESPACE.to_owned(), ..request };
            cluster.request(&elsewhere).await.map_err(|_| first)
        }
        made => made,
    };

    made.map_err(|error| {
        let who = wearer::short(wearer);
        let message = format!("{who} is still on probation with {hat}, and has no binding that could take the verdict");
        let hint = format!(
            "run this as an administrator, or again when {who} has requested {hat}; that request waits for you"
        );
        CommandError::refused(message, hint).caused_by(error)
    })
}

fn report(options: &Verdict, judged: &HatBinding, known: &Known, printer: &Printer) {
    let who = wearer::short(&judged.spec.wearer.spiffe_id);
    let hat = &judged.spec.hat;
    let remains = |other: &&HatBinding| {
        other.uid() != judged.uid()
            && !bindings::phase(other).is_ended()
            && other.metadata.deletion_timestamp.is_none()
            && current_verdict(other, clock::now()).with(VerdictAction::Revoke).is_none()
    };
    let others: Vec<&HatBinding> = known.bindings_of(&judged.spec.wearer.spiffe_id, hat).filter(remains).collect();

    let effect = match options.action.0 {
        VerdictAction::Revoke if others.is_empty() && known.is_complete => {
            format!("{hat} is revoked, and {who} no longer wears it")
        }
        VerdictAction::Revoke => format!("{hat} is revoked for this binding of {who}"),
        VerdictAction::Probation => format!(
            "{who} is on probation: {hat} gives at most read-only authority until it is restored, and new requests for it wait"
        ),
        VerdictAction::Restore => format!("{who} is no longer on probation with {hat}, unless another verdict applies"),
    };
    printer.ok(&format!("binding {}: {effect}", judged.name_any()));

    if options.action.0 != VerdictAction::Revoke {
        return;
    }
    for other in others {
        let name = other.name_any();
        let place = format!("-n {}{}", other.namespace().unwrap_or_default(), cluster_options(&options.cluster));
        let phase = bindings::phase(other);
        printer.note(&format!("{who} still has {name} ({phase}): `hatrack verdict {name} revoke {place}` ends it"));
    }
    if !known.is_complete {
        printer.note(&format!("not all bindings could be listed, so {who} may have others for {hat}"));
    }
}
