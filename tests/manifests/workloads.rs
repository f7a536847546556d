//! The script with which a control plane of NixOS applies the workload controller. The API server is real; `crictl` prints a file.

use std::ffi::OsString;
use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};

use hatrack_testbed::{ControlPlane, Options};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::process::Command;

use crate::k8s;
use crate::kubectl::Kubectl;

const DEPLOYMENT: [&str; 3] = ["deployment", "hatrack-workloads", "--namespace=society-system"];

struct Server {
    kubectl: Kubectl,
    folder: TempDir,
    /// The variables that choose the controller.
    controller: Vec<(&'static str, OsString)>,
}

impl Server {
    fn of(plane: &ControlPlane) -> Self {
        let (kubectl, folder) = (Kubectl::of(plane), tempfile::tempdir().unwrap());
        symlink(&kubectl.program, folder.path().join("kubectl")).unwrap();
        let crictl = folder.path().join("crictl");
        fs::write(&crictl, "#!/bin/sh\nexec cat imported.json\n").unwrap();
        fs::set_permissions(crictl, fs::Permissions::from_mode(0o755)).unwrap();
        Self { kubectl, folder, controller: vec![("MANIFESTS", k8s("agents/workloads").into())] }
    }

    /// Runs the script on a node whose system has the image `built`, while k3s has `imported`. Returns its success and its messages.
    async fn switch(&self, node: &str, built: &str, imported: &str) -> (bool, String) {
        let folder = self.folder.path();
        let tags = ["localhost/hatrack-operator:2", "localhost/hatrack-operator:1"];
        let manifest = json!([{"Config": format!("{built}.json"), "RepoTags": tags}]);
        fs::write(folder.join("manifest.json"), manifest.to_string()).unwrap();
        let status = json!({"status": {"id": format!("sha256:{imported}")}});
        fs::write(folder.join("imported.json"), status.to_string()).unwrap();
        let output = Command::new("sh")
            .args(["-c", r#"tar -czf "$IMAGE" manifest.json && exec "$0""#])
            .arg(k8s("../modules/kubernetes/workloads.sh"))
            .current_dir(folder)
            .env("PATH", format!("{}:{}", folder.display(), std::env::var("PATH").unwrap()))
            .env("HOME", folder)
            .env("KUBECONFIG", &self.kubectl.kubeconfig)
            .envs(self.controller.clone())
            .envs([("IMAGE", "image.tar.gz"), ("NODE", node), ("PATIENCE", "0")])
            .output()
            .await
            .unwrap();
        (output.status.success(), String::from_utf8(output.stderr).unwrap())
    }

    async fn switch_well(&self, node: &str, image: &str) -> Value {
        let (well, said) = self.switch(node, image, image).await;
        assert!(well, "{said}");
        self.deployment().await
    }

    async fn deployment(&self) -> Value {
        let arguments = [&["get", "--output=json"][..], &DEPLOYMENT].concat();
        serde_json::from_str(&self.kubectl.run(&arguments).await.well()).unwrap()
    }
}

#[tokio::test]
async fn controller_follows_the_image_and_a_foreign_one_stays() {
    let plane = ControlPlane::private(Options::default()).await.unwrap();
    let server = Server::of(&plane);
    assert!(!server.switch("one", "a", "a").await.0, "the namespace is missing, and systemd tries again");
    server.kubectl.run(&["apply", "-f", k8s("namespace.yaml").to_str().unwrap()]).await.well();

    server.kubectl.run(&[&["create"][..], &DEPLOYMENT, &["--image=registry.example.org/own"]].concat()).await.well();
    let foreign = server.deployment().await;
    assert_eq!(server.switch_well("one", "a").await["spec"], foreign["spec"]);
    server.kubectl.run(&[&["delete"][..], &DEPLOYMENT].concat()).await.well();

    let first = server.switch_well("one", "a").await;
    let pod = &first["spec"]["template"]["spec"];
    assert_eq!(pod["nodeSelector"], json!({"node-role.kubernetes.io/control-plane": "true"}));
    assert_eq!(pod["containers"][0]["imagePullPolicy"], "Never");
    assert_eq!(pod["containers"][0]["image"], "localhost/hatrack-operator:1", "a host that is behind lacks the tag 2");
    assert_eq!(pod["containers"][0]["env"][0]["value"], "localhost/hatrack:1");
    server.kubectl.run(&["get", "clusterrolebinding", "hatrack:workloads"]).await.well();
    assert_eq!(server.switch_well("one", "a").await["spec"], first["spec"], "a reboot restarts nothing");

    let (well, said) = server.switch("one", "b", "a").await;
    assert!(!well && said.contains("has not imported localhost/hatrack-operator:1 with the id sha256:b"), "{said}");
    assert_eq!(server.deployment().await["spec"], first["spec"], "the pod would start with the old image");

    server.switch_well("one", "b").await;
    assert_eq!(
        server.switch_well("two", "c").await["spec"]["template"]["metadata"]["annotations"],
        json!({"image.society.zeta.io/one": "sha256:b", "image.society.zeta.io/two": "sha256:c"})
    );
}

#[tokio::test]
async fn controller_of_runs_comes_with_its_namespace_and_its_fence() {
    let plane = ControlPlane::private(Options::default()).await.unwrap();
    let controller = vec![("MANIFESTS", k8s("runs").into()), ("DEPLOYMENT", "hatrack-runs".into())];
    let server = Server { controller, ..Server::of(&plane) };
    server.kubectl.run(&["apply", "-f", k8s("namespace.yaml").to_str().unwrap()]).await.well();
    let (well, said) = server.switch("one", "a", "a").await;
    assert!(well, "{said}");
    server.kubectl.run(&["get", "--kustomize", k8s("runs").to_str().unwrap()]).await.well();
}
