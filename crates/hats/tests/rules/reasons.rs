//! The reason why no node fits follows the nodes.

use hatrack_api::hat_swap::SwapEvent;
use hatrack_hats::explain::Unschedulable;
use hatrack_hats::placement::per_node;
use serde_json::json;

use crate::stage::{Stage, gpus, one_gpu};

#[test]
fn each_request_of_one_decision_is_told_the_state_at_its_turn() {
    let mut stage = Stage::new();
    stage.policy(json!({"sharing": "Oldest", "throttles": {"maxBindingsPerWearer": 5}}));
    stage.node("a", gpus(&["24Gi", "24Gi"]));
    stage.hat("small", one_gpu("1Gi"));
    stage.hat("large", json!({"requirements": {"devices": [{"name": "gpu", "class": "gpu", "count": 2}]}}));
    let requests = ["small", "large", "small", "large"].map(|hat| stage.ask(hat, "ann"));
    stage.settle();
    let records = requests.iter().flat_map(|uid| stage.swaps(uid)).map(|swap| swap.spec);
    let told: Vec<_> =
        records.filter(|record| record.event == SwapEvent::Throttled).filter_map(|record| record.message).collect();
    let expected = ["0/1 nodes: 1 has 1 free gpu (needs 2)", "0/1 nodes: 1 has every gpu in use"];
    assert_eq!(told, expected);
}

#[test]
fn counted_reasons_equal_those_of_all_nodes_after_any_change() {
    let mut rng = fastrand::Rng::with_seed(1);
    let mut stage = Stage::new();
    stage.hat("large", one_gpu("80Gi"));
    let uid = stage.ask("large", "ann");
    for step in 0..200 {
        let name = format!("n{}", rng.u8(0..6));
        let exists = stage.world.node(&name).is_some_and(hatrack_hats::world::NodeView::is_registered);
        match rng.u8(0..8) {
            0 => stage.pass(30),
            1 => stage.hat("large", one_gpu(rng.choice(["80Gi", "90Gi"]).unwrap())),
            2 => _ = stage.world.forget_node(&name),
            3 if exists => stage.change_node(&name, |node| node.spec.unschedulable = Some(true)),
            4 => stage.node(&name, gpus(&[])),
            _ => stage.node(&name, gpus(&[rng.choice(["16Gi", "24Gi"]).unwrap()])),
        }
        let misfits = per_node(&stage.world, &uid, stage.now).unwrap().into_iter().map(|(_, fit)| fit.unwrap_err());
        let expected = Unschedulable::NoNode(misfits.collect()).to_string();
        assert_eq!(stage.held(&uid).unwrap().message, expected, "step {step}");
    }
}
