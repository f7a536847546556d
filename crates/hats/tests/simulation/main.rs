//! Simulates weeks of a cluster under faults, reproducible by seed. The API server rejects writes, watches are late and repeat events, the operator
//! crashes between writes, clocks are stepped, nodes fail and return, phones flap, and people request everything at once.
//!
//! `invariants.rs` checks the state of the API server and of the machines without using the rules' code: records and statuses at each write, running
//! hats after each step, and the results of decisions whenever the operator is up to date.
//!
//! `rack.rs` is a second simulation, of a busy rack whose machines do not fail, for the promises of fair sharing.
//!
//! `HATRACK_SEED=17 cargo test --workspace --test simulation` replays one seed. `HATRACK_SEEDS=1000` runs more of them.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::print_stderr,
    clippy::needless_pass_by_value,
    reason = "a test fails by panicking and says where"
)]

mod cluster;
mod invariants;
mod machines;
mod operator;
mod people;
mod rack;

use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use fastrand::Rng;
use hatrack_hats::Moment;
use hatrack_hats::lifecycle::Cause;
use hatrack_hats::throttles::{Rule, Rules};

use cluster::Cluster;
use operator::Operator;

/// Steps of one run. A step takes between 0 s and six days, a run about three weeks.
const STEPS: usize = 250;
const DEFAULT_SEEDS: u64 = 30;
/// Maximum number of seeds until a disabled rule must violate its invariant.
const SEEDS_FOR_A_RULE: u64 = 60;

struct Simulation {
    cluster: Cluster,
    operator: Operator,
    rng: Rng,
    /// Error of the wall clock in seconds.
    stepped: i64,
}

impl Simulation {
    fn new(seed: u64, rules: Rules) -> Self {
        let mut rng = Rng::with_seed(seed);
        let start = Moment { wall: "2026-01-01T00:00:00Z".parse().unwrap(), steady: Duration::from_secs(10_000) };
        let cluster = Cluster::new(start, &mut rng);
        Self { cluster, operator: Operator::new(rules), rng, stepped: 0 }
    }

    fn run(&mut self) {
        for step in 0..STEPS {
            self.pass_time();
            for _ in 0..self.rng.usize(0..4) {
                people::act(&mut self.cluster, &mut self.rng);
            }
            machines::act(&mut self.cluster, &mut self.rng);
            if self.operator.work(&mut self.cluster, &mut self.rng) {
                invariants::when_up_to_date(&self.cluster, self.operator.world());
            }
            invariants::after_each_step(&self.cluster);
            if step % 10 == 9 {
                self.calm();
            }
        }
        self.finish();
    }

    fn pass_time(&mut self) {
        let seconds = match self.rng.u32(0..100) {
            0..60 => self.rng.u64(0..20),
            60..85 => self.rng.u64(20..400),
            85..97 => self.rng.u64(400..7200),
            _ => self.rng.u64(7200..500_000),
        };
        if self.rng.u32(0..200) == 0 {
            self.stepped = self.rng.i64(-600..600);
        }
        let steady = self.cluster.now.steady + Duration::from_secs(seconds);
        let since_start = i64::try_from(steady.as_secs()).unwrap() - 10_000;
        let start: jiff::Timestamp = "2026-01-01T00:00:00Z".parse().unwrap();
        let wall = start + jiff::SignedDuration::from_secs(since_start + self.stepped);
        self.cluster.now = Moment { wall, steady };
        self.cluster.latest = self.cluster.latest.max(wall);
    }

    /// Delivers all events and fails no write, until there is nothing left to do.
    fn calm(&mut self) {
        self.cluster.calm = true;
        self.operator.retry();
        for _ in 0..20 {
            machines::settle(&mut self.cluster);
            if !self.operator.settle(&mut self.cluster) {
                invariants::when_up_to_date(&self.cluster, self.operator.world());
                invariants::after_each_step(&self.cluster);
                invariants::in_calm(&self.cluster, self.operator.world());
                self.cluster.calm = false;
                return;
            }
        }
        panic!("operator and machines do not come to rest");
    }

    /// Deletes all bindings, and checks that nothing remains.
    fn finish(&mut self) {
        machines::heal(&mut self.cluster);
        people::leave(&mut self.cluster);
        self.calm();
        assert!(self.cluster.bindings.is_empty(), "bindings that cannot end: {:?}", self.cluster.bindings.keys());
        assert!(self.cluster.grants.is_empty(), "authority that is not withdrawn");
        assert!(self.cluster.machines.values().all(|machine| machine.running.is_empty()), "a hat that is still worn");
    }
}

/// The reasons of all records, or the message of the violated invariant.
fn reasons(seed: u64, rules: Rules) -> Result<BTreeSet<String>, String> {
    violation(|| {
        let mut simulation = Simulation::new(seed, rules);
        simulation.run();
        simulation.cluster.history.into_iter().filter_map(|swap| swap.spec.reason).collect()
    })
}

/// The result of a simulation, or the message of the violated invariant.
fn violation<T>(simulate: impl FnOnce() -> T) -> Result<T, String> {
    catch_unwind(AssertUnwindSafe(simulate)).map_err(|panic| {
        let text = panic.downcast_ref::<String>().cloned();
        text.or_else(|| panic.downcast_ref::<&str>().map(|text| (*text).to_owned())).unwrap_or_default()
    })
}

/// The seeds that the environment asks for, or so many.
fn seeds(default: u64) -> std::ops::Range<u64> {
    let number = |name: &str| std::env::var(name).ok().map(|text| text.parse::<u64>().unwrap());

    match number("HATRACK_SEED") {
        Some(seed) => seed..seed + 1,
        None => 0..number("HATRACK_SEEDS").unwrap_or(default),
    }
}

#[test]
fn no_invariant_is_violated_and_every_cause_occurs() {
    let seeds = seeds(DEFAULT_SEEDS);
    let mut met = BTreeSet::new();
    for seed in seeds.clone() {
        match reasons(seed, Rules::default()) {
            Ok(reasons) => met.extend(reasons),
            Err(message) => panic!(
                "seed {seed}: {message}\nreplay: HATRACK_SEED={seed} cargo test --workspace --test simulation no_invariant"
            ),
        }
    }
    let missed: Vec<&str> =
        Cause::ALL.iter().map(|cause| cause.as_str()).filter(|cause| !met.contains(*cause)).collect();
    assert!(seeds.end - seeds.start < DEFAULT_SEEDS || missed.is_empty(), "no seed met {missed:?}");
}

#[test]
fn equal_seeds_give_equal_histories() {
    let records = || {
        let mut simulation = Simulation::new(5, Rules::default());
        simulation.run();
        serde_json::to_string(&simulation.cluster.history).unwrap()
    };
    assert_eq!(records(), records());
}

/// Expects the violation of an invariant with a rule disabled.
fn violates(rules: Rules, expected: &str) {
    let found = (0..SEEDS_FOR_A_RULE).any(|seed| reasons(seed, rules).is_err_and(|message| message.contains(expected)));
    assert!(found, "none of {SEEDS_FOR_A_RULE} seeds finds `{expected}`");
}

#[test]
fn umwelts_are_needed() {
    violates(Rules::default().without_umwelts(), "outside its Umwelt");
}

macro_rules! each_rule_is_needed {
    ($($name:ident: $rule:ident, $message:literal;)*) => {
        mod each_rule_is_needed {
            $(#[test] fn $name() { super::violates(super::Rules::default().without(super::Rule::$rule), $message); })*

            #[test]
            fn every_rule_is_tested() {
                assert_eq!([$(super::Rule::$rule),*], super::Rule::ALL);
            }
        }
    };
}

each_rule_is_needed! {
    policy: Policy, "without a policy";
    hat_exists: HatExists, "without its hat";
    identity: Identity, "is not its service account";
    supervisor_cycle: SupervisorCycle, "supervises itself";
    verdict: Verdict, "while on probation";
    quorum: Quorum, "without a quorum";
    conflict: Conflict, "conflicting hats";
    max_bindings: MaxBindings, "too many live bindings";
    cooldown: Cooldown, "within the cooldown";
    new_hats: NewHats, "too many new hats";
    succession: Succession, "inherits a hat without succession";
    max_wearers: MaxWearers, "too many wearers";
    unschedulable: Unschedulable, "without a node";
    warmup: Warmup, "before the end of its warmup";
    term: Term, "past its term";
    exclusive: Exclusive, "device twice";
}
