//! A node with a real kubelet and containerd.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::path::PathBuf;
use std::process::{Child, Command};
use std::time::Duration;

use k8s_openapi::api::core::v1::{self, ServiceAccount};
use kube::Api;

use super::DAY;
use super::configuration::{self, API_SERVICE, FOLDER, SANDBOX_IMAGE, node_address, pod_network};
use super::downloads::Downloads;
use super::image::Image;
use super::namespaces::Namespaces;
use super::output::output;
use crate::authority::Identity;
use crate::control_plane::{ControlPlane, blocking};
use crate::error::{Error, Result};
use crate::{kubeconfig, logs, unique};

/// A node that is not ready after this long does not come any more. It takes seconds on an idle machine.
const START_TIMEOUT: Duration = Duration::from_mins(5);

pub struct Node {
    // Fields are dropped in this order.
    pub(super) namespaces: Namespaces,
    daemons: Daemons,
    number: u8,
}

impl Node {
    /// Its namespaces, in which nothing runs yet. The first also has the address of the Service `kubernetes`.
    pub(super) async fn create(number: u8, downloads: &Downloads) -> Result<Self> {
        let addresses = [Some(node_address(number)), (number == 1).then(|| *API_SERVICE.ip())];
        let addresses: Vec<String> = addresses.iter().flatten().map(ToString::to_string).collect();
        let busybox = downloads.busybox();
        let path = downloads.search_path();

        let namespaces =
            blocking(move || Namespaces::start(&format!("node-{number}"), &busybox, &addresses, path)).await?;
        Ok(Self { namespaces, daemons: Daemons::default(), number })
    }

    pub fn name(&self) -> String {
        format!("node-{}", self.number)
    }

    /// A command that runs on the node.
    pub fn command(&self, program: impl AsRef<OsStr>) -> Command {
        self.namespaces.command(program)
    }

    /// Where the test finds a file or socket of the node.
    pub fn path(&self, on_node: &str) -> PathBuf {
        self.namespaces.path(on_node)
    }

    /// Puts an image on this node alone.
    pub async fn import(&self, image: Image) -> Result<()> {
        let archive = format!("/run/tmp/{}.tar", unique("image"));
        let mut import = self.command("ctr");
        import.args(["--namespace=k8s.io", "images", "import", &archive]);

        let archive = self.path(&archive);
        blocking(move || {
            image.save(&archive)?;
            output(&mut import)?;
            fs::remove_file(&archive).map_err(Error::file("remove", &archive))
        })
        .await
    }

    /// Lays a cable to the first node, through which the API server reaches this one.
    pub(super) fn connect_to(&self, first: &Self) -> Result<()> {
        let ip = |node: &Self, line: String| {
            let mut command = Command::new("nsenter");
            command.arg(format!("--net={}", node.namespaces.network().display())).arg("ip").args(line.split(' '));
            output(&mut command).map(drop)
        };

        ip(first, format!("link add cable type veth peer name cable netns {}", self.namespaces.init))?;
        for (node, other, beyond) in [(first, self, pod_network(self.number)), (self, first, "default".to_owned())] {
            let other = node_address(other.number);
            ip(node, "link set cable up".to_owned())?;
            ip(node, format!("route add {other} dev cable src {}", node_address(node.number)))?;
            ip(node, format!("route add {beyond} via {other}"))?;
        }

        let authority = first.path(&format!("{FOLDER}/ca.pem"));
        let authority = fs::read_to_string(&authority).map_err(Error::file("read", &authority))?;
        self.namespaces.write(&format!("{FOLDER}/ca.pem"), &authority)
    }

    /// Starts containerd and the kubelet, and waits until the node can run pods.
    pub(super) async fn start(&mut self, plane: &ControlPlane, downloads: &Downloads) -> Result<()> {
        self.namespaces.write(&format!("{FOLDER}/containerd.toml"), &configuration::containerd(downloads))?;
        self.namespaces.write(&format!("{FOLDER}/cni/pods.conflist"), &configuration::cni(self.number).to_string())?;

        self.start_containerd(plane).await?;
        self.import(Image::busybox(SANDBOX_IMAGE, downloads)?).await?;
        self.start_kubelet(plane).await
    }

    pub(super) async fn crash(&mut self, plane: &ControlPlane) -> Result<()> {
        const CRASH: &str = "kill -9 $(pidof kubelet containerd); kill -9 $(pidof containerd-shim-runc-v2) \
            $(grep -ls kubepods /proc/[0-9]*/cgroup | cut -d/ -f3); \
            while pidof kubelet containerd; do sleep 0.1; done; \
            grep -o ' /run/containerd/[^ ]*' /proc/mounts | xargs -r umount -l; rm -rf /run/containerd";
        output(self.command("sh").args(["-c", CRASH]))?;
        drop(Daemons(self.daemons.0.extract_if(.., |(name, _)| *name != "kube-scheduler").collect()));

        self.start_containerd(plane).await?;
        self.start_kubelet(plane).await
    }

    async fn start_containerd(&mut self, plane: &ControlPlane) -> Result<()> {
        self.spawn(plane, "containerd", self.command("containerd").arg(format!("--config={FOLDER}/containerd.toml")))?;

        // Its socket is there before it has recovered its containers, and a kubelet that starts in between exits.
        let log = self.log(plane, "containerd");
        let has_booted = || fs::read_to_string(&log).is_ok_and(|log| log.contains("containerd successfully booted"));
        self.eventually(plane, "the start of containerd", || std::future::ready(has_booted())).await
    }

    async fn start_kubelet(&mut self, plane: &ControlPlane) -> Result<()> {
        let name = self.name();
        let config = format!("{FOLDER}/kubelet.json");
        self.namespaces.write(&config, &configuration::kubelet().to_string())?;

        let identity = plane.client_certificate(&format!("system:node:{name}"), &["system:nodes"], DAY)?;
        let address = format!("--node-ip={}", node_address(self.number));
        let flags = [self.kubeconfig("kubelet", &identity)?, format!("--config={config}"), address];
        self.spawn(plane, "kubelet", self.command("kubelet").args(flags))?;

        // A node is created with the taint `not-ready`, which a controller removes.
        let admin = plane.admin().await?;
        let nodes = Api::<v1::Node>::all(admin.clone());
        let is_ready = |node: v1::Node| {
            let taints = node.spec.and_then(|spec| spec.taints).unwrap_or_default();
            taints.iter().all(|taint| taint.key.ends_with("/unschedulable"))
        };
        self.eventually(plane, "a ready node", || async { nodes.get(&name).await.is_ok_and(is_ready) }).await?;

        let accounts = Api::<ServiceAccount>::namespaced(admin, "default");
        self.eventually(plane, "the default service account", || async { accounts.get("default").await.is_ok() }).await
    }

    /// Writes a kubeconfig for a program on the node, and returns its flag.
    pub(super) fn kubeconfig(&self, name: &str, identity: &Identity) -> Result<String> {
        let file = format!("{FOLDER}/{name}.kubeconfig");

        self.namespaces.write(&file, &kubeconfig::document(&format!("https://{API_SERVICE}"), identity).to_string())?;
        Ok(format!("--kubeconfig={file}"))
    }

    /// The log of a program lies beside those of the control plane.
    fn log(&self, plane: &ControlPlane, program: &str) -> PathBuf {
        let suffix = if self.number == 1 { String::new() } else { format!("-{}", self.number) };

        plane.folder().join(format!("{program}{suffix}.log"))
    }

    pub(super) fn spawn(&mut self, plane: &ControlPlane, name: &'static str, command: &mut Command) -> Result<()> {
        let path = self.log(plane, name);
        let log = File::create(&path).map_err(Error::file("create", &path))?;

        command.stdout(log.try_clone().map_err(Error::file("open", &path))?).stderr(log);
        self.daemons.0.push((name, command.spawn().map_err(|source| Error::Start { program: name.into(), source })?));
        Ok(())
    }

    /// Polls `check`, and fails early when a program of the node has ended.
    async fn eventually<F: Future<Output = bool>>(
        &mut self,
        plane: &ControlPlane,
        awaited: &str,
        check: impl Fn() -> F,
    ) -> Result<()> {
        let polled = async {
            while !check().await {
                if let Some(ended) = self.daemons.ended() {
                    return Err(ended);
                }
                tokio::time::sleep(Duration::from_millis(200)).await;
            }
            Ok(())
        };
        let result = tokio::time::timeout(START_TIMEOUT, polled).await;
        let result = result.unwrap_or_else(|_| Err(format!("waited {START_TIMEOUT:?} for {awaited}")));
        result.map_err(|reason| Error::NotReady { reason, logs: logs::tails(plane.folder()) })
    }
}

/// The programs on the node. They die with it, and are only reaped here.
#[derive(Default)]
struct Daemons(Vec<(&'static str, Child)>);

impl Daemons {
    fn ended(&mut self) -> Option<String> {
        self.0.iter_mut().find_map(|(name, child)| Some(format!("{name} ended with {}", child.try_wait().ok()??)))
    }
}

impl Drop for Daemons {
    fn drop(&mut self) {
        for (_, child) in &mut self.0 {
            _ = child.kill();
            _ = child.wait();
        }
    }
}
