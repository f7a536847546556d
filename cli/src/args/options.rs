//! Groups of options that several commands share.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum};
use hatrack_discover::host::hardware_id::Given;

use super::values::{object_name, seconds};

#[derive(Debug, Args)]
#[command(next_help_heading = "Machine")]
pub struct MachineOptions {
    /// Read a copy of a machine's /sys, /proc and /etc in this folder, instead of this machine
    #[arg(long, value_name = "DIR")]
    pub root: Option<PathBuf>,

    /// Hardware id of a machine whose hardware has none, as `hardware-id` in agent.toml
    #[arg(long, value_name = "ID")]
    pub hardware_id: Option<Given>,

    /// Address of the adb server [default: 127.0.0.1:5037, or none with --root]
    #[arg(long, value_name = "ADDRESS")]
    pub adb_server: Option<SocketAddr>,

    /// Seconds to wait for NVML and for the adb server
    #[arg(long, value_name = "SECONDS", default_value = "5", value_parser = seconds)]
    pub deadline: Duration,
}

#[derive(Debug, Args)]
#[command(next_help_heading = "Cluster")]
pub struct ClusterOptions {
    /// Folder of manifests to use instead of the kubeconfig
    #[arg(long, value_name = "DIR", env = "HATRACK_CLUSTER", hide_env_values = true)]
    pub cluster: Option<PathBuf>,

    /// Context of the kubeconfig
    #[arg(long, value_name = "NAME", conflicts_with = "cluster")]
    pub context: Option<String>,
}

#[derive(Debug, Args)]
pub struct NamespaceOptions {
    /// Look only in this namespace [default: all, or that of the kubeconfig if you may not read all]
    #[arg(short, long, value_name = "NAME", value_parser = object_name)]
    pub namespace: Option<String>,

    /// Look in all namespaces, even if -n is given
    #[arg(short = 'A', long)]
    pub all_namespaces: bool,
}

#[derive(Debug, Clone, Copy, Args)]
#[command(next_help_heading = "Cluster")]
pub struct LastKnownOption {
    /// Show the last known state with its age, without asking the API server
    #[arg(long)]
    pub last_known: bool,
}

#[derive(Debug, Clone, Args)]
#[command(next_help_heading = "Output")]
pub struct OutputOptions {
    /// Output format
    #[arg(short, long, value_name = "FORMAT", value_enum, default_value_t = Format::Table)]
    pub output: Format,

    /// Print tables without headers
    #[arg(long)]
    pub no_headers: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Format {
    /// A table that fits the terminal.
    Table,
    /// A table with all columns in full width.
    Wide,
    /// JSON.
    Json,
    /// YAML.
    Yaml,
    /// Names only, one per line.
    Name,
}
