//! Several wearers on one card.

use hatrack_api::cluster_node::Device;
use hatrack_api::hat_binding::Phase::{Active, Pending};
use hatrack_hats::{Uid, placement};
use serde_json::{Value, json};

use crate::sharing::{after, ask, rack, reservation};
use crate::stage::{Stage, gpus};

fn sharing(amount: &str) -> Value {
    json!({"requirements": {"devices": [{"name": "gpu", "class": "gpu", "share": amount}]}, "termSeconds": 3600})
}

/// A machine for each list of cards, and the hats `train`, `third` and `half`.
fn shared_rack(machines: &[&[&str]]) -> Stage {
    let mut stage = rack(0);
    for (number, cards) in (1..).zip(machines) {
        let cards: Vec<Device> = serde_json::from_value(gpus(cards)).unwrap();
        stage.node(&format!("gpu-{number}"), cards.into_iter().map(|card| json!(card.offering_shares())).collect());
    }

    stage.hat("third", sharing("8Gi"));
    stage.hat("half", sharing("12Gi"));
    stage
}

fn wear(stage: &mut Stage, hat: &str, wearer: &str) -> Uid {
    let uid = stage.ask(hat, wearer);
    after(stage, 1);
    uid
}

fn card(stage: &Stage, uid: &str) -> String {
    let status = stage.status(uid);

    format!("{}/{}", status.node_name.unwrap_or_default(), status.devices.concat())
}

#[test]
fn shares_fill_a_card_before_they_take_another() {
    let mut stage = shared_rack(&[&["24Gi"; 2], &["24Gi"]]);
    let worn = ["half", "third", "half", "third", "third"].map(|hat| wear(&mut stage, hat, "ann"));

    let cards = worn.each_ref().map(|uid| card(&stage, uid));
    assert_eq!(cards, ["gpu-2/gpu-0", "gpu-2/gpu-0", "gpu-1/gpu-0", "gpu-1/gpu-0", "gpu-1/gpu-1"]);

    let share = stage.status(&worn[1]).share.unwrap();
    assert_eq!((share.bytes, share.thousandths), (8 << 30, 333));
    assert_eq!(stage.world.node("gpu-2").unwrap().hats()[1].share, Some(share));
}

#[test]
fn a_share_goes_where_it_leaves_the_least() {
    let mut stage = shared_rack(&[&["20Gi", "80Gi"]]);
    let first = wear(&mut stage, "half", "ann");
    let second = wear(&mut stage, "half", "ann");
    let third = wear(&mut stage, "third", "ann");

    assert_eq!([first, second, third].map(|uid| card(&stage, &uid)), ["gpu-1/gpu-0", "gpu-1/gpu-1", "gpu-1/gpu-0"]);
}

#[test]
fn a_card_is_whole_or_shared_until_its_holders_have_stopped() {
    let mut stage = shared_rack(&[&["24Gi"]]);
    let whole = ask(&mut stage, "ann", 1);
    after(&mut stage, 0);
    let halves = ["bob", "cyd", "dan"].map(|wearer| wear(&mut stage, "half", wearer));
    assert_eq!(stage.held(&halves[0]).unwrap().message, "0/1 nodes: 1 has every gpu in use");

    stage.delete(&whole);
    after(&mut stage, 0);
    assert_eq!(halves.each_ref().map(|uid| stage.phase(uid)), [Active, Active, Pending]);

    stage.delete(&halves[0]);
    stage.settle();
    assert_eq!(stage.phase(&halves[2]), Pending, "the first is still stopping");
    after(&mut stage, 0);
    assert_eq!(stage.phase(&halves[2]), Active);
}

#[test]
fn a_stream_of_shares_does_not_starve_a_whole_card() {
    let mut stage = shared_rack(&[&["24Gi"]]);
    wear(&mut stage, "third", "ann");
    let whole = ask(&mut stage, "bob", 1);
    after(&mut stage, 598);

    let late = wear(&mut stage, "third", "cyd");
    let brief = stage.ask_with("third", "dan", json!({"termSeconds": 600}));
    after(&mut stage, 1);
    assert_eq!(reservation(&stage, &whole), Some(("gpu-1".to_owned(), 3000)));
    assert_eq!([stage.phase(&late), stage.phase(&brief)], [Pending, Active]);

    after(&mut stage, 3000);
    assert_eq!([stage.phase(&whole), stage.phase(&late)], [Active, Pending]);
}

#[test]
fn shares_that_renew_give_way_to_a_whole_card_together() {
    let mut stage = shared_rack(&[&["24Gi"]]);
    let mut service = sharing("8Gi");
    service["succession"] = json!({"policy": "Renew"});
    stage.hat("serve", service);

    wear(&mut stage, "serve", "ann");
    after(&mut stage, 1800);
    wear(&mut stage, "serve", "bob");
    let whole = ask(&mut stage, "cyd", 1);

    for _ in 0..2 {
        after(&mut stage, 1800);
    }
    assert_eq!(stage.phase(&whole), Active);
}

#[test]
fn turns_count_fractions() {
    let mut stage = shared_rack(&[&["24Gi"; 3]]);
    ask(&mut stage, "bob", 1);
    let other = ask(&mut stage, "cyd", 1);
    after(&mut stage, 1);
    for _ in 0..2 {
        wear(&mut stage, "third", "ann");
    }

    let of_bob = ask(&mut stage, "bob", 1);
    let of_ann = ask(&mut stage, "ann", 1);
    stage.delete(&other);
    after(&mut stage, 1);
    assert_eq!([stage.phase(&of_ann), stage.phase(&of_bob)], [Active, Pending], "two thirds are less than one card");
}

#[test]
fn a_share_needs_a_new_agent_a_large_enough_card_and_fair_sharing() {
    let mut stage = shared_rack(&[&["6Gi"]]);
    let uid = wear(&mut stage, "third", "ann");
    assert_eq!(
        placement::never(&stage.world, &uid, stage.now).unwrap(),
        "no machine fits (0/1 nodes: 1 gpu has 6Gi of memory (needs 8Gi))"
    );

    stage.node(
        "gpu-1",
        json!([{"name": "gpu-0", "class": "gpu", "health": {"state": "Ready", "reason": "DriverBound"}}]),
    );
    assert!(placement::never(&stage.world, &uid, stage.now).unwrap().contains("UnknownMemory"));

    stage.node("gpu-1", gpus(&["24Gi"]));
    assert_eq!(placement::never(&stage.world, &uid, stage.now), None, "its agent may be upgraded");
    after(&mut stage, 0);
    assert_eq!(stage.held(&uid).unwrap().message, "0/1 nodes: 1 has no usable gpu (NoShares)");

    let mut stage = shared_rack(&[&["24Gi"]]);
    stage.policy(json!({"sharing": "Oldest"}));
    let uid = wear(&mut stage, "third", "ann");
    assert!(stage.held(&uid).unwrap().message.contains("needs `sharing: Fair`"));
}
