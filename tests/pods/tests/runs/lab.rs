//! The cluster with its hats and people, and a `hatrack run` that goes on.

use std::fs::{self, File};
use std::ops::{Deref, DerefMut};
use std::path::PathBuf;
use std::time::Duration;

use hatrack_pods::runs::{Programs, RunCluster};
use hatrack_pods::trials::Shared;
use hatrack_testbed::{FaultProxy, PATIENCE, Program, soon, unique};
use serde_json::json;
use tokio::time::{sleep, timeout};

/// A command that says `up`, and ends with SIGTERM.
pub const WAITS: &str = "sh -c 'echo up; exec sleep 4242'";

/// One that only notes SIGTERM.
pub const STUBBORN: &str = "sh -c 'trap \"echo asked\" TERM; echo up; while :; do sleep 4242 & wait; done'";

pub struct Lab(RunCluster);

impl Deref for Lab {
    type Target = RunCluster;

    fn deref(&self) -> &RunCluster {
        &self.0
    }
}

impl DerefMut for Lab {
    fn deref_mut(&mut self) -> &mut RunCluster {
        &mut self.0
    }
}

impl Shared for Lab {
    /// ada and bob may wear every hat, and bob also signs and supervises.
    async fn start() -> Self {
        let lab = RunCluster::start(Programs::built()).await;
        let needs = |class: &str, count: u8, selector: &str| json!({"requirements": {"devices": [{"name": class, "class": class, "count": count, "selectors": [selector]}]}});
        let hats = [
            ("plain", json!({}), json!({})),
            ("kept", json!({}), json!({"volume": "training"})),
            ("brief", json!({"termSeconds": 25, "succession": {"policy": "Renew"}}), json!({})),
            ("hasty", json!({}), json!({"startSeconds": 12})),
            ("gated", json!({"throttles": {"quorumGated": true, "quorumSize": 1}}), json!({})),
            ("gpus", needs("gpu", 2, "true"), json!({})),
            ("nvidia", needs("gpu", 1, "device.attributes.vendor == 'nvidia'"), json!({})),
            ("fpga", needs("accelerator", 1, "device.attributes.model == 'Alveo U250'"), json!({})),
        ];
        for (name, spec, run) in &hats {
            lab.add_hat(name, spec, run);
        }
        let wear = hats.map(|(name, ..)| format!("--wear {name}")).join(" ");
        lab.add_person("ada", &wear, "plain").await;
        lab.add_person("bob", &format!("{wear} --cosign gated --supervise nvidia"), "plain").await;
        Self(lab)
    }

    /// Waits until only the Jobs and pods of ended runs are left.
    async fn is_clean(&self) {
        let left = "kubectl get hatbindings -A -o name; kubectl get jobs -n society-runs -o 'jsonpath={..finalizers}'; \
            kubectl get pods -n society-runs -o name --field-selector status.phase!=Succeeded,status.phase!=Failed; \
            kubectl get clusternodes -o 'jsonpath={..status.hats[*]}'";
        self.until("admin", left, str::is_empty).await;
        assert_eq!((self.commands(), self.on_node("ls /run/cdi").as_str()), (0, "nvidia.json"));
    }

    fn cluster(&self) -> &RunCluster {
        self
    }
}

impl Lab {
    /// Makes the kubeconfig `user`, with which ada reaches the cluster through a connection that can fail.
    pub fn link(&self, user: &str) -> FaultProxy {
        let identity = self.cluster.client_certificate("ada", &[], Duration::from_hours(1)).unwrap();
        let link = FaultProxy::start(&self.cluster, &identity).unwrap();
        fs::copy(self.cluster.kubeconfig_via(link.url(), &identity).unwrap(), self.file(user)).unwrap();
        link
    }

    /// Begins `hatrack run` with these arguments, for a binding with a new name.
    pub fn begin(&self, user: &str, arguments: &str) -> Running {
        let name = unique("run");
        let file = self.file(&name);
        let line = format!("exec hatrack run --name {name} {arguments}");
        eprintln!("{user}$ {line}");
        Running { program: Program::start(self.shell(user, &line).stdout(File::create(&file).unwrap())), name, file }
    }

    /// The same without files, when its command has said `up`.
    pub async fn up(&self, user: &str, arguments: &str) -> Running {
        let running = self.begin(user, &format!("--no-files {arguments}"));
        running.prints("up\n").await;
        running
    }

    /// The options of kubectl for the objects of a run.
    pub async fn objects(&self, name: &str) -> String {
        let uid = self
            .until("admin", &format!("kubectl get hatbinding {name} -o 'jsonpath={{.metadata.uid}}'"), |_| true)
            .await;
        format!("-n society-runs -l society.zeta.io/run={uid}")
    }

    /// The arguments of kubectl for the pod of a run.
    pub async fn pod(&self, run: &Running) -> String {
        let name = self.admin(&format!("kubectl get pods {} -o name", self.objects(&run.name).await));
        format!("-n society-runs {name}")
    }

    /// Lets a command end that waits for `/dev/shm/done`.
    pub async fn finish(&self, run: &Running) {
        // The end of the command can also end `touch`.
        self.types("admin", &format!("kubectl exec {} -c command -- touch /dev/shm/done", self.pod(run).await));
    }

    /// The number of processes of [`WAITS`] and [`STUBBORN`] on the node.
    pub fn commands(&self) -> usize {
        self.on_node("grep -las '^sleep.424[2]' /proc/[0-9]*/cmdline").lines().count()
    }

    pub async fn commands_are_dead(&self) {
        let dead = async {
            while self.commands() > 0 {
                sleep(Duration::from_millis(200)).await;
            }
        };
        soon("the end of the commands", dead).await;
    }

    pub fn holds(&self) -> usize {
        let files = fs::read_dir(self.cluster.path("/run/hatrack/holds")).unwrap();

        files.filter(|file| file.as_ref().unwrap().file_name() != hatrack_api::share::KNOWN_TO_PLUGIN).count()
    }
}

pub struct Running {
    pub name: String,
    /// Its log is what it says on stderr.
    pub program: Program,
    file: PathBuf,
}

impl Running {
    pub fn printed(&self) -> String {
        fs::read_to_string(&self.file).unwrap()
    }

    pub async fn prints(&self, words: &str) {
        let printed = async {
            while !self.printed().contains(words) {
                let said = self.program.lines();
                let is_end = |line: &&str| ["no: ", "ok: "].iter().any(|label| line.starts_with(label));
                let has_ended = said.iter().filter_map(|line| line.as_str()).any(|line| is_end(&line));
                assert!(!has_ended || self.printed().contains(words), "{words:?} is not printed: {said:#?}");
                sleep(Duration::from_millis(50)).await;
            }
        };
        assert!(timeout(PATIENCE, printed).await.is_ok(), "{words:?} is not printed: {:#?}", self.program.lines());
    }

    /// Waits for something that has to happen before `hatrack run` ends.
    pub async fn outlasts(&self, what: &str, event: impl Future) {
        tokio::select! {
            _ = event => {}
            _ = self.program.says_last() => panic!("it has ended before {what}: {:#?}", self.program.lines()),
        }
    }

    /// Waits for the last line and the exit code. Returns what the command has printed.
    pub async fn ends(self, codes: &[i32], cause: &str) -> String {
        let last = self.program.says_last().await;
        eprintln!("{last}");
        assert!(last.contains(cause), "`{cause}` is missing: {:#?}", self.program.lines());
        let (code, file) = (self.program.end().await.code().unwrap(), self.file);
        assert!(codes.contains(&code), "the exit code is {code}");
        fs::read_to_string(file).unwrap()
    }
}
