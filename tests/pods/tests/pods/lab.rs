//! A cluster, and its administrator's shell in a clone of hatrack.

use std::ffi::OsString;
use std::path::PathBuf;
use std::process::Command;
use std::time::{Duration, Instant};
use std::{env, fs, thread};

use hatrack_testbed::{Cluster, Options, kubectl, program, unique};
use serde_json::{Value, json};

use crate::{REPOSITORY, manual};

/// The longest wait, for the applier's hat, takes a minute on an idle machine.
const PATIENCE: Duration = Duration::from_mins(8);

/// Prints the exit codes of the containers that have crashed or run out of memory. A restart after a slow answer to a liveness probe
/// ends with 0.
pub const CRASHES: &str =
    "kubectl get pods -A -o 'jsonpath={..lastState.terminated.exitCode}' | tr ' ' '\\n' | sed /^0$/d";

pub struct Lab {
    pub cluster: Cluster,
    kubeconfig: PathBuf,
    path: OsString,
    began: Instant,
}

impl Lab {
    /// A cluster that knows nothing of hatrack.
    pub async fn start() -> Self {
        let folders = [program("hatrack"), kubectl()].map(|program| program.unwrap().parent().unwrap().to_owned());
        let path = env::join_paths(folders.into_iter().chain(env::split_paths(&env::var_os("PATH").unwrap()))).unwrap();
        let began = Instant::now();
        let cluster = Cluster::start(Options { audit: false, ..Options::default() }).await.unwrap();
        let kubeconfig = cluster.kubeconfig_for(&cluster.admin_identity().unwrap()).unwrap();
        Self { cluster, kubeconfig, path, began }
    }

    /// Installs hatrack and the operator's pods as the manual says.
    pub fn install(&self) {
        self.follow(
            "docs/existing-cluster.md",
            "hatrack manifests crds | kubectl apply -f - && kubectl wait --for=condition=Established crd --all",
        );
        self.follow("docs/existing-cluster.md", "hatrack manifests | kubectl apply -f -");
        self.follow("docs/operator.md", "hatrack manifests operator | kubectl apply -f -");
    }

    /// Whether the line succeeded, and all its output.
    fn shell(&self, line: &str) -> (bool, String) {
        let mut command = Command::new("timeout");
        command.args([&PATIENCE.as_secs().to_string(), "bash", "-o", "pipefail", "-c", &format!("exec 2>&1; {line}")]);
        command.current_dir(REPOSITORY).env_clear().env("PATH", &self.path).env("KUBECONFIG", &self.kubeconfig);
        let output = command.env("HOME", self.kubeconfig.with_extension("home")).output().unwrap();
        (output.status.success(), String::from_utf8_lossy(&output.stdout).trim_end().to_owned())
    }

    fn show(&self, line: &str, output: &str) {
        eprintln!("[{:3} s] $ {line}\n{output}", self.began.elapsed().as_secs());
    }

    /// Runs a line that has to succeed at once.
    #[track_caller]
    pub fn run(&self, line: &str) -> String {
        let (succeeded, output) = self.shell(line);
        self.show(line, &output);
        assert!(succeeded, "`{line}` failed: {output}");
        output
    }

    /// Runs a command of a page of the manual.
    #[track_caller]
    pub fn follow(&self, page: &str, line: &str) {
        assert!(manual::has_command(&manual::read(page), line), "{page} does not have the command `{line}`");
        self.run(line);
    }

    /// Repeats a line until it succeeds with the wanted output.
    #[track_caller]
    pub fn until(&self, line: &str, wanted: impl Fn(&str) -> bool) -> String {
        let began = Instant::now();
        loop {
            let (succeeded, output) = self.shell(line);
            if succeeded && wanted(&output) {
                self.show(line, &output);
                return output;
            }
            assert!(began.elapsed() < PATIENCE, "after {PATIENCE:?}, `{line}` still says:\n{output}");
            thread::sleep(Duration::from_secs(2));
        }
    }

    /// Waits until a field of an object has a value.
    #[track_caller]
    pub fn sees(&self, object: &str, field: &str, value: &str) {
        self.until(&format!("kubectl get {object} -o 'jsonpath={{{field}}}'"), |output| output == value);
    }

    #[track_caller]
    pub fn create(&self, object: &Value) {
        let file = self.cluster.folder().join(unique("object"));
        fs::write(&file, object.to_string()).unwrap();
        self.run(&format!("kubectl create -f '{}'", file.display()));
    }

    /// Adds a default storage class with a single volume. It is never recycled, so no second claim can bind it.
    pub fn add_storage(&self) {
        let folder = "/var/lib/volume";
        fs::create_dir(self.cluster.path(folder)).unwrap();
        self.create(&json!({
            "apiVersion": "storage.k8s.io/v1",
            "kind": "StorageClass",
            "metadata": {"name": "local", "annotations": {"storageclass.kubernetes.io/is-default-class": "true"}},
            "provisioner": "kubernetes.io/no-provisioner",
            "volumeBindingMode": "WaitForFirstConsumer",
        }));
        let node = json!({"key": "kubernetes.io/hostname", "operator": "In", "values": [Cluster::NODE]});
        self.create(&json!({
            "apiVersion": "v1",
            "kind": "PersistentVolume",
            "metadata": {"name": "local"},
            "spec": {
                "storageClassName": "local",
                "capacity": {"storage": "1Gi"},
                "accessModes": ["ReadWriteOnce"],
                "local": {"path": folder},
                "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [node]}]}},
            },
        }));
    }
}

const STATE: &str = r#"
kubectl get nodes,pods,pvc -A -o wide
kubectl get events -A --field-selector type=Warning
kubectl get pods -A --no-headers | while read -r namespace pod _; do
  kubectl logs -n "$namespace" "$pod" --all-containers --ignore-errors --prefix --tail 20
done"#;

impl Drop for Lab {
    fn drop(&mut self) {
        if !thread::panicking() {
            return;
        }
        eprintln!("{}\n{}", self.cluster.logs(), self.shell(STATE).1);
        if env::var_os("HATRACK_KEEP_CLUSTER").is_some() {
            eprintln!(
                "the cluster stays for an hour, or until Ctrl-C: export KUBECONFIG={}",
                self.kubeconfig.display()
            );
            thread::sleep(Duration::from_hours(1));
        }
    }
}
