//! The command line.

use std::path::PathBuf;

use clap::{Args, Parser, Subcommand};
use hatrack_ops::config;
use hatrack_ops::validated::Name;
use hatrack_service::{Period, log};

/// Repair from outside Kubernetes, by signed orders
#[derive(Debug, Parser)]
#[command(name = "hatrack-keeper", version)]
pub struct Arguments {
    /// Configuration of repair on this machine
    #[arg(long, global = true, value_name = "FILE", env = "HATRACK_OPS_CONFIG", default_value = config::FILE)]
    pub config: PathBuf,

    #[command(flatten)]
    pub log: log::Options,

    #[command(subcommand)]
    pub command: Command,
}

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Judge requests by the policy: sign them, or hold them for a person
    Keep,
    /// Check orders, write them into the journal and start their units
    Apply {
        /// Also listen here for hatrack-mesh, which carries the calls of a bridge
        #[arg(long, value_name = "FILE", env = "HATRACK_MESH_SOCKET")]
        mesh_socket: Option<PathBuf>,
    },
    /// Collect the journals of the machines in a git repository
    Ledger,
    /// Stand in on NATS for machines behind a radio
    Bridge(Bridge),
    /// Print what is wrong, a line each. Exit code 0: nothing, 1: something, 2: the check failed
    Check(Check),
    /// Copy standard input to standard output without the secrets in it
    Redact,
}

#[derive(Debug, Args)]
pub struct Bridge {
    /// The machines, as hatrack-mesh names them
    #[arg(required = true, value_name = "MACHINE")]
    pub machines: Vec<Name>,

    /// Time between two reports of an idle machine, from 1s to 24h
    #[arg(long, value_name = "TIME", default_value = "30m")]
    pub period: Period,

    /// Folder with the sockets of hatrack-mesh
    #[arg(long, value_name = "DIR", default_value = "/run/hatrack-mesh")]
    pub socket_dir: PathBuf,

    /// Folder for the copies of the journals
    #[arg(long, value_name = "DIR", default_value = "/var/lib/hatrack-bridge")]
    pub state_dir: PathBuf,
}

#[derive(Debug, Args)]
pub struct Check {
    /// Keep the result for the /metrics of hatrack-apply
    #[arg(long, global = true)]
    pub record: bool,

    #[command(subcommand)]
    pub mode: Mode,
}

#[derive(Debug, Subcommand)]
pub enum Mode {
    /// Check whether units, services and streams are as the configuration says
    Contract,
    /// Check whether signers and rules can work; needs only the files
    Policy {
        /// The policy [default: that of the configuration]
        file: Option<PathBuf>,
    },
    /// Check whether the ledger is unchanged, complete and pushed
    Ledger {
        /// A clone to check instead; needs no configuration
        clone: Option<PathBuf>,
    },
    /// Check whether this machine needs repair
    Machine,
}

impl Mode {
    pub fn name(&self) -> &'static str {
        match self {
            Self::Contract => "contract",
            Self::Policy { .. } => "policy",
            Self::Ledger { .. } => "ledger",
            Self::Machine => "machine",
        }
    }
}
