//! Objects that cannot be read, and values at the limits of those that can.

use hatrack_api::hat_binding::Phase;
use hatrack_hats::throttles::Rule;
use hatrack_hats::world::ObjectKey;
use serde_json::json;

use crate::authority::{pods, with_account};
use crate::stage::{Stage, gpus, one_gpu};

const WHY: &str = "it cannot be read";

fn wearers(stage: &Stage) -> Vec<&str> {
    stage.world.grants().map(|grant| grant.subject.name.as_str()).collect()
}

#[test]
fn unreadable_binding_has_no_grant_and_is_not_renewed() {
    let mut stage = Stage::new();
    let authority = &pods(&["get"])["authority"];
    stage.hat("a", json!({"authority": authority, "termSeconds": 60, "succession": {"policy": "Renew"}}));
    let [ann, bob, eve] = ["ann", "bob", "eve"].map(|name| stage.ask_with("a", name, with_account(name)));
    let mark = |stage: &mut Stage, uid: &str, why| stage.world.set_unreadable(&ObjectKey::Binding(uid.to_owned()), why);
    mark(&mut stage, &eve, Some(WHY));
    assert_eq!(stage.held_by(&eve), Some(Rule::Verdict));
    for (why, phase, granted) in [(Some(WHY), Phase::Probation, 1), (None, Phase::Active, 2)] {
        assert!(mark(&mut stage, &ann, why));
        stage.settle();
        assert_eq!((stage.phase(&ann), wearers(&stage).len()), (phase, granted));
        assert_eq!(stage.status(&ann).effective_authority.is_some(), why.is_none());
    }
    mark(&mut stage, &ann, Some(WHY));
    stage.pass(60);
    stage.settle();
    assert_eq!((stage.phase(&ann), stage.phase(&bob), wearers(&stage)), (Phase::Expired, Phase::Active, vec!["bob"]));
    stage.delete(&eve);
    stage.settle();
    assert!(stage.world.binding(&eve).is_none());
}

#[test]
fn unreadable_object_holds_only_the_requests_that_depend_on_it() {
    let record = ObjectKey::Record { name: "gone-2".to_owned(), hat: "a".to_owned() };
    for (object, rule, other) in [
        (ObjectKey::Policy, Rule::Policy, Phase::Pending),
        (ObjectKey::Hat("a".to_owned()), Rule::HatExists, Phase::Active),
        (record, Rule::Cooldown, Phase::Active),
        (ObjectKey::Agent("default/ann".to_owned()), Rule::Identity, Phase::Active),
        (ObjectKey::Umwelt("default/narrow".to_owned()), Rule::Identity, Phase::Active),
    ] {
        let mut stage = Stage::new();
        stage.hat("a", json!({}));
        stage.hat("b", json!({}));
        match &object {
            ObjectKey::Policy => stage.world.forget_policy(),
            ObjectKey::Hat(name) => stage.world.forget_hat(name),
            ObjectKey::Umwelt(_) => stage.world.observe_agent("default/ann", Some("narrow")),
            _ => false,
        };
        stage.world.set_unreadable(&object, Some(WHY));
        let (ann, bob) = (stage.ask("a", "ann"), stage.ask("b", "bob"));
        assert_eq!((stage.held_by(&ann), stage.phase(&bob)), (Some(rule), other), "{object:?}");
        assert_eq!(stage.held(&ann).unwrap().message, WHY);
    }
}

#[test]
fn unreadable_record_takes_the_grant_only_if_it_is_ahead_of_the_status() {
    for (number, granted) in [(1, vec!["ann"]), (7, vec![])] {
        let mut stage = Stage::new();
        stage.hat("a", pods(&["get"]));
        let uid = stage.ask_with("a", "ann", with_account("ann"));
        stage.settle();
        let record = ObjectKey::Record { name: format!("{uid}-{number}"), hat: "a".to_owned() };
        stage.world.set_unreadable(&record, Some(WHY));
        stage.settle();
        assert_eq!(wearers(&stage), granted);
    }
}

#[test]
fn unreadable_node_keeps_its_hats_and_gets_no_new_ones() {
    let mut stage = Stage::new();
    stage.node("n", gpus(&["8Gi", "8Gi"]));
    stage.hat("a", one_gpu("8Gi"));
    let ann = stage.ask("a", "ann");
    stage.settle();
    let node = ObjectKey::Node("n".to_owned());
    stage.world.set_unreadable(&node, Some(WHY));
    let bob = stage.ask("a", "bob");
    assert_eq!((stage.held_by(&bob), stage.phase(&ann)), (Some(Rule::Unschedulable), Phase::Active));
    stage.world.set_unreadable(&node, None);
    assert_eq!((stage.held_by(&bob), stage.phase(&bob)), (None, Phase::Active));
}

#[test]
fn largest_numbers_do_not_overflow() {
    let mut stage = Stage::new();
    let most = u128::MAX.to_string();
    stage.node("n", gpus(&[&most, &most, "1e-2147483648"]));
    let throttles =
        json!({"warmupSeconds": i64::MAX, "cooldownSeconds": i64::MAX, "stickyAttributionSeconds": i64::MAX});
    let requirements = json!({"devices": [{"name": "gpu", "class": "gpu", "count": 3}]});
    stage.hat("a", json!({"termSeconds": i64::MAX, "throttles": throttles, "requirements": requirements}));
    let uid = stage.ask("a", "ann");
    stage.settle();
    assert_eq!(stage.status(&uid).devices.len(), 3);
    let lease = json!({"metadata": {"name": "n"}, "spec": {"leaseTransitions": i32::MAX}});
    stage.world.observe_lease(&serde_json::from_value(lease).unwrap(), stage.now.steady);
    stage.pass(86400);
    stage.settle();
    assert_eq!(stage.phase(&uid), Phase::Pending, "the node was fenced");
}
