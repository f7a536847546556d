//! Requests with `spec.nodeName`.

use hatrack_api::hat_binding::Phase;
use hatrack_hats::Uid;
use hatrack_hats::placement::per_node;
use serde_json::json;

use crate::stage::{Stage, gpus, one_gpu};

/// Without a name, `a` is chosen.
fn two_nodes() -> Stage {
    let mut stage = Stage::new();
    stage.node("a", gpus(&["24Gi"]));
    stage.node("b", gpus(&["80Gi"]));
    stage.hat("gpu", one_gpu("1Gi"));
    stage
}

fn ask_on(stage: &mut Stage, wearer: &str, node: &str) -> Uid {
    let uid = stage.ask_with("gpu", wearer, json!({"nodeName": node}));
    stage.settle();
    uid
}

#[test]
fn request_waits_for_its_node_and_holds_up_no_other() {
    let mut stage = two_nodes();
    let first = ask_on(&mut stage, "ann", "b");
    assert_eq!(stage.status(&first).node_name.as_deref(), Some("b"));
    let second = ask_on(&mut stage, "bob", "b");
    assert_eq!(stage.held(&second).unwrap().message, "node b, which the request names, has every gpu in use");
    let checked: Vec<_> = per_node(&stage.world, &second, stage.now).unwrap().into_iter().map(|fit| fit.0).collect();
    assert_eq!(checked, ["b"]);

    let later = stage.ask("gpu", "cy");
    stage.settle();
    assert_eq!(stage.status(&later).node_name.as_deref(), Some("a"));

    stage.delete(&first);
    for _ in 0..2 {
        stage.settle();
        stage.wear("b");
    }
    stage.settle();
    assert_eq!(stage.status(&second).node_name.as_deref(), Some("b"));
}

#[test]
fn message_says_why_the_named_node_does_not_fit() {
    let mut stage = two_nodes();
    stage.hat("gpu", one_gpu("40Gi"));
    stage.change_node("b", |node| node.spec.unschedulable = Some(true));
    let reasons = [
        ("a", "node a, which the request names, does not fit: the largest free gpu has 24Gi of memory (needs 40Gi)"),
        ("b", "node b, which the request names, is cordoned"),
        ("c", "node c, which the request names, is not registered"),
    ];
    let uids = reasons.map(|(node, reason)| {
        let uid = ask_on(&mut stage, "ann", node);
        assert_eq!(stage.held(&uid).unwrap().message, reason);
        uid
    });
    stage.node("c", gpus(&["80Gi"]));
    stage.settle();
    assert_eq!(stage.status(&uids[2]).node_name.as_deref(), Some("c"));
}

#[test]
fn hat_of_a_lost_node_waits_for_that_node() {
    let mut stage = two_nodes();
    let uid = ask_on(&mut stage, "ann", "b");
    stage.pass(3600);
    stage.renew("a");
    stage.settle();
    assert_eq!(stage.held(&uid).unwrap().message, "node b, which the request names, is not ready");
    stage.pass(1);
    stage.renew("b");
    stage.settle();
    assert_eq!(stage.status(&uid).node_name.as_deref(), Some("b"));
}

#[test]
fn request_for_another_node_does_not_end_a_renewed_term() {
    for (node, phase) in [("missing", Phase::Active), ("b", Phase::Expired)] {
        let mut stage = two_nodes();
        let mut spec = json!({"termSeconds": 10, "maxWearers": 1, "succession": {"policy": "Renew"}});
        spec["requirements"] = one_gpu("1Gi")["requirements"].take();
        stage.hat("gpu", spec);
        let holder = ask_on(&mut stage, "ann", "a");
        ask_on(&mut stage, "bob", node);
        stage.pass(10);
        stage.settle();
        assert_eq!(stage.phase(&holder), phase, "{node}");
    }
}

#[test]
fn name_puts_no_hat_without_requirements_on_a_node() {
    let mut stage = two_nodes();
    stage.hat("gpu", json!({}));
    let uid = ask_on(&mut stage, "ann", "a");
    let status = stage.status(&uid);
    assert_eq!((status.phase, status.node_name), (Phase::Active, None));
    assert!(status.conditions.iter().any(|condition| condition.message.contains("spec.nodeName has no effect")));
    assert_eq!(stage.world.node("a").unwrap().hats(), []);
}
