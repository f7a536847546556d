//! The bindings and verdicts that a supervisor may read, and what follows from them for a new verdict.

use hatrack_api::hat_binding::VerdictAction;
use hatrack_api::hat_policy::WearerVerdict;
use hatrack_api::{HatBinding, HatPolicy, hat_policy};
use kube::ResourceExt;

use crate::cluster::{Cluster, kubernetes};
use crate::errors::CommandError;
use crate::view::wearer;

/// A verdict that is dated more seconds ahead is meant for later, and does not delay a new one.
const MAX_AHEAD: i64 = 60;

/// Where a verdict `Restore` goes.
pub enum Target<'a> {
    /// To the binding of the name that was given.
    Named,
    Other(&'a HatBinding),
    /// The wearer who has this probation has no binding for the hat.
    Nowhere(&'a WearerVerdict),
}

#[derive(Default)]
pub struct Known {
    bindings: Vec<HatBinding>,
    /// Whether these are the bindings of all namespaces.
    pub is_complete: bool,
    /// Whether they include those of the named one.
    has_namespace: bool,
    copies: Vec<WearerVerdict>,
}

impl Known {
    pub async fn read(cluster: &Cluster, namespace: &str) -> anyhow::Result<Self> {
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

    pub fn bindings_of<'a>(&'a self, wearer: &'a str, hat: &'a str) -> impl Iterator<Item = &'a HatBinding> {
        self.bindings.iter().filter(move |binding| binding.spec.wearer.spiffe_id == wearer && binding.spec.hat == hat)
    }

    /// A probation outlasts its binding, whose name somebody else can take. `name` may therefore also be a UID.
    pub fn target_of_restore(&self, namespace: &str, name: &str) -> Result<Target<'_>, CommandError> {
        if !self.has_namespace {
            return Ok(Target::Named);
        }

        let existing = self.bindings.iter().find(|binding| {
            binding.namespace().as_deref() == Some(namespace)
                && (binding.name_any() == name || binding.uid().as_deref() == Some(name))
        });
        let is_meant = |copy: &&WearerVerdict| {
            let given_on = &copy.binding_ref;
            let is_existing = existing
                .is_some_and(|binding| binding.spec.wearer.spiffe_id == copy.wearer && binding.spec.hat == copy.hat);

            copy.action == VerdictAction::Probation
                && given_on.namespace == namespace
                && (given_on.name == name || given_on.uid == name)
                && !is_existing
        };
        let mut gone: Vec<&WearerVerdict> = self.copies.iter().filter(is_meant).collect();
        gone.dedup_by(|one, other| one.wearer == other.wearer && one.hat == other.hat);

        match (existing, gone.as_slice()) {
            (existing, []) => Ok(existing.map_or(Target::Named, Target::Other)),
            (None, [probation]) => Ok(self.other_binding(probation).map_or(Target::Nowhere(probation), Target::Other)),
            _ => Err(ambiguous(name, existing, &gone)),
        }
    }

    /// Any binding of the wearer for the hat can end a probation. The supervisor is most likely to have access in the same namespace.
    fn other_binding<'a>(&'a self, probation: &'a WearerVerdict) -> Option<&'a HatBinding> {
        let others = self.bindings_of(&probation.wearer, &probation.hat);

        others.min_by_key(|other| other.namespace().as_ref() != Some(&probation.binding_ref.namespace))
    }

    /// Verdicts have whole seconds. A supervisor has at most one in a second, and a new one must follow those that it is to overrule.
    pub fn second_for(&self, action: VerdictAction, binding: &HatBinding, me: &str, now: i64) -> i64 {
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

fn ambiguous(name: &str, existing: Option<&HatBinding>, gone: &[&WearerVerdict]) -> CommandError {
    let choice = |uid: &str, who: &str, hat: &str| format!("{uid} for {} with {hat}", wearer::short(who));
    let existing = existing
        .map(|binding| choice(&binding.uid().unwrap_or_default(), &binding.spec.wearer.spiffe_id, &binding.spec.hat));
    let gone = gone.iter().map(|copy| choice(&copy.binding_ref.uid, &copy.wearer, &copy.hat));
    let choices: Vec<String> = gone.chain(existing).collect();

    CommandError::refused(
        format!("several bindings have had the name {name}, so it is unclear whose probation is to end"),
        format!("give the UID in place of the name: {}", choices.join(", or ")),
    )
}
