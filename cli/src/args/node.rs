//! `hatrack node` and its subcommands.

use clap::{Args, Subcommand};

use super::machines::Nodes;
use super::options::ClusterOptions;
use super::values::node_name;

/// Manage a node: cordon, uncordon, revoke, repin or remove it.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hatrack node cordon gpu-1         before maintenance
  hatrack node uncordon gpu-1       after maintenance
  hatrack node repin gpu-1          after its mainboard was replaced
  hatrack node revoke gpu-1         after it was stolen
  hatrack node remove gpu-1         after it was retired")]
pub struct Node {
    #[command(subcommand)]
    pub verb: NodeVerb,
}

#[derive(Debug, Subcommand)]
pub enum NodeVerb {
    /// List the nodes, as `hatrack nodes` does
    #[command(hide = true)]
    List(Nodes),
    /// Assign no new hats to the node; hats that are worn on it continue until they end
    Cordon(OneNode),
    /// Assign new hats to the node again
    Uncordon(OneNode),
    /// Revoke all access of the machine
    ///
    /// Sets `spec.revoked`. The operator deletes the node's ClusterRoleBinding, which ends all access at once, even if the
    /// certificate is still valid. It moves the node's hats, and nobody can get a certificate under this name. To undo this, remove
    /// the node and enroll the machine again with a new token.
    Revoke(OneNode),
    /// Let another machine take over the name, for example after its mainboard was replaced
    ///
    /// Clears `spec.hardwareID`. The next machine that registers under this name is pinned to it.
    Repin(Confirmed),
    /// Remove the node from the cluster, with its Lease and its access
    ///
    /// Fails if hats are worn on the node. Cordon it first and wait until they end, or use --force.
    Remove(Remove),
}

#[derive(Debug, Args)]
pub struct OneNode {
    /// Name of the node
    #[arg(value_parser = node_name)]
    pub name: String,

    #[command(flatten)]
    pub cluster: ClusterOptions,
}

#[derive(Debug, Args)]
pub struct Confirmed {
    #[command(flatten)]
    pub node: OneNode,

    /// Do not ask for confirmation
    #[arg(short, long)]
    pub yes: bool,
}

#[derive(Debug, Args)]
pub struct Remove {
    #[command(flatten)]
    pub confirmed: Confirmed,

    /// Remove the node even if hats are worn on it
    #[arg(long)]
    pub force: bool,
}
