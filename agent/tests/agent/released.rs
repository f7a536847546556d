//! The agent accepts the configuration of the release and the files that the release left on a machine.

use std::fs;
use std::path::Path;

use hatrack_api::ClusterNode;
use hatrack_api::cluster_node::WornState;
use hatrack_fixtures::is_root;
use hatrack_fixtures::released::{self, must_have};
use hatrack_testbed::Manager;
use jiff::Timestamp;
use kube::api::{Patch, PatchParams, PostParams};
use serde_json::{Value, json};

use crate::cluster::Bench;
use crate::program::PROGRAM;

#[test]
fn command_line_of_the_release_still_works() {
    must_have("hatrack-agent.txt", &released::usage(Path::new(PROGRAM)));
}

#[test]
fn configuration_of_the_release_has_the_same_meaning() {
    for name in ["agent.toml", "agent-with-a-token.toml"] {
        released::is_understood(Path::new(PROGRAM), name);
    }
}

#[test]
fn defaults_of_the_release_are_unchanged() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("agent.toml");
    std::fs::write(&file, "name = \"a\"\nclass = \"phone-orchestrator\"\n").unwrap();
    must_have("defaults-of-the-agent.txt", &released::facts(&released::understood(Path::new(PROGRAM), &file)));
}

/// The machine on which the release ran, and its only device.
const MACHINE: &str = "pi5-ai-hat-plus";
const DEVICE: &str = "accelerator-0001-01-00-0";

/// The state file of the release, with a device name that the current version would not generate.
fn released_file(name: &str) -> String {
    fs::read_to_string(released::file(name)).unwrap().replace(DEVICE, "accelerator-of-old")
}

/// The kubeconfig of the release, for the current API server.
fn certificate(bench: &Bench) -> String {
    let ours = fs::read(bench.plane.kubeconfig_for(&bench.identity).unwrap()).unwrap();
    let ours: Value = serde_json::from_slice(&ours).unwrap();
    let (cluster, user) = (&ours["clusters"][0]["cluster"], &ours["users"][0]["user"]);
    let mut file: Value = serde_json::from_str(&released_file("kubeconfig")).unwrap();
    file["extensions"][0]["extension"]["received"] = json!(Timestamp::now());
    let filled = [
        ("SERVER", &cluster["server"]),
        ("AUTHORITY", &cluster["certificate-authority-data"]),
        ("CERTIFICATE", &user["client-certificate-data"]),
        ("KEY", &user["client-key-data"]),
    ];
    filled
        .iter()
        .fold(file.to_string(), |text, (name, value)| text.replace(&json!(name).to_string(), &value.to_string()))
}

/// The records of worn hats, as if the release had written them a moment ago.
fn worn() -> Value {
    let mut worn: Value = serde_json::from_str(&released_file("worn.json")).unwrap();
    worn["boot"] = json!(fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap().trim());
    worn["renewed"]["sent"] = json!({"secs": hatrack_service::clock::since_boot().as_secs(), "nanos": 0});
    worn
}

#[tokio::test]
async fn agent_continues_with_the_files_of_the_release() {
    if !is_root("systemd") {
        return;
    }
    let bench = Bench::new(MACHINE).await;
    let manager = Manager::start().await;
    let mut setup = bench.setup();
    let (state, hats) = (setup.state_dir(), setup.folder.join("hats"));
    for folder in [&state, &hats] {
        fs::create_dir_all(folder).unwrap();
    }
    fs::write(state.join("state.json"), released_file("state.json")).unwrap();
    fs::write(state.join("kubeconfig"), certificate(&bench)).unwrap();
    fs::write(hats.join(".kept.json"), worn().to_string()).unwrap();
    let service = "lookout-work.service";
    manager.unit(service, "[Unit]\nPartOf=hat@lookout.target\n[Service]\nExecStart=/bin/sleep 1000\n");
    manager.enable("lookout", service);
    manager.run(&["start", "hat@lookout.target"]);
    let pid = manager.property(service, "MainPID");

    let objects: Value = serde_json::from_str(&released_file("objects.json")).unwrap();
    let mut object =
        objects["items"].as_array().unwrap().iter().find(|item| item["kind"] == "ClusterNode").unwrap().clone();
    object["metadata"] = json!({"name": bench.name});
    object["spec"]["class"] = json!(setup.class);
    let node: ClusterNode = serde_json::from_value(object.clone()).unwrap();
    bench.nodes().create(&PostParams::default(), &node).await.unwrap();
    // Each writer with its own fields, as the release wrote them.
    let mut status = object["status"].clone();
    let assigned = Patch::Merge(json!({"status": {"hats": status["hats"].take()}}));
    status["summary"].as_object_mut().unwrap().remove("hats");
    status["conditions"].as_array_mut().unwrap().retain(|condition| condition["type"] != "Ready");
    status.as_object_mut().unwrap().remove("hats");
    let (version, kind) = (&object["apiVersion"], &object["kind"]);
    let status = Patch::Apply(json!({"apiVersion": version, "kind": kind, "status": status}));
    let as_agent = PatchParams::apply("hatrack-agent").force();
    bench.nodes().patch_status(&bench.name, &as_agent, &status).await.unwrap();
    let nodes = bench.nodes_as_operator().await;
    nodes.patch_status(&bench.name, &PatchParams::default(), &assigned).await.unwrap();

    let tables = format!("[enrollment]\n[wear]\nfolder = \"{}\"\nbus = \"{}\"\n", hats.display(), manager.bus());
    setup.tables.push_str(&tables);
    let agent = setup.start();
    agent.ready().await;
    assert_eq!(agent.count("requested a certificate"), 0, "its certificate is valid");
    let status = bench.node().await.status.unwrap();
    let names: Vec<_> = status.devices.iter().flatten().map(|device| device.name.as_str()).collect();
    assert_eq!(names, ["accelerator-of-old"]);
    let [hat] = &status.worn.unwrap()[..] else { panic!("one hat is worn") };
    let (since, then) = (json!(hat.since), &object["status"]["worn"][0]["since"]);
    assert_eq!((hat.state, &since), (WornState::Running, then), "it kept running");
    assert_eq!(manager.property(service, "MainPID"), pid);
}
