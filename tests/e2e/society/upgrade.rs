//! Operator and command line in a cluster that gets the resource types and roles of agents only later.

use std::path::Path;

use hatrack_testbed::manifests;
use serde_json::json;

use super::lab::{Lab, MANIFESTS};

#[tokio::test]
async fn hats_work_without_the_new_kinds_and_no_unknown_umwelt_admits() {
    let lab = Lab::with(&["."]).await;
    let (admin, operator) = (&lab.admin, lab.operator());
    operator.ready().await;
    admin.does("kubectl create namespace lab");
    admin.bind("observer", "early");
    admin.until("hatrack why observer-early", "Active");
    admin.does("kubectl create serviceaccount viewer");
    admin.does("kubectl create clusterrole viewer --verb get,list,watch --resource clusternodes,hats,hatbindings,hatpolicies,hatswaps");
    admin.does("kubectl create clusterrolebinding viewer --clusterrole viewer --serviceaccount lab:viewer");
    let viewer = lab.account("viewer");
    viewer.until("hatrack hats", "lab/early");
    viewer.does("hatrack plan");
    admin.gets("hatrack agents", 2, "hatrack manifests agents");
    let shown = lab.plane.folder().join("top");
    let _top = hatrack_testbed::Program::start(
        viewer.command("hatrack top --plain").stdout(std::fs::File::create(&shown).unwrap()),
    );
    admin.until(&format!("cat {}", shown.display()), "1 hat worn");

    lab.install("agents/crds").await;
    operator.not_ready("agents are not watched").await;
    admin.create("Agent", "scout", json!({"umwelt": "narrow"}));
    admin.bind("observer", "scout");
    let held = |words: &str| admin.sees("hatbinding observer-scout", ".status.conditions", words);
    held("it is unknown whether lab/scout has an Umwelt");
    admin.create(
        "HatBinding",
        "person",
        json!({"hat": "observer", "wearer": {"spiffeID": "spiffe://cluster.local/people/ada"}}),
    );
    admin.sees("hatbinding person observer-early", ".items[*].status.phase", "Active Active");

    viewer.gets("hatrack plan", 0, "you may not list Agents and Umwelts");

    lab.install("agents/rbac").await;
    operator.ready().await;
    held("the Umwelt lab/narrow of the agent lab/scout does not exist");
    admin.create("Umwelt", "narrow", json!({"affordances": ["observr"]}));
    held("does not afford the hat observer");
    admin.sees("umwelt narrow", ".status.unmatched", "observr");
    admin.gets("hatrack why observer-scout", 1, "adds observer to spec.affordances");
    admin.merge("umwelt narrow", json!({"spec": {"affordances": ["obs*"]}}));
    admin.sees("hatbinding observer-scout", ".status.phase", "Active");
}

#[test]
fn operator_gains_permissions_only_on_the_kinds_of_agents() {
    let objects = manifests(&Path::new(MANIFESTS).join("agents/rbac/society.yaml")).unwrap();
    let bound: Vec<_> = objects.iter().filter_map(|object| object.data["roleRef"]["name"].as_str()).collect();
    assert_eq!(bound, [objects[0].metadata.name.as_deref().unwrap()]);
    for rule in objects[0].data["rules"].as_array().unwrap() {
        assert_eq!(rule["apiGroups"], json!(["society.zeta.io"]));
        for resource in rule["resources"].as_array().unwrap() {
            let kind = resource.as_str().unwrap().trim_end_matches("/status");
            assert!(["agents", "memories", "umwelts", "pheromones", "proposals"].contains(&kind), "{kind}");
        }
    }
}
