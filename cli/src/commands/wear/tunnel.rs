//! This end of the tunnel: the adb server that the wearer's tools see.

use std::io;
use std::net::Ipv4Addr;
use std::time::Duration;

use anyhow::Context;
use hatrack_api::cluster_node::{ClusterNodeStatus, WornState};
use hatrack_api::hat_binding::Phase;
use hatrack_api::{ClusterNode, HatBinding, environment};
use hatrack_tunnel::key::Key;
use hatrack_tunnel::proxy;
use hatrack_tunnel::ssh::Ssh;
use kube::ResourceExt;
use tokio::net::TcpListener;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::private_folder;
use crate::cluster::Cluster;
use crate::errors::CommandError;
use crate::output::Printer;

/// How long the machine may take to start the hat, whose units may prepare the phones.
const START_TIMEOUT: Duration = Duration::from_mins(10);

/// Limits of the time between two looks at the node, which grows.
const POLL: (Duration, Duration) = (Duration::from_millis(50), Duration::from_secs(2));

/// Time before the second login. The node does not report when it has seen the end of a warmup.
const SECOND_LOGIN: Duration = Duration::from_secs(2);

/// Gradle's daemon would keep the port of the first command, and then start an adb server of its own there.
const NO_DAEMON: &str = "-Dorg.gradle.daemon=false";

/// What can be made, and can fail, before the hat is requested.
pub struct Prepared {
    listener: TcpListener,
    key: Key,
}

/// It closes when this is dropped.
pub struct Tunnel {
    pub port: u16,
    _proxy: JoinSet<()>,
}

impl Prepared {
    /// Port 0 takes a free one.
    pub async fn new(port: u16) -> anyhow::Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await.map_err(|error| {
            let hint = match error.kind() {
                io::ErrorKind::AddrInUse => {
                    "close your IDE and stop your own adb server with `adb kill-server`, end another hatrack that has the port, or use another `--port`"
                }
                _ => "use `--port` for another port",
            };
            CommandError::failed(format!("failed to listen on port {port}")).with_hint(hint).caused_by(error)
        })?;
        Ok(Self { listener, key: Key::generate(private_folder::create("the ssh key")?).await? })
    }

    pub fn public_key(&self) -> &str {
        self.key.public()
    }

    /// Waits until the machine wears the hat, and logs in. Also returns the status of its node.
    pub async fn open(
        self,
        cluster: &Cluster,
        binding: &HatBinding,
        printer: &Printer,
    ) -> anyhow::Result<(Tunnel, ClusterNodeStatus)> {
        let name = binding.status.as_ref().and_then(|status| status.node_name.as_deref());
        let name = name.context("the hat is worn on no node, so it has no phones")?;
        let uid = binding.uid().unwrap_or_default();
        let status = until_worn(cluster, name, &uid, printer).await?;
        let is_passed_on = status.hats.iter().flatten().any(|hat| hat.binding == uid && hat.tunnel_key.is_some());
        let machine = status.tunnel.clone().filter(|_| is_passed_on).ok_or_else(|| {
            let hint =
                "an older operator ignores tunnels, and an older `hatrack cosign` drops their keys: upgrade them";
            CommandError::failed(format!("the node `{name}` has no tunnel for this binding")).with_hint(hint)
        })?;
        let ssh = Ssh::new(self.key, machine, &binding.spec.hat, &uid)?;
        if ssh.connect().await.is_err() {
            sleep(SECOND_LOGIN).await;
            ssh.connect().await?;
        }
        let (port, mut serving) = (self.listener.local_addr()?.port(), JoinSet::new());
        serving.spawn(proxy::serve(self.listener, ssh));
        Ok((Tunnel { port, _proxy: serving }, status))
    }
}

impl Tunnel {
    /// Changes the variables of the hat for a command on this computer.
    pub fn adapt(&self, variables: &mut Vec<(&'static str, String)>) {
        environment::adapt_to_tunnel(variables, self.port);

        // Of two settings, Java takes the last.
        let own = std::env::var("GRADLE_OPTS").unwrap_or_default();
        variables.push(("GRADLE_OPTS", format!("{own} {NO_DAEMON}").trim_start().to_owned()));
    }
}

/// Waits until the machine has started the hat. A login before that would fail, and sshd bars addresses whose logins keep failing.
pub async fn until_worn(
    cluster: &Cluster,
    node: &str,
    uid: &str,
    printer: &Printer,
) -> anyhow::Result<ClusterNodeStatus> {
    let began = Instant::now();
    let mut is_reported = false;

    while began.elapsed() < START_TIMEOUT {
        let found = cluster.get::<ClusterNode>(node).await?.ok_or_else(|| cluster.not_found::<ClusterNode>(node))?;
        let status = found.status.unwrap_or_default();
        let is_active =
            status.hats.iter().flatten().any(|hat| hat.binding == uid && hat.phase == Phase::Active.as_str());
        let worn = status.worn.iter().flatten().find(|worn| worn.binding == uid);
        if let Some(worn) = worn.filter(|worn| is_active && worn.state != WornState::Starting) {
            if !worn.message.is_empty() {
                printer.note(&format!("{node} reports: {}", worn.message));
            }
            return Ok(status);
        }
        if began.elapsed() > POLL.1 && !std::mem::replace(&mut is_reported, true) {
            let cause = worn.filter(|worn| !worn.message.is_empty()).map(|worn| format!(" ({})", worn.message));
            printer.note(&format!("waiting for {node} to start the hat{}", cause.unwrap_or_default()));
        }
        sleep((began.elapsed() / 4).clamp(POLL.0, POLL.1)).await;
    }
    let message = format!("{node} has not started the hat within {} s", START_TIMEOUT.as_secs());
    Err(CommandError::failed(message).with_hint(format!("run `hatrack nodes {node}` to see its state")).into())
}
