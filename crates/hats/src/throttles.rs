//! The rules between a request and its placement, in the order in which they are checked.
//!
//! The first rule that holds a request gives its reason. Rules that nobody can satisfy come first, then those that somebody has to act on.
//! `Quorum` comes after everything that would make co-signing pointless. Missing data holds a request. Rules apply when a hat is put on: lowering a
//! limit takes no hat off.

use std::collections::HashSet;

use hatrack_api::batch::waits_for_runs;
use hatrack_api::hat_policy::throttle as default;
use hatrack_api::{HatBinding, HatPolicySpec, rank};

use crate::gangs::{Gang, starting_with};
use crate::objects::{created, status_of};
use crate::placement::device_count;
pub use crate::request::Limits;
use crate::request::{Request, allows_sweeps};
pub use crate::types::{Held, Rule, Rules, SharingRule};
use crate::world::Id;
use crate::{conflicts, cooldown, new_hats, probation, quorum, reservations, succession, supervision, umwelts};

/// Fails with the reason if the rule holds the request.
type Check = fn(&Request<'_>) -> Result<(), Held>;

const ADMISSION: [(Rule, Check); 13] = [
    (Rule::Identity, identity),
    (Rule::Succession, succession::may_follow),
    (Rule::SupervisorCycle, supervision::no_cycle),
    (Rule::Verdict, probation::none_applies),
    (Rule::Conflict, conflicts::none_worn),
    (Rule::Succession, succession::is_due),
    (Rule::MaxBindings, max_bindings),
    (Rule::MaxBindings, max_devices),
    (Rule::Quorum, quorum::met),
    (Rule::Cooldown, cooldown::is_over),
    (Rule::NewHats, new_hats::within_the_limit),
    (Rule::MaxWearers, max_wearers),
    (Rule::Unschedulable, reservations::all_stay_eligible),
];

/// Number of a wearer's older bindings at which counting them stops, unless the limit is higher.
const MAX_COUNTED: usize = 100;

/// Checks the enforced rules, and fails with the first that holds the request.
pub(crate) fn admit(rules: Rules, request: &Request<'_>) -> Result<(), Held> {
    if rules.has_umwelts() {
        umwelts::affords(request)?;
    }
    let mut enforced = ADMISSION.iter().filter(|(rule, _)| rules.has(*rule));
    enforced.try_for_each(|(_, check)| check(request))
}

/// Every rule that holds a request.
pub(crate) fn obstacles(request: &Request<'_>) -> Vec<Held> {
    let others = ADMISSION.iter().filter_map(|(_, check)| check(request).err());
    umwelts::affords(request).err().into_iter().chain(others).collect()
}

pub fn spiffe_id(policy: &HatPolicySpec, namespace: &str, name: &str) -> String {
    let domain = policy.trust_domain.as_deref().unwrap_or(default::TRUST_DOMAIN);
    format!("spiffe://{domain}/ns/{namespace}/sa/{name}")
}

/// The SPIFFE id of an authenticated user: derived for a service account, from `identities` of the policy for a person.
pub fn identity_of(policy: &HatPolicySpec, user: &str) -> Option<String> {
    if let Some((namespace, name)) = user.strip_prefix("system:serviceaccount:").and_then(|rest| rest.split_once(':')) {
        return Some(spiffe_id(policy, namespace, name));
    }
    let person = policy.identities.iter().find(|identity| identity.user == user);
    person.map(|identity| identity.spiffe_id.clone())
}

/// Limits count SPIFFE ids, but authority goes to service accounts. If the two could differ, a wearer could evade every limit.
fn identity(request: &Request<'_>) -> Result<(), Held> {
    let Some(account) = request.binding.service_account() else { return Ok(()) };
    let expected = spiffe_id(request.policy, &account.namespace, &account.name);
    if expected == request.wearer() {
        return Ok(());
    }
    let split = |id: &str| id.split_once("/ns/").map(|(domain, path)| (domain.to_owned(), path.to_owned()));
    let hint = match (split(&expected), split(request.wearer())) {
        (Some((_, expected)), Some((domain, path))) if expected == path => {
            let domain = domain.trim_start_matches("spiffe://");
            format!("; if {domain} is the trust domain of this cluster, set trustDomain in HatPolicy default")
        }
        _ => String::new(),
    };
    let message = format!(
        "the service account {}/{} has the SPIFFE id {expected}, not {}{hint}",
        account.namespace,
        account.name,
        request.wearer()
    );
    Err(Held::new(Rule::Identity, message))
}

/// Counts the wearer's worn bindings and its older requests, so that of several new requests the first are admitted. A request that
/// waits for other runs does not count.
fn max_bindings(request: &Request<'_>) -> Result<(), Held> {
    let (world, wearer) = (request.world, request.wearer());
    let explicit = request.policy.throttles.as_ref().and_then(|throttles| throttles.max_bindings_per_wearer);
    let most = usize::try_from(explicit.unwrap_or(default::MAX_BINDINGS_PER_WEARER)).unwrap_or(0);
    let counts = |hat: &str| explicit.is_some() || !world.hat(hat).is_some_and(|hat| allows_sweeps(world, hat));
    if world.live_of_wearer.count(wearer) <= most || !counts(&request.binding.spec.hat) {
        return Ok(());
    }

    // A job has the place of its oldest rank, so that two whose requests alternate do not hold each other.
    let key = |(id, binding): &(&Id, &HatBinding)| (created(&binding.metadata), (*id).clone());
    let ranks = Gang::of(world, request.binding).map(|gang| gang.waiting).unwrap_or_default();
    let order = ranks.iter().map(key).fold(key(&(request.id, request.binding)), Ord::min);

    let older = world.live_of_wearer.of(wearer).take_while(|key| **key < order).filter_map(|(_, id)| world.bound(id));
    let older = older.filter(|it| !status_of(it).phase.is_worn() && counts(&it.spec.hat) && !waits_for_runs(it));
    let enough = most.max(MAX_COUNTED);
    let mut jobs = HashSet::new();
    let once = older.take(enough).filter(|it| rank::job_of(it).is_none_or(|job| jobs.insert(job)));
    let waiting = once.map(|it| starting_with(world, it)).sum::<usize>().min(enough);

    let worn: usize = world.worn_by(wearer).filter(|(hat, _)| counts(hat)).map(|(_, holding)| holding.bindings).sum();
    if worn + waiting + ranks.len().max(1) <= most {
        return Ok(());
    }

    let count = if waiting == enough { format!("at least {enough}") } else { (worn + waiting).to_string() };
    let of_job = if ranks.len() > 1 { format!(" beside the {} of this job", ranks.len()) } else { String::new() };
    let message = format!(
        "{wearer} has {count} other live bindings{of_job}, and HatPolicy default allows {most} (maxBindingsPerWearer)"
    );
    Err(Held::new(Rule::MaxBindings, message))
}

fn max_devices(request: &Request<'_>) -> Result<(), Held> {
    let Some(most) = request.max_devices() else { return Ok(()) };
    let (hat, wearer) = (&request.binding.spec.hat, request.wearer());
    let held = request.world.holding(wearer, hat).devices;
    let wanted = device_count(&request.hat.spec, &request.binding.spec) * starting_with(request.world, request.binding);
    if held + wanted <= most {
        return Ok(());
    }

    let message = format!("{wearer} would have more than the {most} devices that {hat} allows (maxDevicesPerWearer)");
    Err(Held::new(Rule::MaxBindings, message))
}

fn max_wearers(request: &Request<'_>) -> Result<(), Held> {
    let Some(most) = request.hat.spec.max_wearers else { return Ok(()) };
    let worn = request.world.other_wearers(&request.binding.spec.hat, request.id);
    let wanted = starting_with(request.world, request.binding);
    if i64::try_from(worn + wanted).is_ok_and(|all| all <= most) {
        return Ok(());
    }

    let of_job = if wanted > 1 { format!(", and the job counts as {wanted}") } else { String::new() };
    Err(Held::new(Rule::MaxWearers, format!("{} has {worn} of {most} wearers{of_job}", request.binding.spec.hat)))
}
