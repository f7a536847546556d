//! The starts that only a simulation can tell.

use std::collections::{BTreeMap, BTreeSet};

use hatrack_api::hat_swap::HatSwapSpec;
use hatrack_api::{HatBinding, rank};
use hatrack_hats::throttles::{Held, Rule};
use hatrack_hats::{Moment, World, placement, succession, why};
use jiff::{SignedDuration, Timestamp};

use super::{Effort, Outlook, Place, Start, Starts};
use crate::cluster::snapshot::Snapshot;
use crate::forecast::{Simulation, is_taken};

/// How far the forecast looks ahead.
const HORIZON: SignedDuration = SignedDuration::from_hours(24 * 30);

/// The starts of the `open` requests.
pub fn simulate(snapshot: &Snapshot, world: &World, now: Moment, open: BTreeSet<String>, effort: Effort) -> Outlook {
    let stuck = snapshot.stuck_hats(now.wall);
    let begin = |stuck| Simulation::new(snapshot, world.clone(), now, stuck);
    let mut outlook = follow(snapshot, world, begin(stuck.clone()), open, effort);

    // A request without a start may wait only for a hat that is stuck.
    let left = outlook.starts.iter().filter(|(_, start)| matches!(start, Start::Open | Start::After(_)));
    let left: BTreeSet<String> = left.map(|(uid, _)| uid.clone()).collect();
    let nodes: BTreeSet<&String> = stuck.values().collect();
    let Some(first) = nodes.first().filter(|_| !left.is_empty()) else { return outlook };

    let ahead = begin(BTreeMap::new());
    let admitted = ahead.records.iter().filter_map(|record| admission(&record.spec));
    let hat = |uid: &str| world.binding(uid).map(|binding| binding.spec.hat.as_str());
    let taken: BTreeMap<_, _> =
        admitted.filter_map(|(uid, node)| Some((hat(uid)?, *nodes.get(&node.to_owned())?))).collect();

    let freed = follow(snapshot, world, ahead, left, effort);
    for (uid, place) in freed.places {
        let awaited = match freed.starts.get(&uid) {
            Some(Start::Behind(_, node)) => node,
            // It would wait for others too.
            Some(Start::About(_)) if outlook.starts.get(&uid) != Some(&Start::Open) => continue,
            _ => &place.node,
        };

        // If it gets another node, an earlier request has moved from there to one that is stuck.
        let fitting = || nodes.iter().find(|node| placement::could_fit(world, &uid, node, now));
        let wanted = || hat(&uid).and_then(|hat| taken.get(hat)).or_else(|| taken.values().next());
        let node = nodes.get(awaited).or_else(fitting).or_else(wanted).unwrap_or(first);
        outlook.starts.insert(uid, Start::Behind(now.wall, (*node).clone()));
    }
    outlook
}

/// Advances a new simulation of `world` until each of the `open` requests has started, or the effort is spent.
fn follow(
    snapshot: &Snapshot,
    world: &World,
    mut ahead: Simulation,
    mut open: BTreeSet<String>,
    effort: Effort,
) -> Outlook {
    let now = ahead.at;
    let stops = awaited_stops(snapshot, world, &ahead);
    let until = now.wall.checked_add(HORIZON).unwrap_or(Timestamp::MAX);
    let mut outlook = Outlook::default();

    loop {
        for record in std::mem::take(&mut ahead.records).into_iter().map(|record| record.spec) {
            let Some(outcome) = record.outcome.filter(|outcome| outcome.phase.is_worn()) else { continue };
            let Some(binding) = record.binding_ref.filter(|binding| open.remove(&binding.uid)) else { continue };

            let start = match stops.get(&binding.uid) {
                Some(node) => Start::Behind(now.wall, node.clone()),
                None if ahead.at.wall == now.wall => Start::Now,
                None => Start::About(outcome.warmup_ends_at.map_or(ahead.at.wall, |ends| ends.0.max(ahead.at.wall))),
            };
            outlook.starts.insert(binding.uid.clone(), start);

            let place = |node| Place {
                node,
                devices: outcome.devices,
                share: outcome.share,
                from: record.occurred_at.0,
                until: outcome.expires_at.map(|end| end.0),
            };
            outlook.places.extend(outcome.node_name.map(|node| (binding.uid, place(node))));
        }

        if open.is_empty() || ahead.work >= effort as usize || ahead.next.is_none_or(|next| next.wall > until) {
            break;
        }
        ahead.advance();
    }

    // Nothing starts before the next decision.
    let end = ahead.next.map_or(until, |next| next.wall.min(until));
    outlook.starts.extend(beyond(&ahead, open, end));
    outlook
}

/// By UID, the node for which a request waits that a new simulation has admitted. There a node stops its hats at once, but one that hangs
/// never does.
fn awaited_stops(snapshot: &Snapshot, world: &World, ahead: &Simulation) -> BTreeMap<String, String> {
    let admitted = || ahead.records.iter().filter_map(|record| admission(&record.spec));
    // The ranks of a job start together.
    let job = |uid: &str| world.binding(uid).and_then(rank::job_of).unwrap_or_else(|| uid.to_owned());

    let on_stopping = admitted().filter(|(_, node)| snapshot.is_stopping(node));
    let by_job: BTreeMap<String, &str> = on_stopping.map(|(uid, node)| (job(uid), node)).collect();

    let awaited = |(uid, _): (&str, &str)| {
        let node = by_job.get(&job(uid))?;
        why(world, uid, ahead.at)?.is_err().then(|| (uid.to_owned(), (*node).to_owned()))
    };
    admitted().filter_map(awaited).collect()
}

/// The UID of a binding that a record puts on a node, and that node.
fn admission(record: &HatSwapSpec) -> Option<(&str, &str)> {
    let outcome = record.outcome.as_ref().filter(|outcome| outcome.phase.is_worn())?;

    Some((&record.binding_ref.as_ref()?.uid, outcome.node_name.as_ref()?))
}

/// The starts of the requests that still wait at the end of a simulation.
fn beyond(ahead: &Simulation, open: BTreeSet<String>, end: Timestamp) -> Starts {
    let Simulation { world, at, .. } = ahead;

    // Hats that renew keep the clock running, also for a request that waits for people.
    let ends = |(_, binding): (&str, &HatBinding)| {
        binding.status.as_ref().is_some_and(|status| status.phase.is_worn() && status.expires_at.is_some())
            && !world.hat(&binding.spec.hat).is_some_and(|hat| succession::renews(hat, binding))
    };
    let has_terms = world.bindings().any(ends);

    let lacks_only_room = |uid: &str| {
        placement::per_node(world, uid, *at)
            .is_none_or(|fits| fits.iter().any(|fit| fit.1.is_ok() || is_taken(world, fit)))
    };
    // The runs of a sweep have the same message, which counts the misfits of all nodes.
    let mut by_message = BTreeMap::new();
    let mut time_helps = |uid: &str, held: Held| match held.rule {
        _ if held.until.is_some() => true,
        Rule::MaxWearers | Rule::MaxBindings => has_terms,
        Rule::Unschedulable => has_terms && *by_message.entry(held.message).or_insert_with(|| lacks_only_room(uid)),
        _ => false,
    };

    let start = |uid: String| {
        let helps = why(world, &uid, *at).and_then(Result::err).is_some_and(|held| time_helps(&uid, held));
        (uid, if helps { Start::After(end) } else { Start::Open })
    };
    open.into_iter().map(start).collect()
}

#[cfg(test)]
mod tests {
    use hatrack_api::ClusterNode;
    use serde_json::{Value, from_value, json};

    use super::super::{of, of_all};
    use super::*;
    use crate::cluster::snapshot;

    const LONG_AGO: &str = "2026-01-01T00:00:00Z";

    /// A day later.
    fn moment() -> Moment {
        Moment { wall: "2026-01-02T00:00:00Z".parse().unwrap(), ..snapshot::now() }
    }

    fn condition(kind: &str, status: &str) -> Value {
        json!({"type": kind, "status": status, "reason": "A", "message": "", "lastTransitionTime": LONG_AGO})
    }

    /// A machine with one GPU, and these further fields of its status.
    fn node(name: &str, fields: Value) -> ClusterNode {
        let gpu = json!({"name": "gpu-0", "class": "gpu", "health": {"state": "Ready", "reason": "A"}});
        let system =
            json!({"architecture": "x86_64", "kernelVersion": "6.12", "memory": "128Gi", "cpu": {"threads": 32}});
        let conditions = [condition("Ready", "True"), condition("StartsPods", "True")];
        let mut status = json!({"conditions": conditions, "devices": [gpu], "system": system, "runs": true});
        status.as_object_mut().unwrap().extend(from_value::<serde_json::Map<_, _>>(fields).unwrap());

        from_value(json!({"metadata": {"name": name, "uid": name}, "spec": {"class": "gpu-worker"}, "status": status}))
            .unwrap()
    }

    fn reporting(state: &str) -> Value {
        json!({"worn": [{"binding": "gone", "state": state, "since": moment().wall}]})
    }

    /// A request for a GPU. Those whose names begin with the same letter are of one wearer.
    fn request(name: &str, run: &Value) -> HatBinding {
        let spec = json!({"hat": "a", "wearer": {"spiffeID": format!("spiffe://x/{}", &name[..1])}, "run": run});

        from_value(json!({"metadata": {"name": name, "namespace": "default", "uid": name}, "spec": spec})).unwrap()
    }

    fn run(batch: &Value) -> Value {
        json!({"image": "a", "size": "small", "command": ["a"], "keep": true, "batch": batch})
    }

    /// The term of its hat is longer than the forecast.
    fn cluster(nodes: Vec<ClusterNode>, bindings: Vec<HatBinding>) -> Snapshot {
        let requirements = json!({"devices": [{"name": "gpu", "class": "gpu"}]});
        let run = json!({"images": ["*"], "sizes": [{"name": "small", "cpu": 1, "memory": "1Gi"}], "maxNodes": 2});
        let spec = json!({"requirements": requirements, "termSeconds": 2 * HORIZON.as_secs(), "run": run});

        Snapshot {
            hats: vec![from_value(json!({"metadata": {"name": "a", "uid": "hat"}, "spec": spec})).unwrap()],
            policies: vec![from_value(json!({"metadata": {"name": "default"}, "spec": {}})).unwrap()],
            bindings,
            nodes,
            ..Snapshot::default()
        }
    }

    #[test]
    fn a_request_does_not_start_now_on_a_machine_that_is_still_stopping_a_hat() {
        let now = moment();
        let start = |state: &str, is_folder: bool| {
            let snapshot = cluster(vec![node("gpu-1", reporting(state))], vec![request("b", &Value::Null)]);
            of(&Snapshot { is_folder, ..snapshot }, "b", now, Effort::Quick).unwrap()
        };

        assert_eq!(start("Stopping", false), Start::Behind(now.wall, "gpu-1".to_owned()));
        assert_eq!(start("Stopping", false).short(now.wall, &jiff::tz::TimeZone::UTC), "after a stop");
        assert_eq!(start("Stopped", false), Start::Now);
        assert_eq!(start("Stopping", true), Start::Now);
    }

    #[test]
    fn each_rank_of_a_job_waits_for_the_one_machine_that_is_still_stopping_a_hat() {
        let now = moment();
        let rank = |index: u32| {
            let member = json!({"name": "b", "id": "0", "index": index, "count": 2});
            request(&format!("b-{index}"), &run(&json!({"member": member, "multiNode": true})))
        };
        let nodes = vec![node("gpu-1", json!({})), node("gpu-2", reporting("Stopping"))];
        let snapshot = cluster(nodes, vec![rank(0), rank(1)]);

        for uid in ["b-0", "b-1"] {
            assert_eq!(
                of(&snapshot, uid, now, Effort::Quick),
                Some(Start::Behind(now.wall, "gpu-2".to_owned())),
                "{uid}"
            );
        }
    }

    #[test]
    fn no_request_is_expected_on_the_device_of_a_hat_that_is_stuck() {
        let now = moment();
        let ended = json!({"binding": "gone", "name": "a", "wearer": "a", "phase": "Expired", "devices": ["gpu-0"]});
        let worn = json!([{"binding": "gone", "state": "Stopping", "since": LONG_AGO}]);
        let short = |name: &str, node: Option<&str>| {
            let mut binding = request(name, &Value::Null);
            binding.spec.term_seconds = Some(600);
            binding.spec.node_name = node.map(str::to_owned);
            binding
        };

        for hats in [json!([ended]), json!([])] {
            let nodes = vec![node("gpu-1", json!({"hats": hats, "worn": worn})), node("gpu-2", json!({}))];
            let requests =
                vec![short("b", None), short("c", None), short("d", Some("gpu-1")), short("e", Some("gpu-1"))];

            let starts = of_all(&cluster(nodes, requests), now, Effort::Quick);

            let behind = Start::Behind(now.wall, "gpu-1".to_owned());
            let expected = [Start::Now, Start::About(now.wall + SignedDuration::from_mins(10)), behind.clone(), behind];
            assert_eq!(starts.into_values().collect::<Vec<_>>(), expected, "{hats}");
        }
    }

    #[test]
    fn a_request_is_told_of_the_stuck_hat_also_if_other_terms_outlast_the_forecast() {
        let now = moment();
        let ended = json!({"binding": "gone", "name": "a", "wearer": "a", "phase": "Expired", "devices": ["gpu-0"]});
        let worn = json!([{"binding": "gone", "state": "Stopping", "since": LONG_AGO}]);
        let nodes = vec![node("gpu-1", json!({"hats": [ended], "worn": worn})), node("gpu-2", json!({}))];
        let requests = ["b", "c", "d"].map(|name| request(name, &Value::Null));

        let starts = of_all(&cluster(nodes, requests.into()), now, Effort::Quick);

        let expected = [Start::Now, Start::Behind(now.wall, "gpu-1".to_owned()), Start::After(now.wall + HORIZON)];
        assert_eq!(starts.into_values().collect::<Vec<_>>(), expected);
    }

    #[test]
    fn the_machine_that_is_named_is_stuck_and_has_the_device() {
        let now = moment();
        let stuck = |binding: &str| json!([{"binding": binding, "state": "Stopping", "since": LONG_AGO}]);
        let behind = |node: &str| Start::Behind(now.wall, node.to_owned());
        let cases = [
            (json!({}), None, Start::Now),
            (reporting("Stopping"), None, behind("gpu-2")),
            (reporting("Stopping"), Some("gpu-2"), behind("gpu-2")),
        ];

        for (other, named, first) in cases {
            let nodes = vec![
                node("cpu-1", json!({"devices": [], "worn": stuck("x")})),
                node("gpu-1", json!({"worn": stuck("y")})),
                node("gpu-2", other),
            ];
            let mut requests = ["b", "c"].map(|name| request(name, &Value::Null));
            requests[1].spec.node_name = named.map(str::to_owned);

            let starts = of_all(&cluster(nodes, requests.into()), now, Effort::Quick);

            assert_eq!(starts.into_values().collect::<Vec<_>>(), [first, behind("gpu-1")], "{named:?}");
        }
    }

    #[test]
    fn a_stuck_machine_that_only_another_hat_would_take_is_not_named() {
        let now = moment();
        let stuck = |binding: &str| json!([{"binding": binding, "state": "Stopping", "since": LONG_AGO}]);
        let nodes = vec![
            node("cpu-1", json!({"devices": [], "worn": stuck("x")})),
            node("gpu-1", json!({"worn": stuck("y")})),
            node("gpu-2", reporting("Stopping")),
        ];

        let mut requests = ["b", "c", "d"].map(|name| request(name, &Value::Null));
        requests[1].spec.node_name = Some("gpu-2".to_owned());
        requests[2].spec.node_name = Some("cpu-1".to_owned());
        requests[2].spec.hat = "0-plain".to_owned();

        let mut snapshot = cluster(nodes, requests.into());
        let plain = json!({"metadata": {"name": "0-plain", "uid": "plain"}, "spec": {"requirements": {}}});
        snapshot.hats.push(from_value(plain).unwrap());

        let behind = ["gpu-2", "gpu-1", "cpu-1"].map(|node| Start::Behind(now.wall, node.to_owned()));
        assert_eq!(of_all(&snapshot, now, Effort::Quick).into_values().collect::<Vec<_>>(), behind);
    }

    #[test]
    fn only_a_request_that_lacks_room_starts_after_the_end_of_the_forecast() {
        let now = moment();
        let without_pods = json!({"conditions": [condition("Ready", "True"), condition("StartsPods", "False")]});
        let requests = vec![request("b", &Value::Null), request("c", &Value::Null), request("d", &run(&Value::Null))];

        let starts = of_all(&cluster(vec![node("gpu-1", without_pods)], requests), now, Effort::Quick);

        let expected = [Start::Now, Start::After(now.wall + HORIZON), Start::Open];
        assert_eq!(starts.into_values().collect::<Vec<_>>(), expected);
    }
}
