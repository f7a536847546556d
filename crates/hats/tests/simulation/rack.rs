//! A team on a rack that is too small for it. The operator crashes and its watches are late, but the machines keep working, so that every promise
//! must be kept.

mod invariants;

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use fastrand::Rng;
use hatrack_api::rank::job_of;
use hatrack_api::{HatBinding, HatPolicy};
use hatrack_hats::throttles::{Rules, SharingRule};
use hatrack_hats::{Moment, Uid, decide_by};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use serde_json::{Value, from_value, json};

use crate::cluster::{Cluster, sizes, spiffe};
use crate::machines::{self, Machine};
use crate::operator::Operator;
use crate::{seeds, violation};

const STEPS: usize = 150;
const SEEDS: u64 = 2;
/// Those that `make ignored-rack` adds.
const MORE_SEEDS: Range<u64> = SEEDS..8;
/// Maximum number of seeds until a disabled rule must violate its invariant.
const SEEDS_FOR_A_RULE: u64 = 40;
const MOST_BINDINGS: usize = 30;

/// The machines with four GPUs that take every hat.
const ORDINARY: [&str; 3] = ["gpu-0", "gpu-1", "gpu-2"];
/// Its Kubernetes Node is not Ready.
const WITHOUT_PODS: &str = "gpu-3";
/// Its GPUs belong to pods.
const FOR_PODS: &str = "gpu-4";
/// The machines that can mount the volume of the hat `stored`, one at a time.
const WITH_VOLUME: [&str; 2] = ["gpu-1", "gpu-2"];

/// What a team asks for. The second also shares cards, and spreads jobs over several machines.
const TEAM: [&str; 11] =
    ["train", "train", "train", "train", "test", "test", "serve", "stored", "capped", "admin", "compile"];
const MIXED_TEAM: [&str; 9] = ["train", "train", "serve", "compile", "slice", "sliver", "spread", "spread", "spread"];

fn catalogue() -> Vec<(&'static str, Value)> {
    let devices = |class: &str, count: u32| json!({"devices": [{"name": class, "class": class, "count": count}]});
    let authority = json!({"rules": [{"verbs": ["get"], "resources": ["pods"]}]});
    let mut stored = sizes();
    stored["volume"] = json!("data");

    let share = |amount: &str| json!({"devices": [{"name": "gpu", "class": "gpu", "count": 2, "share": amount}]});
    let mut spread = sizes();
    spread["maxNodes"] = json!(3);

    vec![
        ("slice", json!({"requirements": share("3Gi"), "termSeconds": 1800, "run": sizes()})),
        ("sliver", json!({"requirements": share("2Gi"), "termSeconds": 1100})),
        ("spread", json!({"requirements": devices("gpu", 4), "termSeconds": 3000, "run": spread})),
        ("train", json!({"requirements": devices("gpu", 4), "termSeconds": 3600, "run": sizes()})),
        ("test", json!({"requirements": devices("phone", 6), "termSeconds": 1500})),
        ("serve", json!({"requirements": devices("gpu", 1), "termSeconds": 900, "succession": {"policy": "Renew"}})),
        ("stored", json!({"requirements": devices("gpu", 2), "termSeconds": 2000, "run": stored})),
        (
            "capped",
            json!({"requirements": devices("gpu", 3), "termSeconds": 2500, "maxWearers": 3, "throttles": {"maxDevicesPerWearer": 3}}),
        ),
        ("admin", json!({"requirements": devices("gpu", 2), "termSeconds": 1200, "authority": authority})),
        ("compile", json!({"requirements": {}, "termSeconds": 700, "run": sizes()})),
    ]
}

struct Rack {
    cluster: Cluster,
    operator: Operator,
    rules: Rules,
    rng: Rng,
    hats: &'static [&'static str],
    /// The earliest start that each request was promised.
    promised: BTreeMap<Uid, Timestamp>,
    kept_promises: usize,
}

impl Rack {
    fn new(seed: u64, rules: Rules) -> Self {
        let start = Moment { wall: "2026-01-01T00:00:00Z".parse().unwrap(), steady: Duration::from_secs(10_000) };
        let policy = json!({"nodeGraceSeconds": 86_400, "ttlSecondsAfterEnd": 0});
        let policy = HatPolicy::new("default", from_value(policy).unwrap());
        let mut cluster = Cluster::of(start, policy, catalogue(), invariants::on_record);

        for name in ORDINARY.into_iter().chain([WITHOUT_PODS, FOR_PODS]) {
            Machine::join(&mut cluster, name, 4, 0);
        }
        Machine::join(&mut cluster, "phones", 0, 6);

        let not_ready = json!([{"type": "StartsPods", "status": "False", "reason": "NodeNotReady", "message": "", "lastTransitionTime": start.wall}]);
        cluster.change_node(WITHOUT_PODS, |node| {
            node.status.as_mut().unwrap().conditions = from_value(not_ready).unwrap();
        });
        cluster.change_node(FOR_PODS, |node| {
            node.status.as_mut().unwrap().gpu_allocator = from_value(json!("device-plugin")).unwrap();
        });

        let mut stored = cluster.hats["stored"].clone();
        stored.status =
            from_value(json!({"volume": {"claim": "data", "nodes": WITH_VOLUME, "exclusive": true}})).unwrap();
        cluster.put_hat(stored);

        let operator = Operator::new(rules);
        Self {
            cluster,
            operator,
            rules,
            rng: Rng::with_seed(seed),
            hats: &TEAM,
            promised: BTreeMap::new(),
            kept_promises: 0,
        }
    }

    fn mixed(seed: u64, rules: Rules) -> Self {
        Self { hats: &MIXED_TEAM, ..Self::new(seed, rules) }
    }

    /// Returns the number of promises that were kept.
    fn run(mut self) -> usize {
        for _ in 0..STEPS {
            match self.rng.u32(0..100) {
                0..45 => self.submit(),
                45..65 => self.finish_one(),
                65..68 => self.cordon(),
                _ => {}
            }

            // Hats take some seconds to stop, and the operator to come back.
            if self.rng.bool() {
                self.operator.work(&mut self.cluster, &mut self.rng);
            }
            let seconds = self.rng.u64(0..15);
            self.pass(Duration::from_secs(seconds));
            if self.hats.contains(&"spread") && self.rng.bool() && self.operator.die_within_a_job(&mut self.cluster) {
                self.submit();
            }
            self.come_to_rest();

            let now = self.cluster.now;
            let due = decide_by(self.operator.world(), now, self.rules).wake_at;
            let idle = Duration::from_secs(self.rng.u64(0..1200));
            self.pass(due.map_or(idle, |due| due.steady.saturating_sub(now.steady).min(idle)));
        }
        self.kept_promises
    }

    fn pass(&mut self, time: Duration) {
        self.cluster.now = self.cluster.now.after(time);
        self.cluster.latest = self.cluster.now.wall;

        machines::settle(&mut self.cluster);
        self.operator.hear_leases(&self.cluster);
    }

    fn come_to_rest(&mut self) {
        self.cluster.calm = true;
        let is_at_rest = (0..20).any(|_| {
            machines::settle(&mut self.cluster);
            !self.operator.settle(&mut self.cluster)
        });
        assert!(is_at_rest, "operator and machines do not come to rest");
        self.cluster.calm = false;

        invariants::at_rest(&self.cluster);
        self.kept_promises += invariants::check_promises(&self.cluster, &mut self.promised);
    }

    /// One request, or a sweep.
    fn submit(&mut self) {
        let rng = &mut self.rng;
        let hat = *rng.choice(self.hats).unwrap();
        let limits = &self.cluster.hats[hat].spec;
        let mut spec = json!({"hat": hat, "wearer": {"spiffeID": spiffe(&format!("w{}", rng.u32(0..4)))}});

        if let Some(devices) = limits.requirements.as_ref().unwrap().devices.first() {
            let count = if rng.bool() { 1 } else { rng.i64(1..=devices.count.unwrap()) };
            spec["devices"] = json!([{"name": devices.name, "count": count}]);
        }
        if limits.run.is_some() && (hat != "train" || rng.u32(0..4) > 0) {
            spec["run"] =
                json!({"image": "a", "size": rng.choice(["small", "small", "large", "deep"]), "command": ["a"]});
        }
        if rng.u32(0..4) == 0 {
            spec["termSeconds"] = json!(rng.i64(60..=limits.term_seconds.unwrap()));
        }

        let room = MOST_BINDINGS.saturating_sub(self.cluster.bindings.len());
        let count = if hat == "spread" { rng.usize(2..=3) } else { rng.choice([1, 1, 2, 6]).unwrap() };
        let job = self.cluster.asked.to_string();

        for index in 0..count.min(room) {
            if hat == "spread" {
                let member = json!({"name": job, "id": job, "index": index, "count": count});
                spec["run"]["batch"] = json!({"member": member, "multiNode": true});
            }

            self.cluster.asked += 1;
            let uid = format!("uid-{:05}", self.cluster.asked);
            let metadata =
                json!({"name": uid, "namespace": "default", "uid": uid, "creationTimestamp": self.cluster.now.wall});
            let binding: HatBinding = from_value(json!({"metadata": metadata, "spec": spec})).unwrap();
            self.cluster.put_binding(&uid, binding);
        }
    }

    fn finish_one(&mut self) {
        let uids: Vec<Uid> = self.cluster.bindings.keys().cloned().collect();
        let now = Time(self.cluster.now.wall);

        let Some(uid) = self.rng.choice(&uids) else { return };
        let job = job_of(&self.cluster.bindings[uid]);
        self.cluster.change_binding(uid, |binding| _ = binding.metadata.deletion_timestamp.get_or_insert(now));

        // The other ranks of its job can no longer start.
        self.promised.retain(|other, _| job.is_none() || self.cluster.bindings.get(other).and_then(job_of) != job);
    }

    /// This is an edit, after which no earlier promise binds.
    fn cordon(&mut self) {
        self.cluster
            .change_node(ORDINARY[0], |node| node.spec.unschedulable = Some(node.spec.unschedulable != Some(true)));
        self.promised.clear();
    }
}

fn keeps_its_promises(rack: fn(u64, Rules) -> Rack, seeds: Range<u64>, test: &str) {
    let run = |seed| {
        violation(|| rack(seed, Rules::default()).run()).unwrap_or_else(|message| {
            panic!(
                "seed {seed}: {message}\nreplay: HATRACK_SEED={seed} cargo test --workspace --test simulation {test}"
            )
        })
    };

    let kept: usize = seeds.clone().map(run).sum();
    assert!(kept >= 2 * seeds.count(), "only {kept} promises were made");
}

#[test]
fn a_busy_rack_is_shared_fairly_and_keeps_its_promises() {
    keeps_its_promises(Rack::new, seeds(SEEDS), "a_busy_rack");
}

#[test]
fn shares_and_multi_node_jobs_change_nothing_about_that() {
    keeps_its_promises(Rack::mixed, seeds(SEEDS), "shares_and");
}

#[test]
#[ignore = "takes minutes: `make ignored` runs it"]
fn both_racks_keep_their_promises_with_more_seeds() {
    keeps_its_promises(Rack::new, MORE_SEEDS, "a_busy_rack");
    keeps_its_promises(Rack::mixed, MORE_SEEDS, "shares_and");
}

fn violates(rack: impl Fn(u64) -> Rack, expected: &str) {
    let found =
        (0..SEEDS_FOR_A_RULE).any(|seed| violation(|| rack(seed).run()).is_err_and(|said| said.contains(expected)));

    assert!(found, "none of {SEEDS_FOR_A_RULE} seeds finds `{expected}`");
}

#[test]
fn the_agent_must_report_its_allocator() {
    let silent = |seed| {
        let mut rack = Rack::new(seed, Rules::default());
        rack.cluster.change_node(FOR_PODS, |node| node.status.as_mut().unwrap().gpu_allocator = None);
        rack
    };

    violates(silent, "a GPU that belongs to pods");
}

#[test]
fn shares_and_gangs_need_their_rules() {
    for (rule, message) in [
        (SharingRule::Shares, "exceed its memory"),
        (SharingRule::Gangs, "is partly admitted"),
        (SharingRule::Backfill, "a promise is broken"),
    ] {
        violates(|seed| Rack::mixed(seed, Rules::default().without_sharing(rule)), message);
    }
}

macro_rules! each_rule_is_needed {
    ($($name:ident: $rule:ident, $message:literal;)*) => {
        mod each_rule_is_needed {
            use super::{Rack, Rules, SharingRule, violates};

            $(#[test] fn $name() { violates(|seed| Rack::new(seed, Rules::default().without_sharing(SharingRule::$rule)), $message); })*
        }
    };
}

each_rule_is_needed! {
    sweeps: Sweeps, "waits although it fits";
    turns: Turns, "goes before its turn";
    reservations: Reservations, "is passed without a reservation";
    backfill: Backfill, "a promise is broken";
    resources: Resources, "exceed its cores or its memory";
    cordon: Cordon, "renews on a cordoned node";
    pods: Pods, "cannot start its pod";
    volumes: Volumes, "cannot mount its volume";
}
