//! Finds the binding that takes a verdict `Probation` or `Restore`. These concern a wearer, so the one that is named may be gone.

use hatrack_api::hat_binding::{DeviceCount, VerdictAction};
use hatrack_api::hat_swap::BindingRef;
use hatrack_api::{HatBinding, HatSwap};
use kube::ResourceExt;

use super::known::Known;
use crate::cluster::request::HatRequest;
use crate::cluster::{Cluster, kubernetes};
use crate::errors::CommandError;
use crate::view::wearer;

/// A namespace that cannot be deleted.
const LASTING_NAMESPACE: &str = "default";

/// Maximum number of bindings in a hint.
const MAX_NAMED: usize = 5;

pub enum Target {
    /// Nothing is known of the name.
    Unknown,
    Named(HatBinding),
    /// Another binding of the same wearer for the same hat.
    Other(HatBinding),
    /// A request that was made only to carry the verdict.
    Temporary(HatBinding),
}

/// A binding that the user may mean.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Candidate {
    wearer: String,
    hat: String,
    name: String,
    uid: String,
}

impl Candidate {
    fn new(wearer: &str, hat: &str, binding: &BindingRef) -> Self {
        Self { wearer: wearer.to_owned(), hat: hat.to_owned(), name: binding.name.clone(), uid: binding.uid.clone() }
    }

    fn of(binding: &HatBinding) -> Self {
        Self {
            wearer: binding.spec.wearer.spiffe_id.clone(),
            hat: binding.spec.hat.clone(),
            name: binding.name_any(),
            uid: binding.uid().unwrap_or_default(),
        }
    }
}

/// Somebody else can take the name of a deleted binding, so `name` may also be a UID.
pub async fn find(
    cluster: &Cluster,
    known: &Known,
    action: VerdictAction,
    namespace: &str,
    name: &str,
) -> anyhow::Result<Target> {
    if action == VerdictAction::Revoke || !known.has_namespace {
        return Ok(Target::Unknown);
    }

    let is_named =
        |binding: &BindingRef| binding.namespace == namespace && (binding.name == name || binding.uid == name);
    let existing = known.bindings.iter().find(|binding| {
        binding.namespace().as_deref() == Some(namespace)
            && (binding.name_any() == name || binding.uid().as_deref() == Some(name))
    });

    let mut candidates: Vec<Candidate> = existing.map(Candidate::of).into_iter().collect();
    if action == VerdictAction::Restore {
        let probations = known.copies.iter().filter(|copy| copy.action == VerdictAction::Probation);
        let named = probations.filter(|copy| is_named(&copy.binding_ref));
        candidates.extend(named.map(|copy| Candidate::new(&copy.wearer, &copy.hat, &copy.binding_ref)));
    }
    if candidates.is_empty() {
        candidates = recorded(cluster, is_named).await?;
    }

    candidates.sort();
    candidates.dedup_by(|one, other| one.wearer == other.wearer && one.hat == other.hat);

    match (candidates.as_slice(), existing) {
        ([], _) => Ok(Target::Unknown),
        ([_], Some(binding)) => Ok(Target::Named(binding.clone())),
        ([gone], None) => {
            // The supervisor is most likely to have access in the same namespace.
            let others = known.bindings_of(&gone.wearer, &gone.hat);
            match others.min_by_key(|other| other.namespace().as_deref() != Some(namespace)) {
                Some(other) => Ok(Target::Other(other.clone())),
                None => Ok(Target::Temporary(request_for(cluster, gone, action, namespace).await?)),
            }
        }
        _ => Err(ambiguous(name, &candidates).into()),
    }
}

/// The bindings of a name, as the records have them. `hatrack wear HAT -- COMMAND` leaves nothing else.
async fn recorded(cluster: &Cluster, is_named: impl Fn(&BindingRef) -> bool) -> anyhow::Result<Vec<Candidate>> {
    let select = |record: HatSwap| {
        let binding = record.spec.binding_ref.as_ref().filter(|binding| is_named(binding))?;
        Some(Candidate::new(&record.spec.wearer.spiffe_id, &record.spec.hat, binding))
    };

    let found = match cluster {
        Cluster::Folder(folder) => Ok(folder.list()?.into_iter().filter_map(select).collect()),
        Cluster::Kubernetes(kubernetes) => kubernetes.records(select).await.map_err(anyhow::Error::from),
    };
    Ok(kubernetes::unless_forbidden(found)?.unwrap_or_default())
}

/// The request names a device that the hat lacks, so that it is never granted.
async fn request_for(
    cluster: &Cluster,
    gone: &Candidate,
    action: VerdictAction,
    namespace: &str,
) -> Result<HatBinding, CommandError> {
    let request = HatRequest {
        namespace: namespace.to_owned(),
        name: Some(gone.name.clone()),
        hat: gone.hat.clone(),
        spiffe_id: gone.wearer.clone(),
        devices: vec![DeviceCount { name: "only-for-a-verdict".to_owned(), count: 1 }],
        ..HatRequest::default()
    };
    let error = match cluster.request(&request).await {
        Ok(made) => return Ok(made),
        Err(error) => error,
    };

    // The namespace may have gone with the binding, or the name may be taken.
    let elsewhere = HatRequest { namespace: LASTING_NAMESPACE.to_owned(), name: None, ..request };
    cluster.request(&elsewhere).await.map_err(|_| {
        let who = wearer::short(&gone.wearer);
        let hat = &gone.hat;
        let state = if action == VerdictAction::Restore { "is still on probation" } else { "is not on probation" };

        let message = format!("{who} {state} with {hat}, and has no binding that could take the verdict");
        let hint = format!("run this as an administrator, or again when {who} has requested {hat}");
        CommandError::refused(message, hint).caused_by(error)
    })
}

fn ambiguous(name: &str, candidates: &[Candidate]) -> CommandError {
    let choice = |one: &Candidate| format!("{} for {} with {}", one.uid, wearer::short(&one.wearer), one.hat);
    let choices: Vec<String> = candidates.iter().take(MAX_NAMED).map(choice).collect();
    let more = if candidates.len() > MAX_NAMED { "; `hatrack history -o json` has the others" } else { "" };

    CommandError::refused(
        format!("several bindings have had the name {name}, so it is unclear whose probation is meant"),
        format!("give the UID in place of the name: {}{more}", choices.join(", or ")),
    )
}
