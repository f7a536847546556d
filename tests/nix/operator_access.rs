//! Tests the script that requests the certificates of operator and lender, with a real API server.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, reason = "a test fails by panicking")]

use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};

use hatrack_testbed::ControlPlane;
use serde_json::Value;
use tempfile::TempDir;
use tokio::process::Command;

/// A `date` that is `$DAYS` ahead. With libfaketime, each kubectl would leave a semaphore behind, on which a later process with the
/// same id fails.
const DATE: &str = r#"#!/bin/sh
[ "$*" != +%s ] || set -- --date "+$DAYS days" +%s
PATH=${PATH#*:} exec date "$@"
"#;

/// The files of a control-plane machine that the script uses.
struct Machine {
    folder: TempDir,
    administrator: PathBuf,
    kubectl: PathBuf,
    user: Option<&'static str>,
}

impl Machine {
    fn of(plane: &ControlPlane) -> Self {
        let folder = tempfile::tempdir().unwrap();
        fs::create_dir(folder.path().join("bin")).unwrap();
        let kubectl = hatrack_testbed::kubectl().unwrap();
        symlink(&kubectl, folder.path().join("bin/kubectl")).unwrap();
        // Written by another process: a file that a forked thread still has open for writing cannot be run.
        let (text, date) = (folder.path().join("date"), folder.path().join("bin/date"));
        fs::write(&text, DATE).unwrap();
        assert!(std::process::Command::new("install").args([text, date]).status().unwrap().success());
        let administrator = plane.kubeconfig_for(&plane.admin_identity().unwrap()).unwrap();
        Self { folder, administrator, kubectl, user: None }
    }

    /// Runs the script some days later. Returns its output.
    async fn run(&self, days: u32) -> String {
        let (succeeded, said) = self.try_to_run(days).await;
        assert!(succeeded, "{said}");
        said
    }

    async fn try_to_run(&self, days: u32) -> (bool, String) {
        let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../packages/operator-access.sh");
        let path = format!("{}:{}", self.folder.path().join("bin").display(), std::env::var("PATH").unwrap());
        let mut command = Command::new("bash");
        command.arg(script).env("DAYS", days.to_string()).envs(self.user.map(|user| ("SOCIETY_USER", user)));
        command.env("PATH", path).env("STATE_DIRECTORY", self.folder.path()).env("KUBECONFIG", &self.administrator);
        // kubectl has its cache in the home folder.
        command.env("HOME", self.folder.path());
        let output = command.output().await.unwrap();
        (output.status.success(), String::from_utf8(output.stderr).unwrap())
    }

    async fn configure(&self, kubeconfig: &Path, line: &str) {
        let mut command = Command::new(&self.kubectl);
        command.arg("--kubeconfig").arg(kubeconfig).arg("config").args(line.split(' '));
        assert!(command.env("HOME", self.folder.path()).output().await.unwrap().status.success());
    }

    fn access(&self) -> PathBuf {
        self.folder.path().join("kubeconfig")
    }

    async fn kubectl(&self, kubeconfig: &Path, arguments: &[&str]) -> Value {
        let mut command = Command::new(&self.kubectl);
        command.arg("--kubeconfig").arg(kubeconfig).args(arguments).args(["--output", "json"]);
        let output = command.env("HOME", self.folder.path()).output().await.unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        serde_json::from_slice(&output.stdout).unwrap()
    }
}

#[tokio::test]
async fn certificate_is_renewed_in_the_last_third_of_its_lifetime() {
    let plane = ControlPlane::shared().await.unwrap();
    let machine = Machine::of(&plane);

    assert!(machine.run(0).await.contains("has a new certificate"));
    let first = fs::read(machine.access()).unwrap();
    let mode = fs::metadata(machine.access()).unwrap().permissions().mode() & 0o777;
    assert_eq!(mode, 0o600, "others could read the operator's key");
    let known = machine.kubectl(&machine.access(), &["auth", "whoami"]).await;
    assert_eq!(known["status"]["userInfo"]["username"], "society:operator");
    assert_eq!(known["status"]["userInfo"]["groups"], serde_json::json!(["system:authenticated"]));

    assert!(machine.run(58).await.contains("is valid until"));
    assert_eq!(fs::read(machine.access()).unwrap(), first, "a valid certificate was replaced");

    assert!(machine.run(62).await.contains("has a new certificate"));
    assert_ne!(fs::read(machine.access()).unwrap(), first, "a certificate that expires soon was kept");

    ca_comes_from_a_file_and_a_missing_one_is_restored(&machine, plane.ca_pem()).await;

    let requests = machine.kubectl(&machine.administrator, &["get", "certificatesigningrequests"]).await;
    let left = requests["items"].as_array().unwrap().iter();
    let left: Vec<_> = left.filter(|request| request["metadata"]["generateName"] == "hatrack-operator-").collect();
    assert!(left.is_empty(), "{left:?}");
}

#[tokio::test]
async fn lender_gets_a_certificate_that_no_other_user_replaces() {
    let plane = ControlPlane::shared().await.unwrap();
    let mut machine = Machine { user: Some("lender"), ..Machine::of(&plane) };
    assert!(machine.run(0).await.contains("the lender has a new certificate"));
    assert!(machine.run(58).await.contains("the lender's certificate is valid until"));

    for (user, refusal) in
        [(None, "is the kubeconfig of the lender"), (Some("lender/O=admins"), "set it to operator or lender")]
    {
        machine.user = user;
        let (succeeded, said) = machine.try_to_run(0).await;
        assert!(!succeeded && said.contains(refusal), "{said}");
    }
    let known = machine.kubectl(&machine.access(), &["auth", "whoami"]).await;
    assert_eq!(known["status"]["userInfo"]["username"], "society:lender");
    assert_eq!(known["status"]["userInfo"]["groups"], serde_json::json!(["system:authenticated"]));
}

async fn ca_comes_from_a_file_and_a_missing_one_is_restored(machine: &Machine, ca: &str) {
    let (administrator, file) = (&machine.administrator, machine.folder.path().join("cluster.crt"));
    let view = machine.kubectl(administrator, &["config", "view"]).await;
    let cluster = view["clusters"][0]["name"].as_str().unwrap();
    machine.configure(administrator, &format!("set-cluster {cluster} --insecure-skip-tls-verify=true")).await;
    let before = fs::read(machine.access()).unwrap();
    let (succeeded, said) = machine.try_to_run(0).await;
    assert!(!succeeded && said.contains("needs the CA of the cluster"), "{said}");
    assert_eq!(fs::read(machine.access()).unwrap(), before);

    fs::write(&file, ca).unwrap();
    machine
        .configure(administrator, &format!("set-cluster {cluster} --certificate-authority {}", file.display()))
        .await;
    machine.configure(&machine.access(), "unset clusters.cluster.certificate-authority-data").await;
    assert!(machine.run(0).await.contains("has a new certificate"));
    machine.kubectl(&machine.access(), &["auth", "whoami"]).await;
    assert!(machine.run(0).await.contains("is valid until"));
}
