//! `hatrack manifests`: the program prints what kustomize makes of `k8s/`, and kubectl applies it.

use std::path::{Path, PathBuf};

use hatrack_testbed::{ControlPlane, Options};
use serde_json::{Value, json};
use tokio::process::Command;

use crate::kubectl::{Kubectl, built};
use crate::{k8s, named};

/// Writes the output into a folder, as its only resource. The program runs there, far from a checkout.
pub(crate) async fn print(components: &str, folder: &Path) -> PathBuf {
    let mut command = Command::new(hatrack_testbed::program("hatrack").unwrap());
    let output =
        command.arg("manifests").args(components.split_whitespace()).current_dir(folder).output().await.unwrap();
    assert!(output.status.success() && output.stderr.is_empty(), "{}", String::from_utf8_lossy(&output.stderr));
    let file = folder.join("hatrack.yaml");
    std::fs::write(&file, output.stdout).unwrap();
    std::fs::write(folder.join("kustomization.yaml"), "sortOptions: {order: fifo}\nresources: [hatrack.yaml]").unwrap();
    file
}

async fn printed(components: &str) -> Vec<(String, Value)> {
    let folder = tempfile::tempdir().unwrap();
    print(components, folder.path()).await;
    kustomized(folder.path()).await
}

async fn kustomized(folder: &Path) -> Vec<(String, Value)> {
    built(folder).await.iter().map(|object| (named(object), json!(object))).collect()
}

#[tokio::test]
async fn components_equal_what_kustomize_makes() {
    for (components, folders) in [
        ("", &[""][..]),
        ("hats rbac policies limits crds namespace", &[""]),
        ("agents crds operator core", &["", "operator", "agents"]),
        ("runs", &["runs"]),
        ("builds", &["builds"]),
        ("peers", &["peers"]),
        ("agents/workloads agents/rbac agents/policies agents/crds", &["agents"]),
        ("gatekeeper", &["policies/gatekeeper"]),
    ] {
        let mut theirs = vec![];
        for folder in folders {
            theirs.extend(kustomized(&k8s(folder)).await);
        }
        let ours = printed(components).await;
        let names = |objects: &[(String, Value)]| objects.iter().map(|(name, _)| name.clone()).collect::<Vec<_>>();
        assert_eq!(names(&ours), names(&theirs), "{components}");
        for (ours, theirs) in ours.iter().zip(&theirs) {
            assert_eq!(ours, theirs, "{components}");
        }
    }
}

/// The commands of docs/existing-cluster.md, then those of an upgrade and of the hint for missing hats.
#[tokio::test]
async fn empty_cluster_is_set_up_and_an_upgrade_keeps_the_changes_of_people() {
    let plane = ControlPlane::private(Options::default()).await.unwrap();
    let kubectl = Kubectl::of(&plane);
    let folder = tempfile::tempdir().unwrap();
    let pipe = async |components: &str, verb: &str| {
        kubectl.run(&[verb, "-f", print(components, folder.path()).await.to_str().unwrap()]).await
    };
    pipe("crds", "apply").await.well();
    kubectl.run(&["wait", "--for=condition=Established", "crd", "--all"]).await.well();
    pipe("", "apply").await.well();
    pipe("operator agents", "apply").await.well();
    let again = kubectl.apply(&k8s("")).await.well();
    assert!(again.lines().count() > 30 && again.lines().all(|line| line.ends_with(" unchanged")), "{again}");

    let limit = r#"{"spec": {"throttles": {"maxNewHatsPerDay": 50}}}"#;
    kubectl.run(&["patch", "hatpolicy", "default", "--type=merge", "--patch", limit]).await.well();
    kubectl.run(&["delete", "hat", "observer"]).await.well();
    pipe("crds policies rbac", "apply").await.well();
    assert_eq!(pipe("limits hats", "create").await.out.trim(), "hat.society.zeta.io/observer created");
    let read = ["get", "hatpolicy", "default", "--output=jsonpath={.spec.throttles.maxNewHatsPerDay}"];
    assert_eq!(kubectl.run(&read).await.well(), "50");
}

/// The kustomization of docs/images.md.
#[tokio::test]
async fn images_can_come_from_a_registry() {
    let folder = tempfile::tempdir().unwrap();
    print("operator agents", folder.path()).await;
    std::fs::write(folder.path().join("kustomization.yaml"), crate::kustomization_in("images.md")).unwrap();
    let objects = kustomized(folder.path()).await;
    let deployments: Vec<_> = objects.iter().filter(|(name, _)| name.starts_with("Deployment")).collect();
    assert_eq!(deployments.len(), 2);
    for (name, deployment) in deployments {
        let container = &deployment["spec"]["template"]["spec"]["containers"][0];
        assert!(!container.to_string().contains("localhost/"), "{name}: {container}");
        assert_eq!(container["imagePullPolicy"], "IfNotPresent", "{name}");
    }
}

#[tokio::test]
async fn monitoring_has_the_rules_and_the_dashboard_that_nixos_reads() {
    let objects = kustomized(&k8s("monitoring")).await;
    let object = |name: &str| &objects.iter().find(|(found, _)| found == name).unwrap().1;
    assert!(object("PrometheusRule hatrack")["spec"]["groups"].is_array());
    let dashboard = std::fs::read_to_string(k8s("monitoring/dashboard.json")).unwrap();
    assert_eq!(object("ConfigMap hatrack-dashboard")["data"]["hatrack.json"], dashboard);
    let (monitor, operator) = (&object("PodMonitor hatrack-operator")["spec"], printed("operator").await);
    let (_, deployment) = operator.iter().find(|(name, _)| name.starts_with("Deployment")).unwrap();
    assert_eq!(monitor["selector"], deployment["spec"]["selector"]);
    let port = &deployment["spec"]["template"]["spec"]["containers"][0]["ports"][0]["name"];
    assert_eq!(&monitor["podMetricsEndpoints"][0]["port"], port);
}
