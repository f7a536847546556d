//! Each kind gets the extreme values that the API server accepts. The hats of others continue, and terms end.
//!
//! `HATRACK_SEED=17 cargo test --workspace --test operator extremes` runs with another seed.

use std::collections::BTreeMap;

use fastrand::Rng;
use hatrack_api::hat_binding::Phase;
use hatrack_testbed::unique;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::{Value, json};

use crate::applicant;
use crate::author::{Author, LAST_DAY, LEASES, NESTED, SOCIETY, littered, managed_fields, object, operator, proposal};
use crate::cluster::Bench;
use crate::machine::{Machine, gpu};

/// Objects of each kind.
const ROUNDS: usize = 5;

/// Values that are tried for each part of an object. Those that the API server accepts stay.
const TRIES: usize = 3;

const TIME: &str = "2026-01-01T00:00:00Z";

const TIMES: [&str; 8] = [
    LAST_DAY,
    "9999-12-30T22:00:00Z",
    "9999-12-31T23:59:59-23:59",
    "0000-01-01T00:00:00Z",
    "0001-01-01T00:00:00+23:59",
    "1969-12-31T23:59:59Z",
    "2026-01-01T00:00:00.1234567890123Z",
    "2026-01-01t00:00:00z",
];

/// Roles, role bindings and certificate requests may have these in their names, which a URL cannot hold as they are.
const ODD_NAMES: [&str; ROUNDS] = ["a b", "a?b", "a#b", "\u{e4}\"<", "a"];

fn pick<T: Clone>(rng: &mut Rng, values: &[T]) -> T {
    values[rng.usize(..values.len())].clone()
}

/// An extreme value of the same type.
fn extreme(rng: &mut Rng, value: &Value) -> Value {
    let long = |rng: &mut Rng, unit| json!(str::repeat(unit, pick(rng, &[63, 253, 512, 1024, 20_000])));
    match value.as_str() {
        Some(TIME) => json!(pick(rng, &TIMES)),
        Some(time) if time.ends_with(".000000Z") => {
            json!(pick(rng, &TIMES[..6]).replacen(":00Z", ":00.000000Z", 1).replacen(":59Z", ":59.000000Z", 1))
        }
        Some("8Gi") => {
            json!(pick(rng, &["340282366920938463463374607431768211455", "1e-2147483648", "9e999999", "-1", "0"]))
        }
        Some(text) if text.starts_with(NESTED) => json!(format!("{NESTED}{}", pick(rng, &[120, 127, 200, 900]))),
        Some(_) => match rng.u8(..4) {
            0 => long(rng, "a"),
            1 => long(rng, "\u{e0041}"),
            _ => json!(pick(rng, &["", "\0\u{1b}[2J\n\u{202e}", "\"\\'`$(a)/../%2F", "\"managedFields\":[{"])),
        },
        None if value.is_number() => pick(
            rng,
            &[
                json!(0),
                json!(-1),
                json!(i32::MAX),
                json!(1_i64 << 31),
                json!(i64::MAX),
                json!(i64::MIN),
                json!(1e19),
                json!(1e308),
                json!(5e-324),
            ],
        ),
        None => value.clone(),
    }
}

/// JSON pointers to all scalars.
fn leaves(value: &Value, pointer: &str) -> Vec<String> {
    match value {
        Value::Object(fields) => {
            fields.iter().flat_map(|(key, value)| leaves(value, &format!("{pointer}/{key}"))).collect()
        }
        Value::Array(items) => {
            items.iter().enumerate().flat_map(|(index, item)| leaves(item, &format!("{pointer}/{index}"))).collect()
        }
        _ => vec![pointer.to_owned()],
    }
}

/// The part with one extreme value. Times are few among the fields, and fail most often.
fn mutated(rng: &mut Rng, part: &Value) -> Value {
    let (mut part, mut pointers) = (part.clone(), leaves(part, ""));
    let is_time =
        |pointer: &String| part.pointer(pointer).and_then(Value::as_str).is_some_and(|text| text.starts_with("2026-"));
    if rng.bool() && pointers.iter().any(is_time) {
        pointers.retain(is_time);
    }
    if let Some(leaf) = rng.choice(pointers).and_then(|pointer| part.pointer_mut(&pointer)) {
        *leaf = extreme(rng, leaf);
    }
    part
}

fn metadata(rng: &mut Rng) -> Value {
    let labels: BTreeMap<_, _> = (0..pick(rng, &[0, 1, 300])).map(|number| (format!("l{number}"), "a")).collect();
    let fields = managed_fields(pick(rng, &TIMES[..6]), pick(rng, &[1, 150, 900]));
    json!({"managedFields": fields, "labels": labels, "annotations": {"a": extreme(rng, &json!("a"))}})
}

/// A collection with a valid object and its status, for each kind that operator or workload controller read.
fn samples(bench: &Bench, hat: &str) -> Vec<(String, Value, Value)> {
    let (namespace, me, none) = (&bench.namespace, bench.spiffe("author"), Value::Null);
    let of = |plural: &str| format!("{SOCIETY}/namespaces/{namespace}/{plural}");
    let rbac = |plural: &str| format!("/apis/rbac.authorization.k8s.io/v1/{plural}");
    let conditions = json!([{"type": "AsExpected", "status": "True", "reason": "R", "message": "m", "lastTransitionTime": TIME, "observedGeneration": 1}]);
    let rules = json!([{"verbs": ["get"], "resources": ["pods"], "apiGroups": [""]}]);
    let bound = |kind| json!({"roleRef": {"kind": kind, "name": "a"}, "subjects": [{"kind": "User", "name": "a"}]});
    let binding = json!({"hat": hat, "wearer": {"spiffeID": bench.spiffe("ann")}, "requestedAt": TIME,
        "verdicts": [{"by": me, "action": "Restore", "reason": "r", "at": TIME}]});
    let throttles = json!({"cooldownSeconds": 1, "warmupSeconds": 1, "stickyAttributionSeconds": 1});
    let requirements = json!({"node": ["true"], "devices": [{"name": "gpu", "class": "gpu", "count": 2}]});
    let own_hat = json!({"description": "d", "authority": {"rules": rules}, "termSeconds": 9, "maxWearers": 1, "throttles": throttles, "requirements": requirements});
    let system =
        json!({"architecture": "x86_64", "kernelVersion": "6", "memory": "8Gi", "cpu": {"threads": 1, "cores": 1}});
    let node = json!({"system": system, "devices": [gpu("gpu-0", "m", "8Gi"), gpu("gpu-1", "m", "8Gi")], "conditions": conditions,
        "worn": [{"binding": "u", "state": "Stopped", "since": TIME, "message": "m"}], "interfaces": [{"name": "e", "speed": 1}]});
    let micro = "2026-01-01T00:00:00.000000Z";
    let lease = json!({"spec": {"holderIdentity": "h", "renewTime": micro, "acquireTime": micro, "leaseDurationSeconds": 1, "leaseTransitions": 1}});
    let record = json!({"hat": hat, "wearer": {"spiffeID": me}, "event": "SwapOff", "occurredAt": TIME, "reason": "r", "message": "m",
        "outcome": {"phase": "Expired", "endedAt": TIME, "stickyAttributionEndsAt": TIME}});
    let health =
        json!({"health": {"state": "Ok", "checkedAt": TIME, "periodSeconds": 1, "latencyMillis": 1, "message": "m"}});
    let signal = json!({"type": "WARNING", "source": "author", "payload": "p", "emittedAt": TIME, "initialIntensity": 1, "halfLifeMinutes": 1});
    let request = json!({"conditions": [{"type": "Failed", "status": "True", "message": "m", "lastUpdateTime": TIME}]});
    let kubelet = json!({"conditions": [{"type": "Ready", "status": "True", "lastHeartbeatTime": TIME}], "capacity": {"memory": "8Gi"}});
    vec![
        (
            format!("{SOCIETY}/hats"),
            object("Hat", "", &own_hat),
            json!({"conditions": conditions, "lifetimeWearers": 1}),
        ),
        (
            of("hatbindings"),
            object("HatBinding", "", &binding),
            json!({"transitions": 1, "boundAt": TIME, "expiresAt": TIME, "endedAt": TIME}),
        ),
        (format!("{SOCIETY}/namespaces/society-system/hatswaps"), object("HatSwap", "", &record), none.clone()),
        (
            format!("{SOCIETY}/clusternodes"),
            object("ClusterNode", "", &json!({"class": "worker", "hardwareID": "h", "expects": {"gpus": 1}})),
            node,
        ),
        (LEASES.to_owned(), lease, none.clone()),
        (
            of("agents"),
            object("Agent", "", &json!({"description": "d", "umwelt": "u", "template": {"x": format!("{NESTED}1")}})),
            health,
        ),
        (
            of("umwelts"),
            object("Umwelt", "", &json!({"affordances": ["a"], "senses": ["WARNING"]})),
            json!({"agents": 1, "observedGeneration": 1}),
        ),
        (of("pheromones"), object("Pheromone", "", &signal), none.clone()),
        (of("proposals"), proposal("", namespace), json!({"phase": "Pending", "risk": 1, "approvedAt": TIME})),
        (rbac(&format!("namespaces/{namespace}/roles")), json!({"rules": rules}), none.clone()),
        (rbac(&format!("namespaces/{namespace}/rolebindings")), bound("Role"), none.clone()),
        (rbac("clusterroles"), json!({"rules": rules}), none.clone()),
        (rbac("clusterrolebindings"), bound("ClusterRole"), none),
        ("/apis/certificates.k8s.io/v1/certificatesigningrequests".to_owned(), applicant::request("a", "h"), request),
        (
            "/api/v1/nodes".to_owned(),
            json!({"spec": {"taints": [{"key": "a", "effect": "NoExecute", "timeAdded": TIME}]}}),
            kubelet,
        ),
    ]
}

/// Creates objects of one kind. Returns how many extreme values the API server has accepted.
async fn feed(
    rng: &mut Rng,
    [author, forger]: [&Author; 2],
    (collection, sample, status): &(String, Value, Value),
) -> usize {
    let creator = if collection.ends_with("hatswaps") { forger } else { author };
    let mut accepted = 0;
    for odd in ODD_NAMES {
        let mut name = unique("extreme");
        if collection.contains("/rbac.") {
            name = format!("hatrack:hat:{name}:{odd}");
        } else if collection.ends_with("requests") {
            name.push_str(odd);
        }
        for attempt in 0..=TRIES {
            let mut object = sample.clone();
            let spec = if sample["spec"].is_null() { &mut object } else { &mut object["spec"] };
            if attempt < TRIES {
                *spec = mutated(rng, spec);
            }
            object["metadata"] = metadata(rng);
            object["metadata"]["name"] = json!(name);
            match creator.create(collection, &object).await {
                Ok(()) => accepted += 1,
                Err(_) if attempt < TRIES => continue,
                Err(error) => panic!("{collection} refuses the sample: {error}"),
            }
            break;
        }
        let writer = if ["nodes", "requests"].iter().any(|end| collection.ends_with(end)) { author } else { forger };
        let name = utf8_percent_encode(&name, NON_ALPHANUMERIC);
        for _ in 0..if status.is_null() { 0 } else { TRIES } {
            if writer
                .merge(&format!("{collection}/{name}/status"), &json!({"status": mutated(rng, status)}))
                .await
                .is_ok()
            {
                accepted += 1;
                break;
            }
        }
    }
    accepted
}

#[tokio::test]
async fn hats_of_others_continue_and_terms_end() {
    let seed = std::env::var("HATRACK_SEED").map_or(1, |seed| seed.parse().unwrap());
    println!("run it again with HATRACK_SEED={seed}");
    let (mut rng, cluster) = (Rng::with_seed(seed), littered().await);
    let (bystander, vandal) = (Bench::in_cluster(&cluster).await, Bench::in_cluster(&cluster).await);
    let mut running = operator(&cluster).await;
    let lasting = bystander.ask(&bystander.hat(json!({})).await, "ann").await;
    bystander.may_create_pods("ann", true).await;

    let authors = [&Author::of(&cluster, &vandal).await, &Author(vandal.forger.clone())];
    for sample in samples(&vandal, &vandal.hat(json!({"termSeconds": 1})).await) {
        assert!(feed(&mut rng, authors, &sample).await >= ROUNDS, "{}", sample.0);
    }
    let policy = json!({"metadata": {"managedFields": managed_fields(LAST_DAY, 900)}});
    authors[0].merge(&format!("{SOCIETY}/hatpolicies/default"), &policy).await.unwrap();

    // The first operator has met the objects in its watches, the second meets them in its lists.
    for account in ["bob", "eve"] {
        running.readiness("ready, with warnings", |status, text| status == 200 && text.contains("extreme")).await;
        let model = unique("model");
        let _machine = Machine::join(&bystander.admin, json!([gpu("gpu-0", &model, "8Gi")])).await;
        let devices =
            json!([{"name": "gpu", "class": "gpu", "selectors": [format!("device.attributes.model == '{model}'")]}]);
        let hat = bystander.hat(json!({"termSeconds": 1, "requirements": {"devices": devices}})).await;
        bystander.phase(&bystander.ask(&hat, account).await, Phase::Expired).await;
        bystander.may_create_pods(account, false).await;
        let (author, proposals) =
            (Author::of(&cluster, &bystander).await, format!("{SOCIETY}/namespaces/{}/proposals", bystander.namespace));
        author.create(&proposals, &proposal(account, &bystander.namespace)).await.unwrap();
        author.until(&format!("{proposals}/{account}"), "waits for the approval").await;
        assert!(running.stop().await.success());
        running = operator(&cluster).await;
    }
    bystander.may_create_pods("ann", true).await;
    assert_eq!(bystander.reasons(&lasting).await, ["Admitted"]);
}
