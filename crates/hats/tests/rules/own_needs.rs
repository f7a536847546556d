//! Requests with `spec.devices`, `spec.tunnelKey` or `spec.run`.

use hatrack_api::hat_binding::Phase;
use hatrack_hats::{Action, Listed, decide_endings};
use serde_json::{Value, json};

use crate::stage::{Stage, gpus};

const KEY: &str = "ssh-ed25519 AAAA";

fn hat(count: i64, tunnel: bool) -> Value {
    json!({"tunnel": tunnel, "requirements": {"devices": [{"name": "gpu", "class": "gpu", "count": count}]}})
}

fn lowered(name: &str, count: i64) -> Value {
    json!({"devices": [{"name": name, "count": count}]})
}

#[test]
fn lower_count_is_placed_by_itself_beside_requests_for_the_whole_hat() {
    let mut stage = Stage::new();
    stage.node("large", gpus(&["24Gi"; 4]));
    stage.node("small", gpus(&["24Gi"; 2]));
    stage.hat("trainer", hat(4, false));
    let uids =
        [lowered("gpu", 2), json!({}), lowered("gpu", 1), json!({})].map(|spec| stage.ask_with("trainer", "ann", spec));
    stage.settle();
    let places = uids.each_ref().map(|uid| stage.status(uid)).map(|status| (status.node_name, status.devices.len()));
    assert_eq!(places, [(Some("small".to_owned()), 2), (Some("large".to_owned()), 4), (None, 0), (None, 0)]);
    assert_eq!(stage.held(&uids[2]).unwrap().message, "0/2 nodes: 2 have every gpu in use");
}

#[test]
fn request_for_more_than_the_hat_grants_waits() {
    let mut stage = Stage::new();
    stage.node("a", gpus(&["24Gi"; 8]));
    stage.hat("trainer", hat(2, false));
    stage.hat("plain", json!({}));
    let cases = [
        ("trainer", lowered("gpu", 3), "the request is for gpu=3, and the hat trainer grants at most 2"),
        ("trainer", lowered("tpu", 1), "the hat trainer has no devices named tpu"),
        ("plain", lowered("gpu", 1), "the hat plain has no devices named gpu"),
        ("trainer", json!({"tunnelKey": KEY}), "the request is for a tunnel, which the hat trainer does not grant"),
    ];
    let uids = cases.map(|(hat, spec, message)| {
        let uid = stage.ask_with(hat, "ann", spec);
        stage.settle();
        assert_eq!((stage.phase(&uid), &*stage.held(&uid).unwrap().message), (Phase::Pending, message));
        uid
    });
    stage.hat("trainer", hat(4, false));
    stage.settle();
    assert_eq!(stage.status(&uids[0]).devices.len(), 3);
}

#[test]
fn key_goes_to_a_node_with_a_tunnel_for_as_long_as_the_hat_grants_one() {
    let mut stage = Stage::new();
    for name in ["a", "b"] {
        stage.node(name, gpus(&["24Gi"]));
    }
    stage.hat("tester", hat(1, true));
    let uid = stage.ask_with("tester", "ann", json!({"tunnelKey": KEY}));
    stage.settle();
    assert_eq!(stage.held(&uid).unwrap().message, "0/2 nodes: 2 have no tunnel");

    let tunnel = serde_json::from_value(json!({"address": "b", "port": 22, "hostKey": KEY})).unwrap();
    stage.change_node("b", |node| node.status.as_mut().unwrap().tunnel = tunnel);
    stage.settle();
    let key = |stage: &Stage| stage.world.node("b").unwrap().hats()[0].tunnel_key.clone();
    assert_eq!(key(&stage).as_deref(), Some(KEY));

    let mut without_hats = stage.world.clone();
    without_hats.forget_hat("tester");
    let plan = decide_endings(&without_hats, stage.now, Listed { bindings: true, nodes: true, ..Listed::default() });
    assert!(!plan.actions.iter().any(|action| matches!(action, Action::Assign { .. })), "{:?}", plan.actions);

    stage.hat("tester", hat(1, false));
    stage.settle();
    assert_eq!((stage.phase(&uid), key(&stage)), (Phase::Active, None));
}

#[test]
fn run_needs_the_limits_of_its_hat_and_a_node_with_the_plugin() {
    let mut stage = Stage::new();
    for name in ["a", "b"] {
        stage.node(name, gpus(&["24Gi"]));
    }
    let mut trainer = hat(1, false);
    trainer["run"] = json!({"images": ["example.org/ml/*"], "sizes": [{"name": "small", "cpu": 1, "memory": "1Gi"}]});
    stage.hat("trainer", trainer);
    stage.hat("plain", json!({}));
    let cases = [
        ("plain", "example.org/ml/a", "small", "the request is for a run, which the hat plain does not grant"),
        ("trainer", "example.org/a", "small", "the hat trainer does not allow the image example.org/a"),
        ("trainer", "example.org/ml/a", "large", "the hat trainer has no size named large"),
        ("trainer", "example.org/ml/a", "small", "0/2 nodes: 2 have no plugin for runs"),
    ];
    let uids = cases.map(|(hat, image, size, message)| {
        let uid = stage.ask_with(hat, "ann", json!({"run": {"image": image, "size": size, "command": ["true"]}}));
        stage.settle();
        assert_eq!(stage.held(&uid).unwrap().message, message);
        uid
    });
    stage.change_node("b", |node| node.status.as_mut().unwrap().runs = Some(true));
    stage.settle();
    assert_eq!(uids.map(|uid| stage.phase(&uid)), [Phase::Pending, Phase::Pending, Phase::Pending, Phase::Active]);
    assert_eq!(stage.world.node("b").unwrap().hats()[0].run, Some(true));
}
