//! `hatrack history`.

use clap::Args;
use jiff::Timestamp;

use super::options::{ClusterOptions, OutputOptions};
use super::values::{object_key, object_name, past_time};

/// Show what has happened: the records of hats, Events and proposals in one timeline.
///
/// The last lines, on stderr, say how far each source goes back. Several filters must all match.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hatrack history --last 20
  hatrack history --node gpu-1 --since 2h
  hatrack history --wearer ada --since 2026-01-01 --until 2026-02-01
  hatrack history --usage --since 30d")]
pub struct History {
    #[command(flatten)]
    pub filter: HistoryFilter,

    /// Show only the newest entries
    #[arg(long, value_name = "COUNT", conflicts_with = "usage")]
    pub last: Option<usize>,

    /// Sum the hours of hats and devices, by wearer and hat
    #[arg(long)]
    pub usage: bool,

    #[command(flatten)]
    pub cluster: ClusterOptions,
    #[command(flatten)]
    pub output: OutputOptions,
}

#[derive(Clone, Debug, Default, Args)]
pub struct HistoryFilter {
    /// Only this hat
    #[arg(long, value_name = "HAT", value_parser = object_name)]
    pub hat: Option<String>,

    /// Only this wearer or proposer: a user name such as `ada`, `people/ada`, NAMESPACE/ACCOUNT or a SPIFFE id
    #[arg(long, value_name = "WEARER")]
    pub wearer: Option<String>,

    /// Only this AI agent; without a namespace, those of this name in all namespaces
    #[arg(long, value_name = "[NAMESPACE/]NAME", value_parser = object_key, conflicts_with = "wearer")]
    pub agent: Option<(Option<String>, String)>,

    /// Only this node
    #[arg(long, value_name = "NODE", value_parser = object_name)]
    pub node: Option<String>,

    /// From this time on: `2026-01-31`, `14:03`, or how long ago, such as `2h` or `7d`
    #[arg(long, value_name = "TIME", value_parser = past_time)]
    pub since: Option<Timestamp>,

    /// Before this time
    #[arg(long, value_name = "TIME", value_parser = past_time)]
    pub until: Option<Timestamp>,
}
