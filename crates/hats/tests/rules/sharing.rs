//! Sweeps, turns, reservations and renewals on a rack that several people share.

use std::num::NonZeroUsize;

use hatrack_api::HatPolicy;
use hatrack_api::hat_binding::Phase::{Active, Expired, Pending, Warmup};
use hatrack_api::hat_policy::Sharing;
use hatrack_hats::throttles::{Rule, Rules};
use hatrack_hats::{Action, Uid, decide, decide_at_most, placement};
use serde_json::{Value, json};

use crate::stage::{Stage, gpus};

const HOUR: u64 = 3600;

/// Machines with four GPUs each, the shipped policy, and the hat `train` with a term of eight hours.
pub fn rack(machines: usize) -> Stage {
    let mut stage = Stage::without_policy();
    stage.policy(json!({}));
    for number in 1..=machines {
        stage.node(&format!("gpu-{number}"), gpus(&["24Gi"; 4]));
    }

    stage.hat("train", training(json!({})));
    stage
}

pub fn training(more: Value) -> Value {
    let mut spec =
        json!({"requirements": {"devices": [{"name": "gpu", "class": "gpu", "count": 8}]}, "termSeconds": 8 * HOUR});
    spec.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    spec
}

pub fn ask(stage: &mut Stage, wearer: &str, count: u32) -> Uid {
    ask_for(stage, "train", wearer, count, None)
}

fn ask_for(stage: &mut Stage, hat: &str, wearer: &str, count: u32, seconds: Option<u64>) -> Uid {
    stage.ask_with(hat, wearer, json!({"devices": [{"name": "gpu", "count": count}], "termSeconds": seconds}))
}

fn sweep(stage: &mut Stage, wearer: &str, runs: usize) -> Vec<Uid> {
    (0..runs).map(|_| ask(stage, wearer, 1)).collect()
}

/// Lets time pass, and decides until the machines have done what they were told.
pub fn after(stage: &mut Stage, seconds: u64) {
    stage.pass(seconds);
    let names: Vec<String> = stage.world.nodes().map(|(name, _)| name.to_owned()).collect();

    for _ in 0..3 {
        for name in &names {
            stage.renew(name);
            stage.wear(name);
        }
        stage.settle();
    }
}

fn worn(stage: &Stage, uids: &[Uid]) -> usize {
    uids.iter().filter(|uid| stage.world.binding(uid).is_some() && stage.phase(uid).is_worn()).count()
}

/// The node of a reservation, and the seconds until its start.
pub fn reservation(stage: &Stage, uid: &str) -> Option<(String, u64)> {
    let reservation = stage.status(uid).reservation?;

    Some((
        reservation.node_name,
        reservation.starts_by.0.duration_since(stage.now.wall).as_secs().try_into().unwrap_or(0),
    ))
}

#[test]
fn a_sweep_fills_an_idle_rack_and_its_wearer_still_gets_other_hats() {
    let mut stage = rack(5);
    stage.hat("observer", json!({}));
    let runs = sweep(&mut stage, "ann", 40);
    let other = stage.ask("observer", "ann");
    after(&mut stage, 0);

    assert_eq!((worn(&stage, &runs), stage.phase(&runs[0]), stage.phase(&other)), (20, Active, Warmup));

    stage.delete(&runs[0]);
    after(&mut stage, 240);
    assert_eq!(worn(&stage, &runs), 20, "an end starts no cooldown");
}

#[test]
fn authority_supervision_quorum_and_written_limits_still_hold_a_sweep() {
    let rules = json!({"rules": [{"verbs": ["get"], "resources": ["pods"]}]});
    let cases = [
        (json!({}), json!({"authority": rules}), 3),
        (json!({}), json!({"supervises": ["other"]}), 3),
        (json!({}), json!({"throttles": {"quorumGated": true}}), 0),
        (json!({}), json!({"throttles": {"maxDevicesPerWearer": 5}}), 5),
        (json!({"throttles": {"maxBindingsPerWearer": 7}}), json!({}), 7),
        (json!({"sharing": "Oldest"}), json!({}), 3),
    ];

    for (policy, hat, expected) in cases {
        let mut stage = rack(5);
        stage.policy(policy.clone());
        stage.hat("train", training(hat.clone()));
        let runs = sweep(&mut stage, "ann", 10);
        after(&mut stage, 0);

        assert_eq!(worn(&stage, &runs), expected, "{policy} {hat}");
        assert_eq!(stage.held(&runs[9]).unwrap().rule, Rule::MaxBindings, "{policy} {hat}");
    }
}

#[test]
fn a_new_cluster_shares_fairly_and_an_existing_one_keeps_its_order() {
    let mut stage = rack(1);
    stage.settle();
    assert_eq!(stage.world.policy().unwrap().status.as_ref().unwrap().sharing_by_default, Some(Sharing::Fair));

    let existing = |spec: Value| {
        let written = json!({"metadata": {"name": "default"}, "spec": spec, "status": {"activeHats": 0}});
        serde_json::from_value::<HatPolicy>(written).unwrap()
    };
    stage.world.observe_policy(existing(json!({})));
    let runs = sweep(&mut stage, "ann", 4);
    after(&mut stage, 0);
    assert_eq!((worn(&stage, &runs), stage.world.policy().unwrap().sharing()), (3, Sharing::Oldest));

    stage.world.observe_policy(existing(json!({"sharing": "Fair"})));
    after(&mut stage, 0);
    assert_eq!(worn(&stage, &runs), 4);
}

#[test]
fn a_colleague_gets_the_next_free_card_and_then_half_of_them() {
    let mut stage = rack(1);
    let anns = sweep(&mut stage, "ann", 20);
    after(&mut stage, 0);
    let bobs = sweep(&mut stage, "bob", 20);
    after(&mut stage, 60);

    stage.delete(&anns[0]);
    after(&mut stage, 60);
    assert_eq!((worn(&stage, &anns), worn(&stage, &bobs)), (3, 1));

    after(&mut stage, 9 * HOUR);
    assert_eq!((worn(&stage, &anns), worn(&stage, &bobs)), (2, 2));
}

#[test]
fn wearers_alternate_on_one_card_also_for_an_operator_that_has_just_started() {
    let mut stage = rack(0);
    stage.node("small", gpus(&["24Gi"]));
    let all = ["ann", "bob", "cyd"].map(|wearer| sweep(&mut stage, wearer, 3));

    let mut order = vec![];
    for _ in 0..6 {
        stage.world = stage.world.rebuilt();
        after(&mut stage, 8 * HOUR);
        order.extend(all.iter().position(|own| worn(&stage, own) == 1));
    }
    assert_eq!(order, [0, 1, 2, 0, 1, 2]);
}

#[test]
fn the_owner_of_a_service_gets_a_turn_after_eight_hours() {
    let mut stage = rack(1);
    stage.hat("serve", training(json!({"termSeconds": 0})));
    ask_for(&mut stage, "serve", "ann", 3, None);
    after(&mut stage, 0);

    for _ in 0..20 {
        ask_for(&mut stage, "train", "bob", 1, Some(HOUR));
    }
    let anns = ask(&mut stage, "ann", 1);
    after(&mut stage, 0);

    for _ in 0..7 {
        after(&mut stage, HOUR);
    }
    assert_eq!(stage.phase(&anns), Pending);

    after(&mut stage, HOUR);
    assert_eq!(stage.phase(&anns), Active);
}

#[test]
fn a_long_wait_does_not_put_a_wearer_with_many_cards_first() {
    let mut stage = rack(1);
    stage.hat("train", training(json!({"termSeconds": 24 * HOUR})));
    ask(&mut stage, "ann", 3);
    after(&mut stage, 0);
    ask_for(&mut stage, "train", "bob", 1, Some(9 * HOUR));
    after(&mut stage, 60);

    let next = [ask(&mut stage, "ann", 1), ask(&mut stage, "bob", 1)];
    after(&mut stage, 9 * HOUR);
    assert_eq!(next.map(|uid| stage.phase(&uid)), [Pending, Active]);
}

#[test]
fn a_sweep_of_wide_runs_gets_its_share_beside_one_of_small_runs() {
    let mut stage = rack(5);
    let mut rng = fastrand::Rng::with_seed(1);
    for _ in 0..150 {
        ask_for(&mut stage, "train", "ann", 1, Some(rng.u64(12..32) * HOUR / 4));
    }
    after(&mut stage, 0);

    let bobs: Vec<Uid> = (0..40).map(|_| ask_for(&mut stage, "train", "bob", 4, Some(2 * HOUR))).collect();
    for quarter in 0..64 {
        after(&mut stage, HOUR / 4);
        assert!(quarter < 40 || (2..=3).contains(&worn(&stage, &bobs)), "{} machines", worn(&stage, &bobs));
    }
}

#[test]
fn a_limited_plan_answers_in_the_order_of_turns() {
    let mut stage = rack(1);
    let anns = sweep(&mut stage, "ann", 4);
    let bobs = sweep(&mut stage, "bob", 1);

    for action in decide_at_most(&stage.world, stage.now, Rules::default(), NonZeroUsize::new(2).unwrap()).actions {
        stage.world.apply(&action, stage.now.steady);
    }
    assert_eq!((worn(&stage, &anns), worn(&stage, &bobs)), (1, 1));
}

/// A machine on which one card is free, two become free after two hours, and the last after five. A request for all four has been passed.
fn reserved_machine() -> (Stage, Uid, Uid) {
    let mut stage = rack(1);
    ask_for(&mut stage, "train", "ann", 2, Some(2 * HOUR));
    ask_for(&mut stage, "train", "ann", 1, Some(5 * HOUR));
    after(&mut stage, 0);

    let wide = ask(&mut stage, "bob", 4);
    after(&mut stage, 0);
    assert_eq!(reservation(&stage, &wide), None, "nobody has passed it yet");

    let long = ask(&mut stage, "cyd", 1);
    after(&mut stage, 0);
    (stage, wide, long)
}

#[test]
fn a_wide_request_starts_when_promised_and_short_work_fills_the_gap() {
    let (mut stage, wide, long) = reserved_machine();
    assert_eq!(reservation(&stage, &wide), Some(("gpu-1".to_owned(), 5 * HOUR)));
    assert_eq!(stage.held(&long).unwrap().message, "0/1 nodes: 1 is reserved for another request");

    let too_long = ask_for(&mut stage, "train", "dee", 1, Some(5 * HOUR + 1));
    let short = ask_for(&mut stage, "train", "dee", 1, Some(5 * HOUR));
    after(&mut stage, 0);
    assert_eq!([&too_long, &short].map(|uid| stage.phase(uid)), [Pending, Active]);

    after(&mut stage, 2 * HOUR);
    assert_eq!([&wide, &long].map(|uid| stage.phase(uid)), [Pending; 2]);

    after(&mut stage, 3 * HOUR);
    assert_eq!([&wide, &long, &short].map(|uid| stage.phase(uid)), [Active, Pending, Expired]);
    assert_eq!(reservation(&stage, &wide), None);
}

#[test]
fn a_reservation_moves_forward_and_ends_with_its_request() {
    let (mut stage, wide, long) = reserved_machine();
    stage.delete("uid-0002");
    after(&mut stage, 0);
    assert_eq!(reservation(&stage, &wide), Some(("gpu-1".to_owned(), 2 * HOUR)));

    stage.delete(&wide);
    after(&mut stage, 0);
    assert_eq!(stage.phase(&long), Active);
}

#[test]
fn a_reservation_is_withdrawn_when_it_cannot_be_kept() {
    let cordon = |stage: &mut Stage| stage.change_node("gpu-1", |node| node.spec.unschedulable = Some(true));
    let unplug = |stage: &mut Stage| {
        stage.change_node("gpu-1", |node| _ = node.status.as_mut().unwrap().devices.as_mut().unwrap().pop());
    };
    let gate = |stage: &mut Stage| stage.hat("train", training(json!({"throttles": {"quorumGated": true}})));
    let switch = |stage: &mut Stage| stage.policy(json!({"sharing": "Oldest"}));

    for change in [cordon, unplug, gate, switch] {
        let (mut stage, wide, _) = reserved_machine();
        change(&mut stage);
        after(&mut stage, 0);
        assert_eq!(reservation(&stage, &wide), None);
    }
}

#[test]
fn a_hat_that_does_not_stop_blocks_the_other_cards_for_five_minutes_only() {
    let (mut stage, wide, long) = reserved_machine();
    after(&mut stage, 2 * HOUR);

    stage.delete("uid-0002");
    for (seconds, phase) in [(0, Pending), (299, Pending), (1, Active)] {
        stage.pass(seconds);
        stage.renew("gpu-1");
        stage.settle();
        assert_eq!((stage.phase(&long), reservation(&stage, &wide).is_some()), (phase, phase == Pending));
    }
}

#[test]
fn requests_that_waiting_does_not_help_reserve_nothing() {
    let mut stage = rack(1);
    stage.hat("endless", training(json!({"termSeconds": 0})));
    stage.hat("gated", training(json!({"throttles": {"quorumGated": true}})));
    ask_for(&mut stage, "endless", "ann", 1, None);
    after(&mut stage, 0);

    let hopeless = [ask(&mut stage, "bob", 8), ask(&mut stage, "cyd", 4), ask_for(&mut stage, "gated", "dee", 3, None)];
    let small = ask(&mut stage, "eve", 1);
    after(&mut stage, 0);

    assert_eq!(stage.phase(&small), Active);
    assert_eq!(hopeless.each_ref().map(|uid| reservation(&stage, uid)), [None, None, None]);
    assert_eq!(stage.held(&hopeless[0]).unwrap().message, "0/1 nodes: 1 has 4 gpus (needs 8)");

    let never = hopeless.each_ref().map(|uid| placement::never(&stage.world, uid, stage.now));
    assert_eq!(never, [Some("the request needs 8 gpus, and the largest machine has 4".to_owned()), None, None]);
}

#[test]
fn others_take_the_cards_of_a_reserved_machine_that_the_request_does_not_need() {
    let mut stage = rack(0);
    stage.node("mixed", gpus(&["16Gi", "16Gi", "80Gi"]));
    let small_only = json!({"name": "gpu", "class": "gpu", "count": 2, "selectors": ["device.capacity.memory.compareTo(quantity('20Gi')) < 0"]});
    stage.hat("pair", training(json!({"requirements": {"devices": [small_only]}})));
    ask_for(&mut stage, "train", "ann", 1, Some(HOUR));
    after(&mut stage, 0);

    let pair = stage.ask("pair", "bob");
    let any = ask(&mut stage, "cyd", 1);
    after(&mut stage, 0);

    assert_eq!(reservation(&stage, &pair), Some(("mixed".to_owned(), HOUR)));
    assert_eq!(stage.status(&any).devices, ["gpu-2"]);
}

#[test]
fn no_admission_makes_a_rule_hold_the_request_with_the_reservation() {
    let cases = [
        (json!({"maxWearers": 1}), "wide", "dee", Rule::MaxWearers),
        (json!({"throttles": {"maxDevicesPerWearer": 4}}), "wide", "bob", Rule::MaxBindings),
        (json!({"throttles": {"cooldownSeconds": 60}}), "wide", "bob", Rule::Cooldown),
        (json!({"throttles": {"conflictsWith": ["train"]}}), "train", "bob", Rule::Conflict),
    ];

    for (limits, hat, wearer, rule) in cases {
        let mut stage = rack(1);
        stage.hat("wide", training(limits));
        ask(&mut stage, "ann", 1);
        after(&mut stage, 0);

        let wide = ask_for(&mut stage, "wide", "bob", 4, None);
        let short = ask_for(&mut stage, hat, wearer, 1, Some(HOUR));
        after(&mut stage, 0);
        assert_eq!(stage.held(&short).map(|held| held.rule), Some(rule));

        after(&mut stage, 8 * HOUR);
        assert_eq!(stage.phase(&wide), Active, "{rule:?}");
    }
}

/// Two services with two cards each, whose terms end after one hour and after an hour and a half.
fn services() -> (Stage, [Uid; 2]) {
    let mut stage = rack(1);
    stage.hat("serve", training(json!({"termSeconds": HOUR, "succession": {"policy": "Renew"}})));

    let first = ask_for(&mut stage, "serve", "ann", 2, None);
    after(&mut stage, 0);
    let second = ask_for(&mut stage, "serve", "bob", 2, None);
    after(&mut stage, HOUR / 2);
    (stage, [first, second])
}

#[test]
fn a_renewal_gives_way_to_another_hat() {
    let (mut stage, services) = services();
    let request = ask(&mut stage, "cyd", 1);

    after(&mut stage, HOUR / 2);
    after(&mut stage, HOUR / 2);
    assert_eq!([&services[0], &services[1], &request].map(|uid| stage.phase(uid)), [Expired, Active, Active]);

    let said = stage.swaps(&services[0]).pop().unwrap().spec.message.unwrap();
    assert!(said.ends_with("and was not renewed: it is the turn of another request"), "{said}");
}

#[test]
fn renewals_give_way_to_a_request_that_needs_the_cards_of_both() {
    let (mut stage, services) = services();
    let wide = ask(&mut stage, "cyd", 4);

    after(&mut stage, HOUR / 2);
    assert_eq!((stage.phase(&services[0]), reservation(&stage, &wide).unwrap().1), (Expired, HOUR / 2));

    after(&mut stage, HOUR / 2);
    assert_eq!((stage.phase(&services[1]), stage.phase(&wide)), (Expired, Active));
}

#[test]
fn a_service_keeps_its_card_beside_a_sweep_that_has_all_others() {
    for sweeper in ["ann", "bob"] {
        let mut stage = rack(1);
        stage.hat("train", training(json!({"termSeconds": 24 * HOUR})));
        stage.hat("serve", training(json!({"termSeconds": HOUR, "succession": {"policy": "Renew"}})));
        let service = ask_for(&mut stage, "serve", "ann", 1, None);
        sweep(&mut stage, sweeper, 10);

        for _ in 0..12 {
            after(&mut stage, HOUR);
        }
        assert_eq!(stage.records(&service).last().unwrap().1, "Renewed", "{sweeper}");
    }
}

#[test]
fn a_reservation_does_not_count_on_the_card_of_a_service_that_goes_first() {
    let mut stage = rack(2);
    stage.hat("serve", training(json!({"termSeconds": HOUR, "succession": {"policy": "Renew"}})));
    let service = ask_for(&mut stage, "serve", "sue", 1, None);
    after(&mut stage, 0);
    ask_for(&mut stage, "train", "ann", 2, Some(2 * HOUR));
    ask(&mut stage, "ann", 4);
    after(&mut stage, 0);

    let wide = ask(&mut stage, "ann", 4);
    let pair = ask(&mut stage, "ann", 2);
    ask(&mut stage, "ann", 1);
    after(&mut stage, 0);
    assert_eq!(reservation(&stage, &wide), Some(("gpu-2".to_owned(), 8 * HOUR)));
    assert_eq!(reservation(&stage, &pair), Some(("gpu-1".to_owned(), 2 * HOUR)));

    for _ in 0..9 {
        after(&mut stage, HOUR);
    }
    assert_eq!([&service, &wide, &pair].map(|uid| stage.phase(uid)), [Active; 3]);
}

#[test]
fn a_short_service_in_the_gap_does_not_let_a_sweep_take_the_card_of_another_service() {
    let mut stage = rack(1);
    stage.hat("serve", training(json!({"termSeconds": HOUR, "succession": {"policy": "Renew"}})));
    let service = ask_for(&mut stage, "serve", "sue", 1, None);
    ask_for(&mut stage, "train", "ann", 1, Some(3 * HOUR));
    after(&mut stage, 0);

    let wide = ask(&mut stage, "ann", 3);
    let single = ask(&mut stage, "ann", 1);
    after(&mut stage, 60);
    let short = ask_for(&mut stage, "serve", "tom", 1, None);
    after(&mut stage, 0);
    assert_eq!([&short, &single].map(|uid| stage.phase(uid)), [Active, Pending]);

    after(&mut stage, HOUR - 60);
    for _ in 0..2 {
        after(&mut stage, 60);
        after(&mut stage, HOUR - 60);
    }
    assert_eq!([&wide, &service].map(|uid| stage.phase(uid)), [Active, Active]);
}

#[test]
fn accelerators_are_shared_like_cards() {
    let mut stage = rack(0);
    let chip = |slot| json!({"name": format!("npu-{slot}"), "class": "accelerator", "health": {"state": "Ready", "reason": "DriverBound"}});
    stage.node("pi-1", (0..2).map(chip).collect());
    let devices = json!([{"name": "gpu", "class": "accelerator", "count": 2}]);
    stage.hat("train", training(json!({"requirements": {"devices": devices}})));
    ask_for(&mut stage, "train", "ann", 1, Some(HOUR));
    after(&mut stage, 0);

    let wide = ask(&mut stage, "bob", 2);
    let later = sweep(&mut stage, "ann", 5);
    after(&mut stage, 0);
    assert_eq!((reservation(&stage, &wide), worn(&stage, &later)), (Some(("pi-1".to_owned(), HOUR)), 0));

    after(&mut stage, HOUR);
    assert_eq!(stage.phase(&wide), Active);
}

#[test]
fn a_wide_request_gets_past_renewals_that_have_all_places_of_its_hat() {
    let (mut stage, _) = services();
    stage.hat("serve", training(json!({"termSeconds": HOUR, "succession": {"policy": "Renew"}, "maxWearers": 2})));
    let wide = ask_for(&mut stage, "serve", "cyd", 4, None);

    after(&mut stage, HOUR / 2);
    after(&mut stage, HOUR / 2);
    assert_eq!(stage.phase(&wide), Active);
}

#[test]
fn a_distant_reservation_does_not_leave_other_requests_without_one() {
    let mut stage = rack(2);
    stage.hat("month", training(json!({"termSeconds": 720 * HOUR})));
    ask_for(&mut stage, "month", "eve", 1, None);
    after(&mut stage, 0);

    let distant =
        stage.ask_with("train", "dan", json!({"devices": [{"name": "gpu", "count": 4}], "nodeName": "gpu-1"}));
    sweep(&mut stage, "ann", 4);
    after(&mut stage, 0);
    let wide = ask(&mut stage, "bob", 4);
    sweep(&mut stage, "ann", 4);
    after(&mut stage, 0);

    assert_eq!(reservation(&stage, &distant), Some(("gpu-1".to_owned(), 720 * HOUR)));
    assert_eq!(reservation(&stage, &wide), Some(("gpu-2".to_owned(), 8 * HOUR)));
}

#[test]
fn nothing_renews_on_a_cordoned_machine_or_with_a_term_of_its_own() {
    let (mut stage, services) = services();
    stage.change_node("gpu-1", |node| node.spec.unschedulable = Some(true));
    after(&mut stage, HOUR);
    assert_eq!(worn(&stage, &services), 0);

    stage.change_node("gpu-1", |node| node.spec.unschedulable = None);
    let brief = ask_for(&mut stage, "serve", "ann", 1, Some(60));
    let too_long = ask_for(&mut stage, "serve", "ann", 1, Some(HOUR + 1));
    after(&mut stage, 0);
    after(&mut stage, 60);

    assert_eq!(stage.phase(&brief), Expired);
    assert_eq!(
        stage.held(&too_long).unwrap().message,
        "the request is for 3601 s, and the hat serve grants at most 3600 s"
    );
}

#[test]
fn the_work_of_a_decision_grows_no_faster_than_a_sweep() {
    let questions = |runs: usize| {
        let mut stage = rack(5);
        sweep(&mut stage, "ann", runs);
        let plan = decide(&stage.world, stage.now);
        assert_eq!(plan.actions.iter().filter(|action| matches!(action, Action::Record(_))).count(), runs);
        plan.questions
    };

    assert!(questions(1000) <= 10 * questions(100));
}
