//! Tests the script that creates the limits and the first hats of a cluster, with a real API server.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, reason = "a test fails by panicking")]

use std::fs;
use std::path::{Path, PathBuf};

use hatrack_testbed::{ControlPlane, Options};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::process::Command;

fn k8s(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../k8s").join(path)
}

/// A k3s server that has applied the resource types and policies.
struct Server {
    folder: TempDir,
    administrator: PathBuf,
    policy: PathBuf,
}

impl Server {
    async fn of(plane: &ControlPlane) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let hats = folder.path().join("hats");
        fs::create_dir_all(folder.path().join("bin")).unwrap();
        fs::create_dir(&hats).unwrap();
        let kubectl = hatrack_testbed::kubectl().unwrap();
        std::os::unix::fs::symlink(kubectl, folder.path().join("bin/kubectl")).unwrap();
        for hat in ["executor", "hat-designer", "observer", "policy-admin"] {
            fs::copy(k8s("hats").join(hat).with_extension("yaml"), hats.join(hat).with_extension("yaml")).unwrap();
        }
        let policy = folder.path().join("policy.yaml");
        fs::copy(k8s("../tests/released/a502d5b/policy.yaml"), &policy).unwrap();
        let administrator = plane.kubeconfig_for(&plane.admin_identity().unwrap()).unwrap();
        let server = Self { folder, administrator, policy };
        server.kubectl(&["apply", "--filename", k8s("namespace.yaml").to_str().unwrap()]).await;
        server.kubectl(&["apply", "--kustomize", k8s("crds").to_str().unwrap()]).await;
        server.apply(&addons()).await;
        server.kubectl(&["wait", "--for=condition=Established", "crd", "--all"]).await;
        server.kubectl(&["apply", "--kustomize", k8s("policies").to_str().unwrap()]).await;
        server
    }

    fn command(&self, program: &str) -> Command {
        let mut command = Command::new(program);
        let path = format!("{}:{}", self.folder.path().join("bin").display(), std::env::var("PATH").unwrap());
        command.env("PATH", path).env("HOME", self.folder.path()).env("KUBECONFIG", &self.administrator);
        command
    }

    async fn kubectl(&self, arguments: &[&str]) -> String {
        let output = self.command("kubectl").args(arguments).output().await.unwrap();
        assert!(output.status.success(), "{arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap()
    }

    async fn apply(&self, object: &Value) {
        let file = self.folder.path().join("object.json");
        fs::write(&file, object.to_string()).unwrap();
        self.kubectl(&["apply", "--filename", file.to_str().unwrap()]).await;
    }

    /// Records that k3s applied this file under this name.
    async fn applied_by_k3s(&self, name: &str, file: &Path) {
        let output = self.command("sha256sum").arg(file).output().await.unwrap();
        let checksum = String::from_utf8(output.stdout).unwrap().split(' ').next().unwrap().to_owned();
        let metadata = json!({"name": name, "namespace": "kube-system"});
        let spec = json!({"checksum": checksum});
        self.apply(&json!({"apiVersion": "k3s.cattle.io/v1", "kind": "Addon", "metadata": metadata, "spec": spec}))
            .await;
    }

    async fn give(&self) {
        let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../modules/kubernetes/first-hats.sh");
        let mut command = self.command("bash");
        command.arg(script).env("POLICY", &self.policy).env("HATS", self.folder.path().join("hats"));
        let output = command.output().await.unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    }

    async fn hats(&self) -> Vec<String> {
        let names = self.kubectl(&["get", "hats", "--output", "name"]).await;
        names.lines().map(|name| name.rsplit('/').next().unwrap().to_owned()).collect()
    }

    async fn edit(&self, kind: &str, name: &str, spec: &Value) {
        self.kubectl(&["patch", kind, name, "--type", "merge", "--patch", &json!({"spec": spec}).to_string()]).await;
    }

    async fn spec(&self, kind: &str, name: &str) -> Value {
        let object: Value =
            serde_json::from_str(&self.kubectl(&["get", kind, name, "--output", "json"]).await).unwrap();
        object["spec"].clone()
    }

    /// Changes the policy file, as a person would in the repository.
    fn rewrite_policy(&self, old: &str, new: &str) {
        let text = fs::read_to_string(&self.policy).unwrap();
        assert!(text.contains(old), "{text}");
        fs::write(&self.policy, text.replace(old, new)).unwrap();
    }
}

/// The resource type in which k3s records the files that it applied.
fn addons() -> Value {
    let schema = json!({"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}});
    let version = json!({"name": "v1", "served": true, "storage": true, "schema": schema});
    let names = json!({"kind": "Addon", "plural": "addons", "singular": "addon"});
    let spec = json!({"group": "k3s.cattle.io", "names": names, "scope": "Namespaced", "versions": [version]});
    let metadata = json!({"name": "addons.k3s.cattle.io"});
    json!({"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition", "metadata": metadata, "spec": spec})
}

#[tokio::test]
async fn changes_by_people_to_limits_and_first_hats_are_kept() {
    let plane = ControlPlane::private(Options::default()).await.unwrap();
    let server = Server::of(&plane).await;
    server.give().await;
    assert_eq!(server.hats().await, ["executor", "hat-designer", "observer", "policy-admin"]);
    assert_eq!(server.spec("hatpolicy", "default").await["nodeGraceSeconds"], 300);

    server.kubectl(&["delete", "hat", "observer"]).await;
    server.edit("hat", "executor", &json!({"description": "narrowed"})).await;
    server.edit("hatpolicy", "default", &json!({"throttles": {"maxBindingsPerWearer": 1}})).await;
    server.give().await;
    assert_eq!(server.hats().await, ["executor", "hat-designer", "policy-admin"]);
    assert_eq!(server.spec("hat", "executor").await["description"], "narrowed");
    assert_eq!(server.spec("hatpolicy", "default").await["throttles"]["maxBindingsPerWearer"], 1);

    server.rewrite_policy("nodeGraceSeconds: 300", "nodeGraceSeconds: 600");
    server.give().await;
    let limits = server.spec("hatpolicy", "default").await;
    assert_eq!(limits["nodeGraceSeconds"], 600, "a change of the file did not arrive");
    assert_eq!(limits["throttles"]["maxBindingsPerWearer"], 1, "what the file did not change was set back");

    // An upgrade: today's file has no field left.
    let ann = json!([{"user": "ann", "spiffeID": "spiffe://cluster.local/people/ann"}]);
    server.edit("hatpolicy", "default", &json!({"trustDomain": "lab", "identities": ann})).await;
    fs::copy(k8s("hats/policy.yaml"), &server.policy).unwrap();
    server.give().await;
    let kept = json!({"throttles": {"maxBindingsPerWearer": 1}, "trustDomain": "lab", "identities": ann});
    assert_eq!(server.spec("hatpolicy", "default").await, kept);
}

#[tokio::test]
async fn hats_that_k3s_applied_before_are_not_created_again() {
    let plane = ControlPlane::private(Options::default()).await.unwrap();
    let server = Server::of(&plane).await;
    for hat in ["executor", "observer"] {
        server.applied_by_k3s(&format!("hatrack-6-{hat}"), &k8s("hats").join(hat).with_extension("yaml")).await;
    }
    server.kubectl(&["apply", "--filename", server.policy.to_str().unwrap()]).await;
    server.applied_by_k3s("hatrack-3-policy", &server.policy).await;
    server.edit("hatpolicy", "default", &json!({"nodeGraceSeconds": 900})).await;
    server.give().await;
    assert_eq!(server.hats().await, ["hat-designer", "policy-admin"], "a deleted hat came back");
    assert_eq!(server.spec("hatpolicy", "default").await["nodeGraceSeconds"], 900);
}

#[tokio::test]
async fn policy_that_changed_since_k3s_applied_it_is_updated() {
    let plane = ControlPlane::private(Options::default()).await.unwrap();
    let server = Server::of(&plane).await;
    server.kubectl(&["apply", "--filename", server.policy.to_str().unwrap()]).await;
    server.applied_by_k3s("hatrack-3-policy", &server.policy).await;
    server.rewrite_policy("nodeGraceSeconds: 300", "nodeGraceSeconds: 600");
    server.give().await;
    assert_eq!(server.spec("hatpolicy", "default").await["nodeGraceSeconds"], 600);
}
