//! The rules between a request and its placement.

use hatrack_api::hat_binding::Phase;
use hatrack_api::hat_swap::SwapEvent;
use hatrack_hats::Uid;
use hatrack_hats::throttles::{Rule, identity_of};
use serde_json::json;

use crate::stage::{Stage, spiffe};

#[test]
fn request_without_policy_or_hat_is_held() {
    let mut stage = Stage::without_policy();
    stage.hat("observer", json!({}));
    let uid = stage.ask("observer", "ann");
    assert_eq!(stage.held_by(&uid), Some(Rule::Policy));
    stage.policy(json!({"throttles": {"warmupSeconds": 0}}));
    let unknown = stage.ask("nothing", "ann");
    assert_eq!(stage.held_by(&unknown), Some(Rule::HatExists));
    assert_eq!(stage.phase(&uid), Phase::Active);
    stage.hat("nothing", json!({}));
    stage.settle();
    assert_eq!(stage.phase(&unknown), Phase::Active);
}

#[test]
fn cooldown_counts_from_the_wearers_last_swap_off_of_the_hat() {
    let mut stage = Stage::new();
    stage.hat("executor", json!({"throttles": {"cooldownSeconds": 900}}));
    stage.hat("observer", json!({}));
    let first = stage.ask("executor", "ann");
    stage.settle();
    stage.delete(&first);
    stage.settle();
    let (again, other_hat, other_wearer) =
        (stage.ask("executor", "ann"), stage.ask("observer", "ann"), stage.ask("executor", "bob"));
    assert_eq!(stage.held_by(&again), Some(Rule::Cooldown));
    assert_eq!(stage.phase(&other_hat), Phase::Active);
    assert_eq!(stage.phase(&other_wearer), Phase::Active);
    // The hat's value applies, not the policy's.
    stage.pass(899);
    assert_eq!(stage.held_by(&again), Some(Rule::Cooldown));
    stage.pass(1);
    assert_eq!(stage.held_by(&again), None);
    assert_eq!(stage.phase(&again), Phase::Active);
}

/// bob asks for a binding every 40 s, and releases each just before its term of 60 s ends. Returns the second and the third.
fn overlap(stage: &mut Stage, mut spec: serde_json::Value) -> [Uid; 2] {
    spec["termSeconds"] = json!(60);
    stage.hat("repair", spec);
    let first = stage.ask("repair", "bob");
    stage.settle();

    stage.pass(40);
    let second = stage.ask("repair", "bob");
    assert_eq!(stage.held_by(&second), None, "runs may overlap");

    stage.pass(19);
    stage.delete(&first);
    stage.settle();

    stage.pass(21);
    [second, stage.ask("repair", "bob")]
}

#[test]
fn overlapping_bindings_do_not_bridge_the_cooldown() {
    let mut stage = Stage::new();
    let [second, third] = overlap(&mut stage, json!({"throttles": {"cooldownSeconds": 10}}));
    let other = stage.ask("repair", "cy");

    assert_eq!((stage.held_by(&third), stage.phase(&second)), (Some(Rule::Cooldown), Phase::Active));
    assert_eq!(stage.phase(&other), Phase::Active);

    stage.pass(20);
    assert_eq!((stage.held_by(&third), stage.phase(&second)), (Some(Rule::Cooldown), Phase::Expired));

    stage.pass(10);
    let fourth = stage.ask("repair", "bob");
    assert_eq!([stage.held_by(&third), stage.held_by(&fourth)], [None, None], "the pause counts");
}

#[test]
fn bindings_may_overlap_for_ever_without_a_cooldown_or_with_renewal() {
    let renewed = json!({"throttles": {"cooldownSeconds": 10}, "succession": {"policy": "Renew"}});

    for spec in [json!({"throttles": {"cooldownSeconds": 0}}), renewed] {
        let mut stage = Stage::new();
        let [_, third] = overlap(&mut stage, spec);

        assert_eq!(stage.held_by(&third), None);
    }
}

#[test]
fn cooldown_defaults_to_the_policy() {
    let mut stage = Stage::new();
    stage.policy(json!({"throttles": {"cooldownSeconds": 10, "warmupSeconds": 0}}));
    stage.hat("executor", json!({}));
    let first = stage.ask("executor", "ann");
    stage.settle();
    stage.delete(&first);
    stage.settle();
    let again = stage.ask("executor", "ann");
    assert_eq!(stage.held_by(&again), Some(Rule::Cooldown));
    stage.pass(10);
    assert_eq!(stage.held_by(&again), None);
}

#[test]
fn withdrawn_request_starts_no_cooldown() {
    let mut stage = Stage::new();
    stage.policy(json!({"throttles": {"cooldownSeconds": 900, "warmupSeconds": 0}}));
    stage.hat("gated", json!({"throttles": {"quorumGated": true, "quorumSize": 1}}));
    let first = stage.ask("gated", "ann");
    stage.settle();
    stage.delete(&first);
    stage.settle();
    assert_eq!(stage.records(&first).last().unwrap(), &(SwapEvent::SwapOff, "Withdrawn".to_owned()));
    let again = stage.ask("gated", "ann");
    stage.cosign(&again, "bob");
    assert_eq!(stage.held_by(&again), None);
}

#[test]
fn max_bindings_counts_live_bindings_with_or_without_status() {
    let mut stage = Stage::new();
    stage.policy(json!({"throttles": {"warmupSeconds": 0, "maxBindingsPerWearer": 2}}));
    stage.hat("observer", json!({}));
    stage.hat("gated", json!({"throttles": {"quorumGated": true}}));
    // None of the three has a status yet.
    let (first, second, third) =
        (stage.ask("observer", "ann"), stage.ask("gated", "ann"), stage.ask("observer", "ann"));
    let other = stage.ask("observer", "bob");
    assert_eq!(stage.held_by(&third), Some(Rule::MaxBindings));
    assert_eq!(stage.held(&second).unwrap().rule, Rule::Quorum);
    assert_eq!((stage.phase(&first), stage.phase(&other)), (Phase::Active, Phase::Active));
    stage.delete(&second);
    stage.settle();
    assert_eq!(stage.phase(&third), Phase::Active);
}

#[test]
fn conflicts_hold_in_both_directions() {
    for (first, second) in [("designer", "executor"), ("executor", "designer")] {
        let mut stage = Stage::new();
        stage.hat("designer", json!({"throttles": {"conflictsWith": ["executor"]}}));
        stage.hat("executor", json!({}));
        let (worn, other) = (stage.ask(first, "ann"), stage.ask(first, "bob"));
        let held = stage.ask(second, "ann");
        assert_eq!(stage.held_by(&held), Some(Rule::Conflict), "{first} then {second}");
        assert_eq!(stage.phase(&other), Phase::Active);
        stage.delete(&worn);
        assert_eq!(stage.held_by(&held), None, "{first} then {second}");
    }
}

#[test]
fn first_of_two_conflicting_requests_is_admitted() {
    let mut stage = Stage::new();
    stage.hat("a", json!({"throttles": {"conflictsWith": ["b"]}}));
    stage.hat("b", json!({}));
    let (first, second) = (stage.ask("a", "ann"), stage.ask("b", "ann"));
    stage.settle();
    assert_eq!((stage.phase(&first), stage.phase(&second)), (Phase::Active, Phase::Pending));
}

#[test]
fn quorum_counts_distinct_identities_except_the_wearer() {
    let gated = json!({"throttles": {"quorumGated": true, "quorumSize": 2}});
    for (signers, admitted) in [
        (vec![], false),
        (vec!["bob"], false),
        (vec!["bob", "bob"], false),
        (vec!["ann", "bob"], false),
        (vec!["bob", "cem"], true),
        (vec!["ann", "bob", "cem", "cem"], true),
    ] {
        let mut stage = Stage::new();
        stage.hat("designer", gated.clone());
        let uid = stage.ask("designer", "ann");
        for signer in &signers {
            stage.cosign(&uid, signer);
        }
        let held = stage.held_by(&uid);
        assert_eq!(held, (!admitted).then_some(Rule::Quorum), "{signers:?}");
        let expected = if admitted { SwapEvent::QuorumGrant } else { SwapEvent::Throttled };
        assert_eq!(stage.records(&uid).first().unwrap().0, expected, "{signers:?}");
    }
}

#[test]
fn quorum_size_defaults_to_the_policy() {
    let mut stage = Stage::new();
    stage.policy(json!({"throttles": {"warmupSeconds": 0, "quorumDefaultSize": 1}}));
    stage.hat("designer", json!({"throttles": {"quorumGated": true}}));
    let uid = stage.ask("designer", "ann");
    assert_eq!(stage.held_by(&uid), Some(Rule::Quorum));
    stage.cosign(&uid, "bob");
    assert_eq!(stage.held_by(&uid), None);
    stage.policy(json!({"throttles": {"warmupSeconds": 0, "quorumDefaultSize": 2}}));
    let more = stage.ask("designer", "dan");
    stage.cosign(&more, "bob");
    assert_eq!(stage.held_by(&more), Some(Rule::Quorum));
}

#[test]
fn quorum_lost_during_the_warmup_delays_activation() {
    let mut stage = Stage::new();
    let gated = |size: u32| json!({"throttles": {"quorumGated": true, "quorumSize": size, "warmupSeconds": 60}});
    stage.hat("designer", gated(1));
    let uid = stage.ask("designer", "ann");
    stage.cosign(&uid, "bob");
    stage.settle();
    stage.hat("designer", gated(2));
    stage.pass(60);
    stage.settle();
    assert_eq!(stage.phase(&uid), Phase::Warmup);
    stage.cosign(&uid, "cem");
    stage.settle();
    assert_eq!(stage.phase(&uid), Phase::Active);
}

#[test]
fn binding_becomes_active_when_its_warmup_ends() {
    for (policy, hat, seconds) in [(600, None, 600), (600, Some(60), 60), (0, Some(60), 60), (600, Some(0), 0)] {
        let mut stage = Stage::new();
        stage.policy(json!({"throttles": {"warmupSeconds": policy}}));
        stage.hat("executor", hat.map_or(json!({}), |seconds| json!({"throttles": {"warmupSeconds": seconds}})));
        let uid = stage.ask("executor", "ann");
        stage.settle();
        if seconds > 0 {
            assert_eq!(stage.phase(&uid), Phase::Warmup);
            stage.pass(seconds - 1);
            stage.settle();
            assert_eq!(stage.phase(&uid), Phase::Warmup);
            stage.pass(1);
            stage.settle();
            assert_eq!(stage.records(&uid).last().unwrap().0, SwapEvent::WarmupEnd);
        } else {
            assert_eq!(stage.records(&uid), [(SwapEvent::SwapOn, "Admitted".to_owned())]);
        }
        assert_eq!(stage.phase(&uid), Phase::Active);
    }
}

/// A stage with `maxNewHatsPerDay: 2`, and a function that creates a hat and a request for it.
fn two_a_day() -> (Stage, impl Fn(&mut Stage, &str) -> String) {
    let mut stage = Stage::new();
    stage.policy(json!({"throttles": {"cooldownSeconds": 0, "warmupSeconds": 0, "maxNewHatsPerDay": 2}}));
    let ask_for_new = |stage: &mut Stage, hat: &str| {
        stage.hat(hat, json!({}));
        let uid = stage.ask(hat, "ann");
        stage.settle();
        uid
    };
    (stage, ask_for_new)
}

#[test]
fn new_hat_over_the_daily_limit_waits() {
    let (mut stage, ask_for_new) = two_a_day();
    let first = ask_for_new(&mut stage, "a");
    stage.pass(3600);
    let (second, third) = (ask_for_new(&mut stage, "b"), ask_for_new(&mut stage, "c"));
    assert_eq!((stage.phase(&first), stage.phase(&second)), (Phase::Active, Phase::Active));
    let held = stage.held(&third).unwrap();
    assert_eq!(held.rule, Rule::NewHats);
    assert!(held.message.contains("maxNewHatsPerDay"), "{}", held.message);
    assert_eq!(held.until, Some("2026-01-02T12:00:00Z".parse().unwrap()), "when the first hat is a day old");
    stage.pass(23 * 3600 - 1);
    assert_eq!(stage.held_by(&third), Some(Rule::NewHats));
    stage.pass(1);
    assert_eq!(stage.held_by(&third), None);
    assert_eq!(stage.phase(&third), Phase::Active);
}

#[test]
fn wearing_an_existing_hat_often_is_allowed() {
    let (mut stage, ask_for_new) = two_a_day();
    let mut uid = ask_for_new(&mut stage, "observer");
    for _ in 0..10 {
        assert_eq!(stage.phase(&uid), Phase::Active);
        stage.delete(&uid);
        stage.settle();
        uid = stage.ask("observer", "ann");
        stage.settle();
    }
}

#[test]
fn deleted_new_hat_still_counts_towards_the_limit() {
    let (mut stage, ask_for_new) = two_a_day();
    for hat in ["a", "b"] {
        let uid = ask_for_new(&mut stage, hat);
        stage.delete(&uid);
        stage.settle();
        stage.world.forget_hat(hat);
        stage.pass(60);
    }
    let third = ask_for_new(&mut stage, "c");
    assert_eq!(stage.held_by(&third), Some(Rule::NewHats));
    // `a` is a day old by then. The deleted `c` never counted, so `d` gets the place.
    stage.world.forget_hat("c");
    stage.pass(24 * 3600 - 120);
    let fourth = ask_for_new(&mut stage, "d");
    assert_eq!(stage.held_by(&fourth), None);
}

#[test]
fn changed_limit_applies_to_hats_that_do_not_count_yet() {
    let (mut stage, ask_for_new) = two_a_day();
    let limit =
        |most: u32| json!({"throttles": {"warmupSeconds": 0, "maxBindingsPerWearer": 100, "maxNewHatsPerDay": most}});
    let (_, third) = (ask_for_new(&mut stage, "a"), {
        ask_for_new(&mut stage, "b");
        ask_for_new(&mut stage, "c")
    });
    assert_eq!(stage.held_by(&third), Some(Rule::NewHats));
    stage.policy(limit(3));
    assert_eq!(stage.held_by(&third), None);
    stage.policy(limit(0));
    let (again, new) = (stage.ask("a", "bob"), ask_for_new(&mut stage, "d"));
    assert_eq!(stage.held_by(&again), None);
    assert_eq!(stage.held(&new).unwrap().until, Some("2026-01-02T12:00:00Z".parse().unwrap()));
    stage.pass(24 * 3600);
    assert_eq!(stage.held_by(&new), None, "a hat that is a day old is not new");
}

#[test]
fn obstacles_lists_every_rule_in_order() {
    let mut stage = Stage::new();
    stage.hat("executor", json!({}));
    stage.hat(
        "designer",
        json!({"throttles": {"quorumGated": true, "conflictsWith": ["executor"]},
        "requirements": {"node": ["true"]}}),
    );
    let worn = stage.ask("executor", "ann");
    let uid = stage.ask("designer", "ann");
    assert_eq!(stage.held_by(&uid), Some(Rule::Conflict));
    assert_eq!(stage.obstacles(&uid), [Rule::Conflict, Rule::Quorum, Rule::Unschedulable]);
    assert_eq!(stage.obstacles(&worn), [], "it is not Pending");
    stage.delete(&worn);
    stage.settle();
    assert_eq!(stage.obstacles(&uid), [Rule::Quorum, Rule::Unschedulable]);
    let unknown = stage.ask("nothing", "ann");
    assert_eq!(stage.obstacles(&unknown), [Rule::HatExists]);
}

#[test]
fn hat_in_a_supervision_cycle_is_held() {
    let mut stage = Stage::new();
    stage.hat("a", json!({"supervises": ["b"]}));
    stage.hat("b", json!({"supervises": ["c"]}));
    stage.hat("c", json!({"supervises": ["a"]}));
    stage.hat("above", json!({"supervises": ["a"]}));
    let on: Vec<_> = ["a", "b", "c"].iter().map(|hat| stage.ask(hat, hat)).collect();
    let above = stage.ask("above", "boss");
    for uid in &on {
        assert_eq!(stage.held_by(uid), Some(Rule::SupervisorCycle));
    }
    assert_eq!(stage.phase(&above), Phase::Active);
    stage.hat("c", json!({}));
    stage.settle();
    for uid in &on {
        assert_eq!(stage.phase(uid), Phase::Active);
    }
}

#[test]
fn hat_that_supervises_unknown_hats_is_admitted() {
    let mut stage = Stage::new();
    stage.hat("boss", json!({"supervises": ["later", "known", "never"]}));
    stage.hat("known", json!({}));
    let uid = stage.ask("boss", "ann");
    assert_eq!(stage.held_by(&uid), None);
    let said = |stage: &Stage| {
        let status = stage.world.hat("boss").unwrap().status.clone().unwrap();
        let valid = status.conditions.into_iter().find(|found| found.type_ == "GraphValid").unwrap();
        (valid.status, valid.message)
    };
    assert_eq!(said(&stage), ("True".to_owned(), "there is no hat later or never, which it supervises".to_owned()));
    stage.hat("later", json!({"supervises": ["boss"]}));
    stage.settle();
    assert_eq!(said(&stage).0, "False", "a cycle takes precedence over a missing hat");
}

#[test]
fn foreign_spiffe_id_is_held() {
    for (domain, name, admitted) in [(None, "ann", true), (None, "bob", false), (Some("other.org"), "ann", false)] {
        let mut stage = Stage::new();
        stage.policy(json!({"throttles": {"warmupSeconds": 0}, "trustDomain": domain}));
        stage.hat("observer", json!({}));
        for account in [json!({"name": name, "namespace": "default"}), json!({"name": name})] {
            let wearer = json!({"spiffeID": spiffe("ann"), "serviceAccountRef": account});
            let uid = stage.ask_with("observer", "ann", json!({"wearer": wearer}));
            assert_eq!(stage.held_by(&uid), (!admitted).then_some(Rule::Identity), "{domain:?} {name}");
            let message = stage.held(&uid).map(|held| held.message).unwrap_or_default();
            assert_eq!(message.contains("set trustDomain in HatPolicy default"), domain.is_some(), "{message}");
        }
    }
}

#[test]
fn users_get_their_identities_from_the_policy() {
    let policy = serde_json::from_value(json!({"trustDomain": "example.org",
        "identities": [{"user": "ann@example.org", "spiffeID": "spiffe://example.org/people/ann"}]}))
    .unwrap();
    for (user, expected) in [
        ("system:serviceaccount:jobs:runner", Some("spiffe://example.org/ns/jobs/sa/runner")),
        ("ann@example.org", Some("spiffe://example.org/people/ann")),
        ("bob@example.org", None),
        ("system:serviceaccount:jobs", None),
    ] {
        assert_eq!(identity_of(&policy, user).as_deref(), expected, "{user}");
    }
}

#[test]
fn max_wearers_limits_wearers_and_is_unlimited_if_absent() {
    for (limit, worn) in [(Some(1), 1), (Some(2), 2), (None, 3)] {
        let mut stage = Stage::new();
        stage.hat("one", json!({"maxWearers": limit}));
        let all: Vec<_> = ["ann", "bob", "cem"].iter().map(|wearer| stage.ask("one", wearer)).collect();
        stage.settle();
        let on = all.iter().filter(|uid| stage.phase(uid) == Phase::Active).count();
        assert_eq!(on, worn, "{limit:?}");
    }
}

#[test]
fn hold_is_recorded_once_per_rule_and_its_message_changes_once_a_minute() {
    let mut stage = Stage::new();
    stage.hat("designer", json!({"throttles": {"quorumGated": true, "quorumSize": 3}}));
    let uid = stage.ask("designer", "ann");
    stage.settle();
    let message =
        |stage: &Stage| stage.status(&uid).conditions.iter().find(|c| c.type_ == "Admitted").unwrap().message.clone();
    let first = message(&stage);
    stage.cosign(&uid, "bob");
    assert_eq!(stage.settle(), vec![], "the message is less than a minute old");
    assert_eq!(message(&stage), first);
    stage.pass(60);
    stage.settle();
    assert_ne!(message(&stage), first);
    let throttled =
        |stage: &Stage| stage.records(&uid).iter().filter(|(event, _)| *event == SwapEvent::Throttled).count();
    assert_eq!(throttled(&stage), 1);
    stage.hat("designer", json!({"supervises": ["designer"], "throttles": {"quorumGated": true}}));
    stage.settle();
    assert_eq!(throttled(&stage), 2);
}

#[test]
fn bootstrap_exempts_one_binding_until_the_first_quorum() {
    let mut stage = Stage::new();
    stage.policy(json!({"throttles": {"cooldownSeconds": 0, "warmupSeconds": 0}, "bootstrap": {"hat": "designer", "wearer": spiffe("eve")}}));
    stage.hat("designer", json!({"throttles": {"quorumGated": true, "quorumSize": 1}}));
    let (other, first) = (stage.ask("designer", "adam"), stage.ask("designer", "eve"));
    assert_eq!(stage.held_by(&other), Some(Rule::Quorum));
    assert_eq!(
        stage.records(&first),
        [(SwapEvent::QuorumGrant, "Bootstrap".to_owned()), (SwapEvent::SwapOn, "Admitted".to_owned())]
    );
    let second = stage.ask("designer", "eve");
    assert_eq!(stage.held_by(&second), Some(Rule::Quorum), "only one binding is exempt");
    stage.cosign(&other, "eve");
    stage.settle();
    assert_eq!(stage.phase(&other), Phase::Active);
    assert_eq!(stage.phase(&first), Phase::Expired);
    assert_eq!(stage.records(&first).last().unwrap(), &(SwapEvent::SwapOff, "BootstrapEnded".to_owned()));
    stage.delete(&other);
    stage.settle();
    assert_eq!(stage.held_by(&second), Some(Rule::Quorum), "the exemption is over for good");
}

#[test]
fn recreated_hat_has_no_second_bootstrap() {
    let mut stage = Stage::new();
    stage.policy(json!({"throttles": {"cooldownSeconds": 0, "warmupSeconds": 0}, "bootstrap": {"hat": "designer", "wearer": spiffe("eve")}}));
    let gated = json!({"throttles": {"quorumGated": true, "quorumSize": 1}});
    stage.hat("designer", gated.clone());
    let other = stage.ask("designer", "adam");
    stage.cosign(&other, "eve");
    stage.settle();
    assert_eq!(stage.phase(&other), Phase::Active);
    stage.delete(&other);
    stage.settle();
    stage.world.forget_hat("designer");
    stage.settle();
    stage.hat("designer", gated);
    let again = stage.ask("designer", "eve");
    assert_eq!(stage.held_by(&again), Some(Rule::Quorum));
}

#[test]
fn bootstrapped_wearer_with_a_quorum_stays() {
    let mut stage = Stage::new();
    stage.policy(json!({"throttles": {"warmupSeconds": 0}, "bootstrap": {"hat": "designer", "wearer": spiffe("eve")}}));
    stage.hat("designer", json!({"throttles": {"quorumGated": true, "quorumSize": 1}}));
    let uid = stage.ask("designer", "eve");
    stage.settle();
    stage.cosign(&uid, "adam");
    stage.settle();
    assert_eq!(stage.phase(&uid), Phase::Active);
    assert_eq!(stage.records(&uid).last().unwrap(), &(SwapEvent::QuorumGrant, "Quorum".to_owned()));
}
