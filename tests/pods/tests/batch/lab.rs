//! The cluster with its two nodes, its hats and its people. Only the first node has devices, and the second has a small disk.

use std::ops::{Deref, DerefMut};

use hatrack_pods::runs::{Programs, RunCluster, Worker};
use hatrack_pods::trials::Shared;
use hatrack_testbed::{Cluster, Options};
use serde_json::json;

/// The size of the second node's disk, in MiB.
pub const SMALL_DISK: u32 = 200;

/// A command that makes a result, says `up`, and waits for [`Lab::finish`].
pub const WAITS: &str = "sh -c 'echo so-far >result; echo up; until [ -e /dev/shm/done ]; do sleep 0.2; done'";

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
        let programs = Programs::built();
        let mut cluster = Cluster::start(Options { audit: false, ..Options::default() }).await.unwrap();
        let mount = format!("mkdir $0 && mount --no-mtab -t tmpfs -o size={SMALL_DISK}m tmpfs $0");
        let mut mount_disk = cluster.add_node().await.unwrap().command("sh");
        assert!(mount_disk.args(["-c", &mount, "/var/lib/hatrack-store"]).status().unwrap().success());

        let lab = Self(RunCluster::on(cluster, programs).await);
        let gpu = json!({"name": "gpu", "class": "gpu", "selectors": ["device.attributes.vendor == 'nvidia'"]});
        let sizes = [json!({"name": "small", "cpu": "200m", "memory": "400Mi", "disk": "10Mi"})];
        let hats = [
            ("plain", json!({}), json!({})),
            ("gpu", json!({"requirements": {"devices": [gpu]}}), json!({"stopSeconds": 120})),
            ("saving", json!({}), json!({"stopSeconds": 5})),
            ("hasty", json!({}), json!({"startSeconds": 20})),
            ("narrow", json!({}), json!({"sizes": sizes})),
            (
                "gated",
                json!({"throttles": {"quorumGated": true, "quorumSize": 1}}),
                json!({"wearerSecrets": ["TOKEN"]}),
            ),
        ];
        for (name, spec, run) in &hats {
            lab.add_hat(name, spec, run);
        }

        // Tests fill these in.
        let later = ["rich", "loader", "torch", "phone-tester", "notebook", "whole", "spread"];
        let names = hats.iter().map(|(name, ..)| *name).chain(later);
        let wear = names.map(|name| format!("--wear {name}")).collect::<Vec<_>>().join(" ");
        for name in later {
            lab.add_hat(name, &json!({}), &json!({}));
        }
        lab.add_person("ada", &wear, "plain").await;
        lab.add_person("bob", &format!("{wear} --cosign gated --supervise gpu"), "plain").await;
        lab.place_on(1);
        lab
    }

    async fn is_clean(&self) {
        let left = "kubectl get hatbindings -A -o name; kubectl get jobs -n society-runs -o 'jsonpath={..finalizers}'; \
            kubectl get pods -n society-runs -o name --field-selector status.phase!=Succeeded,status.phase!=Failed";

        self.until("admin", left, str::is_empty).await;
        self.place_on(1);
        self.admin("find . -mindepth 1 -delete");
    }

    fn cluster(&self) -> &RunCluster {
        self
    }
}

impl Lab {
    /// Sends the next pods to one node.
    pub fn place_on(&self, node: u8) {
        self.admin(&format!("kubectl cordon node-{}; kubectl uncordon node-{node}", 3 - node));
    }

    /// Gives the second node an agent and an AMD card with 192 GiB, and lets both nodes take pods.
    pub async fn add_machine(&self) -> Worker {
        self.admin("kubectl uncordon node-1 node-2");

        self.add_worker("mi300x-cpx").await
    }

    pub async fn remove_machine(&self, worker: Worker) {
        self.until("admin", "kubectl get clusternodes -o 'jsonpath={..status.hats}'", |hats| !hats.contains("binding"))
            .await;

        drop(worker);
        self.admin("kubectl delete clusternode node-2");
    }

    /// Submits a run of ada, and waits until its command has said `up`.
    pub async fn up(&self, name: &str, arguments: &str) {
        self.expect("ada", &format!("hatrack submit --name {name} {arguments}"), 0, &[]);
        self.says(name, "up\n").await;
    }

    pub async fn says(&self, name: &str, words: &str) {
        self.until("ada", &format!("hatrack logs {name}"), |text| text.contains(words)).await;
    }

    /// Waits for the end of a run of ada, which has to be in this state and to say these words.
    pub async fn ends(&self, name: &str, state: &str, words: &[&str]) {
        let has_ended = |text: &str| !["Queued", "Starting", "Running"].iter().any(|open| text.contains(open));
        let line = format!("hatrack runs {name} -o wide");

        self.until("ada", &line, has_ended).await;
        self.expect("ada", &line, 0, &[words, &[state]].concat());
    }

    /// The arguments of kubectl for the running pod of a run.
    pub fn pod(&self, name: &str) -> String {
        let id = format!("$(hatrack runs {name} -o json | jq -r '.runs[0].id')");
        let line = format!(
            "kubectl get pods -n society-runs -l society.zeta.io/record={id} --field-selector status.phase=Running -o name"
        );

        format!("-n society-runs {}", self.admin(&line))
    }

    /// Lets a command end that waits for `/dev/shm/done`. Its end can also end `touch`.
    pub fn finish(&self, name: &str) {
        self.types("admin", &format!("kubectl exec {} -c command -- touch /dev/shm/done", self.pod(name)));
    }

    /// The content of a file of a run, as ada fetches it.
    pub fn fetched(&self, name: &str, path: &str) -> String {
        self.expect("ada", &format!("hatrack fetch {name} {path} --force --to ../fetched"), 0, &[]);
        self.admin(&format!("cat ../fetched/{path}"))
    }

    /// The output of a line of a node's shell.
    pub fn on(&self, node: usize, line: &str) -> String {
        let output = self.cluster.nodes().nth(node - 1).unwrap().command("sh").args(["-c", line]).output().unwrap();

        String::from_utf8_lossy(&output.stdout).trim_end().to_owned()
    }

    /// Makes a claim for a folder that has the same path on both nodes.
    pub fn add_claim(&self, name: &str, path: &str) {
        let modes = json!(["ReadWriteMany"]);
        let size = json!({"storage": "1Gi"});

        self.apply(&json!({"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": name},
            "spec": {"capacity": size, "accessModes": modes, "hostPath": {"path": path, "type": "DirectoryOrCreate"}}}));
        self.apply(&json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": name, "namespace": "society-runs"},
            "spec": {"accessModes": modes, "resources": {"requests": size}, "storageClassName": "", "volumeName": name}}));
        self.admin(&format!("kubectl wait -n society-runs --for=jsonpath={{.status.phase}}=Bound pvc/{name}"));
    }
}
