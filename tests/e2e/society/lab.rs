//! A control plane with the namespace `lab`, and users who type `hatrack` and `kubectl`.

use std::ffi::OsString;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::LazyLock;
use std::time::{Duration, Instant};

use hatrack_testbed::{ControlPlane, Options, PATIENCE, PrivateControlPlane, Program, Server, kubectl, program};
use serde_json::{Value, json};

use crate::person::Ended;
use crate::programs;

pub const MANIFESTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../k8s");

/// Beside those of the test bed. Without a kubelet, pods stay Pending.
const CONTROLLERS: &str = "--controllers=deployment-controller,replicaset-controller,resourcequota-controller,persistentvolumeclaim-protection-controller";

/// Finds the programs under test first.
static PATH: LazyLock<OsString> = LazyLock::new(|| {
    let programs = [program("hatrack"), program("hatrack-operator"), kubectl()].map(Result::unwrap);
    let path = std::env::var_os("PATH").unwrap();
    let path = programs.iter().map(|program| program.parent().unwrap().to_owned()).chain(std::env::split_paths(&path));
    std::env::join_paths(path).unwrap()
});

pub struct Lab {
    pub plane: PrivateControlPlane,
    pub admin: User,
}

impl Lab {
    /// With these parts of `k8s/`.
    pub async fn with(parts: &[&str]) -> Self {
        LazyLock::force(&PATH);
        let options = Options { controller_manager_flags: vec![CONTROLLERS.to_owned()], ..Options::default() };
        let plane = ControlPlane::private(options).await.unwrap();
        let admin = User::of(plane.kubeconfig_for(&plane.admin_identity().unwrap()).unwrap(), None);
        let lab = Self { plane, admin };
        for part in parts {
            lab.install(part).await;
        }
        lab
    }

    /// With everything but the workload controller, and no waiting times for the hat `executor`.
    pub async fn new() -> Self {
        let lab = Self::with(&[".", "agents/crds", "agents/policies", "agents/rbac"]).await;
        lab.admin.merge("hat executor", json!({"spec": {"throttles": {"warmupSeconds": 0, "cooldownSeconds": 0}}}));
        // Otherwise quota and garbage collector need half a minute to find the new kinds.
        lab.plane.restart(Server::ControllerManager).await.unwrap();
        lab
    }

    pub async fn install(&self, part: &str) {
        self.plane.install(&Path::new(MANIFESTS).join(part)).await.unwrap();
    }

    /// Policies take effect in order, so this one is gone when another that is installed again works.
    pub async fn remove_policy(&self, name: &str) {
        self.admin.does(&format!("kubectl delete validatingadmissionpolicybinding {name} hatrack-signals"));
        self.install("agents/policies/signals.yaml").await;
    }

    fn kubeconfig(&self, user: &str) -> PathBuf {
        self.plane.kubeconfig_for(&self.plane.client_certificate(user, &[], Duration::from_hours(1)).unwrap()).unwrap()
    }

    pub fn operator(&self) -> Program {
        programs::patient_operator(self.plane.folder(), &self.kubeconfig("society:operator"))
    }

    /// A service account of `lab`, with a token from the API server.
    pub fn account(&self, name: &str) -> User {
        self.account_in("lab", name, self.plane.url())
    }

    pub fn account_in(&self, namespace: &str, name: &str, url: &str) -> User {
        let token = self.admin.does(&format!("kubectl create token {name} -n {namespace}"));
        User::of(self.plane.kubeconfig_via(url, &self.plane.admin_identity().unwrap()).unwrap(), Some(token.trim()))
    }

    /// A person with an identity, who may edit `lab` and view the cluster.
    pub fn ada(&self) -> User {
        let identity = json!({"user": "ada", "spiffeID": "spiffe://cluster.local/people/ada"});
        self.admin.merge("hatpolicy default", json!({"spec": {"identities": [identity]}}));
        self.admin.does("kubectl create clusterrolebinding ada --clusterrole hatrack:view --user ada");
        self.admin.does("kubectl create rolebinding ada --clusterrole edit --user ada");
        let ada = User::of(self.kubeconfig("ada"), None);
        ada.until("hatrack signal HELLO", "emitted");
        ada
    }
}

/// Somebody whose default namespace is `lab`.
pub struct User {
    pub kubeconfig: PathBuf,
}

impl User {
    fn of(kubeconfig: PathBuf, token: Option<&str>) -> Self {
        let mut document: Value = serde_json::from_slice(&std::fs::read(&kubeconfig).unwrap()).unwrap();
        document["contexts"][0]["context"]["namespace"] = json!("lab");
        if let Some(token) = token {
            document["users"][0]["user"] = json!({"token": token});
        }
        std::fs::write(&kubeconfig, document.to_string()).unwrap();
        Self { kubeconfig }
    }

    /// A command in `k8s/`. Spaces separate its words.
    pub fn command(&self, line: &str) -> Command {
        let mut words = line.split_whitespace();
        let mut command = Command::new(words.next().unwrap());
        command.args(words).current_dir(MANIFESTS).env_clear().env("PATH", &*PATH);
        command.env("KUBECONFIG", &self.kubeconfig).env("HOME", self.kubeconfig.with_extension("home"));
        command
    }

    fn run(&self, line: &str) -> Ended {
        let output = self.command(line).output().unwrap();
        let text = |bytes| String::from_utf8(bytes).unwrap();
        Ended { code: output.status.code().unwrap(), stdout: text(output.stdout), stderr: text(output.stderr) }
    }

    /// Expects an exit code, and words in the output. Returns stdout.
    #[track_caller]
    pub fn gets(&self, line: &str, code: i32, words: &str) -> String {
        let ended = self.run(line);
        let output = format!("{}{}", ended.stdout, ended.stderr);
        if line.starts_with("hatrack") {
            eprintln!("$ {line}\n{output}");
        }
        assert!(
            ended.code == code && output.contains(words),
            "`{line}`: expected {code} and {words:?}, got {}: {output}",
            ended.code
        );
        ended.stdout
    }

    #[track_caller]
    pub fn does(&self, line: &str) -> String {
        self.gets(line, 0, "")
    }

    /// Repeats a command until its output has these words. Returns stdout.
    #[track_caller]
    pub fn until(&self, line: &str, words: &str) -> String {
        let began = Instant::now();
        loop {
            let Ended { stdout, stderr, .. } = self.run(line);
            if stdout.contains(words) || stderr.contains(words) {
                return stdout;
            }
            assert!(began.elapsed() < PATIENCE, "`{line}` does not say {words:?}: {stdout}{stderr}");
            std::thread::sleep(Duration::from_millis(400));
        }
    }

    /// Waits until a field of an object has these words.
    #[track_caller]
    pub fn sees(&self, object: &str, field: &str, words: &str) {
        self.until(&format!("kubectl get --ignore-not-found {object} -o jsonpath={{{field}}}"), words);
    }

    pub fn get(&self, object: &str) -> Value {
        serde_json::from_str(&self.does(&format!("kubectl get {object} -o json"))).unwrap()
    }

    #[track_caller]
    pub fn merge(&self, object: &str, patch: Value) {
        self.does(&format!("kubectl patch {object} --type merge --patch {patch}"));
    }

    /// Creates an object of hatrack.
    pub fn create(&self, kind: &str, name: &str, spec: Value) {
        let object =
            json!({"apiVersion": "society.zeta.io/v1alpha1", "kind": kind, "metadata": {"name": name}, "spec": spec});
        let mut file = tempfile::NamedTempFile::new().unwrap();
        write!(file, "{object}").unwrap();
        // A new resource type is served a moment after it is established.
        self.until(&format!("kubectl create -f {}", file.path().display()), " created");
    }

    /// Requests a hat for a service account, as `HAT-ACCOUNT`.
    pub fn bind(&self, hat: &str, account: &str) {
        let wearer = json!({"spiffeID": format!("spiffe://cluster.local/ns/lab/sa/{account}"), "serviceAccountRef": {"name": account}});
        self.create("HatBinding", &format!("{hat}-{account}"), json!({"hat": hat, "wearer": wearer}));
    }

    pub fn starts(&self, line: &str) -> Program {
        Program::start(self.command(line).stdout(Stdio::null()))
    }
}
