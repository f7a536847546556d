//! Grants that must not exist any more, whether or not the end of their binding could be written.
//!
//! A lapse follows from one binding alone, so it needs no complete [`World`].

use std::cmp::Reverse;
use std::collections::BTreeSet;

use hatrack_api::hat_binding::{HatBinding, Phase, VerdictAction};
use hatrack_api::hat_swap::HatSwapSpec;
use jiff::Timestamp;

use crate::authority::{READING, has_lost_its_users, is_system, is_unlisted, may_have_grants};
use crate::objects::status_of;
use crate::probation::Verdicts;
use crate::record::parse_record_name;
use crate::supervision::current_verdict;
use crate::types::{Grant, Listed, Scope, Uid};
use crate::world::{Id, World};

/// Most bindings whose grants are deleted by their records alone. Those that ended before were withdrawn long ago.
const MAX_RECORDED: usize = 10_000;

/// A grant that has to be withdrawn.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub struct Lapse {
    pub binding: Uid,
    pub hat: String,
    pub scope: Scope,
    /// Whether the grant was observed. Otherwise it may exist.
    pub is_observed: bool,
}

/// The grants that have lapsed, the most urgent first.
pub fn lapses(world: &World, now: Timestamp, listed: Listed) -> Vec<Lapse> {
    let is_due = |id: &Id, grant: &Grant| match world.bound(id) {
        Some(_) => has_lapsed(world, grant, now),
        None => listed.bindings || is_unlisted(world, grant) || has_ended_by_records(world, id, now),
    };
    let observed = world.grants.iter().filter(|((id, _), grant)| is_due(id, grant)).map(|(_, grant)| Lapse {
        binding: grant.binding.clone(),
        hat: grant.hat.clone(),
        scope: grant.scope.clone(),
        is_observed: true,
    });
    let mut lapses: Vec<Lapse> = observed.collect();
    if listed.grants {
        return lapses;
    }
    let mut over: Vec<_> = world.bindings.iter().filter(|(id, binding)| is_over(world, id, binding, now)).collect();
    over.sort_by_key(|(_, binding)| !status_of(binding).phase.is_worn());
    for (id, binding) in over {
        let lapse = |scope| Lapse { binding: id.to_string(), hat: binding.spec.hat.clone(), scope, is_observed: false };
        lapses.extend(possible_scopes(world, binding).into_iter().map(lapse));
    }
    if !listed.bindings && listed.records {
        lapses.extend(lapses_by_records(world, now));
    }
    lapses
}

/// The grants that may exist of the bindings that only their records tell of. First come the terms whose end nobody has written.
fn lapses_by_records(world: &World, now: Timestamp) -> Vec<Lapse> {
    let mut over = Vec::new();
    for (name, swap) in world.records.all() {
        let Some((id, number)) = parse_record_name(name).map(|(uid, number)| (Id::from(uid), number)) else { continue };
        let is_last = world.records.after(&id, number).next().is_none();
        if is_last && world.bound(&id).is_none() && has_ended_by_records(world, &id, now) {
            over.push((id, &swap.spec));
        }
    }
    let is_worn = |record: &HatSwapSpec| record.outcome.as_ref().is_some_and(|outcome| outcome.phase.is_worn());
    over.sort_by_key(|(_, record)| Reverse((is_worn(record), record.occurred_at.0)));
    let lapses = over.into_iter().take(MAX_RECORDED).flat_map(|(id, record)| {
        let of_hat = world.hat(&record.hat).into_iter().flat_map(|hat| &hat.spec.authority.namespaces);
        let scopes = scopes(of_hat.chain(record.binding_ref.iter().map(|binding| &binding.namespace)));
        scopes.into_iter().map(move |scope| Lapse {
            binding: id.to_string(),
            hat: record.hat.clone(),
            scope,
            is_observed: false,
        })
    });
    lapses.collect()
}

/// Whether a grant gives more than its binding may have now.
pub fn has_lapsed(world: &World, grant: &Grant, now: Timestamp) -> bool {
    let id = Id::from(grant.binding.as_str());
    let writes = || grant.rules.iter().flat_map(|rule| &rule.verbs).any(|verb| !READING.contains(&verb.as_str()));
    world.bound(&id).is_none_or(|binding| {
        is_over(world, &id, binding, now)
            || is_unlisted(world, grant)
            || (status_of(binding).phase != Phase::Active && writes())
    })
}

/// The next time at which a grant can lapse without a change of the world; `None` if there is none.
pub fn next_lapse(world: &World, now: Timestamp) -> Option<Timestamp> {
    let worn = world.bindings.values().filter(|binding| status_of(binding).phase.is_worn());
    let times = worn.flat_map(|binding| {
        [
            status_of(binding).expires_at.as_ref().map(|time| time.0),
            current_verdict(binding, now).next,
            Verdicts::on_wearer_of(world, binding).next_change(now),
        ]
    });
    times.flatten().filter(|time| *time > now).min()
}

/// Whether the authority that the status of a binding shows has ended.
fn is_over(world: &World, id: &Id, binding: &HatBinding, now: Timestamp) -> bool {
    let (status, verdict) = (status_of(binding), current_verdict(binding, now));
    !status.phase.is_worn()
        || binding.metadata.deletion_timestamp.is_some()
        || status.expires_at.as_ref().is_some_and(|ends| ends.0 <= now)
        || verdict.with(VerdictAction::Revoke).is_some()
        || (status.phase == Phase::Active && Verdicts::on_wearer_of(world, binding).probation(now).is_some())
        || world.unreadable_binding(id).is_some()
        || has_lost_its_users(world, binding)
}

/// The same by the last record, while the bindings cannot be listed.
fn has_ended_by_records(world: &World, id: &Id, now: Timestamp) -> bool {
    let outcome = world.records.after(id, 0).last().and_then(|(_, swap)| swap.spec.outcome.as_ref());
    outcome.is_some_and(|last| !last.phase.is_worn() || last.expires_at.as_ref().is_some_and(|ends| ends.0 <= now))
}

/// The scopes in which a binding may have grants, for when these cannot be listed.
pub(crate) fn possible_scopes(world: &World, binding: &HatBinding) -> BTreeSet<Scope> {
    let status = status_of(binding);
    if status.bound_at.is_none() || !may_have_grants(world, binding) {
        return BTreeSet::new();
    }
    let of_hat = world.hat(&binding.spec.hat).map(|hat| &hat.spec.authority);
    let named = status.effective_authority.iter().chain(of_hat).flat_map(|authority| &authority.namespaces);
    scopes(named.chain(&binding.metadata.namespace))
}

fn scopes<'a>(namespaces: impl Iterator<Item = &'a String>) -> BTreeSet<Scope> {
    let namespaces = namespaces.filter(|namespace| !is_system(namespace));
    namespaces.cloned().map(Scope::Namespace).chain([Scope::Cluster]).collect()
}
