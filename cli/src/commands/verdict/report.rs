//! Says what a verdict has done, and which authority it leaves.

use std::time::Duration;

use hatrack_api::HatBinding;
use hatrack_api::hat_binding::{Phase, VerdictAction};
use hatrack_hats::supervision::current_verdict;
use kube::ResourceExt;
use tokio::time::{sleep, timeout};

use super::known::Known;
use crate::args::Verdict;
use crate::clock;
use crate::cluster::Cluster;
use crate::hints::cluster_options;
use crate::output::{Printer, style};
use crate::view::{bindings, wearer};

/// How long the operator has to carry a verdict out.
const OPERATOR_LIMIT: Duration = Duration::from_secs(10);
const PAUSE: Duration = Duration::from_millis(100);

pub async fn print(cluster: &Cluster, options: &Verdict, judged: &HatBinding, known: &Known, printer: &Printer) {
    let action = options.action.0;

    if timeout(OPERATOR_LIMIT, until_carried_out(cluster, action, judged, known)).await.is_ok() {
        effect(options, judged, known, printer);
    } else {
        let who = wearer::short(&judged.spec.wearer.spiffe_id);
        let warning = format!("the verdict is stored, but not in effect yet: {who} still wears {}", judged.spec.hat);
        printer.labelled(style::WARNING.bold(), "warning:", &warning);
        printer.hint("check that an operator runs; `hatrack person remove` ends the access of a person without one");
    }

    if action != VerdictAction::Restore
        && let Some(user) = administrator(cluster, judged, known).await
    {
        printer.note(&format!("{user} is an administrator, and no verdict limits those permissions"));
    }
}

/// Waits until no binding has the authority that the verdict takes away.
async fn until_carried_out(cluster: &Cluster, action: VerdictAction, judged: &HatBinding, known: &Known) {
    let is_waiting = |binding: &HatBinding| match action {
        VerdictAction::Revoke => bindings::phase(binding).is_worn(),
        VerdictAction::Probation => bindings::phase(binding) == Phase::Active,
        VerdictAction::Restore => false,
    };
    let others = known.bindings_of(&judged.spec.wearer.spiffe_id, &judged.spec.hat);
    let affected = others.filter(|_| action == VerdictAction::Probation).chain([judged]);

    for binding in affected.filter(|binding| is_waiting(binding)) {
        let namespace = binding.namespace().unwrap_or_default();
        let name = binding.name_any();

        loop {
            let now = cluster.binding(&namespace, &name).await;
            if now.is_ok_and(|now| now.is_none_or(|now| now.uid() != binding.uid() || !is_waiting(&now))) {
                break;
            }
            sleep(PAUSE).await;
        }
    }
}

/// The wearer's user name, if it is known to be that of an administrator.
async fn administrator<'a>(cluster: &Cluster, judged: &HatBinding, known: &'a Known) -> Option<&'a str> {
    let Cluster::Kubernetes(kubernetes) = cluster else { return None };
    let person = known.identities.iter().find(|person| person.spiffe_id == judged.spec.wearer.spiffe_id)?;

    kubernetes.access().await.ok()?.admin_grant(&person.user).map(|_| person.user.as_str())
}

fn effect(options: &Verdict, judged: &HatBinding, known: &Known, printer: &Printer) {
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
