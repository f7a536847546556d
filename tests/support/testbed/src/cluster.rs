//! A cluster that runs pods: a private control plane, and one or two nodes in namespaces of this machine.

mod configuration;
mod downloads;
mod image;
mod namespaces;
mod node;
mod output;
mod relay;

use std::ffi::OsStr;
use std::net::SocketAddr;
use std::ops::Deref;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use self::configuration::{API_SERVICE, FOLDER, SANDBOX_IMAGE};
pub use self::downloads::Downloads;
pub use self::image::Image;
use self::namespaces::Namespaces;
pub use self::node::Node;
use self::relay::Relay;
pub(crate) use self::relay::socket_in;
use crate::authority::Authority;
use crate::control_plane::{ControlPlane, PrivateControlPlane, blocking};
use crate::error::{Error, Result};
use crate::servers::Options;
use crate::{kube_scheduler, logs};

const DAY: Duration = Duration::from_hours(24);

/// A [`PrivateControlPlane`] with all default controllers and the scheduler, and a node with a real kubelet and containerd.
///
/// Pods reach each other, the node and the Service `kubernetes`. There is no other Service, no registry and no storage class. Pods ask the
/// node for names, where nothing answers unless a test starts a server.
/// The node ends with this value or with this process, and leaves no process, mount or cgroup behind.
pub struct Cluster {
    // Fields are dropped in this order.
    second: Option<Node>,
    first: Node,
    relay: Relay,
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
        let mut first = Node::create(1, &downloads).await?;
        let relay = Relay::new(&first.namespaces.network())?;
        options.apiserver_flags.splice(..0, open_to_api_server(&first.namespaces, &relay)?);
        options.apiserver_flags.insert(0, "--allow-privileged".to_owned());
        // The default folder for plugins is in /usr, and would be created.
        options
            .controller_manager_flags
            .splice(..0, ["--controllers=*", "--flex-volume-plugin-dir=plugins"].map(String::from));
        let plane = ControlPlane::private(options).await?;
        relay.forward(API_SERVICE.into(), address(&plane)?)?;

        let identity = plane.client_certificate("system:kube-scheduler", &[], DAY)?;
        let flags = [&first.kubeconfig("scheduler", &identity)?, "--leader-elect=false", "--secure-port=0"];
        first.spawn(&plane, "kube-scheduler", first.command(scheduler).args(flags))?;
        first.start(&plane, &downloads).await?;
        Ok(Self { second: None, first, relay, plane })
    }

    /// Adds a second node, `node-2`. Its pods reach those of the first, and all that these reach.
    pub async fn add_node(&mut self) -> Result<&Node> {
        let downloads = blocking(Downloads::find).await?;
        let mut node = Node::create(2, &downloads).await?;

        node.connect_to(&self.first)?;
        node.start(&self.plane, &downloads).await?;
        Ok(self.second.insert(node))
    }

    /// The first node, and the second if there is one.
    pub fn nodes(&self) -> impl Iterator<Item = &Node> {
        std::iter::once(&self.first).chain(&self.second)
    }

    /// Puts an image on each node.
    pub async fn import(&self, image: Image) -> Result<()> {
        for node in self.nodes() {
            node.import(image.clone()).await?;
        }
        Ok(())
    }

    /// Lets all pods reach a server on the loopback of the host. Returns the address by which they do.
    pub fn expose(&self, on_host: std::net::SocketAddr) -> Result<std::net::SocketAddr> {
        let on_node = (configuration::node_address(1), on_host.port()).into();

        self.relay.forward(on_node, on_host).map(|()| on_node)
    }

    /// Lets the node pull from a registry without TLS.
    pub fn pull_by_http(&self, registry: &str) -> Result<()> {
        self.first
            .namespaces
            .write(&format!("{FOLDER}/registries/{registry}/hosts.toml"), &format!("server = \"http://{registry}\"\n"))
    }

    /// A command that runs on the first node, as root and with an empty environment. It sees the files of the host, except that `/run`,
    /// `/var/lib` and `/var/log` are the node's own and the root file system is read-only. Of all signals, it gets only SIGKILL.
    pub fn command(&self, program: impl AsRef<OsStr>) -> Command {
        self.first.command(program)
    }

    /// Where the test finds a file or socket of the first node, such as `/run/cdi` or `/var/lib/kubelet/plugins_registry`.
    pub fn path(&self, on_node: &str) -> PathBuf {
        self.first.path(on_node)
    }

    /// Does to the first node what a reboot does: kubelet, containerd and all containers die at once, and start again without their files in `/run`.
    pub async fn crash_node(&mut self) -> Result<()> {
        self.first.crash(&self.plane).await
    }

    /// The last lines of the log of each server. The whole logs are in [`ControlPlane::folder`].
    pub fn logs(&self) -> String {
        logs::tails(self.folder())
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
