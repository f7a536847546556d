//! Commands about AI agents: their list, their signals and their probe.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use hatrack_api::hat_binding::ServiceAccountRef;
use hatrack_api::pheromone::default_intensity;
use reqwest::Url;

use super::options::{ClusterOptions, NamespaceOptions, OutputOptions};
use super::values::{api_address, duration, duration_between, intensity, object_name, service_account, signal_type};

/// List the AI agents with their health and hats.
///
/// The health is Ok, Slow or Unresponsive as `hatrack probe` has reported it, Silent without a report for two periods, and Unknown before the
/// first report.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hatrack agents
  hatrack agents scout -n lab -o wide")]
pub struct Agents {
    /// Names of the agents to list [default: all agents]
    #[arg(value_name = "AGENT", value_parser = object_name)]
    pub names: Vec<String>,

    #[command(flatten)]
    pub namespace: NamespaceOptions,
    #[command(flatten)]
    pub cluster: ClusterOptions,
    #[command(flatten)]
    pub output: OutputOptions,
}

/// List the signals that have not faded, the strongest first.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hatrack signals --type WARNING
  hatrack signals -n lab --for scout")]
pub struct Signals {
    /// List only the signals that this agent senses
    #[arg(long = "for", value_name = "AGENT", value_parser = object_name)]
    pub agent: Option<String>,

    /// List only signals of this type
    #[arg(long = "type", value_name = "TYPE", value_parser = signal_type)]
    pub type_: Option<String>,

    #[command(flatten)]
    pub namespace: NamespaceOptions,
    #[command(flatten)]
    pub cluster: ClusterOptions,
    #[command(flatten)]
    pub output: OutputOptions,
}

/// Emit a signal to the agents of a namespace.
///
/// A signal fades, and causes no action. It is deleted when its intensity is below 1 %.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hatrack signal WARNING \"hub 3 drops phones\"
  hatrack signal INTENT \"I restart web at noon\" -n lab --to scout --half-life 1h")]
pub struct Signal {
    /// A word in capitals
    #[arg(value_name = "TYPE", value_parser = signal_type)]
    pub type_: String,

    /// The message, of at most 1024 characters
    #[arg(value_name = "TEXT")]
    pub payload: Option<String>,

    /// The agent that the signal is for [default: all]
    #[arg(long, value_name = "AGENT", value_parser = object_name)]
    pub to: Option<String>,

    /// Intensity at first, between 0.01 and 1
    #[arg(long, value_name = "NUMBER", default_value_t = default_intensity(), value_parser = intensity)]
    pub intensity: f64,

    /// Time in which the intensity falls by half
    #[arg(long, value_name = "DURATION", default_value = "10m", value_parser = duration_between("6s", "168h"))]
    pub half_life: Duration,

    /// Namespace [default: that of the kubeconfig]
    #[arg(short, long, value_name = "NAME", value_parser = object_name)]
    pub namespace: Option<String>,

    #[command(flatten)]
    pub cluster: ClusterOptions,
}

/// Test whether a model can think.
///
/// Asks an OpenAI-compatible API for the sum of two random numbers. Without --every, it asks once:
/// the exit code is 0 for Ok and Slow, and 1 for Unresponsive.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hatrack probe --url http://127.0.0.1:8000/v1 --model qwen3
  hatrack probe --url https://llm.example.org/v1 --model qwen3 --every 15m --report lab/scout")]
pub struct Probe {
    /// Base address of the API, which usually ends with /v1
    #[arg(long, value_parser = api_address)]
    pub url: Url,

    /// Name of the model
    #[arg(long, value_name = "NAME")]
    pub model: String,

    /// File with the API key; it is read for each question
    #[arg(long, value_name = "FILE")]
    pub key_file: Option<PathBuf>,

    /// Time after which a right answer is Slow
    #[arg(long, value_name = "DURATION", default_value = "5s", value_parser = duration)]
    pub slow: Duration,

    /// Time to wait for an answer
    #[arg(long, value_name = "DURATION", default_value = "1m", value_parser = duration_between("1s", "1h"))]
    pub timeout: Duration,

    /// Limit of the answer, including reasoning, between 1 and 131072
    #[arg(long, value_name = "N", default_value_t = 1024, value_parser = clap::value_parser!(u32).range(1..=131_072))]
    pub max_tokens: u32,

    /// Continue, and ask at this interval
    #[arg(long, value_name = "DURATION", value_parser = duration_between("1s", "24h"))]
    pub every: Option<Duration>,

    /// Write each result to the status of this Agent, as its service account
    #[arg(long, value_name = "NAMESPACE/NAME", requires = "every", value_parser = service_account)]
    pub report: Option<ServiceAccountRef>,

    /// Context of the kubeconfig
    #[arg(long, value_name = "NAME", requires = "report")]
    pub context: Option<String>,
}
