//! The bindings and verdicts that a supervisor may read.

use hatrack_api::hat_binding::VerdictAction;
use hatrack_api::hat_policy::{PersonIdentity, WearerVerdict};
use hatrack_api::{HatBinding, HatPolicy, hat_policy};

use crate::cluster::{Cluster, kubernetes};

/// A verdict that is dated more seconds ahead is meant for later, and does not delay a new one.
const MAX_AHEAD: i64 = 60;

#[derive(Default)]
pub struct Known {
    pub bindings: Vec<HatBinding>,
    /// Whether these are the bindings of all namespaces.
    pub is_complete: bool,
    /// Whether they include those of the named one.
    pub has_namespace: bool,
    pub copies: Vec<WearerVerdict>,
    pub identities: Vec<PersonIdentity>,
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
        let (spec, status) = policy.map(|policy| (policy.spec, policy.status)).unwrap_or_default();

        Ok(Self {
            has_namespace: bindings.is_some(),
            bindings: bindings.unwrap_or_default(),
            is_complete,
            copies: status.unwrap_or_default().verdicts,
            identities: spec.identities,
        })
    }

    pub fn bindings_of<'a>(&'a self, wearer: &'a str, hat: &'a str) -> impl Iterator<Item = &'a HatBinding> {
        self.bindings.iter().filter(move |binding| binding.spec.wearer.spiffe_id == wearer && binding.spec.hat == hat)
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
