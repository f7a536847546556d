//! From the agent of a Pi without an IP link to `hatrack nodes`.

use std::time::Duration;

use hatrack_api::ClusterNode;
use hatrack_fixtures::faketime::shifted;
use hatrack_fixtures::{is_root, machine_copy, released};
use hatrack_repair_harness::{Lora, Mesh, NatsServer};
use hatrack_testbed::{ControlPlane, Options, PrivateControlPlane, Program, program};
use k8s_openapi::jiff::Timestamp;
use kube::Api;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::cluster::{create, until};
use crate::programs;

/// A cluster with the ClusterNodes shed-1 and stolen, which is revoked, and an operator that listens for reports.
async fn cluster(server: &NatsServer, folder: &TempDir) -> (PrivateControlPlane, Api<ClusterNode>, Program) {
    let plane = ControlPlane::private(Options { audit: false, ..Options::default() }).await.unwrap();
    plane.install(concat!(env!("CARGO_MANIFEST_DIR"), "/../../k8s").as_ref()).await.unwrap();
    let nodes = Api::all(plane.admin().await.unwrap());
    for name in ["shed-1", "stolen"] {
        let node = json!({"metadata": {"name": name}, "spec": {"class": "pi-ai-hat", "revoked": name == "stolen"}});
        create(nodes.clone(), node).await;
    }
    let certificate = plane.client_certificate("society:operator", &[], Duration::from_hours(1)).unwrap();
    let configuration = format!(
        "listen = '127.0.0.1:0'\napi.kubeconfig = '{}'\nleader = {{ deadline = '5m', duration = '6m' }}\n\
         nats = {{ url = '{}', mesh-workspace = 'home' }}",
        plane.kubeconfig_for(&certificate).unwrap().display(),
        server.url()
    );
    let operator = programs::start("hatrack-operator", folder.path(), &configuration);
    operator.says("listening for reports").await;
    (plane, nodes, operator)
}

#[tokio::test]
async fn machine_behind_a_radio_shows_in_nodes_until_it_is_silent() {
    if !is_root("systemd") {
        return;
    }
    let [cli, keeper, agent] = ["hatrack", "hatrack-keeper", "hatrack-agent"].map(|name| program(name).unwrap());
    let (server, folder, pi) =
        (NatsServer::start().await, TempDir::new().unwrap(), machine_copy("pi5-ai-hat-plus").unwrap());
    let (plane, nodes, _operator) = cluster(&server, &folder).await;
    let mesh = Mesh::new([&cli, &keeper], &server, Lora::FAST).await;
    mesh.shed.manager.unit("camera.service", "[Service]\nType=oneshot\nExecStart=false\n");
    mesh.shed.ok("systemctl daemon-reload; ! systemctl start camera.service").await;
    let _programs = (mesh.start_agent(&agent, pi.path()).await, mesh.start_link().await, mesh.start_bridge("").await);
    until(&nodes, "shed-1", "heard", |node| json!(node.status)["mesh"].is_object()).await;

    let person = plane.client_certificate("ada", &["system:masters"], Duration::from_hours(1)).unwrap();
    let shell = mesh.control.with("KUBECONFIG", plane.kubeconfig_for(&person).unwrap());
    let row = shell.ok("hatrack nodes | grep shed-1 | tr -s ' '").await;
    for words in ["shed-1 Mesh, ", " pi-ai-hat - - 1/1 ", "unit: camera.service has failed"] {
        assert!(row.contains(words) && !row.contains("agent"), "{row}");
    }
    let row = shell.ok(&shifted("+91m", "hatrack nodes | grep shed-1")).await;
    assert!(row.contains("Unknown") && row.contains("no report by radio since"), "{row}");
}

#[tokio::test]
async fn report_makes_no_node_ready_and_is_dropped_for_an_unknown_or_revoked_one() {
    let (server, folder) = (NatsServer::start().await, TempDir::new().unwrap());
    let (_plane, nodes, operator) = cluster(&server, &folder).await;
    let client = async_nats::connect(server.url()).await.unwrap();
    let publish = async |name: &str, report: &Value| {
        client.publish(format!("ops.report.home.{name}"), report.to_string().into()).await.unwrap();
    };
    let ready = json!([{"type": "Ready", "status": "True", "reason": "LeaseRenewed"}]);
    let report = json!({"heardAt": "2999-01-01T00:00:00Z", "periodSeconds": 1800, "gpus": "8/8", "conditions": ready});
    for (name, report, words) in [
        ("nobody", &report, "nobody: it has no ClusterNode"),
        ("stolen", &report, "stolen: it is revoked"),
        ("shed-1", &json!("text"), "failed to parse"),
        ("shed-1", &json!("a".repeat(3000)), "more than 2048 bytes"),
        ("shed-1", &json!({"heardAt": "2026-01-01T00:00:00Z", "periodSeconds": 999_999}), "periodSeconds"),
    ] {
        hatrack_repair_harness::until(words, async || {
            publish(name, report).await;
            operator.lines().iter().any(|line| line.to_string().contains(words))
        })
        .await;
    }
    let status = async |name| json!(nodes.get(name).await.unwrap().status);
    hatrack_repair_harness::until("the report", async || {
        publish("shed-1", &report).await;
        let status = status("shed-1").await;
        status["mesh"].is_object() && status["conditions"].is_array()
    })
    .await;
    let shed = status("shed-1").await;
    assert_eq!([&shed["conditions"][0]["status"], &shed["conditions"][0]["reason"]], ["Unknown", "NoLease"]);
    assert!(shed["devices"].is_null() && shed["summary"].is_null(), "{shed}");
    assert!(shed["mesh"]["heardAt"].as_str().unwrap().parse::<Timestamp>().unwrap() <= Timestamp::now());
    assert!(status("stolen").await["mesh"].is_null() && nodes.get_opt("nobody").await.unwrap().is_none());
}

#[tokio::test]
async fn report_of_a_released_bridge_reaches_the_node_whole() {
    const REPORT: &str = "radio/report.json";
    for release in released::with(REPORT) {
        let (server, folder) = (NatsServer::start().await, TempDir::new().unwrap());
        let (_plane, nodes, _operator) = cluster(&server, &folder).await;
        let client = async_nats::connect(server.url()).await.unwrap();
        let shown = async || json!(nodes.get("shed-1").await.unwrap().status)["mesh"].take();
        hatrack_repair_harness::until("the report", async || {
            client.publish("ops.report.home.shed-1", release.text(REPORT).into()).await.unwrap();
            shown().await.is_object()
        })
        .await;

        // The operator corrects a time that is ahead of its clock.
        let mut report = release.json(REPORT);
        report.as_object_mut().unwrap().retain(|field, value| field != "heardAt" && !value.is_null());
        released::is_whole(&report, &shown().await);
    }
}
