//! Command line. Flags override environment variables, which override the configuration file.

use std::net::SocketAddr;
use std::path::PathBuf;

use clap::{Args, Parser, Subcommand};
use hatrack_service::log;
use reqwest::Url;

use crate::config::{Config, ConfigError};

/// Schedules hats on the machines of a cluster
#[derive(Debug, Parser)]
#[command(name = "hatrack-operator", version)]
pub struct Arguments {
    #[command(subcommand)]
    pub command: Command,
}

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Run the operator until SIGTERM. If several run, one leads and the others wait. Exit status: 0 stopped, 2 error.
    Run(Box<Run>),
    /// Run the workload controller until SIGTERM: it creates the Deployments of Agents and the claims of Memories. Exit status: 0 stopped, 2 error.
    Workloads(Box<Workloads>),
    /// Run the controller of runs until SIGTERM: it creates the Jobs of bindings with a command. Exit status: 0 stopped, 2 error.
    Runs(Box<Runs>),
    /// Run the controller of builds until SIGTERM: it creates the Jobs of bindings with a build. Exit status: 0 stopped, 2 error.
    Builds(Box<Runs>),
    /// Run the token service of the registry until SIGTERM: it decides who may pull and push. Exit status: 0 stopped, 2 error.
    Tokens(Box<Tokens>),
    /// Check a configuration file and print all settings. Exit status: 0 valid, 2 invalid.
    Check {
        /// Configuration file
        file: PathBuf,
    },
}

#[derive(Debug, Args)]
pub struct Run {
    /// Configuration file. Without this flag: /etc/hatrack/operator.toml, if it exists
    #[arg(long, env = "HATRACK_CONFIG", value_name = "FILE")]
    config: Option<PathBuf>,
    #[command(flatten)]
    pub log: log::Options,
    /// Address of /metrics, /healthz and /readyz
    #[arg(long, env = "HATRACK_LISTEN", value_name = "ADDRESS:PORT")]
    listen: Option<SocketAddr>,
    /// Name of this operator in the leader's Lease; the host name by default
    #[arg(long, env = "HATRACK_NAME")]
    name: Option<String>,
    /// Kubeconfig for the API server
    #[arg(long, env = "HATRACK_KUBECONFIG", value_name = "FILE")]
    kubeconfig: Option<PathBuf>,
    /// NATS server that receives all records
    #[arg(long, env = "HATRACK_NATS_URL", value_name = "URL")]
    nats_url: Option<String>,
}

#[derive(Debug, Args)]
pub struct Workloads {
    /// Image with `hatrack` as its entry point, for the probes of agents
    #[arg(long, env = "HATRACK_PROBE_IMAGE", value_name = "IMAGE")]
    pub probe_image: String,
    /// Kubeconfig of the service account society-system/hatrack-workloads; not needed in its pod
    #[arg(long, env = "HATRACK_KUBECONFIG", value_name = "FILE")]
    pub kubeconfig: Option<PathBuf>,
    #[command(flatten)]
    pub log: log::Options,
}

#[derive(Debug, Args)]
pub struct Runs {
    /// Image with `hatrack` as its entry point, which receives the files of a run and serves its results
    #[arg(long, env = "HATRACK_HELPER_IMAGE", value_name = "IMAGE")]
    pub helper_image: String,
    /// Kubeconfig of the controller's service account in society-system; not needed in its pod
    #[arg(long, env = "HATRACK_KUBECONFIG", value_name = "FILE")]
    pub kubeconfig: Option<PathBuf>,
    #[command(flatten)]
    pub log: log::Options,
}

#[derive(Debug, Args)]
pub struct Tokens {
    /// Address of /token, /status, /metrics and /healthz
    #[arg(long, value_name = "ADDRESS:PORT", default_value = "[::]:5001")]
    pub listen: SocketAddr,
    /// Where the service reaches zot
    #[arg(long, value_name = "URL", default_value = "http://127.0.0.1:5000")]
    pub registry: Url,
    /// The key that signs the tokens; it is created if it is missing
    #[arg(long, value_name = "FILE", default_value = "/run/private/key")]
    pub private_key: PathBuf,
    /// Where to write the public key for zot
    #[arg(long, value_name = "FILE", default_value = "/run/public/key.pem")]
    pub public_key: PathBuf,
    /// Kubeconfig of the service account society-registry/registry; not needed in its pod
    #[arg(long, env = "HATRACK_KUBECONFIG", value_name = "FILE")]
    pub kubeconfig: Option<PathBuf>,
    #[command(flatten)]
    pub log: log::Options,
}

impl Run {
    /// The configuration file with the flags applied.
    pub fn configuration(self) -> Result<Config, ConfigError> {
        let mut config = Config::read(self.config.as_deref())?;
        config.listen = self.listen.unwrap_or(config.listen);
        config.api.kubeconfig = self.kubeconfig.or(config.api.kubeconfig);
        config.leader.name = self.name.or(config.leader.name);
        config.nats.url = self.nats_url.or(config.nats.url);
        config.complete()
    }
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    #[test]
    fn command_line_is_consistent() {
        Arguments::command().debug_assert();
    }

    #[test]
    fn flags_override_the_file() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("operator.toml");
        std::fs::write(&file, "listen = \"127.0.0.1:1\"\n[api]\nkubeconfig = \"/a\"\n[nats]\nurl = \"nats://a\"\n")
            .unwrap();
        let file = file.to_str().unwrap();
        let arguments = ["hatrack-operator", "run", "--config", file, "--kubeconfig", "/b", "--nats-url", "nats://b"];
        let Command::Run(run) = Arguments::try_parse_from(arguments).unwrap().command else { panic!("not run") };
        let config = run.configuration().unwrap();
        assert_eq!(config.listen, "127.0.0.1:1".parse().unwrap());
        assert_eq!(config.api.kubeconfig, Some(PathBuf::from("/b")));
        assert_eq!(config.nats.url.as_deref(), Some("nats://b"));
    }
}
