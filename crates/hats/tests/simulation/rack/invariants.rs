//! The invariants of fair sharing. They use the state of the cluster, and none of the rules' code.

use std::collections::{BTreeMap, BTreeSet};

use hatrack_api::hat_binding::Phase;
use hatrack_api::hat_swap::{HatSwapSpec, Outcome};
use hatrack_api::rank::job_of;
use hatrack_api::{HatBinding, HatSwap};
use hatrack_hats::Uid;
use jiff::{SignedDuration, Timestamp};

use super::{FOR_PODS, ORDINARY, WITH_VOLUME, WITHOUT_PODS};
use crate::cluster::Cluster;
use crate::invariants::{has_room, place, size};

const STOP_TIMEOUT: SignedDuration = SignedDuration::from_secs(30);

/// The hats that no limit of their own holds.
const UNLIMITED: [&str; 2] = ["train", "test"];

pub fn on_record(cluster: &Cluster, swap: &HatSwap) {
    let record = &swap.spec;
    let uid = &record.binding_ref.as_ref().unwrap().uid;
    let (Some(binding), Some(outcome)) = (cluster.bindings.get(uid), &record.outcome) else { return };
    let Some(node) = outcome.node_name.as_deref() else { return };

    match record.reason.as_deref() {
        Some("Renewed") => assert!(!(cluster.calm && is_cordoned(cluster, node)), "{uid} renews on a cordoned node"),
        Some("Admitted" | "Succeeded") => {
            place(cluster, uid, &cluster.hats[&record.hat], outcome);
            suits_the_node(cluster, binding, node);
            keeps_its_limits(cluster, record, outcome);
            if cluster.calm {
                comes_in_turn(cluster, binding, node);
            }
        }
        _ => {}
    }
}

fn suits_the_node(cluster: &Cluster, binding: &HatBinding, node: &str) {
    let uid = uid(binding);
    assert!(node != FOR_PODS || count(binding) == 0, "{uid} gets a GPU that belongs to pods");
    assert!(node != WITHOUT_PODS || binding.spec.run.is_none(), "{uid} goes to a node that cannot start its pod");

    if binding.spec.hat == "stored" {
        let mut others = cluster.machines.iter().filter(|(name, _)| *name != node);
        let is_elsewhere = others.any(|(_, machine)| machine.running.values().any(|hat| hat.name == "stored"));
        assert!(WITH_VOLUME.contains(&node) && !is_elsewhere, "{uid} goes to a node that cannot mount its volume");
    }
}

fn keeps_its_limits(cluster: &Cluster, record: &HatSwapSpec, outcome: &Outcome) {
    let own: Vec<_> =
        worn(cluster, &record.wearer.spiffe_id).filter(|(other, _)| other.spec.hat == record.hat).collect();
    let devices = own.iter().map(|(_, known)| known.devices.len()).sum::<usize>() + outcome.devices.len();

    assert!(record.hat != "capped" || devices <= 3, "{record:?} exceeds maxDevicesPerWearer");
    assert!(record.hat != "admin" || (own.len() < 3 && outcome.phase == Phase::Warmup), "authority escapes its limits");
}

/// No request that could take the same place is earlier in the order, and no wider one is passed without a reservation.
fn comes_in_turn(cluster: &Cluster, binding: &HatBinding, node: &str) {
    // A job has its turn with its first admission.
    if is_reserved(binding) || ranks(cluster, binding).any(|rank| outcome(cluster, rank).is_some()) {
        return;
    }

    let rivals = || waiting(cluster).filter(|other| class(&other.spec.hat) == class(&binding.spec.hat));
    let has_reservation = rivals().any(is_reserved);
    let could_use_the_node = |other: &&HatBinding| {
        UNLIMITED.contains(&other.spec.hat.as_str()) && (node != WITHOUT_PODS || other.spec.run.is_none())
    };

    for other in rivals().filter(could_use_the_node).filter(|other| turn(cluster, other) < turn(cluster, binding)) {
        let term =
            |request: &HatBinding| request.spec.term_seconds.or(cluster.hats[&request.spec.hat].spec.term_seconds);
        let needs_no_more = !["slice", "sliver"].contains(&binding.spec.hat.as_str())
            && count(other) <= count(binding)
            && size(other).0 <= size(binding).0
            && size(other).1 <= size(binding).1
            && term(other) <= term(binding);
        assert!(!needs_no_more, "{} goes before its turn, which comes after that of {}", uid(binding), uid(other));

        // A node that is reserved for the cores of a run cannot be reserved for another run.
        let is_excused = other.spec.run.is_some() && waiting(cluster).any(is_reserved);
        assert!(
            has_reservation || is_excused || serves_on(cluster, node, other),
            "{} is passed without a reservation",
            uid(other)
        );
    }
}

/// Whether a node has a service that does not give way to a request, because its wearer holds too little.
fn serves_on(cluster: &Cluster, node: &str, request: &HatBinding) -> bool {
    let gpus = |binding: &HatBinding| -> usize {
        let own = worn(cluster, &binding.spec.wearer.spiffe_id).filter(|(other, _)| class(&other.spec.hat) == "gpu");
        own.map(|(_, outcome)| eighths(outcome)).sum()
    };
    let is_here = |binding: &&HatBinding| {
        let outcome = cluster.recorded.get(uid(binding)).filter(|it| it.phase.is_worn());
        outcome.is_some_and(|it| it.node_name.as_deref() == Some(node))
    };

    let mut services = cluster.bindings.values().filter(|it| it.spec.hat == "serve").filter(is_here);
    services.any(|service| gpus(service) <= gpus(request))
}

/// Held devices, last admission, and age.
fn turn<'a>(cluster: &Cluster, binding: &'a HatBinding) -> (usize, Option<Timestamp>, Timestamp, &'a str) {
    let (wearer, wanted) = (&binding.spec.wearer.spiffe_id, class(&binding.spec.hat));
    let records = cluster.history.iter().map(|swap| &swap.spec);
    let own = records.filter(|record| record.wearer.spiffe_id == *wearer && class(&record.hat) == wanted);
    let admissions = own.filter(|record| matches!(record.reason.as_deref(), Some("Admitted" | "Succeeded")));
    let admitted = admissions.map(|record| record.occurred_at.0).max();

    let created = binding.metadata.creation_timestamp.as_ref().unwrap().0;
    let has_starved = admitted.unwrap_or(created).max(created) + SignedDuration::from_hours(8) <= cluster.now.wall;
    let held = worn(cluster, wearer).filter(|(other, _)| class(&other.spec.hat) == wanted);
    let counted = held.filter(|(other, _)| !(has_starved && other.spec.hat == "serve"));

    (counted.map(|(_, outcome)| eighths(outcome)).sum(), admitted, created, uid(binding))
}

/// The ranks of a job are all worn or none is, each on another node and until the same time.
fn jobs_are_whole(cluster: &Cluster) {
    for binding in waiting(cluster) {
        assert!(
            ranks(cluster, binding).all(|rank| outcome(cluster, rank).is_none()),
            "the job of {} is partly admitted",
            uid(binding)
        );
    }

    for binding in cluster.bindings.values() {
        let worn: Vec<&Outcome> = ranks(cluster, binding).filter_map(|rank| outcome(cluster, rank)).collect();
        let nodes: BTreeSet<_> = worn.iter().map(|it| &it.node_name).collect();

        assert_eq!(nodes.len(), worn.len(), "ranks share a node");
        assert!(worn.iter().all(|it| it.expires_at == worn[0].expires_at), "ranks have different terms");
    }
}

/// A request that fits a node waits only for a reservation.
pub fn at_rest(cluster: &Cluster) {
    jobs_are_whole(cluster);

    let reservations = || waiting(cluster).filter_map(|binding| binding.status.as_ref()?.reservation.as_ref());
    let is_open = |node: &&str| !is_cordoned(cluster, node) && reservations().all(|it| it.node_name != *node);

    for binding in waiting(cluster).filter(|binding| UNLIMITED.contains(&binding.spec.hat.as_str())) {
        let (nodes, devices) = if binding.spec.hat == "test" { (&["phones"][..], 6) } else { (&ORDINARY[..], 4) };

        for node in nodes.iter().copied().filter(is_open) {
            let taken: BTreeSet<_> = cluster.machines[node].running.values().flat_map(|hat| &hat.devices).collect();
            let fits = taken.len() + count(binding) <= devices && has_room(cluster, node, binding);
            assert!(!fits, "{} waits although it fits {node}", uid(binding));
        }
    }
}

/// Checks the promises so far, and adds the new ones. Returns how many requests have started as promised.
pub fn check_promises(cluster: &Cluster, promised: &mut BTreeMap<Uid, Timestamp>) -> usize {
    let mut kept = 0;
    promised.retain(|uid, latest| {
        let started = cluster.recorded.get(uid).and_then(|outcome| outcome.bound_at.as_ref());
        let waits = waiting(cluster).any(|binding| self::uid(binding) == uid);

        let time = started.map(|started| started.0).or(waits.then_some(cluster.now.wall));
        assert!(
            time.is_none_or(|time| time <= *latest + STOP_TIMEOUT),
            "a promise is broken: {uid} was to start by {latest}"
        );
        kept += usize::from(started.is_some());
        waits
    });

    for binding in waiting(cluster) {
        if let Some(reservation) = binding.status.as_ref().and_then(|status| status.reservation.as_ref()) {
            let latest = promised.entry(uid(binding).to_owned()).or_insert(Timestamp::MAX);
            *latest = reservation.starts_by.0.min(*latest);
        }
    }
    kept
}

fn waiting(cluster: &Cluster) -> impl Iterator<Item = &HatBinding> {
    let is_undecided = |uid: &str| cluster.recorded.get(uid).is_none_or(|outcome| outcome.phase == Phase::Pending);

    cluster.bindings.values().filter(move |it| it.metadata.deletion_timestamp.is_none() && is_undecided(uid(it)))
}

fn worn<'a>(cluster: &'a Cluster, wearer: &'a str) -> impl Iterator<Item = (&'a HatBinding, &'a Outcome)> {
    let own = cluster.bindings.values().filter(move |binding| binding.spec.wearer.spiffe_id == wearer);

    own.filter_map(|binding| Some((binding, cluster.recorded.get(uid(binding)).filter(|it| it.phase.is_worn())?)))
}

/// None, unless the binding belongs to a multi-node job.
fn ranks<'a>(cluster: &'a Cluster, binding: &HatBinding) -> impl Iterator<Item = &'a HatBinding> {
    let job = job_of(binding);

    cluster.bindings.values().filter(move |other| job.is_some() && job_of(other) == job)
}

/// `None` unless the hat is worn.
fn outcome<'a>(cluster: &'a Cluster, binding: &HatBinding) -> Option<&'a Outcome> {
    cluster.recorded.get(uid(binding)).filter(|it| it.phase.is_worn())
}

/// Each card has 8 GiB.
fn eighths(outcome: &Outcome) -> usize {
    outcome.devices.len() * outcome.share.map_or(8, |share| usize::try_from(share.bytes >> 30).unwrap())
}

fn class(hat: &str) -> &str {
    match hat {
        "test" => "phone",
        "compile" => "cores",
        _ => "gpu",
    }
}

fn count(binding: &HatBinding) -> usize {
    binding.spec.devices.first().map_or(0, |devices| devices.count.try_into().unwrap())
}

fn uid(binding: &HatBinding) -> &str {
    binding.metadata.uid.as_deref().unwrap()
}

fn is_reserved(binding: &HatBinding) -> bool {
    binding.status.as_ref().is_some_and(|status| status.reservation.is_some())
}

fn is_cordoned(cluster: &Cluster, node: &str) -> bool {
    cluster.nodes[node].spec.unschedulable == Some(true)
}
