//! Probation holds a wearer with a hat, whichever binding has the verdict.

use hatrack_api::hat_binding::Phase;
use hatrack_api::{HatPolicy, HatPolicySpec};
use hatrack_hats::throttles::Rule;
use hatrack_hats::{Action, Listed, Uid, World, decide, decide_endings, probation};
use serde_json::json;

use crate::stage::{Stage, spiffe};

/// bob wears `repair` by this binding.
fn worn() -> (Stage, Uid) {
    let mut stage = Stage::new();
    stage.hat("repair", json!({}));
    let first = stage.ask("repair", "bob");
    stage.settle();

    (stage, first)
}

fn copies(stage: &Stage) -> usize {
    stage.world.policy().unwrap().status.as_ref().unwrap().verdicts.len()
}

#[test]
fn it_holds_all_bindings_of_the_wearer_for_the_hat_and_no_others() {
    let (mut stage, first) = worn();
    stage.hat("other", json!({}));
    let others = [stage.ask("repair", "bob"), stage.ask("repair", "cy"), stage.ask("other", "bob")];
    stage.settle();

    stage.judge(&first, "ada", "Probation");
    let new = stage.ask("repair", "bob");
    assert_eq!(stage.held_by(&new), Some(Rule::Verdict));
    assert_eq!(others.each_ref().map(|uid| stage.phase(uid)), [Phase::Probation, Phase::Active, Phase::Active]);

    stage.pass(1);
    stage.judge(&new, "bob", "Restore");
    assert_eq!(stage.held_by(&new), Some(Rule::Verdict), "nobody restores themselves");

    stage.judge(&new, "ada", "Restore");
    stage.settle();
    assert_eq!([&first, &others[0], &new].map(|uid| stage.phase(uid)), [Phase::Active; 3]);
}

#[test]
fn it_outlasts_its_binding_its_records_and_its_hat() {
    let (mut stage, first) = worn();
    stage.judge(&first, "ada", "Probation");
    stage.delete(&first);
    stage.settle();

    stage.world.forget_hat("repair");
    stage.pass(400 * 86_400);
    stage.settle();
    assert_eq!((stage.world.bindings().count(), stage.world.swaps().count()), (0, 0));

    stage.hat("repair", json!({}));
    let new = stage.ask("repair", "bob");
    assert_eq!(stage.held_by(&new), Some(Rule::Verdict));

    stage.judge(&new, "ada", "Restore");
    assert_eq!((stage.held_by(&new), copies(&stage)), (None, 0));
}

#[test]
fn a_restore_outlasts_its_binding_while_that_of_the_probation_exists() {
    let (mut stage, first) = worn();
    stage.judge(&first, "ada", "Probation");
    let second = stage.ask("repair", "bob");
    stage.judge(&second, "cy", "Restore");
    assert_eq!(stage.held_by(&second), Some(Rule::Verdict), "within one second, the probation counts");

    stage.pass(1);
    stage.judge(&second, "cy", "Restore");
    stage.delete(&second);
    stage.settle();
    assert_eq!((stage.phase(&first), stage.world.binding(&second)), (Phase::Active, None));

    stage.delete(&first);
    stage.settle();
    assert_eq!(copies(&stage), 0);
}

#[test]
fn verdicts_for_later_outlast_their_binding() {
    let (mut stage, first) = worn();
    let verdicts = json!([
        {"by": spiffe("ada"), "action": "Probation", "at": "2026-01-01T12:01:00Z"},
        {"by": spiffe("ada"), "action": "Restore", "at": "2026-01-01T12:02:00Z"},
    ]);
    stage.change(&first, |binding| binding.spec.verdicts = serde_json::from_value(verdicts).unwrap());
    stage.delete(&first);
    let new = stage.ask("repair", "bob");

    for phase in [Phase::Active, Phase::Probation, Phase::Active] {
        stage.settle();
        assert_eq!(stage.phase(&new), phase);
        stage.pass(60);
    }
}

#[test]
fn a_binding_stays_until_its_verdict_is_copied() {
    let (mut stage, first) = worn();
    stage.judge(&first, "ada", "Probation");
    stage.delete(&first);

    let is_removal = |action: &Action| matches!(action, Action::Unfinalize { .. });
    for action in decide(&stage.world, stage.now).actions {
        if !is_removal(&action) && !matches!(action, Action::SetPolicyStatus { .. }) {
            stage.world.apply(&action, stage.now.steady);
        }
    }
    assert!(probation::depends_on(&stage.world, &first, stage.now.wall));

    let listed = Listed { bindings: true, ..Listed::default() };
    assert!(!decide_endings(&stage.world, stage.now, listed).actions.iter().any(is_removal));
    assert!(stage.settle().iter().any(is_removal));
}

#[test]
fn a_verdict_for_which_the_policy_has_no_room_stays_in_its_binding() {
    let (mut stage, first) = worn();
    let others: Vec<Uid> = (0..256).map(|number| stage.ask("repair", &format!("w{number}"))).collect();
    for uid in &others {
        stage.judge(uid, "ada", "Probation");
    }
    stage.settle();

    stage.judge(&first, "ada", "Probation");
    stage.delete(&first);
    stage.settle();
    assert_eq!((copies(&stage), stage.phase(&first)), (256, Phase::Released));

    stage.judge(&others[0], "ada", "Restore");
    let new = stage.ask("repair", "bob");
    assert_eq!((stage.held_by(&new), stage.world.binding(&first)), (Some(Rule::Verdict), None));
}

#[test]
fn a_deletion_does_not_forestall_a_revocation_and_its_cooldown() {
    let mut stage = Stage::new();
    stage.hat("repair", json!({"throttles": {"warmupSeconds": 60, "cooldownSeconds": 60}}));
    let first = stage.ask("repair", "bob");
    stage.settle();

    stage.judge(&first, "ada", "Revoke");
    stage.delete(&first);
    let new = stage.ask("repair", "bob");

    assert_eq!(stage.held_by(&new), Some(Rule::Cooldown));
    assert_eq!(stage.world.tally("repair").revoked, 1);
}

#[test]
fn it_passes_to_a_policy_that_replaces_the_old_one() {
    let (mut stage, first) = worn();
    stage.judge(&first, "ada", "Probation");
    stage.delete(&first);
    stage.settle();

    stage.world.forget_policy();
    stage.settle();
    stage.world.observe_policy(HatPolicy::new("default", HatPolicySpec::default()));
    let new = stage.ask("repair", "bob");

    assert_eq!((stage.held_by(&new), copies(&stage)), (Some(Rule::Verdict), 1));
}

#[test]
fn it_survives_a_restart_of_the_operator_while_there_is_no_policy() {
    for (verdicts, held_by) in [(&["Probation"][..], Some(Rule::Verdict)), (&["Probation", "Restore"], None)] {
        let (mut stage, first) = worn();
        for verdict in verdicts {
            stage.pass(1);
            stage.judge(&first, "ada", verdict);
            stage.settle();
        }
        stage.delete(&first);
        stage.settle();

        let hat = stage.world.hat("repair").unwrap().clone();
        stage.world = World::default();
        stage.world.observe_hat(hat);
        stage.settle();
        stage.world.observe_policy(HatPolicy::new("default", HatPolicySpec::default()));
        let new = stage.ask("repair", "bob");

        assert_eq!(stage.held_by(&new), held_by);
    }
}

#[test]
fn a_restore_for_later_wakes_the_operator_although_no_binding_is_left() {
    let (mut stage, first) = worn();
    let verdicts = json!([
        {"by": spiffe("ada"), "action": "Probation", "at": "2026-01-01T12:00:00Z"},
        {"by": spiffe("ada"), "action": "Restore", "at": "2026-01-01T12:01:00Z"},
    ]);
    stage.change(&first, |binding| binding.spec.verdicts = serde_json::from_value(verdicts).unwrap());
    stage.delete(&first);
    stage.settle();

    let wake_at = decide(&stage.world, stage.now).wake_at;
    stage.pass(60);
    assert_eq!(wake_at, Some(stage.now));

    stage.settle();
    assert_eq!((copies(&stage), decide(&stage.world, stage.now).wake_at), (0, None));
}
