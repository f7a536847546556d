//! A real control plane, operator and agents. The machines are copied trees, and `scripts/ssh` answers for them.

use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use hatrack_api::{ClusterNode, access};
use hatrack_fixtures::{MachineCopy, machine_copy};
use hatrack_testbed::{ControlPlane, Options, PrivateControlPlane, Program, kubectl, soon};
use k8s_openapi::api::core::v1::Node;
use kube::api::PostParams;
use kube::{Api, Client};
use serde_json::json;

use crate::Deployer;

/// A cluster and the computer of its owner.
pub struct Rack {
    /// It has the administrator's kubeconfig, and kubectl.
    pub deployer: Deployer,
    pub plane: Arc<PrivateControlPlane>,
    admin: Client,
    machines: Vec<(Program, MachineCopy)>,
    _operator: Program,
}

impl Rack {
    /// A cluster without machines.
    pub async fn start(deployer: Deployer, operator: &Path) -> Self {
        deployer.stand_in("kubectl", &format!("exec '{}' \"$@\"", kubectl().unwrap().display()));
        let plane = ControlPlane::private(Options { audit: false, ..Options::default() }).await.unwrap();
        plane.install(&Deployer::source("k8s")).await.unwrap();
        std::fs::copy(plane.kubeconfig_for(&plane.admin_identity().unwrap()).unwrap(), deployer.at("kubeconfig"))
            .unwrap();
        let identity = plane.client_certificate("society:operator", &[], Duration::from_hours(2)).unwrap();
        let operator = start(&deployer, operator, "operator", &plane.kubeconfig_for(&identity).unwrap(), "");
        Self {
            admin: plane.admin().await.unwrap(),
            plane: Arc::new(plane),
            deployer,
            machines: Vec::new(),
            _operator: operator,
        }
    }

    /// Adds a member of Kubernetes with eight GPUs, and waits until it is Ready. It runs the system `first`, with the boot hash `first`.
    /// Its files are in the folder `name` of the deployer.
    pub async fn add(&mut self, agent: &Path, name: &str, class: &str) {
        let (deployer, tree) = (&self.deployer, machine_copy("server-8gpu").unwrap());
        let (role, binding) = access::node(name);
        let node = json!({"metadata": {"name": name}, "status": {"conditions": [{"type": "Ready", "status": "True"}]}});
        let create = PostParams::default();
        Api::all(self.admin.clone()).create(&create, &role).await.unwrap();
        Api::all(self.admin.clone()).create(&create, &binding).await.unwrap();
        Api::<Node>::all(self.admin.clone()).create(&create, &serde_json::from_value(node).unwrap()).await.unwrap();

        let (root, own) = (tree.path().display(), deployer.at(name));
        std::fs::create_dir_all(own.join("hats")).unwrap();
        let settings = format!(
            "name = '{name}'\nclass = '{class}'\nhardware-id = 'id-of-{name}'\nroot = '{root}'\nstate-dir = '{0}/state'\n\
             lease.period = '1s'\nnvml.mode = 'off'\nwear = {{folder = '{0}/hats', bus = 'unix:path=/nowhere'}}\n",
            own.display()
        );
        let agent = start(
            deployer,
            agent,
            name,
            &self.plane.kubeconfig_for(&self.plane.node_identity(name).unwrap()).unwrap(),
            &settings,
        );
        let (pid, listens) = (agent.pid(), agent.says("serving /metrics").await["address"].clone());
        let address = format!("127.0.1.{}", self.machines.len() + 1);
        deployer.stand_in("ssh", include_str!("../scripts/ssh"));
        deployer
            .shell(&format!(
                "ln -s {name} root@{address}; cd {name}; ln -s '{root}' tree; echo {pid} >pid; echo first >boot-hash
             echo /nix/store/first | tee system >default"
            ))
            .await;
        let mac = format!("52:54:00:00:00:{:02}", self.machines.len());
        deployer.declare(
            name,
            &json!({"address": address, "agent": listens, "class": class, "serves": class == "control-plane",
            "founds": class == "control-plane" && self.machines.is_empty(), "macAddresses": [mac]}),
        );
        deployer.set_system(name, "first", "first");
        self.machines.push((agent, tree));
        let ready = async {
            while !self.is_ready(name).await {
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        };
        soon("that the machine is Ready", ready).await;
    }

    /// Whether a machine has registered and is Ready.
    pub async fn is_ready(&self, name: &str) -> bool {
        let node = Api::<ClusterNode>::all(self.admin.clone()).get_opt(name).await.unwrap();
        let conditions = node.and_then(|node| node.status.filter(|status| status.identity.is_some())?.conditions);
        conditions.iter().flatten().any(|it| it.type_ == "Ready" && it.status == "True")
    }
}

fn start(deployer: &Deployer, program: &Path, name: &str, kubeconfig: &Path, settings: &str) -> Program {
    let file = format!("{name}.toml");
    deployer.write(
        &file,
        format!(
            "listen = '127.0.0.1:0'\napi.kubeconfig = '{}'\nbackoff = {{min = '50ms', max = '1s'}}\n{settings}",
            kubeconfig.display()
        ),
    );
    Program::start(
        Command::new(program)
            .args(["run", "--log-format", "json", "--config"])
            .arg(deployer.at(&file))
            .env("HATRACK_LOG", "info"),
    )
}
