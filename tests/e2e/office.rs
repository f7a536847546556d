//! A cluster without machines, in which people type `hatrack` and `kubectl`.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use hatrack_api::{Hat, HatPolicy};
use hatrack_testbed::{ControlPlane, FaultProxy, Options, PrivateControlPlane, Program, kubectl, program, soon};
use kube::Api;
use nix::sys::signal::Signal;
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::time::{Duration, sleep};

use crate::cluster::create;
use crate::person::Ended;
use crate::programs::patient_operator;

pub const MANIFESTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../k8s");
pub const PAUSE: Duration = Duration::from_millis(250);

/// A folder with kubeconfigs, which are named as their users. `admin` names its CA certificate as a file.
pub struct Office {
    pub operator: Program,
    pub plane: PrivateControlPlane,
    pub folder: TempDir,
}

impl Office {
    pub async fn open() -> Self {
        Self::with_flags(Vec::new()).await
    }

    pub async fn with_flags(apiserver_flags: Vec<String>) -> Self {
        let plane =
            ControlPlane::private(Options { apiserver_flags, audit: false, ..Options::default() }).await.unwrap();
        plane.install(Path::new(MANIFESTS)).await.unwrap();
        let folder = TempDir::new().unwrap();
        let certificate = plane.client_certificate("society:operator", &[], Duration::from_hours(1)).unwrap();
        fs::copy(plane.kubeconfig_for(&certificate).unwrap(), folder.path().join("operator")).unwrap();
        let operator = patient_operator(folder.path(), &folder.path().join("operator"));
        let mut admin = read(&plane.kubeconfig_for(&plane.admin_identity().unwrap()).unwrap());
        admin["clusters"][0]["cluster"] = json!({"server": plane.url(), "certificate-authority": "ca.pem"});
        let office = Self { operator, plane, folder };
        fs::write(office.file("ca.pem"), office.plane.ca_pem()).unwrap();
        fs::write(office.file("admin"), admin.to_string()).unwrap();
        office.ok("admin", "kubectl create namespace farm").await;
        office.change_policy(&json!({"throttles": {"warmupSeconds": 0, "cooldownSeconds": 0}})).await;
        office.make_hat("reader", &json!({})).await;
        office
    }

    /// Stops the operator, and starts another after `meanwhile`.
    pub async fn without_operator(&mut self, meanwhile: impl AsyncFnOnce(&Self)) {
        self.operator.signal(Signal::SIGTERM);
        self.operator.says("stopped: hats stay").await;

        meanwhile(self).await;
        self.operator = patient_operator(self.folder.path(), &self.file("operator"));
    }

    pub async fn change_policy(&self, spec: &Value) {
        self.ok("admin", &format!("kubectl patch hatpolicy default --type merge --patch {}", json!({"spec": spec})))
            .await;
    }

    /// Repeats a line until its output is as wanted.
    pub async fn until_printed(&self, user: &str, line: &str, is_wanted: impl Fn(&str) -> bool) {
        let asked = async {
            while !is_wanted(&self.run(user, line).await.stdout) {
                sleep(PAUSE).await;
            }
        };
        soon(line, asked).await;
    }

    /// A hat that lets its wearer get the pods of `farm`.
    pub async fn make_hat(&self, name: &str, throttles: &Value) {
        let authority = json!({"namespaces": ["farm"], "rules": [{"verbs": ["get"], "resources": ["pods"]}]});
        let spec = serde_json::from_value(json!({"authority": authority, "throttles": throttles})).unwrap();
        create(Api::<Hat>::all(self.plane.admin().await.unwrap()), json!(Hat::new(name, spec))).await;
    }

    /// Turns runs on, and starts their controller. Without a kubelet, their pods never start.
    pub async fn start_runs(&self) -> Program {
        self.plane.install(&Path::new(MANIFESTS).join("runs")).await.unwrap();

        let token = self.ok("admin", "kubectl create token hatrack-runs -n society-system").await;
        let mut kubeconfig = read(&self.file("admin"));
        kubeconfig["users"][0]["user"] = json!({"token": token.trim()});
        fs::write(self.file("controller"), kubeconfig.to_string()).unwrap();

        let mut command = Command::new(program("hatrack-operator").unwrap());
        command.args(["runs", "--helper-image", "localhost/hatrack:test", "--kubeconfig"]);
        Program::start(command.arg(self.file("controller")))
    }

    pub fn file(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// A proxy, and the kubeconfig `proxied` of an administrator who uses it.
    pub fn proxy(&self) -> FaultProxy {
        let (plane, admin) = (&self.plane, self.plane.admin_identity().unwrap());
        let proxy = FaultProxy::start(plane, &admin).unwrap();
        fs::copy(plane.kubeconfig_via(proxy.url(), &admin).unwrap(), self.file("proxied")).unwrap();
        proxy
    }

    pub async fn run(&self, user: &str, line: &str) -> Ended {
        let mut words = line.split_whitespace();
        let path = if words.next() == Some("kubectl") { kubectl() } else { program("hatrack") };
        let mut command = Command::new(path.unwrap());
        command.args(words).current_dir(self.folder.path()).env_clear();
        command.env("KUBECONFIG", self.file(user)).env("HOME", self.folder.path());
        let output = tokio::task::spawn_blocking(move || command.output().unwrap()).await.unwrap();
        let text = |bytes| String::from_utf8(bytes).unwrap();
        let ended =
            Ended { code: output.status.code().unwrap(), stdout: text(output.stdout), stderr: text(output.stderr) };
        eprintln!("{user} $ {line}\n{}{}", ended.stdout, ended.stderr);
        ended
    }

    pub async fn ok(&self, user: &str, line: &str) -> String {
        self.assert_output(user, line, 0, &[]).await
    }

    /// Checks the exit code and the messages, and returns the data.
    pub async fn assert_output(&self, user: &str, line: &str, code: i32, words: &[&str]) -> String {
        let ended = self.run(user, line).await;
        assert_eq!(ended.code, code, "{line}");
        for word in words {
            assert!(ended.stderr.contains(word), "`{line}` does not say `{word}`");
        }
        ended.stdout
    }

    pub async fn until(&self, user: &str, line: &str, code: i32) {
        let asked = async {
            while self.run(user, line).await.code != code {
                sleep(PAUSE).await;
            }
        };
        soon(line, asked).await;
    }

    /// The entry of `person list`.
    pub async fn listed(&self, user: &str) -> Value {
        let list: Value = serde_json::from_str(&self.ok("admin", "hatrack person list -o json").await).unwrap();
        list["people"].as_array().unwrap().iter().find(|person| person["user"] == user).cloned().unwrap_or_default()
    }

    pub async fn policy(&self) -> HatPolicy {
        Api::all(self.plane.admin().await.unwrap()).get("default").await.unwrap()
    }

    /// All roles and role bindings of people.
    pub async fn roles(&self) -> String {
        let kinds = "clusterroles,clusterrolebindings,roles,rolebindings";
        self.ok("admin", &format!("kubectl get {kinds} -A -l app.kubernetes.io/managed-by=hatrack-person -o name"))
            .await
    }
}

pub fn read(path: &Path) -> Value {
    serde_json::from_str(&fs::read_to_string(path).unwrap()).unwrap()
}
