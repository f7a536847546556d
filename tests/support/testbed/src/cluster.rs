//! A cluster that runs pods: a private control plane, and one node in namespaces of this machine.

mod configuration;
mod downloads;
mod image;
mod namespaces;
mod output;
mod relay;

use std::ffi::OsStr;
use std::fs::{self, File};
use std::net::SocketAddr;
use std::ops::Deref;
use std::path::PathBuf;
use std::process::{Child, Command};
use std::time::Duration;

use k8s_openapi::api::core::v1::{Node, ServiceAccount};
use kube::Api;

use self::configuration::{API_SERVICE, FOLDER, NODE_ADDRESS, SANDBOX_IMAGE};
pub use self::downloads::Downloads;
pub use self::image::Image;
use self::namespaces::Namespaces;
use self::output::output;
use self::relay::Relay;
use crate::authority::{Authority, Identity};
use crate::control_plane::{ControlPlane, PrivateControlPlane, blocking};
use crate::error::{Error, Result};
use crate::servers::Options;
use crate::{kube_scheduler, kubeconfig, logs, unique};

/// A node that is not ready after this long does not come any more. It takes seconds on an idle machine.
const START_TIMEOUT: Duration = Duration::from_mins(5);

const DAY: Duration = Duration::from_hours(24);

/// A [`PrivateControlPlane`] with all default controllers and the scheduler, and a node with a real kubelet and containerd.
///
/// Pods reach each other, the node and the Service `kubernetes`. There is no other Service, no registry and no storage class. Pods ask the
/// node for names, where nothing answers unless a test starts a server.
/// The node ends with this value or with this process, and leaves no process, mount or cgroup behind.
pub struct Cluster {
    // Fields are dropped in this order.
    node: Namespaces,
    daemons: Daemons,
    _relay: Relay,
    plane: PrivateControlPlane,
}

impl Deref for Cluster {
    type Target = PrivateControlPlane;

    fn deref(&self) -> &PrivateControlPlane {
        &self.plane
    }
}

impl Cluster {
    pub const NODE: &str = "node-1";

    /// An [`Image::busybox`] that every node has.
    pub const BUSYBOX: &str = SANDBOX_IMAGE;

    /// Why no cluster can run on this machine, for a test to skip with. The first call downloads the programs.
    pub fn missing() -> Result<Option<String>> {
        match Namespaces::missing()? {
            None => Ok(Downloads::or_reason()?.err()),
            reason => Ok(reason),
        }
    }

    /// Starts a cluster, and waits until it can run pods.
    ///
    /// # Errors
    /// When a program is missing or does not start; the end of the logs is in the message.
    pub async fn start(mut options: Options) -> Result<Self> {
        let (downloads, scheduler) = blocking(|| Ok((Downloads::find()?, kube_scheduler()?))).await?;
        let (busybox, path) = (downloads.busybox(), downloads.search_path());
        let addresses = [NODE_ADDRESS, *API_SERVICE.ip()].map(|address| address.to_string());
        let node = blocking(move || Namespaces::start(Self::NODE, &busybox, &addresses, path)).await?;
        let relay = Relay::new(&node.network())?;
        options.apiserver_flags.splice(..0, open_to_api_server(&node, &relay)?);
        options.apiserver_flags.insert(0, "--allow-privileged".to_owned());
        // The default folder for plugins is in /usr, and would be created.
        options
            .controller_manager_flags
            .splice(..0, ["--controllers=*", "--flex-volume-plugin-dir=plugins"].map(String::from));
        let plane = ControlPlane::private(options).await?;
        relay.forward(API_SERVICE.into(), address(&plane)?)?;

        let mut cluster = Self { node, daemons: Daemons::default(), _relay: relay, plane };
        let kubeconfig =
            cluster.kubeconfig("scheduler", &cluster.client_certificate("system:kube-scheduler", &[], DAY)?)?;
        let flags = [&kubeconfig, "--leader-elect=false", "--secure-port=0"];
        cluster.spawn("kube-scheduler", cluster.command(scheduler).args(flags))?;
        cluster.start_containerd(&downloads).await?;
        cluster.start_kubelet().await?;
        Ok(cluster)
    }

    /// Puts an image on the node.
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

    /// Lets the node pull from a registry without TLS.
    pub fn pull_by_http(&self, registry: &str) -> Result<()> {
        self.node
            .write(&format!("{FOLDER}/registries/{registry}/hosts.toml"), &format!("server = \"http://{registry}\"\n"))
    }

    /// A command that runs on the node, as root and with an empty environment. It sees the files of the host, except that `/run`,
    /// `/var/lib` and `/var/log` are the node's own and the root file system is read-only. Of all signals, it gets only SIGKILL.
    pub fn command(&self, program: impl AsRef<OsStr>) -> Command {
        self.node.command(program)
    }

    /// Where the test finds a file or socket of the node, such as `/run/cdi` or `/var/lib/kubelet/plugins_registry`.
    pub fn path(&self, on_node: &str) -> PathBuf {
        self.node.path(on_node)
    }

    /// Does to kubelet, containerd and all containers what a reboot does: they die at once, and start again without their files in `/run`.
    pub async fn crash_node(&mut self) -> Result<()> {
        const CRASH: &str = "kill -9 $(pidof kubelet containerd); kill -9 $(pidof containerd-shim-runc-v2) \
            $(grep -ls kubepods /proc/[0-9]*/cgroup | cut -d/ -f3); \
            while pidof kubelet containerd; do sleep 0.1; done; \
            grep -o ' /run/containerd/[^ ]*' /proc/mounts | xargs -r umount -l; rm -rf /run/containerd";
        output(self.command("sh").args(["-c", CRASH]))?;
        drop(Daemons(self.daemons.0.extract_if(.., |(name, _)| *name != "kube-scheduler").collect()));
        self.spawn_containerd().await?;
        self.start_kubelet().await
    }

    /// The last lines of the log of each server. The whole logs are in [`ControlPlane::folder`].
    pub fn logs(&self) -> String {
        logs::tails(self.folder())
    }

    async fn start_containerd(&mut self, downloads: &Downloads) -> Result<()> {
        let config = format!("{FOLDER}/containerd.toml");
        self.node.write(&config, &configuration::containerd(downloads))?;
        self.node.write(&format!("{FOLDER}/cni/pods.conflist"), &configuration::cni().to_string())?;
        self.spawn_containerd().await?;
        self.import(Image::busybox(Self::BUSYBOX, downloads)?).await
    }

    async fn spawn_containerd(&mut self) -> Result<()> {
        self.spawn("containerd", self.command("containerd").arg(format!("--config={FOLDER}/containerd.toml")))?;
        let socket = self.path("/run/containerd/containerd.sock");
        self.eventually("the socket of containerd", || std::future::ready(socket.exists())).await
    }

    async fn start_kubelet(&mut self) -> Result<()> {
        let config = format!("{FOLDER}/kubelet.json");
        self.node.write(&config, &configuration::kubelet().to_string())?;
        let identity = self.client_certificate(&format!("system:node:{}", Self::NODE), &["system:nodes"], DAY)?;
        let flags =
            [self.kubeconfig("kubelet", &identity)?, format!("--config={config}"), format!("--node-ip={NODE_ADDRESS}")];
        self.spawn("kubelet", self.command("kubelet").args(flags))?;

        let admin = self.admin().await?;
        let (nodes, accounts) = (Api::<Node>::all(admin.clone()), Api::<ServiceAccount>::namespaced(admin, "default"));
        // A node is created with the taint `not-ready`, which a controller removes.
        let is_ready = |node: Node| node.spec.is_some_and(|spec| spec.taints.is_none_or(|taints| taints.is_empty()));
        self.eventually("a ready node", || async { nodes.get(Self::NODE).await.is_ok_and(is_ready) }).await?;
        self.eventually("the default service account", || async { accounts.get("default").await.is_ok() }).await
    }

    /// Writes a kubeconfig for a program on the node, and returns its flag.
    fn kubeconfig(&self, name: &str, identity: &Identity) -> Result<String> {
        let file = format!("{FOLDER}/{name}.kubeconfig");
        self.node.write(&file, &kubeconfig::document(&format!("https://{API_SERVICE}"), identity).to_string())?;
        Ok(format!("--kubeconfig={file}"))
    }

    fn spawn(&mut self, name: &'static str, command: &mut Command) -> Result<()> {
        let path = self.folder().join(format!("{name}.log"));
        let log = File::create(&path).map_err(Error::file("create", &path))?;
        command.stdout(log.try_clone().map_err(Error::file("open", &path))?).stderr(log);
        self.daemons.0.push((name, command.spawn().map_err(|source| Error::Start { program: name.into(), source })?));
        Ok(())
    }

    /// Polls `check`, and fails early when a program of the node has ended.
    async fn eventually<F: Future<Output = bool>>(&mut self, awaited: &str, check: impl Fn() -> F) -> Result<()> {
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
        result.map_err(|reason| Error::NotReady { reason, logs: self.logs() })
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

/// Gives the API server a way to the kubelet and a certificate that it accepts, for logs, exec and attach. Returns the flags.
fn open_to_api_server(node: &Namespaces, relay: &Relay) -> Result<Vec<String>> {
    let file = |name: &str, content: &str| {
        let file = format!("{FOLDER}/{name}");
        node.write(&file, content).map(|()| node.path(&file).display().to_string())
    };
    let identity = Authority::create(&node.path(FOLDER))?.client("kube-apiserver", &["system:masters"], DAY)?;
    let socket = node.path(&format!("{FOLDER}/egress.sock"));
    relay.serve_egress(&socket)?;
    Ok(vec![
        format!("--egress-selector-config-file={}", file("egress.json", &configuration::egress(&socket).to_string())?),
        format!("--kubelet-client-certificate={}", file("apiserver.pem", &identity.cert_pem)?),
        format!("--kubelet-client-key={}", file("apiserver.key", &identity.key_pem)?),
        "--kubelet-preferred-address-types=InternalIP".to_owned(),
    ])
}

fn address(plane: &ControlPlane) -> Result<SocketAddr> {
    let address = plane.url().trim_start_matches("https://").parse().map_err(std::io::Error::other);
    address.map_err(Error::socket("read the address of the API server"))
}
