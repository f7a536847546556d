//! `hatrack init`, `hatrack mcp`, and commands about the program itself.

use std::path::PathBuf;

use clap::Args;
use clap_complete::Shell;

use super::hats::IdentityOptions;
use super::options::ClusterOptions;

/// Query NVML and print the answer. Other commands run this as a process of its own, which they can kill if NVML hangs.
#[cfg(target_os = "linux")]
#[derive(Debug, Args)]
pub struct ProbeNvml {
    /// Continue and print each change
    #[arg(long)]
    pub watch: bool,
}

/// Create a cluster in a folder, or the keys and secrets of a cluster that is installed with Nix.
///
/// With --cluster, creates the default policy and the built-in hats in a folder, to try hats without Kubernetes.
///
/// Without --cluster, run this in the repository of your cluster (`nix run .#new -- DIR` in a clone of hatrack creates one). It
/// creates your key, a key for each host, the join token, the adb key that phones accept, the sops rules, and the limits of hats.
///
/// Existing files are kept in both cases.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hatrack init --cluster lab
  nix run .#init
  nix develop --command hatrack init")]
pub struct Init {
    /// Folder to create the cluster in; HATRACK_CLUSTER is ignored here
    #[arg(long, value_name = "DIR")]
    pub cluster: Option<PathBuf>,

    /// Trust domain of the cluster's SPIFFE ids [default: the name of the folder; with --cluster `cluster.local`]
    #[arg(long, value_name = "NAME")]
    pub trust_domain: Option<String>,
}

/// Serve the cluster to AI agents by the Model Context Protocol, on stdin and stdout.
///
/// The agent sees what the user of the kubeconfig may see, and asks for hats as this user. It has three tools that read: `look`, `why` and
/// `whoami`. No tool co-signs, judges or approves anything.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hatrack mcp
  hatrack mcp --cluster lab --write --as-service-account default/scout

In a configuration file of an agent:
  {\"mcpServers\": {\"hatrack\": {\"command\": \"hatrack\", \"args\": [\"mcp\"]}}}")]
pub struct Mcp {
    /// Also offer the tools that write: `wear`, `release`, `signal` and `propose`
    #[arg(long)]
    pub write: bool,

    #[command(flatten)]
    pub identity: IdentityOptions,
    #[command(flatten)]
    pub cluster: ClusterOptions,
}

/// Print a shell completion script.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hatrack completions bash > ~/.local/share/bash-completion/completions/hatrack
  hatrack completions zsh > ~/.zfunc/_hatrack
  hatrack completions fish > ~/.config/fish/completions/hatrack.fish")]
pub struct Completions {
    /// Name of the shell
    pub shell: Shell,
}

/// Write the manual pages to a folder.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hatrack manual /usr/local/share/man/man1
  hatrack manual . && man ./hatrack-nodes.1")]
pub struct Manual {
    /// Folder for the manual pages; it is created if it does not exist
    #[arg(value_name = "DIR")]
    pub folder: PathBuf,
}
