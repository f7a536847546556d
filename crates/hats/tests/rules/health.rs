//! The conditions `Healthy` and `RequirementsValid`.

use hatrack_api::hat_binding::Phase;
use hatrack_hats::Uid;
use serde_json::json;

use crate::stage::{Stage, gpus, one_gpu};

/// A binding that runs on `gpu-1`.
fn running() -> (Stage, Uid) {
    let mut stage = Stage::new();
    stage.node("gpu-1", gpus(&["24Gi"]));
    stage.hat("trainer", one_gpu("1Gi"));
    let uid = stage.ask("trainer", "ada");
    stage.settle();
    stage.wear("gpu-1");
    assert_eq!(stage.settle(), [], "a hat that works costs no write");
    (stage, uid)
}

fn report(stage: &mut Stage, node: &str, uid: &str, state: &str, message: &str) {
    let worn = json!([{"binding": uid, "state": state, "since": stage.now.wall, "message": message}]);
    stage.change_node(node, |node| node.status.as_mut().unwrap().worn = serde_json::from_value(worn).unwrap());
}

/// Settles, and returns the condition as one line.
fn health(stage: &mut Stage, uid: &str) -> Option<String> {
    stage.settle();
    let found = stage.status(uid).conditions.into_iter().find(|condition| condition.type_ == "Healthy")?;
    Some(format!("{} {}: {}", found.status, found.reason, found.message))
}

#[test]
fn problem_of_the_node_is_in_the_binding_until_it_ends() {
    let (mut stage, uid) = running();
    for (state, message, expected) in [
        ("Failed", "a.service\u{1b}[2J\nfailed", Some(r"False Failed: a.service\u{1b}[2J failed (node gpu-1)")),
        ("Running", "Degraded: gpu-0 missing", Some("False Degraded: gpu-0 missing (node gpu-1)")),
        ("Starting", "waiting", Some("Unknown Starting: waiting (node gpu-1)")),
        ("Running", "", None),
    ] {
        report(&mut stage, "gpu-1", &uid, state, message);
        assert_eq!(health(&mut stage, &uid).as_deref(), expected);
        assert_eq!(stage.phase(&uid), Phase::Active);
    }
}

#[test]
fn new_message_alone_is_written_after_a_pause() {
    let (mut stage, uid) = running();
    for message in ["first", "second"] {
        report(&mut stage, "gpu-1", &uid, "Failed", message);
        assert_eq!(health(&mut stage, &uid).unwrap(), "False Failed: first (node gpu-1)");
    }
    stage.pass(61);
    stage.renew("gpu-1");
    assert_eq!(health(&mut stage, &uid).unwrap(), "False Failed: second (node gpu-1)");
}

#[test]
fn hat_on_a_silent_node_is_not_known_to_run() {
    let (mut stage, uid) = running();
    stage.pass(61);
    assert!(health(&mut stage, &uid).unwrap().starts_with("Unknown NodeSilent: "));
    stage.renew("gpu-1");
    assert_eq!(health(&mut stage, &uid), None);
}

#[test]
fn another_node_cannot_report_about_a_binding() {
    let (mut stage, uid) = running();
    stage.node("other", json!([]));
    report(&mut stage, "other", &uid, "Failed", "forged");
    assert_eq!(health(&mut stage, &uid), None);
}

#[test]
fn ended_binding_is_stopping_until_its_units_stop_or_its_node_is_gone() {
    for is_deleted in [false, true] {
        let (mut stage, uid) = running();
        report(&mut stage, "gpu-1", &uid, "Failed", "a.service failed");
        stage.settle();
        stage.judge(&uid, "boss", "Revoke");
        assert_eq!(health(&mut stage, &uid), None, "the failure is from before the end");
        report(&mut stage, "gpu-1", &uid, "Stopping", "waiting for b.service");
        assert_eq!(health(&mut stage, &uid).unwrap(), "False Stopping: waiting for b.service (node gpu-1)");
        if is_deleted {
            stage.world.forget_node("gpu-1");
        } else {
            stage.wear("gpu-1");
        }
        assert_eq!(health(&mut stage, &uid), None);
    }
}

#[test]
fn expression_that_does_not_compile_shows_on_the_hat_without_a_request() {
    let mut stage = Stage::new();
    for (selector, is_flawed) in [("vendor = 'nvidia'", true), ("device.attributes.vendor == 'nvidia'", false)] {
        let devices = json!([{"name": "gpu", "class": "gpu", "selectors": [selector]}]);
        stage.hat("typo", json!({"requirements": {"devices": devices}}));
        stage.settle();
        let conditions = &stage.world.hat("typo").unwrap().status.as_ref().unwrap().conditions;
        let found = conditions.iter().find(|condition| condition.type_ == "RequirementsValid");
        assert_eq!(found.is_some(), is_flawed, "{conditions:?}");
        assert!(found.is_none_or(|found| found.status == "False" && found.message.contains(selector)), "{found:?}");
    }
}
