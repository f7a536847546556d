//! Probation, which holds a wearer with a hat, and not only the binding on which the verdict was given.
//!
//! Of the verdicts `Probation` and `Restore` on all bindings of the wearer for the hat, the latest counts. Of equal times, that is the last in a
//! binding's list, and `Probation` between two bindings.
//!
//! The verdicts that still matter are copied to the status of the policy. A deleted binding keeps its finalizer until that is done. Each hat
//! repeats its own in its status, for an operator that starts while no policy has them.

use std::collections::{BTreeMap, BTreeSet};

use hatrack_api::HatBinding;
use hatrack_api::hat_binding::VerdictAction;
use hatrack_api::hat_policy::WearerVerdict;
use jiff::Timestamp;

use crate::objects::uid_of;
use crate::request::Request;
use crate::types::{Held, Rule};
use crate::world::{Id, World};

/// Maximum length of `verdicts` in the status of the policy, as in the schema.
const MAX_COPIES: usize = 256;

/// The verdicts `Probation` and `Restore` on a wearer with a hat, in the order in which they take effect.
#[derive(Clone, Debug)]
pub struct Verdicts(Vec<WearerVerdict>);

impl Verdicts {
    /// The verdicts on the wearer of a binding, with its hat.
    pub fn on_wearer_of(world: &World, binding: &HatBinding) -> Self {
        Self::on(world, &binding.spec.wearer.spiffe_id, &binding.spec.hat, None)
    }

    /// `without` is the UID of a binding that counts as gone.
    fn on(world: &World, wearer: &str, hat: &str, without: Option<&str>) -> Self {
        let is_readable = |uid: &str| {
            Some(uid) != without && world.binding(uid).is_some() && world.unreadable_binding(&Id::from(uid)).is_none()
        };
        let copied = copies(world)
            .iter()
            .filter(|copy| copy.wearer == wearer && copy.hat == hat && !is_readable(&copy.binding_ref.uid));
        let given = world
            .judged_of(wearer)
            .filter(|binding| binding.spec.hat == hat && Some(uid_of(&binding.metadata)) != without)
            .flat_map(given_on);

        let mut last_of_binding = BTreeMap::new();
        for verdict in copied.cloned().chain(given) {
            last_of_binding.insert((verdict.at.0, verdict.binding_ref.uid.clone()), verdict);
        }

        let mut verdicts: Vec<WearerVerdict> = last_of_binding.into_values().collect();
        verdicts.sort_by_key(|verdict| (verdict.at.0, is_probation(verdict)));
        Self(verdicts)
    }

    /// The verdict that applies at a time.
    pub fn current(&self, now: Timestamp) -> Option<&WearerVerdict> {
        self.0.iter().rfind(|verdict| verdict.at.0 <= now)
    }

    /// The verdict by which the wearer is on probation at a time.
    pub fn probation(&self, now: Timestamp) -> Option<&WearerVerdict> {
        self.current(now).filter(|verdict| is_probation(verdict))
    }

    /// When the next verdict takes effect.
    pub fn next_change(&self, now: Timestamp) -> Option<Timestamp> {
        self.later(now).next().map(|verdict| verdict.at.0)
    }

    fn later(&self, now: Timestamp) -> impl Iterator<Item = &WearerVerdict> {
        self.0.iter().filter(move |verdict| verdict.at.0 > now)
    }

    /// A `Restore` matters for as long as another binding with a `Probation` exists.
    fn that_matter(&self, world: &World, now: Timestamp) -> impl Iterator<Item = &WearerVerdict> {
        let overrules = |restore: &WearerVerdict| {
            let mut bindings = self.0.iter().filter(|other| is_probation(other)).map(|other| &other.binding_ref.uid);
            bindings.any(|uid| *uid != restore.binding_ref.uid && world.binding(uid).is_some())
        };
        let current = self.current(now).filter(|verdict| is_probation(verdict) || overrules(verdict));

        current.into_iter().chain(self.later(now))
    }
}

fn is_probation(verdict: &WearerVerdict) -> bool {
    verdict.action == VerdictAction::Probation
}

fn given_on(binding: &HatBinding) -> impl Iterator<Item = WearerVerdict> {
    let verdicts = binding.spec.verdicts.iter();

    verdicts
        .filter(|verdict| verdict.action != VerdictAction::Revoke && verdict.by != binding.spec.wearer.spiffe_id)
        .map(|verdict| WearerVerdict::of(binding, verdict))
}

pub(crate) fn copies(world: &World) -> &[WearerVerdict] {
    &world.copied_verdicts
}

/// When the next of the copied verdicts takes effect.
pub(crate) fn next_copy(world: &World, now: Timestamp) -> Option<Timestamp> {
    copies(world).iter().map(|copy| copy.at.0).filter(|at| *at > now).min()
}

/// The verdicts that belong in the status of the policy. Those for which it has no room stay in their bindings.
pub(crate) fn to_copy(world: &World, now: Timestamp) -> Vec<WearerVerdict> {
    let copied = copies(world).iter().map(|copy| (&copy.wearer, &copy.hat));
    let judged = world.judged().map(|binding| (&binding.spec.wearer.spiffe_id, &binding.spec.hat));

    let mut wanted = Vec::new();
    for (wearer, hat) in copied.chain(judged).collect::<BTreeSet<_>>() {
        wanted.extend(Verdicts::on(world, wearer, hat, None).that_matter(world, now).cloned());
    }

    if wanted.len() > MAX_COPIES {
        wanted.sort_by_cached_key(|verdict| !copies(world).contains(verdict));
        wanted.truncate(MAX_COPIES);
    }
    wanted
}

/// Whether the removal of a binding would begin or end a probation, now or later, because its verdict has not been copied.
pub fn depends_on(world: &World, uid: &str, now: Timestamp) -> bool {
    let Some(binding) = world.binding(uid).filter(|binding| !binding.spec.verdicts.is_empty()) else { return false };
    let with = Verdicts::on_wearer_of(world, binding);
    let without = Verdicts::on(world, &binding.spec.wearer.spiffe_id, &binding.spec.hat, Some(uid));

    // Without the policy, the probation that a `Restore` ends is unknown.
    (world.policy().is_none() && given_on(binding).next().is_some())
        || with.probation(now) != without.probation(now)
        || with.later(now).ne(without.later(now))
}

pub(crate) fn none_applies(request: &Request<'_>) -> Result<(), Held> {
    if let Some(why) = request.world.unreadable_binding(request.id) {
        return Err(Held::new(Rule::Verdict, why));
    }

    let verdicts = Verdicts::on_wearer_of(request.world, request.binding);
    let Some(verdict) = verdicts.probation(request.now) else { return Ok(()) };

    let why = verdict.reason.as_deref().map(|reason| format!(" ({reason})")).unwrap_or_default();
    let message = format!(
        "{} put the wearer on probation with {}{why}: the request waits for the verdict Restore",
        verdict.by, verdict.hat
    );
    Err(Held { rule: Rule::Verdict, message, until: verdicts.next_change(request.now) })
}
