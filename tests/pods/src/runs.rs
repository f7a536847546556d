//! A cluster in which `hatrack run` works, for the tests and the benchmark. Kubelet, containerd, scheduler, operator, controller, agent,
//! systemd and plugin are real. The machine is a fixture, and each of its device nodes is another `/dev/zero`.

#![allow(clippy::missing_panics_doc, clippy::unwrap_used, reason = "a helper of a test fails the test")]
#![allow(clippy::print_stderr, reason = "a failed test shows its commands")]

use std::ffi::OsString;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use hatrack_api::access;
use hatrack_fixtures::{MachineCopy, machine_copy};
use hatrack_testbed::{
    Cluster, Downloads, FaultProxy, Manager, Node, Options, PATIENCE, Program, kubectl, program, soon, unique,
};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::time::sleep;

use crate::{hatrack_image_of, script};

/// The folder of the node that has the `dev` of the fixture.
const DEVICES: &str = "/run/devices";

/// The UUID of the fixture's NVIDIA GPU.
pub const GPU: &str = "GPU-5a1d3c7e-8b42-9f60-1e2d-c3b4a5968778";

pub struct Programs {
    pub cli: PathBuf,
    pub operator: PathBuf,
    pub agent: PathBuf,
    pub plugin: PathBuf,
    pub entrypoint: PathBuf,
}

impl Programs {
    /// Those of this workspace.
    pub fn built() -> Self {
        let [cli, operator, agent, plugin] =
            ["hatrack", "hatrack-operator", "hatrack-agent", "hatrack-dra"].map(|name| program(name).unwrap());
        let entrypoint = script("crates/entrypoint/build-static", &["dev"]).unwrap();

        Self { cli, operator, agent, plugin, entrypoint }
    }
}

pub struct RunCluster {
    // Fields are dropped in this order.
    pub controller: Option<Program>,
    pub plugin: Option<Program>,
    daemons: Vec<Program>,
    /// Between the controller and the API server.
    pub controller_link: FaultProxy,
    /// Between the agent and the API server.
    pub agent_link: FaultProxy,
    pub machine: MachineCopy,
    systemd: Manager,
    pub cluster: Cluster,
    folder: TempDir,
    programs: Programs,
    path: OsString,
}

/// The agent and the plugin of the second node.
pub struct Worker {
    // Fields are dropped in this order.
    _plugin: Program,
    pub agent: Program,
    pub machine: MachineCopy,
    _systemd: Manager,
}

impl RunCluster {
    /// The node is Ready, and no hat has a warmup or a cooldown.
    pub async fn start(programs: Programs) -> Self {
        let cluster = Cluster::start(Options { audit: false, ..Options::default() }).await.unwrap();
        Self::on(cluster, programs).await
    }

    /// The same in a cluster that can have a second node. That gets a store, but no agent and no devices until [`add_worker`](Self::add_worker).
    pub async fn on(cluster: Cluster, programs: Programs) -> Self {
        let image = hatrack_image_of(&programs.cli, &programs.entrypoint, &Downloads::find().unwrap());
        cluster.import(image.unwrap()).await.unwrap();

        let folders = [&programs.cli, &kubectl().unwrap()].map(|program| program.parent().unwrap().to_owned());
        let path = std::env::var_os("PATH").unwrap();
        let mut lab = Self {
            controller: None,
            plugin: None,
            daemons: Vec::new(),
            controller_link: FaultProxy::for_tokens(&cluster).unwrap(),
            agent_link: FaultProxy::start(&cluster, &cluster.node_identity(Cluster::NODE).unwrap()).unwrap(),
            machine: machine_copy("mixed-accelerators").unwrap(),
            systemd: Manager::start().await,
            path: std::env::join_paths(folders.into_iter().chain(std::env::split_paths(&path))).unwrap(),
            folder: TempDir::new().unwrap(),
            programs,
            cluster,
        };
        fs::create_dir(lab.file("project")).unwrap();
        fs::copy(lab.cluster.kubeconfig_for(&lab.cluster.admin_identity().unwrap()).unwrap(), lab.file("admin"))
            .unwrap();
        lab.install();
        lab.start_daemons();
        lab.start_controller();
        lab.start_plugin().await;
        lab.add_devices().await;
        lab.stores_are_ready();
        lab
    }

    pub fn stores_are_ready(&self) {
        self.admin("kubectl rollout status -n society-store daemonset/hatrack-store");
    }

    /// Ends the stores, as in a cluster that has none, or starts them again.
    pub async fn set_stores(&self, are_on: bool) {
        let selector = if are_on { Value::Null } else { json!({"no": "node"}) };
        let patch = json!({"spec": {"template": {"spec": {"nodeSelector": selector}}}});
        self.admin(&format!("kubectl patch -n society-store daemonset/hatrack-store --type merge -p '{patch}'"));

        let ready = "kubectl get pods -n society-store -o 'jsonpath={..containerStatuses[*].ready}'";
        let wanted = vec!["true"; if are_on { self.cluster.nodes().count() } else { 0 }].join(" ");
        self.until("admin", ready, |found| found == wanted).await;
    }

    /// A file of the test. The kubeconfig of each user has its name, and users work in `project`.
    pub fn file(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// A line of bash for a user.
    pub fn shell(&self, user: &str, line: &str) -> Command {
        let mut shell = Command::new("bash");
        shell.args(["-o", "pipefail", "-c", line]).current_dir(self.file("project")).stdin(Stdio::null()).env_clear();
        shell.env("PATH", &self.path).env("HOME", self.folder.path()).env("KUBECONFIG", self.file(user));
        shell
    }

    /// The exit code and all output of a line, which ends within the patience of a test.
    pub fn types(&self, user: &str, line: &str) -> (i32, String) {
        let mut shell =
            self.shell(user, &format!("exec 2>&1; timeout {} bash -o pipefail -c \"$LINE\"", PATIENCE.as_secs()));
        let output = shell.env("LINE", line).output().unwrap();
        (output.status.code().unwrap(), String::from_utf8_lossy(&output.stdout).trim_end().to_owned())
    }

    /// Types a line that has to end with this code, and to say all of these words. Returns all that it says.
    #[track_caller]
    pub fn expect(&self, user: &str, line: &str, code: i32, words: &[&str]) -> String {
        let (ended, output) = self.types(user, line);
        eprintln!("{user}$ {line}\n{output}");
        assert_eq!(ended, code);
        for words in words {
            assert!(output.contains(words), "`{words}` is missing");
        }
        output
    }

    /// The output of an administrator's line that has to succeed.
    #[track_caller]
    pub fn admin(&self, line: &str) -> String {
        let (code, output) = self.types("admin", line);
        assert_eq!(code, 0, "`{line}`: {output}");
        output
    }

    /// Repeats a user's line until it succeeds with the wanted output.
    pub async fn until(&self, user: &str, line: &str, is_wanted: impl Fn(&str) -> bool) -> String {
        let mut last = String::new();
        let asked = async {
            loop {
                let code;
                (code, last) = self.types(user, line);
                if code == 0 && is_wanted(&last) {
                    return;
                }
                sleep(Duration::from_millis(200)).await;
            }
        };
        assert!(tokio::time::timeout(PATIENCE, asked).await.is_ok(), "`{line}` still says: {last}");
        last
    }

    #[track_caller]
    pub fn apply(&self, object: &Value) {
        let file = self.file(&unique("object"));
        fs::write(&file, object.to_string()).unwrap();
        self.admin(&format!("kubectl apply -f {}", file.display()));
    }

    /// A hat whose wearers run BusyBox. `spec` adds to that, and `run` to its limits.
    pub fn add_hat(&self, name: &str, spec: &Value, run: &Value) {
        let sizes = json!([{"name": "small", "cpu": "200m", "memory": "400Mi"}, {"name": "tiny", "cpu": "200m", "memory": "32Mi"},
            {"name": "huge", "cpu": 4096, "memory": "1Gi"}]);
        let mut whole =
            json!({"termSeconds": 3600, "run": {"images": [Cluster::BUSYBOX, "localhost/*"], "sizes": sizes}});
        whole.as_object_mut().unwrap().extend(spec.as_object().unwrap().clone());
        whole["run"].as_object_mut().unwrap().extend(run.as_object().unwrap().clone());
        self.apply(&json!({"apiVersion": "society.zeta.io/v1alpha1", "kind": "Hat", "metadata": {"name": name}, "spec": whole}));
    }

    /// Adds a person with these options of `hatrack person add`, and waits until the policies know it as a wearer of `hat`.
    pub async fn add_person(&self, name: &str, options: &str, hat: &str) {
        self.admin(&format!("hatrack person add {name} -n default {options} --write-kubeconfig ../{name}"));
        let id = self.admin(&format!(
            "kubectl get hatpolicy default -o 'jsonpath={{.spec.identities[?(@.user==\"{name}\")].spiffeID}}'"
        ));
        let spec = json!({"hat": hat, "wearer": {"spiffeID": id}});
        let binding = json!({"apiVersion": "society.zeta.io/v1alpha1", "kind": "HatBinding", "metadata": {"name": "a"}, "spec": spec});
        self.until(name, &format!("echo '{binding}' | kubectl create --dry-run=server --validate=false -f -"), |_| {
            true
        })
        .await;
    }

    /// The output of a line of the node's shell.
    pub fn on_node(&self, line: &str) -> String {
        let output = self.cluster.command("sh").args(["-c", line]).output().unwrap();
        String::from_utf8_lossy(&output.stdout).trim_end().to_owned()
    }

    pub fn start_controller(&mut self) {
        self.controller = None;
        self.controller = Some(self.controller_of("runs", "controller"));
    }

    pub(crate) fn controller_of(&self, kind: &str, user: &str) -> Program {
        let mut command = Command::new(&self.programs.operator);
        let image = format!("localhost/hatrack:{}", env!("CARGO_PKG_VERSION"));
        Program::start(command.args([kind, "--helper-image", &image, "--kubeconfig"]).arg(self.file(user)))
    }

    /// Makes `user` this service account. It connects through `controller_link`.
    pub fn write_kubeconfig(&self, user: &str, namespace: &str, account: &str) {
        let mut kubeconfig: Value = serde_json::from_reader(File::open(self.file("admin")).unwrap()).unwrap();
        kubeconfig["users"][0]["user"] =
            json!({"token": self.admin(&format!("kubectl create token -n {namespace} {account} --duration 24h"))});
        kubeconfig["clusters"][0]["cluster"]["server"] = json!(self.controller_link.url());
        fs::write(self.file(user), kubeconfig.to_string()).unwrap();
    }

    pub async fn start_plugin(&mut self) {
        self.plugin = None;
        self.plugin = Some(self.plugin_on(self.first_node(), "hats").await);
    }

    fn first_node(&self) -> &Node {
        self.cluster.nodes().next().unwrap()
    }

    async fn plugin_on(&self, node: &Node, hats: &str) -> Program {
        let mut command = node.command(&self.programs.plugin);
        command.args(["--runtime=/run/containerd/containerd.sock", "--root", DEVICES, "--hats"]).arg(self.file(hats));

        let plugin = Program::start(&mut command);
        plugin.says("the kubelet has registered the plugin").await;
        plugin
    }

    /// Makes the second node a machine with the devices of a fixture.
    pub async fn add_worker(&self, fixture: &str) -> Worker {
        let node = self.cluster.nodes().nth(1).unwrap();
        let (role, binding) = access::node(&node.name());
        self.apply(&json!({"apiVersion": "v1", "kind": "List", "items": [json!(role), json!(binding)]}));

        let machine = machine_copy(fixture).unwrap();
        machine.write("sys/class/dmi/id/product_uuid", "6f1c2a9e-4b7d-4e53-9a10-2c8d5e7f3b64").unwrap();

        let systemd = Manager::start().await;
        let kubeconfig = self.cluster.kubeconfig_for(&self.cluster.node_identity(&node.name()).unwrap()).unwrap();
        let hats = unique("hats");
        let plugin = self.plugin_on(node, &hats).await;
        let agent = self.agent_on(node, &machine, &systemd, &kubeconfig, &hats);

        soon("the second agent", agent.ready()).await;
        self.add_device_nodes(node);
        Worker { _plugin: plugin, agent, machine, _systemd: systemd }
    }

    /// Prints what explains a failure.
    pub fn show(&self) {
        eprintln!(
            "{}",
            self.types("admin", "hatrack bindings; hatrack runs --all -o wide; kubectl get jobs,pods -A; kubectl events -A --types Warning | tail; \
                kubectl logs -n society-store -l app.kubernetes.io/name --tail 8")
                .1
        );
        for program in self.controller.iter().chain(&self.plugin).chain(&self.daemons) {
            program.lines().iter().rev().take(8).rev().for_each(|line| eprintln!("  {line}"));
        }
    }

    fn install(&self) {
        self.admin("hatrack manifests crds | kubectl apply -f - && kubectl wait --for=condition=Established crd --all");
        self.admin("hatrack manifests | kubectl apply -f -");
        self.admin("hatrack manifests runs | kubectl apply -f - && kubectl scale -n society-system deployment/hatrack-runs --replicas 0");
        self.admin("kubectl set env -n society-store daemonset/hatrack-store HATRACK_STORE_PERIOD=2s");
        let throttles =
            json!({"cooldownSeconds": 0, "warmupSeconds": 0, "maxBindingsPerWearer": 100, "maxNewHatsPerDay": 1000});
        self.admin(&format!(
            "kubectl patch hatpolicy default --type merge -p '{}'",
            json!({"spec": {"throttles": throttles}})
        ));
        let (role, binding) = access::node(Cluster::NODE);
        self.apply(&json!({"apiVersion": "v1", "kind": "List", "items": [json!(role), json!(binding)]}));
        self.write_kubeconfig("controller", "society-system", "hatrack-runs");
    }

    /// The operator keeps the lead on a busy host, and while the API server is frozen.
    fn start_daemons(&mut self) {
        let identity = self.cluster.client_certificate("society:operator", &[], Duration::from_hours(24)).unwrap();
        let operator = format!(
            "listen = '127.0.0.1:0'\n[api]\nkubeconfig = '{}'\n[leader]\ndeadline = '5m'\nduration = '6m'\n\
             [nodes]\nlease = '12s'\nstop = '5s'\ndevice-grace = '1s'\n[requests]\ntext = '200ms'\n[backoff]\nmax = '1s'\n",
            self.cluster.kubeconfig_for(&identity).unwrap().display()
        );
        let identity = self.cluster.node_identity(Cluster::NODE).unwrap();
        let kubeconfig = self.cluster.kubeconfig_via(self.agent_link.url(), &identity).unwrap();

        let operator = self.daemon(&self.programs.operator, &operator);
        let agent = self.agent_on(self.first_node(), &self.machine, &self.systemd, &kubeconfig, "hats");
        self.daemons = vec![operator, agent];
    }

    fn agent_on(
        &self,
        node: &Node,
        machine: &MachineCopy,
        systemd: &Manager,
        kubeconfig: &Path,
        hats: &str,
    ) -> Program {
        let config = format!(
            "name = '{}'\nclass = 'gpu-worker'\nruns = true\nroot = '{}'\nstate-dir = '{}'\nlisten = '127.0.0.1:0'\n\
             [api]\nkubeconfig = '{}'\n[lease]\nperiod = '3s'\nduration = '12s'\n[nvml]\nmode = 'off'\ninterval = '2s'\n[backoff]\nmax = '1s'\n\
             [wear]\nfolder = '{}'\nholds = '{}'\nbus = '{}'\nfence-wait = '200ms'\n",
            node.name(),
            machine.path().display(),
            self.file(&unique("state")).display(),
            kubeconfig.display(),
            self.file(hats).display(),
            node.path("/run/hatrack/holds").display(),
            systemd.bus(),
        );

        self.daemon(&self.programs.agent, &config)
    }

    fn daemon(&self, program: &Path, config: &str) -> Program {
        let file = self.file(&unique("config"));
        fs::write(&file, config).unwrap();

        Program::start(Command::new(program).args(["run", "--log-format", "json", "--config"]).arg(file))
    }

    /// The agent's process.
    pub fn agent(&self) -> &Program {
        &self.daemons[1]
    }

    /// Makes the device nodes, and a CDI file in the place of NVIDIA's container toolkit.
    async fn add_devices(&self) {
        soon("operator and agent", async { tokio::join!(self.daemons[0].ready(), self.agent().ready()) }).await;
        self.add_device_nodes(self.first_node());

        let device = json!({"name": GPU, "containerEdits": {"env": ["BY_TOOLKIT=yes"]}});
        let spec = json!({"cdiVersion": "0.6.0", "kind": "nvidia.com/gpu", "devices": [device]});
        fs::write(self.cluster.path("/run/cdi/nvidia.json"), spec.to_string()).unwrap();
    }

    fn add_device_nodes(&self, node: &Node) {
        let name = node.name();
        self.admin(&format!("kubectl wait --for=condition=Ready --timeout=2m clusternode/{name}"));

        let nodes =
            self.admin(&format!("kubectl get clusternode {name} -o 'jsonpath={{.status.devices[*].nodes[*]}}'"));
        let line = format!(
            "for node in {nodes}; do mkdir -p {DEVICES}${{node%/*}}; mknod -m 600 {DEVICES}$node c 1 5; done; mkdir -p /run/cdi"
        );
        assert!(node.command("sh").args(["-c", &line]).output().unwrap().status.success());
    }
}
