//! The invariants. They use the state of the cluster, and none of the rules' code.

use std::collections::{BTreeMap, BTreeSet};

use hatrack_api::hat::SuccessionPolicy;
use hatrack_api::hat_binding::{Phase, VerdictAction};
use hatrack_api::hat_swap::{HatSwapSpec, Outcome, SwapEvent};
use hatrack_api::share::Share;
use hatrack_api::{Hat, HatBinding, HatBindingStatus, HatSwap};
use hatrack_hats::World;
use hatrack_hats::authority::Grantee;
use jiff::{SignedDuration, Timestamp};

use crate::cluster::{AGENT, Ceiling, Cluster, PERSON, RETENTION_DAYS, spiffe};

fn worn(phase: Phase) -> bool {
    matches!(phase, Phase::Warmup | Phase::Active | Phase::Probation)
}

fn after(time: Timestamp, seconds: i64) -> Timestamp {
    time + SignedDuration::from_secs(seconds)
}

/// Checks a record before it is written.
pub fn on_record(cluster: &Cluster, swap: &HatSwap) {
    let record = &swap.spec;
    let uid = &record.binding_ref.as_ref().unwrap().uid;
    let name = swap.metadata.name.as_ref().unwrap();
    if record.event == SwapEvent::Throttled {
        assert!(record.throttle_name.is_some() && record.outcome.is_none(), "{name}: a hold is no transition");
        return;
    }
    let outcome = record.outcome.as_ref().unwrap();
    let before = cluster.recorded.get(uid).map_or(Phase::Pending, |outcome| outcome.phase);
    let made = cluster.history.iter().filter(|known| is_transition_of(known, uid)).count();
    assert_eq!(*name, format!("{uid}-{}", made + 1), "exactly one record for each transition, numbered in order");
    assert!(!matches!(before, Phase::Revoked | Phase::Expired | Phase::Released), "{name}: something follows an end");
    if record.event == SwapEvent::SwapOff {
        assert_eq!(
            record.previous_wearer.as_ref().unwrap().spiffe_id,
            record.wearer.spiffe_id,
            "{name}: an end names its wearer"
        );
        assert!(!worn(outcome.phase), "{name}: off and still on");
    }
    if record.reason.as_deref() == Some("Withdrawn") {
        let own = cluster.history.iter().filter(|known| is_transition_of(known, uid));
        let mut phases = own.filter_map(|known| Some(known.spec.outcome.as_ref()?.phase));
        assert!(
            !phases.any(|phase| matches!(phase, Phase::Active | Phase::Probation)),
            "{name}: a used hat escapes its cooldown"
        );
    }
    let Some(binding) = cluster.bindings.get(uid) else { return };
    if !worn(before) && worn(outcome.phase) {
        goes_on(cluster, uid, binding, record, outcome);
    }
    if outcome.phase == Phase::Active && before != Phase::Active {
        becomes_active(cluster, binding, record, outcome);
    }
}

fn is_transition_of(swap: &HatSwap, uid: &str) -> bool {
    swap.spec.outcome.is_some() && swap.spec.binding_ref.as_ref().is_some_and(|binding| binding.uid == uid)
}

fn becomes_active(cluster: &Cluster, binding: &HatBinding, record: &HatSwapSpec, outcome: &Outcome) {
    let name = &binding.spec.hat;
    let hat = &cluster.hats[name];
    let warmup_ends = outcome.warmup_ends_at.as_ref().unwrap().0;
    assert!(warmup_ends <= record.occurred_at.0, "{name} is Active before the end of its warmup");
    let signers: BTreeSet<&String> = binding.spec.cosigned_by.iter().map(|entry| &entry.spiffe_id).collect();
    let others = signers.iter().filter(|signer| ***signer != binding.spec.wearer.spiffe_id).count();
    let throttles = hat.spec.throttles.clone().unwrap_or_default();
    let gated = throttles.quorum_gated == Some(true);
    let enough = i64::try_from(others).unwrap() >= throttles.quorum_size.unwrap_or(3);
    assert!(!gated || enough || is_the_first(cluster, binding), "{name} is Active without a quorum");
}

/// The bootstrap exception, until a binding of the hat has been Active with a quorum.
fn is_the_first(cluster: &Cluster, binding: &HatBinding) -> bool {
    let by_quorum = |uid: &str| {
        cluster.history.iter().any(|swap| {
            is_transition_of(swap, uid)
                && swap.spec.event == SwapEvent::QuorumGrant
                && swap.spec.reason.as_deref() == Some("Quorum")
        })
    };
    let proved = cluster.recorded.iter().any(|(uid, outcome)| {
        outcome.phase == Phase::Active
            && cluster.bindings.get(uid).is_some_and(|other| other.spec.hat == "first")
            && by_quorum(uid)
    });
    binding.spec.hat == "first" && binding.spec.wearer.spiffe_id == spiffe("w0") && !proved
}

fn goes_on(cluster: &Cluster, uid: &str, binding: &HatBinding, record: &HatSwapSpec, outcome: &Outcome) {
    let (hat_name, wearer) = (&binding.spec.hat, &binding.spec.wearer.spiffe_id);
    let Some(hat) = cluster.hats.get(hat_name) else { panic!("{hat_name} goes on without its hat") };
    assert!(cluster.policy.is_some(), "{hat_name} goes on without a policy");
    let account = binding.spec.wearer.service_account_ref.as_ref().map(|account| account.name.as_str());
    assert_eq!(*wearer, account.map_or_else(|| PERSON.to_owned(), spiffe), "a wearer is not its service account");
    let is_afforded = match cluster.ceiling {
        Ceiling::None => true,
        Ceiling::MissingUmwelt => false,
        Ceiling::Prefix(prefix) => hat_name.starts_with(prefix),
    };
    assert!(is_afforded || account != Some(AGENT), "an agent wears {hat_name} outside its Umwelt");
    if let (Some(named), Some(node)) = (&binding.spec.node_name, &outcome.node_name) {
        assert_eq!(named, node, "{hat_name} goes on another node than the request names");
    }
    assert!(!cluster.calm || is_on_probation(cluster, binding) != Some(true), "{hat_name} goes on while on probation");
    assert!(!reaches(cluster, hat, hat_name), "{hat_name} goes on and supervises itself");
    other_wearers(cluster, uid, binding, hat);
    past(cluster, binding, hat, record);
    place(cluster, uid, hat, outcome);
    let warmup = hat.spec.throttles.as_ref().and_then(|throttles| throttles.warmup_seconds).unwrap_or(20);
    let bound = outcome.bound_at.as_ref().unwrap().0;
    if bound == record.occurred_at.0 {
        assert_eq!(outcome.warmup_ends_at.as_ref().unwrap().0, after(bound, warmup), "{hat_name}: its own warmup");
    }
}

/// Whether the latest verdict on the wearer with this hat, on any binding, is a probation. `None` if verdicts contradict each other within the
/// error of the clock.
fn is_on_probation(cluster: &Cluster, binding: &HatBinding) -> Option<bool> {
    let wearer = &binding.spec.wearer.spiffe_id;
    let all = cluster.bindings.values().chain(&cluster.removed);
    let own = all.filter(|other| other.spec.hat == binding.spec.hat && other.spec.wearer.spiffe_id == *wearer);
    let verdicts = own.flat_map(|other| &other.spec.verdicts).filter(|verdict| verdict.by != *wearer);

    let latest = |action| verdicts.clone().filter(|verdict| verdict.action == action).map(|verdict| verdict.at.0).max();
    let probation = latest(VerdictAction::Probation);
    let restore = latest(VerdictAction::Restore);

    let is_close =
        probation.zip(restore).is_some_and(|(one, other)| one.duration_since(other).as_secs().abs() <= 1_200);
    (!is_close && probation.max(restore) <= Some(cluster.now.wall)).then_some(probation > restore)
}

fn reaches(cluster: &Cluster, from: &Hat, name: &str) -> bool {
    from.spec.supervises.iter().any(|below| {
        below == name || cluster.hats.get(below).is_some_and(|hat| hat.spec.supervises.iter().any(|next| next == name))
    })
}

/// Limits that depend on other worn hats.
fn other_wearers(cluster: &Cluster, uid: &str, binding: &HatBinding, hat: &Hat) {
    let (hat_name, wearer) = (&binding.spec.hat, &binding.spec.wearer.spiffe_id);
    let on: Vec<&HatBinding> = cluster
        .recorded
        .iter()
        .filter(|(other, outcome)| *other != uid && worn(outcome.phase))
        .filter_map(|(other, _)| cluster.bindings.get(other))
        .collect();
    let same = i64::try_from(on.iter().filter(|other| other.spec.hat == *hat_name).count()).unwrap();
    assert!(hat.spec.max_wearers.is_none_or(|most| same < most), "{hat_name} has too many wearers");
    let names = |hat: Option<&Hat>, other: &str| {
        hat.and_then(|hat| hat.spec.throttles.as_ref())
            .is_some_and(|throttles| throttles.conflicts_with.iter().any(|name| name == other))
    };
    for other in on.iter().filter(|other| other.spec.wearer.spiffe_id == *wearer) {
        let other = &other.spec.hat;
        let conflict = names(Some(hat), other) || names(cluster.hats.get(other), hat_name);
        assert!(!conflict, "{wearer} wears the conflicting hats {hat_name} and {other}");
    }
    let worn_by_them = on.iter().filter(|other| other.spec.wearer.spiffe_id == *wearer).count();
    assert!(worn_by_them < 3, "{wearer} has too many live bindings");
}

/// Rules that depend on earlier records, including deleted ones.
fn past(cluster: &Cluster, binding: &HatBinding, hat: &Hat, record: &HatSwapSpec) {
    let (hat_name, wearer, now) = (&binding.spec.hat, &binding.spec.wearer.spiffe_id, record.occurred_at.0);
    let moved = record.reason.as_deref() == Some("Moved");
    let reason = |swap: &HatSwap| swap.spec.reason.clone().unwrap();
    let offs =
        cluster.history.iter().filter(|swap| swap.spec.event == SwapEvent::SwapOff && swap.spec.hat == *hat_name);
    let own = offs.clone().filter(|swap| swap.spec.wearer.spiffe_id == *wearer);
    let counted =
        own.filter(|swap| !["NodeLost", "DeviceLost", "HatGone", "Withdrawn"].contains(&reason(swap).as_str()));
    let cooldown = hat.spec.throttles.as_ref().and_then(|throttles| throttles.cooldown_seconds).unwrap_or(60);
    if let Some(last) = counted.map(|swap| swap.spec.occurred_at.0).max() {
        assert!(after(last, cooldown) <= now, "{wearer} takes {hat_name} again within the cooldown");
    }
    if !moved {
        let renews = hat.spec.succession.as_ref().is_some_and(|it| it.policy == SuccessionPolicy::Renew);
        let term = hat.spec.term_seconds.filter(|term| *term > 0 && cooldown > 0 && !renews);
        if let Some((since, term)) = worn_since(cluster, record).zip(term) {
            assert!(now < after(since, term), "{wearer} takes {hat_name} again within the cooldown, by an overlap");
        }

        new_hats_are_few(cluster, record);
        let asked = binding.metadata.creation_timestamp.as_ref().unwrap().0;
        let ended = offs.filter(|swap| reason(swap) == "TermEnded").map(|swap| swap.spec.occurred_at.0).max();
        assert!(
            hat_name != "once" || ended.is_none_or(|ended| ended < asked),
            "{wearer} inherits a hat without succession"
        );
    }
}

/// Since when the wearer of a record has had its hat on by any binding, according to the records before it.
fn worn_since(cluster: &Cluster, record: &HatSwapSpec) -> Option<Timestamp> {
    let own =
        cluster.history.iter().map(|swap| &swap.spec).filter(|it| it.hat == record.hat && it.wearer == record.wearer);
    let mut on = BTreeSet::new();
    let mut since = None;

    for (it, outcome) in own.filter_map(|it| Some((it, it.outcome.as_ref()?))) {
        let uid = &it.binding_ref.as_ref()?.uid;
        if on.is_empty() {
            since = Some(it.occurred_at.0);
        }
        _ = if worn(outcome.phase) { on.insert(uid) } else { on.remove(uid) };
    }

    // A binding whose finalizer somebody has removed leaves no record of its end.
    let is_worn =
        |uid: &&String| cluster.bindings.contains_key(*uid) && **uid != record.binding_ref.as_ref().unwrap().uid;
    since.filter(|_| !on.is_empty() && on.iter().all(is_worn))
}

/// The hat that a record puts on, if it is less than a day old. Moved hats were worn before.
pub fn new_hat(cluster: &Cluster, record: &HatSwapSpec) -> Option<(Timestamp, String)> {
    let goes_on = ["Admitted", "Succeeded"].contains(&record.reason.as_deref()?);
    let made = cluster.hats.get(&record.hat)?.metadata.creation_timestamp.as_ref()?.0;
    (goes_on && made > after(record.occurred_at.0, -86_400)).then(|| (made, record.hat.clone()))
}

/// Deleted hats count too. The margin allows for clocks that were set back.
fn new_hats_are_few(cluster: &Cluster, record: &HatSwapSpec) {
    let since = after(record.occurred_at.0, 1_200 - 86_400);
    let mut worn = cluster.worn_new.clone();
    worn.extend(new_hat(cluster, record));
    let today = worn.iter().filter(|(made, _)| *made > since).count();
    assert!(today <= 5, "too many new hats are worn within a day: {worn:?}");
}

/// Cores and GiB of memory that a binding needs.
pub fn size(binding: &HatBinding) -> (u32, u32) {
    match binding.spec.run.as_ref().map(|run| run.size.as_str()) {
        None => (0, 0),
        Some("small") => (4, 16),
        Some("large") => (15, 40),
        Some(_) => (2, 70),
    }
}

/// Whether a machine has the cores and the memory for one more binding. Runs that are stopping count.
pub fn has_room(cluster: &Cluster, node: &str, binding: &HatBinding) -> bool {
    let recorded = cluster.recorded.iter().filter(|(_, known)| known.node_name.as_deref() == Some(node));
    let uids: BTreeSet<&String> = recorded.map(|(uid, _)| uid).chain(cluster.machines[node].running.keys()).collect();

    let all = cluster.bindings.values().chain(&cluster.removed);
    let others = all.filter(|other| other.metadata.uid != binding.metadata.uid);
    let others = others.filter(|other| uids.contains(other.metadata.uid.as_ref().unwrap()));
    let (cores, memory) = others.map(size).fold(size(binding), |sum, one| (sum.0 + one.0, sum.1 + one.1));

    cores < 32 && memory < 128
}

/// Devices have no other holder or only shares that fit, by the records and on the machine itself, and runs fit into the machine.
pub fn place(cluster: &Cluster, uid: &str, hat: &Hat, outcome: &Outcome) {
    if hat.spec.requirements.is_none() {
        return;
    }
    let Some(node) = &outcome.node_name else { panic!("a hat with requirements goes on without a node") };
    assert!(has_room(cluster, node, &cluster.bindings[uid]), "the runs on {node} exceed its cores or its memory");

    let share = hat.spec.requirements.as_ref().and_then(|requirements| requirements.devices.first()?.share.clone());
    assert_eq!(outcome.share.map(Share::amount), share, "{uid} gets another share than its hat has");

    let recorded =
        cluster.recorded.iter().filter(|(_, known)| worn(known.phase) && known.node_name.as_ref() == Some(node));
    let recorded = recorded.map(|(other, known)| (other, (&known.devices, known.share)));
    let running = cluster.machines[node].running.iter().map(|(other, hat)| (other, (&hat.devices, hat.share)));
    let others: BTreeMap<_, _> = recorded.chain(running).filter(|(other, _)| *other != uid).collect();

    for device in &outcome.devices {
        let mut bytes = outcome.share.map_or(0, |share| share.bytes);
        for (other, (_, share)) in others.iter().filter(|(_, (devices, _))| devices.contains(device)) {
            assert!(share.is_some() && outcome.share.is_some(), "{other} and {uid} have a device twice on {node}");
            bytes += share.unwrap().bytes;
        }
        assert!(bytes <= 8 << 30, "the shares of {device} on {node} exceed its memory");
    }
}

/// Checks a status before it is written.
pub fn on_status(cluster: &Cluster, uid: &str, known: &HatBinding, status: &HatBindingStatus) {
    let before = known.status.clone().unwrap_or_default();
    if before.transitions == status.transitions {
        assert_eq!(
            (before.phase, &before.devices),
            (status.phase, &status.devices),
            "{uid}: a change without a record"
        );
        return;
    }
    assert!(status.transitions > before.transitions, "{uid}: a transition is undone");
    let record = cluster.swaps.get(&format!("{uid}-{}", status.transitions));
    let Some(outcome) = record.and_then(|record| record.spec.outcome.as_ref()) else {
        panic!("{uid}: a status before its record");
    };
    assert_eq!(
        (outcome.phase, &outcome.devices, &outcome.node_name),
        (status.phase, &status.devices, &status.node_name)
    );
}

/// Checks the cluster when the operator is up to date and nothing is left to do.
pub fn when_up_to_date(cluster: &Cluster, world: &World) {
    for (uid, binding) in &cluster.bindings {
        let status = binding.status.clone().unwrap_or_default();
        let recorded = cluster.recorded.get(uid).map_or(Phase::Pending, |outcome| outcome.phase);
        assert_eq!(status.phase, recorded, "{uid}: the status is not what was recorded");
        if worn(status.phase) {
            let ends = status.expires_at.as_ref().map(|ends| ends.0);
            assert!(ends.is_none_or(|ends| ends > cluster.now.wall), "{uid} is worn past its term");
            assert!(binding.metadata.deletion_timestamp.is_none(), "{uid} is deleted and still worn");

            let expected = is_on_probation(cluster, binding);
            assert!(
                expected != Some(true) || status.phase == Phase::Probation,
                "{uid} escapes the probation of its wearer"
            );
        }
    }
    granted_exactly(cluster);
    assert_eq!(world.bindings().count(), cluster.bindings.len(), "the operator knows every binding");
}

fn grantee_of(cluster: &Cluster, binding: &HatBinding) -> Option<Grantee> {
    let wearer = &binding.spec.wearer;
    let people = cluster.policy.iter().flat_map(|policy| &policy.spec.identities);
    let listed = people.filter(|person| person.spiffe_id == wearer.spiffe_id && person.grant_authority == Some(true));
    let users: BTreeSet<String> = listed.map(|person| person.user.clone()).collect();
    wearer.service_account_ref.clone().map(Grantee::Account).or((!users.is_empty()).then_some(Grantee::Users(users)))
}

fn granted_exactly(cluster: &Cluster) {
    for (uid, binding) in &cluster.bindings {
        let phase = binding.status.clone().unwrap_or_default().phase;
        let verbs: BTreeSet<String> = cluster
            .grants
            .values()
            .filter(|grant| grant.binding == *uid)
            .flat_map(|grant| {
                grant.rules.iter().filter(|rule| rule.resources.iter().flatten().any(|name| name == "pods"))
            })
            .flat_map(|rule| rule.verbs.clone())
            .collect();
        let whole: BTreeSet<String> = match cluster.hats.get(&binding.spec.hat) {
            Some(hat) => hat.spec.authority.rules.iter().flat_map(|rule| rule.verbs.clone()).collect(),
            None => BTreeSet::new(),
        };
        let grantee = grantee_of(cluster, binding);
        for grant in cluster.grants.values().filter(|grant| grant.binding == *uid) {
            assert_eq!(grant.grantee(), grantee, "{uid}: authority for somebody else");
        }
        let is_shown = binding.status.as_ref().is_some_and(|status| status.effective_authority.is_some());
        assert_eq!(is_shown, !verbs.is_empty(), "{uid}: the status does not show what is granted");
        let expected: BTreeSet<String> = match phase {
            _ if grantee.is_none() => BTreeSet::new(),
            Phase::Active => whole,
            Phase::Warmup | Phase::Probation => ["get".to_owned()].into(),
            Phase::Pending | Phase::Revoked | Phase::Expired | Phase::Released => BTreeSet::new(),
        };
        assert_eq!(verbs, expected, "{uid}: authority in {phase}");
    }
    let orphan = cluster.grants.keys().find(|(uid, _)| !cluster.bindings.contains_key(uid));
    assert!(orphan.is_none(), "authority without a binding: {orphan:?}");
}

/// Checks that the kept records are complete for the retention time, and few beyond it.
pub fn in_calm(cluster: &Cluster, world: &World) {
    let oldest = cluster.latest - SignedDuration::from_hours(24 * RETENTION_DAYS);
    let hats: BTreeSet<&String> = cluster.history.iter().map(|swap| &swap.spec.hat).collect();
    for hat in hats {
        let stays = world.stays(hat).into_iter();
        let kept = stays.map(|stay| (stay.binding, stay.from, stay.to, stay.sticky_until));
        assert_eq!(since(oldest, kept), since(oldest, stays_of(cluster, hat)), "{hat}: who had it since {oldest}");
    }
    few_are_kept(cluster, oldest);
}

/// Binding, start, end, and end of the sticky attribution.
type Span = (String, Timestamp, Option<Timestamp>, Option<Timestamp>);

/// The stays of a hat, by all records including deleted ones.
fn stays_of(cluster: &Cluster, hat: &str) -> Vec<Span> {
    let mut stays: Vec<Span> = vec![];
    for record in cluster.history.iter().map(|swap| &swap.spec).filter(|record| record.hat == hat) {
        let (uid, Some(outcome)) = (&record.binding_ref.as_ref().unwrap().uid, &record.outcome) else { continue };
        let open = stays.iter_mut().find(|stay| stay.0 == *uid && stay.2.is_none());
        match open {
            Some(stay) if !worn(outcome.phase) => {
                stay.2 = Some(record.occurred_at.0);
                stay.3 = outcome.sticky_attribution_ends_at.as_ref().map(|until| until.0);
            }
            None if worn(outcome.phase) => stays.push((uid.clone(), record.occurred_at.0, None, None)),
            _ => {}
        }
    }
    stays
}

/// The parts of stays after a time.
fn since(oldest: Timestamp, stays: impl IntoIterator<Item = Span>) -> BTreeSet<Span> {
    let reaches = |stay: &Span| stay.2.is_none_or(|to| to > oldest);
    stays.into_iter().filter(reaches).map(|(uid, from, to, sticky)| (uid, from.max(oldest), to, sticky)).collect()
}

/// Except for SwapOffs, a binding keeps at most two records beyond the retention: those that restore its status, and the one before the kept days.
fn few_are_kept(cluster: &Cluster, oldest: Timestamp) {
    // The wall clock may have been set back.
    let oldest = after(oldest, -1_200);
    let old = cluster.swaps.values().filter(|swap| swap.spec.occurred_at.0 < oldest && swap.spec.outcome.is_some());
    let mut kept: BTreeMap<&String, usize> = BTreeMap::new();
    for swap in old.filter(|swap| swap.spec.event != SwapEvent::SwapOff) {
        *kept.entry(&swap.spec.binding_ref.as_ref().unwrap().uid).or_default() += 1;
    }
    let many = kept.iter().find(|(_, count)| **count > 2);
    assert!(cluster.policy.is_none() || many.is_none(), "records that nobody needs are kept: {many:?}");
}

/// No machine runs two hats on one device.
pub fn after_each_step(cluster: &Cluster) {
    for (name, machine) in &cluster.machines {
        let mut seen = BTreeSet::new();
        for device in machine.running.values().flat_map(|hat| &hat.devices) {
            assert!(seen.insert(device), "{name} runs a device twice: {device}");
        }
    }
}
