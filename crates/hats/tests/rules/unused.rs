//! A hat that was never used starts no cooldown.

use hatrack_api::hat_binding::Phase;
use hatrack_hats::Uid;
use hatrack_hats::throttles::Rule;
use serde_json::json;

use crate::stage::Stage;

fn warming_up() -> (Stage, Uid) {
    let mut stage = Stage::new();
    make_hat(&mut stage);
    let uid = stage.ask("job", "ann");
    stage.settle();
    assert_eq!(stage.phase(&uid), Phase::Warmup);
    (stage, uid)
}

fn make_hat(stage: &mut Stage) {
    stage.hat("job", json!({"throttles": {"warmupSeconds": 100, "cooldownSeconds": 900}}));
}

/// Releases a binding and asks again. Returns the recorded reason, the rule that holds the new request, and that request.
fn release_and_ask(stage: &mut Stage, uid: &str) -> (String, Option<Rule>, Uid) {
    stage.delete(uid);
    stage.settle();
    make_hat(stage);
    let again = stage.ask("job", "ann");
    (stage.records(uid).pop().unwrap().1, stage.held_by(&again), again)
}

#[track_caller]
fn assert_unused(stage: &mut Stage, uid: &str) -> Uid {
    let (reason, held, again) = release_and_ask(stage, uid);
    assert_eq!((reason.as_str(), held), ("Withdrawn", None));
    again
}

#[track_caller]
fn assert_used(stage: &mut Stage, uid: &str) -> Uid {
    let (reason, held, again) = release_and_ask(stage, uid);
    assert_eq!((reason.as_str(), held), ("Released", Some(Rule::Cooldown)));
    again
}

/// The hat is deleted, so that its binding waits again.
fn lose_the_hat(stage: &mut Stage, uid: &str) {
    stage.world.forget_hat("job");
    stage.settle();
    assert_eq!(stage.phase(uid), Phase::Pending);
}

#[test]
fn release_in_the_warmup_starts_no_cooldown_and_earns_no_reputation() {
    let (mut stage, uid) = warming_up();
    stage.pass(99);
    assert_unused(&mut stage, &uid);
    assert_eq!(stage.world.tally("job").reputation(), None);
    assert_eq!(stage.world.stays("job")[0].to, Some(stage.now.wall), "the warmup is still attributed");
}

#[test]
fn release_after_the_warmup_starts_the_cooldown() {
    let (mut stage, uid) = warming_up();
    stage.pass(100);
    stage.settle();
    assert_used(&mut stage, &uid);
}

#[test]
fn second_warmup_in_a_row_starts_the_cooldown() {
    let (mut stage, first) = warming_up();
    let second = assert_unused(&mut stage, &first);
    stage.pass(99);
    let third = assert_used(&mut stage, &second);
    stage.pass(900);
    stage.settle();
    assert_eq!(stage.phase(&third), Phase::Warmup);
    assert_unused(&mut stage, &third);
}

#[test]
fn probation_in_the_warmup_is_not_escaped() {
    for is_restored in [false, true] {
        let (mut stage, uid) = warming_up();
        stage.judge(&uid, "boss", "Probation");
        stage.settle();
        if is_restored {
            stage.pass(1);
            stage.judge(&uid, "boss", "Restore");
            stage.settle();
            assert_eq!(stage.phase(&uid), Phase::Warmup);
        }

        let (reason, _, again) = release_and_ask(&mut stage, &uid);
        let obstacles: &[Rule] = if is_restored { &[Rule::Cooldown] } else { &[Rule::Verdict, Rule::Cooldown] };
        assert_eq!((reason.as_str(), &stage.obstacles(&again)[..]), ("Released", obstacles));
    }
}

#[test]
fn binding_that_waits_again_is_judged_by_its_records() {
    let (mut stage, uid) = warming_up();
    lose_the_hat(&mut stage, &uid);
    assert_unused(&mut stage, &uid);

    for is_record_lost in [false, true] {
        let (mut stage, uid) = warming_up();
        stage.pass(100);
        stage.settle();
        lose_the_hat(&mut stage, &uid);
        if is_record_lost {
            assert!(stage.world.forget_swap(&format!("{uid}-2")), "the end of the warmup");
        }
        assert_used(&mut stage, &uid);
    }
}
