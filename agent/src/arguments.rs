//! Command line. Flags override environment variables, which override the configuration file.

use std::net::SocketAddr;
use std::path::PathBuf;

use clap::{Args, Parser, Subcommand};
use hatrack_api::cluster_node::{Class, Profile};
use hatrack_discover::host::hardware_id::Given;
use hatrack_discover::nvidia::probe;
use hatrack_service::log;

use crate::config::{Config, ConfigError, DEFAULT_PATH, Period};
use crate::unit::Unit;

/// Discovers the hardware of this machine, publishes it as a ClusterNode and wears hats
#[derive(Debug, Parser)]
#[command(name = "hatrack-agent", version)]
pub struct Arguments {
    #[command(subcommand)]
    pub command: Command,
}

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Run the agent until SIGTERM. SIGHUP reloads its credentials and discovers the hardware again. Exit status: 0 stopped,
    /// 2 error, 3 stopped while the ClusterNode of this name belonged to another machine.
    Run(Box<Run>),
    /// Request this machine's first certificate with a kubeconfig, such as the kubelet's. Does nothing if the machine has a
    /// valid certificate. Exit status: 0 the machine has a certificate, 2 error.
    Enroll(Box<Enroll>),
    /// Check a configuration file and its token file, and print all settings. Exit status: 0 valid, 2 invalid.
    Check {
        /// Configuration file
        file: PathBuf,
    },
    /// Print a systemd unit that the agent needs. The NixOS module and the Debian package install it themselves.
    #[command(after_help = "\
Example:
  hatrack-agent unit hat@.target >/etc/systemd/system/hat@.target && systemctl daemon-reload")]
    Unit {
        /// Name of the unit
        #[arg(value_enum)]
        name: Unit,
    },
    /// What sshd runs for the user hatrack-gate, so that wearers reach their phones from other computers
    #[command(subcommand)]
    Tunnel(Tunnel),
    /// Read the GPUs from NVML. The agent runs this as a child process, which it can kill if the driver hangs.
    #[command(name = probe::SUBCOMMAND, hide = true)]
    Probe {
        /// Continue until standard input ends
        #[arg(long)]
        watch: bool,
    },
}

#[derive(Debug, Subcommand)]
pub enum Tunnel {
    /// Print the keys of the Active bindings, each with `gate` as its only command. This is sshd's AuthorizedKeysCommand
    Keys {
        /// Configuration file
        #[arg(long, value_name = "FILE", default_value = DEFAULT_PATH)]
        config: PathBuf,
    },
    /// Serve one adb connection on standard input and output, for the hat and binding in SSH_ORIGINAL_COMMAND
    Gate {
        /// Configuration file
        #[arg(long, value_name = "FILE")]
        config: PathBuf,
        /// The public key with which the client has logged in
        key: String,
    },
}

#[derive(Debug, Args)]
pub struct Enroll {
    #[command(flatten)]
    pub run: Run,
    /// Kubeconfig that authorizes the request, such as the kubelet's: /var/lib/rancher/k3s/agent/kubelet.kubeconfig
    #[arg(long = "with", value_name = "KUBECONFIG")]
    pub access: PathBuf,
    /// User that the agent runs as. It becomes the owner of the state directory and the certificate
    #[arg(long, value_name = "USER")]
    pub owner: Option<String>,
    /// How long to wait for the certificate
    #[arg(long, value_name = "PERIOD", default_value = "10m", value_parser = word::<Period>)]
    pub wait: Period,
}

#[derive(Debug, Args)]
pub struct Run {
    /// Configuration file. Without this flag: /etc/hatrack/agent.toml, if it exists
    #[arg(long, env = "HATRACK_CONFIG", value_name = "FILE")]
    config: Option<PathBuf>,
    #[command(flatten)]
    pub log: log::Options,
    /// Name of the ClusterNode
    #[arg(long, env = "HATRACK_NAME")]
    name: Option<String>,
    /// Class of the machine: control-plane, gpu-worker, phone-orchestrator, pi-ai-hat or worker
    #[arg(long, env = "HATRACK_CLASS", value_parser = word::<Class>)]
    class: Option<Class>,
    /// Kind of site that the machine runs at: cloud-hub, community, home-business, edge or leaf
    #[arg(long, env = "HATRACK_PROFILE", value_parser = word::<Profile>)]
    profile: Option<Profile>,
    /// Hardware id, if the hardware has none. `machine-id` derives it from /etc/machine-id
    #[arg(long, env = "HATRACK_HARDWARE_ID", value_name = "ID")]
    hardware_id: Option<Given>,
    /// Folder for the state file and the certificate
    #[arg(long, env = "HATRACK_STATE_DIR", value_name = "FOLDER")]
    state_dir: Option<PathBuf>,
    /// Address of /metrics, /healthz and /readyz
    #[arg(long, env = "HATRACK_LISTEN", value_name = "ADDRESS:PORT")]
    listen: Option<SocketAddr>,
    /// Root of the file system to discover, for tests with a copy of a machine
    #[arg(long, env = "HATRACK_ROOT", value_name = "FOLDER")]
    root: Option<PathBuf>,
    /// Kubeconfig for the API server
    #[arg(long, env = "HATRACK_KUBECONFIG", value_name = "FILE")]
    kubeconfig: Option<PathBuf>,
    /// Address of the adb server
    #[arg(long, env = "HATRACK_ADB_SERVER", value_name = "ADDRESS:PORT")]
    adb_server: Option<SocketAddr>,
}

impl Run {
    /// The configuration file with the flags applied.
    pub fn configuration(self) -> Result<Config, ConfigError> {
        let mut config = Config::read(self.config.as_deref())?;
        config.class = self.class.or(config.class);
        config.profile = self.profile.or(config.profile);
        config.hardware_id = self.hardware_id.or(config.hardware_id);
        if let Some(kubeconfig) = self.kubeconfig {
            config.api.by_kubeconfig(kubeconfig);
        }
        config.adb.server = self.adb_server.or(config.adb.server);
        config.given_name = self.name.or(config.given_name);
        config.state_dir = self.state_dir.unwrap_or(config.state_dir);
        config.listen = self.listen.unwrap_or(config.listen);
        config.root = self.root.unwrap_or(config.root);
        config.complete()
    }
}

/// Parses a value as it is written in manifests.
fn word<T: serde::de::DeserializeOwned>(text: &str) -> Result<T, String> {
    serde_json::from_value(text.into()).map_err(|error| error.to_string())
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
        let file = folder.path().join("agent.toml");
        std::fs::write(&file, "name = \"a\"\nclass = \"worker\"\nlisten = \"127.0.0.1:1\"\n").unwrap();
        let file = file.to_str().unwrap();
        let flags = ["--name", "b", "--class", "pi-ai-hat", "--hardware-id", "vm-7"];
        let arguments = ["hatrack-agent", "run", "--config", file].into_iter().chain(flags);
        let Command::Run(run) = Arguments::try_parse_from(arguments).unwrap().command else { panic!("not run") };
        let config = run.configuration().unwrap();
        assert_eq!((config.name.as_str(), config.class), ("b", Some(Class::PiAiHat)));
        assert_eq!(config.listen, "127.0.0.1:1".parse().unwrap());
        assert_eq!(config.hardware_id, Some(Given::Id("vm-7".to_owned())));
        for wrong in [["--class", "gpu"], ["--hardware-id", "two words"]] {
            assert!(Arguments::try_parse_from(["hatrack-agent", "run"].into_iter().chain(wrong)).is_err());
        }
    }

    #[test]
    fn kubeconfig_flag_replaces_the_credentials_of_the_file() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("agent.toml");
        let access = "[api]\nserver = \"https://a\"\nca = \"/a\"\ncertificate = \"/b\"\nkey = \"/c\"\n";
        std::fs::write(&file, format!("name = \"a\"\nclass = \"worker\"\n{access}")).unwrap();
        let file = file.to_str().unwrap();
        let arguments = ["hatrack-agent", "run", "--config", file, "--kubeconfig", "/k"];
        let Command::Run(run) = Arguments::try_parse_from(arguments).unwrap().command else { panic!("not run") };
        let api = run.configuration().unwrap().api;
        assert_eq!((api.kubeconfig, api.server), (Some(PathBuf::from("/k")), None));
    }
}
