//! Objects that the API server stores and Rust cannot parse. They would be in the lists of other tests, so the control plane is private.

use std::path::Path;

use hatrack_api::HatBinding;
use hatrack_testbed::{ControlPlane, Options};
use http::{Method, Request};
use kube::api::{Patch, PatchParams};
use kube::{Api, ResourceExt};
use serde_json::{Value, json};

use super::mcp::Agent;
use super::{MANIFESTS, PATIENCE, Watching, command, run};

const LAST_DAY: &str = "9999-12-31T23:59:59Z";
const ME: &str = "spiffe://cluster.local/ns/default/sa/author";

/// Sends a request to hatrack's API group. The string `DEEP` stands for 200 levels of nesting.
async fn send(client: &kube::Client, method: Method, path: &str, body: &Value) {
    let deep = r#"{"f:a":"#.repeat(200) + "{}" + &"}".repeat(200);
    let content_type = if method == Method::PATCH { "application/merge-patch+json" } else { "application/json" };
    let request = Request::builder().method(method).uri(format!("/apis/society.zeta.io/v1alpha1/{path}"));
    let body = body.to_string().replace("\"DEEP\"", &deep).into_bytes();
    client.request_text(request.header("content-type", content_type).body(body).unwrap()).await.unwrap();
}

#[tokio::test]
async fn commands_name_what_they_cannot_read_and_go_on() {
    let plane = ControlPlane::private(Options::default()).await.unwrap();
    plane.install(Path::new(MANIFESTS)).await.unwrap();
    plane.install(&Path::new(MANIFESTS).join("agents")).await.unwrap();
    let user = "system:serviceaccount:default:author";
    let identity = plane.client_certificate(user, &["system:masters"], PATIENCE * 10).unwrap();
    let (client, kubeconfig) = (plane.client_for(&identity).await.unwrap(), plane.kubeconfig_for(&identity).unwrap());
    let fields = json!([{"manager": "x", "operation": "Update", "apiVersion": "society.zeta.io/v1alpha1", "time": LAST_DAY,
        "fieldsType": "FieldsV1", "fieldsV1": {"f:x": "DEEP"}}]);
    let wearer = json!({"spiffeID": "spiffe://cluster.local/people/ann"});
    let target = json!({"apiVersion": "v1", "resource": "configmaps", "namespace": "default", "name": "a"});
    let signed = json!([{"spiffeID": ME, "signedAt": LAST_DAY}]);
    let later = |at| json!([{"by": ME, "action": "Restore", "at": at}]);
    for (kind, name, spec) in [
        (
            "HatBinding",
            "signed",
            json!({"hat": "observer", "wearer": wearer, "cosignedBy": signed, "verdicts": later("9000-01-01T00:00:00Z")}),
        ),
        ("HatBinding", "judged", json!({"hat": "observer", "wearer": wearer, "verdicts": later(LAST_DAY)})),
        ("Agent", "deep", json!({"template": {"x": "DEEP"}})),
        ("Pheromone", "loud", json!({"type": "WARNING", "source": "author"})),
        ("Proposal", "bold", json!({"proposer": "author", "target": target, "action": "Patch", "patch": "{}"})),
    ] {
        let object = json!({"apiVersion": "society.zeta.io/v1alpha1", "kind": kind, "spec": spec,
            "metadata": {"name": name, "managedFields": fields}});
        send(&client, Method::POST, &format!("namespaces/default/{}s", kind.to_lowercase()), &object).await;
    }
    let node = json!({"apiVersion": "society.zeta.io/v1alpha1", "kind": "ClusterNode", "metadata": {"name": "odd"}, "spec": {"class": "worker"}});
    send(&client, Method::POST, "clusternodes", &node).await;
    let worn = json!({"status": {"worn": [{"binding": "u", "state": "Stopped", "since": LAST_DAY}]}});
    send(&client, Method::PATCH, "clusternodes/odd/status", &worn).await;

    let binding = "note: HatBinding default/judged cannot be read at /spec/verdicts/0";
    let node = "note: ClusterNode odd cannot be read at /status/worn/0";
    for (line, shown, note) in [
        ("signals -o name", "/loud", None),
        ("proposals -o name", "/bold", None),
        ("agents -o name", "/deep", Some("note: Agent default/deep cannot be read at /spec/template/x")),
        ("bindings -o name", "/signed", Some(binding)),
        ("nodes -o name", "/odd", Some(node)),
        ("plan", "", Some(binding)),
        ("verdict signed revoke", "", Some(binding)),
        ("node cordon odd", "", Some(node)),
    ] {
        let ended = run(&kubeconfig, line).await;
        assert!(ended.code == 0 && ended.stdout.contains(shown), "{line}: {}{}", ended.stdout, ended.stderr);
        assert_eq!(
            ended.stderr.matches(note.unwrap_or("cannot be read")).count(),
            usize::from(note.is_some()),
            "{line}: {}",
            ended.stderr
        );
    }
    let why = run(&kubeconfig, "why signed").await;
    assert!(why.code < 2, "{}", why.stderr);
    Watching::start(command(&kubeconfig, "top")).line("; run `kubectl ").await;
    let agent = Agent::connect(command(&kubeconfig, "mcp")).await;
    hatrack_admission_tests::eventually("MCP names the binding", async || {
        let (_, text) = agent.call("look", json!({"what": "bindings"})).await;
        text.contains("unreadable: \"HatBinding default/judged").then_some(())
    })
    .await;
    assert_eq!(run(&kubeconfig, "release judged").await.code, 0);
    assert!(!run(&kubeconfig, "bindings").await.stderr.contains("default/judged"));
}

#[tokio::test]
async fn verdict_takes_the_place_of_annotations_in_a_full_binding() {
    let plane = ControlPlane::private(Options::default()).await.unwrap();
    plane.install(Path::new(MANIFESTS)).await.unwrap();
    let identity =
        plane.client_certificate("system:serviceaccount:default:author", &["system:masters"], PATIENCE * 10).unwrap();
    let (client, kubeconfig) = (plane.client_for(&identity).await.unwrap(), plane.kubeconfig_for(&identity).unwrap());
    let signed = json!([{"spiffeID": ME, "attestation": "<".repeat(4096)}]);
    let binding = json!({"apiVersion": "society.zeta.io/v1alpha1", "kind": "HatBinding", "metadata": {"name": "full", "labels": {"a": "b"}},
        "spec": {"hat": "observer", "wearer": {"spiffeID": "spiffe://cluster.local/people/ann"}, "cosignedBy": signed}});
    send(&client, Method::POST, "namespaces/default/hatbindings", &binding).await;
    // The API server stores each `<` as six bytes, and counts it as one.
    let (bindings, mut length) = (Api::<HatBinding>::namespaced(client, "default"), 0);
    for step in (2..18).rev().map(|power| 1 << power) {
        let filler = Patch::Merge(json!({"metadata": {"annotations": {"a": "<".repeat(length + step)}}}));
        length += bindings.patch("full", &PatchParams::default(), &filler).await.map_or(0, |_| step);
    }

    let ended = run(&kubeconfig, "verdict full revoke").await;
    assert_eq!(ended.code, 0, "{}", ended.stderr);
    let stored = bindings.get("full").await.unwrap();
    assert_eq!((stored.spec.verdicts.len(), stored.annotations().len(), stored.labels().len()), (1, 0, 1));
}
