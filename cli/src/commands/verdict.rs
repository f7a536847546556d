//! `hatrack verdict`.

use hatrack_api::hat_binding::{DeviceCount, Verdict as Entry, VerdictAction};
use hatrack_api::hat_policy::WearerVerdict;
use hatrack_api::{HatBinding, HatPolicy, hat_policy};
use hatrack_hats::supervision::current_verdict;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt;

use crate::args::Verdict;
use crate::clock;
use crate::cluster::request::HatRequest;
use crate::cluster::{Cluster, kubernetes, missing_binding};
use crate::errors::CommandError;
use crate::exit::Exit;
use crate::hints::cluster_options;
use crate::identity;
use crate::output::Printer;
use crate::view::{bindings, wearer};

/// A verdict that is dated more seconds ahead is meant for later, and does not delay a new one.
const MAX_AHEAD: i64 = 60;

pub async fn run(options: &Verdict, printer: &Printer) -> anyhow::Result<Exit> {
    let cluster = Cluster::open(&options.cluster).await?;
    let me = identity::of(&cluster, &options.identity).await?.spiffe_id;
    let action = options.action.0;

    let namespace = options.binding.namespace.as_deref().unwrap_or_else(|| cluster.namespace());
    let known = Known::read(&cluster, namespace).await?;
    let (target, is_temporary) = match known.probation_of_deleted(namespace, &options.binding.name) {
        Some(probation) if action == VerdictAction::Restore => match known.other_binding(probation) {
            Some(other) => (Some(other.clone()), false),
            None => (Some(request_for(&cluster, probation).await?), true),
        },
        _ => (None, false),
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
        name: Some(binding_ref.name.clone()),
        hat: hat.clone(),
        spiffe_id: wearer.clone(),
        devices: vec![DeviceCount { name: "only-for-a-verdict".to_owned(), count: 1 }],
        ..HatRequest::default()
    };

    cluster.request(&request).await.map_err(|error| {
        let who = wearer::short(wearer);
        let message = format!("{who} is still on probation with {hat}, and has no binding that could take the verdict");
        let hint = format!(
            "run this as an administrator, or again when {who} has requested {hat}; that request waits for you"
        );
        CommandError::refused(message, hint).caused_by(error)
    })
}

/// The bindings and verdicts that the supervisor may read.
struct Known {
    bindings: Vec<HatBinding>,
    /// Whether these are the bindings of all namespaces.
    is_complete: bool,
    /// Whether they include those of the named one.
    has_namespace: bool,
    copies: Vec<WearerVerdict>,
}

impl Known {
    async fn read(cluster: &Cluster, namespace: &str) -> anyhow::Result<Self> {
        let all = kubernetes::unless_forbidden(cluster.bindings(None).await)?;
        let is_complete = all.is_some();
        let bindings = match all {
            Some(all) => Some(all),
            None => kubernetes::unless_forbidden(cluster.bindings(Some(namespace)).await)?,
        };

        let policy = kubernetes::unless_forbidden(cluster.get::<HatPolicy>(hat_policy::NAME).await)?.flatten();
        let copies = policy.and_then(|policy| policy.status).unwrap_or_default().verdicts;

        Ok(Self { has_namespace: bindings.is_some(), bindings: bindings.unwrap_or_default(), is_complete, copies })
    }

    fn bindings_of<'a>(&'a self, wearer: &'a str, hat: &'a str) -> impl Iterator<Item = &'a HatBinding> {
        self.bindings.iter().filter(move |binding| binding.spec.wearer.spiffe_id == wearer && binding.spec.hat == hat)
    }

    /// The probation that has outlasted the binding of this name.
    fn probation_of_deleted(&self, namespace: &str, name: &str) -> Option<&WearerVerdict> {
        let exists = self
            .bindings
            .iter()
            .any(|binding| binding.namespace().as_deref() == Some(namespace) && binding.name_any() == name);
        let mut named =
            self.copies.iter().filter(|copy| copy.binding_ref.namespace == namespace && copy.binding_ref.name == name);

        named.find(|copy| copy.action == VerdictAction::Probation).filter(|_| self.has_namespace && !exists)
    }

    /// Any binding of the wearer for the hat can end a probation. The supervisor is most likely to have access in the same namespace.
    fn other_binding<'a>(&'a self, probation: &'a WearerVerdict) -> Option<&'a HatBinding> {
        let others = self.bindings_of(&probation.wearer, &probation.hat);

        others.min_by_key(|other| other.namespace().as_ref() != Some(&probation.binding_ref.namespace))
    }

    /// Verdicts have whole seconds. A supervisor has at most one in a second, and a new one must follow those that it is to overrule.
    fn second_for(&self, action: VerdictAction, binding: &HatBinding, me: &str, now: i64) -> i64 {
        let wearer = &binding.spec.wearer.spiffe_id;
        let hat = &binding.spec.hat;

        let given = self.bindings_of(wearer, hat).chain([binding]).flat_map(|other| &other.spec.verdicts);
        let copied = self.copies.iter().filter(|copy| copy.wearer == *wearer && copy.hat == *hat);
        let all = given.map(|verdict| &verdict.at).chain(copied.map(|copy| &copy.at));
        let own = binding.spec.verdicts.iter().filter(|verdict| verdict.by == me).map(|verdict| &verdict.at);

        let earlier = own.chain(all.filter(|_| action != VerdictAction::Revoke)).map(|at| at.0.as_second());
        earlier.filter(|at| *at <= now + MAX_AHEAD).fold(now, |second, at| second.max(at + 1))
    }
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
        printer.note(&format!("you may not list all bindings, so {who} may have others for {hat}"));
    }
}
