//! People, who request, co-sign, judge and delete bindings, clear statuses, and change hats, Umwelts and the policy.

use fastrand::Rng;
use hatrack_api::hat_binding::FINALIZER;
use hatrack_api::hat_policy::Sharing;
use hatrack_api::{Hat, HatBinding};
use hatrack_hats::Uid;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use serde_json::json;

use crate::cluster::{Ceiling, Cluster, PERSON, policy, spiffe};

const WEARERS: u32 = 6;
const MOST_BINDINGS: usize = 40;

pub fn act(cluster: &mut Cluster, rng: &mut Rng) {
    match rng.u32(0..128) {
        0..30 => {
            for _ in 0..rng.u32(1..5) {
                ask(cluster, rng);
            }
        }
        30..50 => on_some(cluster, rng, |cluster, uid, _| delete(cluster, uid)),
        50..75 => on_some(cluster, rng, cosign),
        75..88 => on_some(cluster, rng, judge),
        88..94 => turn_the_supervisors(cluster, rng),
        94 => on_some(cluster, rng, |cluster, uid, _| cluster.change_binding(uid, |binding| binding.status = None)),
        95..97 => {
            if cluster.policy.is_some() {
                cluster.drop_policy();
            } else {
                cluster.put_policy(policy());
            }
        }
        97..100 => drop_and_restore(cluster, rng),
        100..104 => cluster.put_ceiling(
            rng.choice([Ceiling::None, Ceiling::MissingUmwelt, Ceiling::Prefix("p"), Ceiling::Prefix("g")]).unwrap(),
        ),
        104..108 => list_the_person(cluster, rng),
        108..114 => ask_for(cluster, rng, "wide"),
        114..116 => change_the_sharing(cluster, rng),
        116..122 => seek_the_first_quorum(cluster, rng),
        _ => replace_new_hats(cluster, rng),
    }
}

fn on_some(cluster: &mut Cluster, rng: &mut Rng, act: fn(&mut Cluster, &Uid, &mut Rng)) {
    let uids: Vec<Uid> = cluster.bindings.keys().cloned().collect();
    if let Some(uid) = rng.choice(&uids) {
        act(cluster, uid, rng);
    }
}

fn ask(cluster: &mut Cluster, rng: &mut Rng) {
    let hats: Vec<String> = cluster.hats.keys().cloned().collect();
    if let Some(hat) = rng.choice(&hats) {
        ask_for(cluster, rng, hat);
    }
}

fn ask_for(cluster: &mut Cluster, rng: &mut Rng, hat: &str) {
    if cluster.bindings.len() >= MOST_BINDINGS {
        return;
    }
    cluster.asked += 1;
    let uid = format!("uid-{:05}", cluster.asked);
    // The wearer of the bootstrap exception is w0. It has to ask often for that exception to end while it is used.
    let name = format!("w{}", rng.u32(0..if hat == "first" { 2 } else { WEARERS }));
    // Sometimes with the identity of another service account.
    let account = if rng.u32(0..25) == 0 { "mallory".to_owned() } else { name.clone() };
    let wearer = match name.as_str() {
        "w4" => json!({"spiffeID": PERSON}),
        _ => json!({"spiffeID": spiffe(&name), "serviceAccountRef": {"name": account, "namespace": "default"}}),
    };
    let mut spec = json!({"hat": hat, "wearer": wearer});
    if hat == "wide" {
        spec["devices"] = json!([{"name": "gpu", "count": rng.u32(1..3)}]);
        spec["termSeconds"] = json!(rng.bool().then(|| rng.u32(1..3000)));
        spec["run"] = json!({"image": "a", "size": rng.choice(["small", "large", "deep"]), "command": ["a"]});
    }
    let mut binding = HatBinding::new(&uid, serde_json::from_value(spec).unwrap());
    binding.spec.node_name = cluster.asked.is_multiple_of(5).then(|| format!("node-{}", cluster.asked % 4));
    binding.metadata.namespace = Some("default".to_owned());
    binding.metadata.uid = Some(uid.clone());
    binding.metadata.creation_timestamp = Some(Time(cluster.now.wall));
    // `hatrack wear` sends the finalizer, most manifests do not.
    binding.metadata.finalizers = cluster.asked.is_multiple_of(2).then(|| vec![FINALIZER.to_owned()]);
    cluster.put_binding(&uid, binding);
}

fn delete(cluster: &mut Cluster, uid: &Uid) {
    let now = Time(cluster.now.wall);
    cluster.change_binding(uid, |binding| {
        binding.metadata.deletion_timestamp.get_or_insert(now);
    });
}

fn cosign(cluster: &mut Cluster, uid: &Uid, rng: &mut Rng) {
    let signer = spiffe(&format!("w{}", rng.u32(0..WEARERS)));
    let entry = serde_json::from_value(json!({"spiffeID": signer})).unwrap();
    cluster.change_binding(uid, |binding| binding.spec.cosigned_by.push(entry));
}

/// Requests the hat of the bootstrap exception, and has the request co-signed.
fn seek_the_first_quorum(cluster: &mut Cluster, rng: &mut Rng) {
    let before = cluster.asked;
    ask_for(cluster, rng, "first");

    if cluster.asked > before && rng.bool() {
        let uid = format!("uid-{:05}", cluster.asked);
        (0..3).for_each(|_| cosign(cluster, &uid, rng));
    }
}

fn judge(cluster: &mut Cluster, uid: &Uid, rng: &mut Rng) {
    let action = rng.choice(["Probation", "Restore", "Restore", "Revoke"]).unwrap();
    let by = if rng.u32(0..10) == 0 { cluster.bindings[uid].spec.wearer.spiffe_id.clone() } else { spiffe("boss") };
    let verdict = json!({"by": by, "action": action, "at": cluster.now.wall.to_string()});
    let verdict = serde_json::from_value(verdict).unwrap();
    cluster.change_binding(uid, |binding| binding.spec.verdicts.push(verdict));
}

/// Lists two user names, each for the person or for somebody else, and with or without authority.
fn list_the_person(cluster: &mut Cluster, rng: &mut Rng) {
    let Some(mut policy) = cluster.policy.clone() else { return };
    let mut entry = |user: &str| {
        let spiffe_id = if rng.u32(0..4) == 0 { "spiffe://cluster.local/people/other" } else { PERSON };
        let flag = rng.choice([None, Some(false), Some(true), Some(true)]).unwrap();
        serde_json::from_value(json!({"user": user, "spiffeID": spiffe_id, "grantAuthority": flag})).unwrap()
    };
    policy.spec.identities = vec![entry("pat"), entry("sso:pat")];
    cluster.put_policy(policy);
}

fn change_the_sharing(cluster: &mut Cluster, rng: &mut Rng) {
    let Some(mut policy) = cluster.policy.clone() else { return };

    policy.spec.sharing = rng.choice([None, Some(Sharing::Fair), Some(Sharing::Oldest)]).unwrap();
    cluster.put_policy(policy);
}

/// Adds or removes a cycle: `above` supervises `below`, and sometimes the reverse.
fn turn_the_supervisors(cluster: &mut Cluster, rng: &mut Rng) {
    if let Some(mut below) = cluster.hats.get("below").cloned() {
        below.spec.supervises = if rng.bool() { vec!["above".to_owned()] } else { vec![] };
        cluster.put_hat(below);
    }
}

fn drop_and_restore(cluster: &mut Cluster, rng: &mut Rng) {
    let name = rng.choice(["plain", "free"]).unwrap();
    match cluster.drop_hat(name) {
        // The hat returns at once or later. The operator may miss the deletion.
        Some(hat) if rng.bool() => cluster.make_hat(hat),
        Some(_) => {}
        None => {
            let spec = json!({"authority": {"rules": [{"verbs": ["get"], "resources": ["pods"]}]},
                "throttles": {"warmupSeconds": 30, "cooldownSeconds": 600}});
            cluster.make_hat(Hat::new(name, serde_json::from_value(spec).unwrap()));
        }
    }
}

/// Replaces new hats, and requests each one.
fn replace_new_hats(cluster: &mut Cluster, rng: &mut Rng) {
    for _ in 0..rng.u32(1..4) {
        let name = format!("new-{}", rng.u32(0..8));
        cluster.drop_hat(&name);
        let rules = json!({"rules": [{"verbs": ["get", "create"], "resources": ["pods"]}]});
        let spec = json!({"authority": rules, "throttles": {"warmupSeconds": 0, "cooldownSeconds": 0}});
        cluster.make_hat(Hat::new(&name, serde_json::from_value(spec).unwrap()));
        ask_for(cluster, rng, &name);
    }
}

/// Deletes all bindings.
pub fn leave(cluster: &mut Cluster) {
    if cluster.policy.is_none() {
        cluster.put_policy(policy());
    }
    let uids: Vec<Uid> = cluster.bindings.keys().cloned().collect();
    for uid in uids {
        delete(cluster, &uid);
    }
}
