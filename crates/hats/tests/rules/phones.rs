//! `cleanPhones`, `deviceLoss`, and runs with phones.

use hatrack_api::cluster_node::{Health, WornState};
use hatrack_api::hat_binding::Phase;
use hatrack_api::run::annotation::TUNNEL_KEY;
use hatrack_hats::{Listed, decide_endings};
use serde_json::{Value, json};

use crate::stage::Stage;

fn key() -> String {
    format!("ssh-ed25519 {}", "A".repeat(68))
}

/// The node `a` has two phones and a tunnel, and takes no runs. The hat `tester` gives both phones.
fn stage(mut hat: Value, attributes: &Value) -> Stage {
    let phone = |name| json!({"name": name, "class": "phone", "attributes": attributes, "health": {"state": "Ready", "reason": "AdbDevice"}});
    let status = json!({"devices": [phone("phone-0"), phone("phone-1")], "tunnel": {"address": "a", "port": 22, "hostKey": key()}});
    hat["requirements"] = json!({"devices": [{"name": "phones", "class": "phone", "count": 2}]});

    let mut stage = Stage::new();
    stage.node_with("a", json!({"class": "phone-orchestrator"}), status);
    stage.renew("a");
    stage.hat("tester", hat);
    stage
}

fn lose(stage: &mut Stage, phone: usize) {
    stage.change_node("a", |node| {
        node.status.as_mut().unwrap().devices.as_mut().unwrap()[phone].health = Health::unusable("AdbOffline", "");
    });
}

/// Whether the hat is still worn after so many seconds.
fn lasts(stage: &mut Stage, uid: &str, seconds: u64) -> bool {
    for _ in 0..seconds / 10 {
        stage.pass(10);
        stage.renew("a");
        stage.settle();
    }
    stage.phase(uid) == Phase::Active
}

fn worn(hat: Value) -> (Stage, String) {
    let mut stage = stage(hat, &json!({}));
    let uid = stage.ask("tester", "ann");

    stage.settle();
    (stage, uid)
}

#[test]
fn a_hat_sets_how_long_a_device_may_be_away() {
    for (hat, seconds) in [(json!({}), 60), (json!({"deviceLoss": {"graceSeconds": 300}}), 300)] {
        let (mut stage, uid) = worn(hat);
        lose(&mut stage, 0);

        assert!(lasts(&mut stage, &uid, seconds - 10));
        assert!(!lasts(&mut stage, &uid, 10));
    }
}

#[test]
fn work_that_has_begun_goes_on_until_its_last_device_is_lost() {
    let (mut stage, uid) = worn(json!({"deviceLoss": {"continueWithRest": true}}));
    stage.wear("a");

    lose(&mut stage, 0);
    assert!(lasts(&mut stage, &uid, 600));

    let mut without_hats = stage.world.clone();
    without_hats.forget_hat("tester");
    let plan = decide_endings(&without_hats, stage.now, Listed { bindings: true, nodes: true, ..Listed::default() });
    assert!(plan.actions.is_empty(), "{:?}", plan.actions);

    lose(&mut stage, 1);
    assert!(lasts(&mut stage, &uid, 50));
    assert!(!lasts(&mut stage, &uid, 10));
}

#[test]
fn a_hat_that_cannot_start_without_a_device_moves_after_the_grace() {
    let (mut stage, uid) = worn(json!({"deviceLoss": {"continueWithRest": true}}));
    lose(&mut stage, 0);
    assert!(lasts(&mut stage, &uid, 600));

    // As after a reboot of the node.
    stage.wear("a");
    stage.change_node("a", |node| node.status.as_mut().unwrap().worn.as_mut().unwrap()[0].state = WornState::Starting);
    assert!(lasts(&mut stage, &uid, 50));
    assert!(!lasts(&mut stage, &uid, 10));
}

#[test]
fn a_hat_that_cleans_gets_only_phones_whose_agent_can_and_a_change_does_not_reach_its_wearer() {
    let (older, uid) = worn(json!({"cleanPhones": true}));
    assert_eq!(older.held(&uid).unwrap().message, "0/1 nodes: 1 has no usable phone (NoCleanup)");

    let mut stage = stage(json!({"cleanPhones": true}), &json!({"cleanup": {"bool": true}}));
    stage.ask("tester", "ann");
    stage.settle();
    stage.hat("tester", json!({"requirements": {"devices": [{"name": "phones", "class": "phone", "count": 2}]}}));
    stage.settle();
    assert_eq!(stage.world.node("a").unwrap().hats()[0].clean_phones, Some(true));
}

#[test]
fn a_run_gets_phones_of_a_machine_outside_kubernetes_by_the_key_of_its_controller() {
    let limits = json!({"images": ["adb"], "sizes": [{"name": "small", "cpu": 64, "memory": "1Ti"}]});
    let run = json!({"image": "adb", "size": "small", "command": ["true"]});
    let mut stage = stage(json!({"tunnel": true, "termSeconds": 60, "run": limits}), &json!({}));

    let with_own_key = stage.ask_with("tester", "bob", json!({"run": run, "tunnelKey": key()}));
    let uid = stage.ask_with("tester", "ann", json!({"run": run}));
    stage.settle();
    assert!(stage.held(&with_own_key).unwrap().message.contains("gets a key of its own"));
    assert_eq!((stage.phase(&uid), stage.status(&uid).resources), (Phase::Active, None));

    for (annotation, passed_on) in [("no key".to_owned(), None), (key(), Some(key()))] {
        stage.change(&uid, |binding| binding.metadata.annotations = Some([(TUNNEL_KEY.to_owned(), annotation)].into()));
        stage.settle();
        assert_eq!(stage.world.node("a").unwrap().hats()[0].tunnel_key, passed_on);
    }
}
