//! `hatrack devices`.

use serde_json::{Value, json};

use crate::assert_golden;
use crate::golden::samples;
use crate::golden::transcript::Session;

/// `gpu-1` has a GPU in use and a broken one, `pi-1` is silent, `phones-1` has three phones, and `new-1` has reported nothing.
fn lab() -> Session {
    let device = |name: &str, class: &str, health: Value| json!({"name": name, "class": class, "health": health});
    let ready = || json!({"state": "Ready", "reason": "DriverBound"});
    let broken = json!({"state": "Unusable", "reason": "NoDriver", "message": "install the \u{1b}[2Jdriver"});
    let mut nodes = samples::three();
    let mut new = nodes[2].clone();
    new["metadata"]["name"] = json!("new-1");
    nodes.push(new);
    nodes[0]["status"]["devices"] = json!([device("gpu-0", "gpu", ready()), device("gpu-1", "gpu", broken)]);
    nodes[0]["status"]["hats"] = json!([{"binding": "uid-of-mine", "name": "trainer", "phase": "Active",
        "wearer": "spiffe://cluster.local/people/ada", "devices": ["gpu-0"]}]);
    nodes[1]["status"]["devices"].as_array_mut().unwrap().drain(..2);
    nodes[1]["status"]["devices"].as_array_mut().unwrap().truncate(3);
    nodes[2]["status"]["devices"] = json!([device("accelerator-0", "accelerator", ready())]);
    let mut session = Session::new();
    samples::write(&nodes, &session.folder().join("lab"));
    session.set("HATRACK_CLUSTER", "lab");
    session
}

#[test]
fn devices_are_listed_with_state_remedy_and_holder() {
    let mut session = lab();
    session.run("devices").run("devices phones-1 -o wide").run("devices gpu-1 --no-headers").run("devices -o name");
    session.run("devices gpu-1 -o json").run("devices new-1 -o yaml").run("devices new-1").run("devices nobody-1");
    session.run("devices gpu-1 --last-known").run("devices new-1 --last-known -o json");
    session.set("COLUMNS", "60").run("devices");
    assert_golden!("devices", session);
}

#[test]
fn a_shared_card_shows_all_its_wearers() {
    let share = |who: &str, hat: &str| {
        json!({"binding": who, "name": hat, "phase": "Active", "wearer": format!("spiffe://cluster.local/people/{who}"),
            "devices": ["gpu-0"], "share": {"bytes": 8_i64 << 30, "thousandths": 333}})
    };
    let mut nodes = samples::three();
    nodes[0]["status"]["devices"] =
        json!([{"name": "gpu-0", "class": "gpu", "health": {"state": "Ready", "reason": "DriverBound"}}]);
    nodes[0]["status"]["hats"] = json!([share("bob", "notebook"), share("ada", "notebook"), share("cyd", "serve")]);

    let mut session = Session::new();
    samples::write(&nodes, &session.folder().join("lab"));
    session.set("HATRACK_CLUSTER", "lab").run("devices gpu-1 -o wide").run("devices gpu-1 -o json");
    assert_golden!("shared-card", session);
}
