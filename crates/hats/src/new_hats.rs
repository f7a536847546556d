//! The limit on new hats: of the Hats created within 24 hours, only `maxNewHatsPerDay` (HatPolicy) can be worn.
//!
//! Hats count in the order of their creation. The next one can be worn when enough older ones are a day old, at the latest when it is a day old
//! itself. HatPolicy's `status.newHats` remembers the hats that count, so that deleting a Hat gives no room for another, and lowering the limit does
//! not affect hats that counted before.
//!
//! The hats of `k8s/hats` do not count on the policy's first day: they come with the installation.

use std::collections::BTreeSet;

use hatrack_api::HatPolicy;
use hatrack_api::hat_policy::{NewHat, throttle as default};
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use crate::objects::created;
use crate::request::Request;
use crate::types::{Held, Rule};
use crate::world::{Name, World};

/// How long a hat is new.
const DAY: SignedDuration = SignedDuration::from_hours(24);

/// Maximum length of `status.newHats`, as in the schema. Hats beyond it are not remembered, so deleting one of them gives room for another.
const MAX_REMEMBERED: usize = 1024;

/// The hats of `k8s/hats`.
const FIRST_HATS: [&str; 4] = ["executor", "hat-designer", "observer", "policy-admin"];

/// Why a new hat cannot be worn, if the limit is reached. Without a policy or a hat, other rules hold the request.
pub fn held(world: &World, name: &str, now: Timestamp) -> Option<Held> {
    let (hat, policy) = (world.hat(name)?, world.policy()?);
    let most = limit(policy);
    let created = created(&hat.metadata);
    let since = a_day_before(now);
    let counted = remembered(policy);
    let is_counted = counted.iter().any(|known| (known.created_at.0, known.name.as_str()) == (created, name));
    if created <= since
        || is_counted
        || is_first(policy, (created, name))
        || world.hats_by_age.len() + counted.len() <= most
    {
        return None;
    }
    let mut before: BTreeSet<(Timestamp, &str)> =
        counted.iter().map(|known| (known.created_at.0, known.name.as_str())).filter(|(at, _)| *at > since).collect();
    let older = world.hats_by_age.range(..(created, name.into())).rev();
    before.extend(older.take_while(|(at, _)| *at > since).map(|(at, name)| (*at, &**name)));
    before.retain(|hat| !is_first(policy, *hat));
    let surplus = before.len().checked_sub(most)?;
    let day_after = |at: Timestamp| at.saturating_add(DAY).unwrap_or(Timestamp::MAX);
    // A hat without a creation time counts as created now.
    let old = day_after(created.min(now));
    let until = before.iter().nth(surplus).map_or(old, |(at, _)| day_after(*at).min(old));
    // Without the number of hats before it, which falls with time.
    let message = format!(
        "{name} is less than 24 hours old, and the limit of new hats is reached: HatPolicy default allows {most} (maxNewHatsPerDay)"
    );
    Some(Held { rule: Rule::NewHats, message, until: Some(until) })
}

/// A hat that was worn before and lost its place does not count as new.
pub(crate) fn within_the_limit(request: &Request<'_>) -> Result<(), Held> {
    let new = held(request.world, &request.binding.spec.hat, request.now);
    new.filter(|_| !request.was_worn()).map_or(Ok(()), Err)
}

/// The new `status.newHats`, by age; `None` if no hat has to be added. Hats that are a day old are only dropped when another is added.
pub(crate) fn to_remember(world: &World, policy: &HatPolicy, now: Timestamp) -> Option<Vec<NewHat>> {
    let since = a_day_before(now);
    let known = remembered(policy).iter().map(|known| (known.created_at.0, known.name.as_str()));
    let mut counted: BTreeSet<(Timestamp, &str)> = known.filter(|(at, _)| *at > since).collect();
    let room = limit(policy).min(MAX_REMEMBERED).saturating_sub(counted.len());
    let new = world.hats_by_age.range((since, Name::default())..).map(|(at, name)| (*at, &**name));
    let is_other = |hat: &(Timestamp, &str)| hat.0 > since && hat.0 < Timestamp::MAX && !counted.contains(hat);
    let others: Vec<_> = new.filter(is_other).filter(|hat| !is_first(policy, *hat)).take(room).collect();
    if others.is_empty() {
        return None;
    }
    counted.extend(others);
    let entry = |(at, name): (Timestamp, &str)| NewHat { name: name.to_owned(), created_at: Time(at) };
    Some(counted.into_iter().map(entry).collect())
}

/// By name, because the author of a hat could add any label.
fn is_first(policy: &HatPolicy, (created, name): (Timestamp, &str)) -> bool {
    let installed = policy.metadata.creation_timestamp.as_ref();
    FIRST_HATS.contains(&name) && installed.is_some_and(|installed| a_day_before(created) < installed.0)
}

fn remembered(policy: &HatPolicy) -> &[NewHat] {
    policy.status.as_ref().map(|status| status.new_hats.as_slice()).unwrap_or_default()
}

fn limit(policy: &HatPolicy) -> usize {
    let throttles = policy.spec.throttles.as_ref();
    let most = throttles.and_then(|throttles| throttles.max_new_hats_per_day).unwrap_or(default::MAX_NEW_HATS_PER_DAY);
    usize::try_from(most.max(0)).unwrap_or(usize::MAX)
}

fn a_day_before(now: Timestamp) -> Timestamp {
    now.saturating_sub(DAY).unwrap_or(Timestamp::MIN)
}
