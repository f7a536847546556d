//! Commands that lend hats to other clusters, and borrow theirs.

use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{Args, Subcommand};
use hatrack_api::cluster_node::Profile;
use hatrack_ops::key::PublicKey;
use hatrack_service::{log, text};
use http::uri::Authority;

use super::options::{ClusterOptions, OutputOptions};
use super::values::{duration, duration_between, label, node_name, profile, seconds};

/// List the peers: what each may borrow, and what it has borrowed.
#[derive(Debug, Args)]
pub struct Peers {
    #[command(flatten)]
    pub cluster: ClusterOptions,
    #[command(flatten)]
    pub output: OutputOptions,
}

/// Lend hats to another cluster, and end that.
///
/// A peer is an ssh key. It waits for a hat in the same queue as everybody, and gets the port of the hat's service and nothing else.
#[derive(Debug, Args)]
pub struct Peer {
    #[command(subcommand)]
    pub verb: PeerVerb,
}

#[derive(Debug, Subcommand)]
pub enum PeerVerb {
    /// List the peers, as `hatrack peers` does
    #[command(hide = true)]
    List(Peers),
    Add(AddPeer),
    Remove(RemovePeer),
    Serve(ServePeers),
    #[command(hide = true)]
    Gate(PeerGate),
}

/// Let a peer borrow hats, and print the command with which it does.
///
/// For an existing peer, it adds hats and keeps the others. A new key ends all that was borrowed with the old one.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hatrack peer add garage --key garage.pub --hat llm --profile home-business
  hatrack peer add garage --hat workbench")]
pub struct AddPeer {
    /// Your name for the peer
    #[arg(value_name = "NAME", value_parser = label)]
    pub name: String,

    /// Its public key, as `ssh-ed25519 AAAA…` or as a file; a new peer needs one
    #[arg(long, value_name = "KEY", value_parser = public_key)]
    pub key: Option<PublicKey>,

    /// Hats that it may borrow; each needs `spec.port`
    #[arg(long = "hat", value_name = "HAT,...", value_delimiter = ',', value_parser = label)]
    pub hats: Vec<String>,

    /// Kind of its site, which `hatrack peers` shows; it gives no priority
    #[arg(long, value_parser = profile())]
    pub profile: Option<Profile>,

    #[command(flatten)]
    pub cluster: ClusterOptions,
}

/// Close the connections of a peer, take its hats off, and forget its key.
///
/// The peer need not be reachable. If the command is interrupted, run it again. The records of past terms stay.
#[derive(Debug, Args)]
pub struct RemovePeer {
    /// Name of the peer
    #[arg(value_name = "NAME", value_parser = label)]
    pub name: String,

    /// Stop lending only these hats, and keep the peer
    #[arg(long = "hat", value_name = "HAT,...", value_delimiter = ',', value_parser = label)]
    pub hats: Vec<String>,

    #[command(flatten)]
    pub cluster: ClusterOptions,
}

/// Run the sshd at which peers log in.
///
/// It needs OpenSSH 9.2 or later, an unprivileged user with a shell, and a kubeconfig of society:lender. On NixOS, `hatrack.peers.enable`
/// runs it.
#[derive(Debug, Args)]
pub struct ServePeers {
    /// Folder for the host key and the files of sshd
    #[arg(long, value_name = "DIR")]
    pub state: PathBuf,

    /// Where peers reach this machine; without a port, that of --listen
    #[arg(long, value_name = "HOST[:PORT]", value_parser = address)]
    pub address: Authority,

    /// Address on which sshd listens; can be repeated
    #[arg(long, value_name = "IP:PORT", default_values = ["0.0.0.0:2222", "[::]:2222"])]
    pub listen: Vec<SocketAddr>,

    /// Kind of this site, which peers see
    #[arg(long, value_parser = profile())]
    pub profile: Option<Profile>,

    /// Reach a node at this address, not at those that it reports; can be repeated
    #[arg(long, value_name = "NODE=IP", value_parser = node_address)]
    pub node_address: Vec<(String, IpAddr)>,

    /// How long a waiting request keeps its place while its borrower is away, from 10s to 1h
    #[arg(long, value_name = "DURATION", default_value = "1m", value_parser = duration_between("10s", "1h"))]
    pub grace: Duration,

    #[command(flatten)]
    pub log: log::Options,
    #[command(flatten)]
    pub cluster: ClusterOptions,
}

/// The command that sshd runs for each call of a peer.
#[derive(Debug, Args)]
pub struct PeerGate {
    pub socket: PathBuf,
    pub key: PublicKey,
}

/// Use the service of another cluster's hat on a port of this computer.
///
/// Without a hat, it lists what you may borrow. With one, it waits for its turn, and keeps the hat until Ctrl-C or the end of the term. The
/// exit code is 0 after Ctrl-C, and 1 if the hat ends first. It needs no cluster of your own.
///
/// With a command, it keeps the hat while that runs, and has its exit code. HATRACK_ADDRESS is then the address of the service, as in
/// `127.0.0.1:8080`, and HATRACK_HAT the hat.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hatrack borrow --from cellar
  hatrack borrow llm --from cellar --port 8080
  hatrack borrow llm --from cellar -- sh -c 'curl http://$HATRACK_ADDRESS/v1/models'")]
pub struct Borrow {
    /// Name of the hat
    #[arg(value_name = "HAT", value_parser = label, conflicts_with = "output")]
    pub hat: Option<String>,

    /// Command to run while the hat is worn, with its arguments
    #[arg(last = true, value_name = "COMMAND", requires = "hat")]
    pub command: Vec<String>,

    /// The lender: a Host of ~/.ssh/config, or `ssh://USER@HOST:PORT`
    #[arg(long, value_name = "DESTINATION")]
    pub from: String,

    /// The lender's public key, as `ssh-ed25519 AAAA…` or as a file [default: the one in known_hosts]
    #[arg(long, value_name = "KEY", value_parser = public_key)]
    pub host_key: Option<PublicKey>,

    /// Your private key [default: that of ssh]
    #[arg(long, value_name = "FILE")]
    pub key: Option<PathBuf>,

    /// Port of the service on this computer; 0 takes a free one
    #[arg(long, value_name = "PORT", default_value_t = 0, requires = "hat")]
    pub port: u16,

    /// Address of that port; whoever reaches it can use the service
    #[arg(long, value_name = "IP", default_value = "127.0.0.1", requires = "hat")]
    pub bind: IpAddr,

    /// Maximum time to wait for the hat, such as `90s` or `10m`; unlimited if not given
    #[arg(long, value_name = "DURATION", value_parser = duration, requires = "hat")]
    pub timeout: Option<Duration>,

    /// Seconds between SIGTERM and SIGKILL when the hat ends
    #[arg(long, value_name = "SECONDS", default_value = "30", value_parser = seconds, requires = "command")]
    pub stop_timeout: Duration,

    #[command(flatten)]
    pub output: OutputOptions,
}

fn public_key(given: &str) -> Result<PublicKey, String> {
    const WANTED: &str = "must be one public key such as `ssh-ed25519 AAAA…`, or its `.pub` file";
    let text = match text::read_at_most(Path::new(given), 1) {
        Ok(text) => text,
        Err(_) if given.contains(" AAAA") => given.to_owned(),
        Err(error) => return Err(format!("{WANTED}: {error}")),
    };
    let key = text.parse().ok().filter(|_| text.trim().lines().count() == 1);
    key.ok_or_else(|| format!("{WANTED}; `ssh-keygen -t ed25519` makes one"))
}

fn address(text: &str) -> Result<Authority, String> {
    let is_plain = text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-:[]".contains(&byte));
    let is_whole = |found: &Authority| !found.host().is_empty() && (found.port().is_some() || found.host() == text);
    let found = text.parse().ok().filter(|found| is_plain && is_whole(found));
    found.ok_or_else(|| "must be HOST or HOST:PORT, with an IPv6 address in brackets".to_owned())
}

fn node_address(text: &str) -> Result<(String, IpAddr), String> {
    let (node, address) = text.split_once('=').ok_or("must be NODE=IP, such as `gpu-1=10.0.0.7`")?;
    Ok((node_name(node)?, address.parse().map_err(|_| format!("`{address}` must be an IP address"))?))
}
