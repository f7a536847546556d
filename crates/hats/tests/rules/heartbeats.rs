//! Bindings with `spec.heartbeat`.

use std::time::Duration;

use hatrack_api::hat_binding::Phase;
use hatrack_hats::batches::batches;
use hatrack_hats::{Action, Uid, decide};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use serde_json::json;

use crate::stage::Stage;

fn ask(stage: &mut Stage, wearer: &str) -> Uid {
    let uid = stage.ask_with("only", wearer, json!({"heartbeat": {"graceSeconds": 120}}));
    stage.settle();
    uid
}

fn one_wearer() -> (Stage, Uid) {
    let mut stage = Stage::new();
    stage.hat("only", json!({"maxWearers": 1}));
    let uid = ask(&mut stage, "ann");
    (stage, uid)
}

fn beat(stage: &mut Stage, uid: &str) {
    let now = Time(stage.now.wall);
    stage.change(uid, |binding| binding.spec.heartbeat.as_mut().unwrap().at = Some(now));
}

fn exists_after(stage: &mut Stage, seconds: u64, uid: &str) -> bool {
    stage.pass(seconds);
    stage.settle();
    stage.world.binding(uid).is_some()
}

#[test]
fn silent_program_loses_its_hat_to_the_next() {
    let (mut stage, silent) = one_wearer();
    let next = stage.ask("only", "bob");
    assert!(exists_after(&mut stage, 119, &silent));
    beat(&mut stage, &silent);
    assert!(exists_after(&mut stage, 100, &silent));
    // Other writes are no sign of life.
    stage.cosign(&silent, "cy");
    stage.settle();
    assert_eq!(decide(&stage.world, stage.now).wake_at, Some(stage.now.after(Duration::from_secs(20))));

    stage.pass(20);
    let plan = batches(stage.settle());
    assert_eq!(plan[0], [[Action::Delete { binding: silent.clone() }]], "nothing is recorded before it has succeeded");
    assert!(stage.world.binding(&silent).is_none());
    let end = stage.swaps(&silent).pop().unwrap().spec;
    assert_eq!(end.reason.as_deref(), Some("Released"));
    assert_eq!(end.message.as_deref(), Some("the binding was deleted: its program was silent for 120 s"));
    assert_eq!(stage.phase(&next), Phase::Active);
    assert!(exists_after(&mut stage, 10_000, &next), "it has no heartbeat");
}

#[test]
fn waiting_and_ended_bindings_of_a_silent_program_go_too() {
    let (mut stage, revoked) = one_wearer();
    stage.judge(&revoked, "judge", "Revoke");
    stage.ask("only", "bob");
    let waiting = ask(&mut stage, "cy");
    assert_eq!((stage.phase(&revoked), stage.phase(&waiting)), (Phase::Revoked, Phase::Pending));
    assert!(!exists_after(&mut stage, 120, &waiting));
    assert!(stage.world.binding(&revoked).is_none());
    assert_eq!(stage.records(&waiting).pop().unwrap().1, "Withdrawn");
}

#[test]
fn outage_is_no_silence() {
    let (mut stage, uid) = one_wearer();
    stage.pass(600);
    stage.world.restart_heartbeats(stage.now.steady);
    assert!(exists_after(&mut stage, 119, &uid));
    assert!(!exists_after(&mut stage, 1, &uid));
}

#[test]
fn binding_whose_heartbeat_was_removed_stays() {
    let (mut stage, uid) = one_wearer();
    stage.change(&uid, |binding| binding.spec.heartbeat = None);
    assert!(exists_after(&mut stage, 600, &uid));
}
