//! `hatrack token` and its subcommands.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};
use hatrack_api::cluster_node::Class;

use super::options::{ClusterOptions, OutputOptions};
use super::values::{class, duration, https_address, node_name};

/// Manage the tokens with which machines enroll.
///
/// A machine that is not a Kubernetes node gets its first certificate with a token for its name and class. The operator revokes
/// the token when the machine has enrolled. These commands need the access of a cluster administrator.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hatrack token create phones-1 --class phone-orchestrator --output-file phones-1.token
  hatrack token list
  hatrack token revoke phones-1")]
pub struct Token {
    #[command(subcommand)]
    pub verb: TokenVerb,
}

#[derive(Debug, Subcommand)]
pub enum TokenVerb {
    Create(CreateToken),
    /// List the tokens, without their secrets
    List(ListTokens),
    /// Revoke the tokens of a machine, or a single token
    ///
    /// Nobody can enroll with a revoked token. A machine that already has a certificate keeps its access: use `hatrack node
    /// revoke` to end that.
    Revoke(RevokeToken),
}

/// Create a token for a machine, and print its token file.
///
/// The file contains the address of the API server and the hash of the cluster's CA certificate, so that the machine sends the token
/// to no other server. Keep it secret: anybody who has it can enroll as this machine until the token is used or expires.
/// `enrollmentToken` in the HatPolicy selects the kind of the token.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hatrack token create phones-1 --class phone-orchestrator --output-file phones-1.token
  token=$(hatrack token create pi-1 --class pi-ai-hat --ttl 1h) &&
    ssh root@pi-1 'install -D -m 600 /dev/stdin /var/lib/hatrack-enrollment/token.toml' <<<\"$token\"
  token=$(hatrack token create phones-1 --class phone-orchestrator) &&
    sops set hosts/phones-1/secrets.yaml '[\"enrollment-phones-1\"]' \"$(jq -Rs . <<<\"$token\")\"")]
pub struct CreateToken {
    /// Name of the node
    #[arg(value_parser = node_name)]
    pub name: String,

    /// Class of the machine, as configured in its agent
    #[arg(long, value_parser = class())]
    pub class: Class,

    /// Duration for which the token is valid, such as `90m` or `24h`
    #[arg(long, value_name = "DURATION", default_value = "24h", value_parser = duration)]
    pub ttl: Duration,

    /// Address of the API server that the machine uses [default: the address in the kubeconfig]
    #[arg(long, value_name = "URL", value_parser = https_address)]
    pub server: Option<String>,

    /// Write the token file to a new file with mode 0600 instead of stdout
    #[arg(long, value_name = "FILE")]
    pub output_file: Option<PathBuf>,

    /// Revoke existing tokens for this name
    #[arg(long)]
    pub replace: bool,

    #[command(flatten)]
    pub cluster: ClusterOptions,
}

#[derive(Debug, Args)]
pub struct ListTokens {
    #[command(flatten)]
    pub cluster: ClusterOptions,
    #[command(flatten)]
    pub output: OutputOptions,
}

#[derive(Debug, Args)]
pub struct RevokeToken {
    /// Name of the node, or id of a token
    // Every id is a valid name of a node.
    #[arg(value_name = "NAME|ID", value_parser = node_name)]
    pub name_or_id: String,

    #[command(flatten)]
    pub cluster: ClusterOptions,
}
