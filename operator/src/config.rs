//! The configuration file. It has every period, so that tests need not wait for defaults.

use std::net::{Ipv4Addr, SocketAddr};
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};

use hatrack_api::LEADER_LEASE;
use hatrack_api::cluster_node::{check_name, is_label};
use hatrack_api::enrollment::MIN_LIFETIME;
use hatrack_hats::Periods;
use hatrack_service::Period;
use hatrack_service::backoff::ExponentialBackoff;
use hatrack_service::config::FileError;
use serde::{Deserialize, Serialize};

/// Path of the configuration file unless a flag names another.
const DEFAULT_PATH: &str = "/etc/hatrack/operator.toml";

/// Path of the kubeconfig outside a pod, unless the configuration names another.
const DEFAULT_KUBECONFIG: &str = "/etc/hatrack/operator.kubeconfig";

const LISTEN_PORT: u16 = 9471;

/// An invalid configuration.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    #[error(transparent)]
    File(#[from] FileError),
    /// A machine of that name would hold the Lease.
    #[error("leader.lease must contain a dot, unlike the names of machines: `{0}`")]
    LeaseOfANode(String),
    #[error("leader.lease is not a name that Kubernetes accepts: `{0}`")]
    LeaseName(String),
    /// A leader would act after its Lease has expired, or stop before it can renew it.
    #[error(
        "leader.period ({period}) must be shorter than leader.deadline ({deadline}), and leader.deadline shorter than leader.duration ({duration})"
    )]
    Leader { period: Period, deadline: Period, duration: Period },
    /// Every certificate request would be denied.
    #[error("enrollment.longest-life must be at least 10m: {0}")]
    LongestLife(Period),
    #[error("backoff.min ({min}) must not be longer than backoff.max ({max})")]
    Backoff { min: Period, max: Period },
    #[error("nats.mesh-workspace needs nats.url, and must be a name of lower-case letters, digits and dashes")]
    MeshWorkspace,
}

impl ConfigError {
    pub fn hint(&self) -> &'static str {
        match self {
            Self::File(FileError::Read { .. }) => {
                "name another file (`run --config FILE`, `check FILE`) or create this one; it may be empty"
            }
            Self::File(FileError::Parse { .. }) => "correct that line, then run `hatrack-operator check FILE`",
            Self::LeaseOfANode(_) => "add a dot to leader.lease, or remove it to use the default",
            Self::LeaseName(_) => "use at most 253 lower-case letters, digits, `-` and `.`, as in `site.operator-1`",
            Self::Leader { .. } => {
                "correct leader.period, leader.deadline and leader.duration, or remove them to use the defaults"
            }
            Self::LongestLife(_) => "increase enrollment.longest-life, or remove it to use the default",
            Self::Backoff { .. } => "increase backoff.max, or remove it to use the default",
            Self::MeshWorkspace => "set the two to the workspace and the NATS server of the bridge",
        }
    }
}

/// All settings.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields, default)]
pub struct Config {
    /// Address of `/metrics`, `/healthz` and `/readyz`. Port 0 selects a free port.
    pub listen: SocketAddr,
    pub api: Api,
    pub leader: Leader,
    pub nodes: Nodes,
    pub requests: Requests,
    pub canary: Canary,
    pub backoff: BackoffLimits,
    pub announce: Announce,
    pub nats: Nats,
    pub enrollment: Enrollment,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            listen: SocketAddr::from((Ipv4Addr::LOCALHOST, LISTEN_PORT)),
            api: Api::default(),
            leader: Leader::default(),
            nodes: Nodes::default(),
            requests: Requests::default(),
            canary: Canary::default(),
            backoff: BackoffLimits::default(),
            announce: Announce::default(),
            nats: Nats::default(),
            enrollment: Enrollment::default(),
        }
    }
}

/// Access to the API server.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields, default)]
pub struct Api {
    /// Kubeconfig file. Default: the service account in a pod, otherwise `/etc/hatrack/operator.kubeconfig`.
    pub kubeconfig: Option<PathBuf>,
    /// Timeout of a request.
    pub request_timeout: Period,
    /// A watch without events for this long is started again. The API server sends a bookmark every minute.
    pub watch_silence: Period,
    /// Interval at which everything is listed again.
    pub resync: Period,
}

impl Default for Api {
    fn default() -> Self {
        Self {
            kubeconfig: None,
            request_timeout: Period::from_secs(10),
            watch_silence: Period::from_secs(150),
            resync: Period::from_secs(600),
        }
    }
}

/// Leader election. `period` must be shorter than `deadline`, and `deadline` shorter than `duration`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields, default)]
pub struct Leader {
    /// Name of this operator in the Lease. Default: the host name.
    pub name: Option<String>,
    /// Name of the Lease in `society-system`. It must contain a dot, which names of machines do not.
    /// With another name than the default, an operator leads only while it holds both this Lease and that of the default name.
    /// So operators with different names here do not lead together, and the command line can tell whether one runs.
    pub lease: String,
    /// Interval at which the leader renews the Lease.
    pub period: Period,
    /// A leader stops acting this long after its last renewal.
    pub deadline: Period,
    /// Another operator takes over after this long without a renewal.
    pub duration: Period,
}

impl Default for Leader {
    fn default() -> Self {
        Self {
            name: None,
            lease: LEADER_LEASE.to_owned(),
            period: Period::from_secs(2),
            deadline: Period::from_secs(10),
            duration: Period::from_secs(15),
        }
    }
}

/// Time limits of nodes. `nodeGraceSeconds` of the HatPolicy limits how long a node may miss its renewals.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields, default)]
pub struct Nodes {
    /// Duration of a Lease: `lease.duration` of the agents.
    pub lease: Period,
    /// Longest time that a node needs to stop a hat: `TimeoutStopSec` of its units.
    pub stop: Period,
    /// Time for a lost device to return.
    pub device_grace: Period,
}

impl Default for Nodes {
    fn default() -> Self {
        Self { lease: Period::from_secs(40), stop: Period::from_secs(30), device_grace: Period::from_secs(60) }
    }
}

/// Handling of requests for hats.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields, default)]
pub struct Requests {
    /// Shortest time between two changes of the message of a waiting request.
    pub text: Period,
    /// How long the operator skips an object whose writes are rejected.
    pub set_aside: Period,
}

impl Default for Requests {
    fn default() -> Self {
        Self { text: Period::from_secs(60), set_aside: Period::from_secs(30) }
    }
}

/// Tests of the operator's fence: whether the admission policies limit what it can grant.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields, default)]
pub struct Canary {
    /// Interval while the fence works.
    pub period: Period,
    /// Interval while it does not.
    pub retry: Period,
}

impl Default for Canary {
    fn default() -> Self {
        Self { period: Period::from_secs(60), retry: Period::from_secs(1) }
    }
}

/// Delay after a failure. It doubles from `min` to `max`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields, default)]
pub struct BackoffLimits {
    /// Delay after the first failure.
    pub min: Period,
    /// Longest delay.
    pub max: Period,
}

impl Default for BackoffLimits {
    fn default() -> Self {
        Self { min: Period::from_millis(100), max: Period::from_secs(30) }
    }
}

impl BackoffLimits {
    /// A back-off within these limits.
    pub const fn start(self) -> ExponentialBackoff {
        ExponentialBackoff::new(self.min.get(), self.max.get())
    }
}

/// Announcements of records.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields, default)]
pub struct Announce {
    /// Without a checkpoint, records up to this age are announced.
    pub replay: Period,
    /// Shortest time between two writes of the checkpoint.
    pub remember: Period,
}

impl Default for Announce {
    fn default() -> Self {
        Self { replay: Period::from_secs(600), remember: Period::from_secs(1) }
    }
}

/// NATS server that receives all records.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields, default)]
pub struct Nats {
    /// Address of the server, `nats://10.0.0.1:4222` or `tls://…`. Without it, records are not sent to NATS.
    pub url: Option<String>,
    /// Credentials file as written by `nsc`.
    pub credentials: Option<PathBuf>,
    /// PEM file with the CA certificates for the server. Default: those of the system.
    pub certificate_authority: Option<PathBuf>,
    /// Timeout of a request.
    pub timeout: Period,
    /// How long records wait for a stream that has disappeared. Then only current subscribers receive them.
    pub stream_grace: Period,
    /// Workspace of repair whose reports by radio go into `status.mesh`. Without it, none do.
    pub mesh_workspace: Option<String>,
}

impl Default for Nats {
    fn default() -> Self {
        Self {
            url: None,
            credentials: None,
            certificate_authority: None,
            timeout: Period::from_secs(5),
            stream_grace: Period::from_secs(600),
            mesh_workspace: None,
        }
    }
}

/// Certificate requests of machines.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields, default)]
pub struct Enrollment {
    /// Limit of requests for one machine, or by one requester, within `window`. Further ones wait.
    pub requests: NonZeroUsize,
    /// How long a request counts. Kubernetes deletes decided requests after an hour.
    pub window: Period,
    /// Interval at which waiting requests are checked.
    pub look_again: Period,
    /// Longest lifetime of a certificate, at least 10 minutes.
    pub longest_life: Period,
}

impl Default for Enrollment {
    fn default() -> Self {
        Self {
            requests: REQUESTS,
            window: Period::from_secs(60 * 60),
            look_again: Period::from_secs(10),
            longest_life: Period::from_secs(30 * 24 * 60 * 60),
        }
    }
}

/// An agent whose requests are denied makes six per hour.
const REQUESTS: NonZeroUsize = NonZeroUsize::new(20).unwrap();

impl Config {
    /// Reads a file, or the default one if none is named.
    pub fn read(file: Option<&Path>) -> Result<Self, ConfigError> {
        Ok(hatrack_service::config::read(file, DEFAULT_PATH)?)
    }

    /// Checks values that depend on each other.
    pub fn complete(self) -> Result<Self, ConfigError> {
        if check_name(&self.leader.lease).is_ok() {
            return Err(ConfigError::LeaseOfANode(self.leader.lease));
        }
        if !is_subdomain(&self.leader.lease) {
            return Err(ConfigError::LeaseName(self.leader.lease));
        }
        let Leader { period, deadline, duration, .. } = self.leader;
        if period >= deadline || deadline >= duration {
            return Err(ConfigError::Leader { period, deadline, duration });
        }
        let BackoffLimits { min, max } = self.backoff;
        if max < min {
            return Err(ConfigError::Backoff { min, max });
        }
        let longest = self.enrollment.longest_life;
        if longest.get() < MIN_LIFETIME {
            return Err(ConfigError::LongestLife(longest));
        }
        if self.nats.mesh_workspace.as_ref().is_some_and(|name| self.nats.url.is_none() || !is_label(name)) {
            return Err(ConfigError::MeshWorkspace);
        }
        Ok(self)
    }

    /// The periods that the rules need.
    pub fn periods(&self) -> Periods {
        Periods {
            lease: self.nodes.lease.get(),
            stop: self.nodes.stop.get(),
            device_grace: self.nodes.device_grace.get(),
            text: self.requests.text.get(),
        }
    }
}

impl Api {
    /// The timeout of a watch in whole seconds, as the API server expects it.
    pub fn watch_seconds(&self) -> u32 {
        u32::try_from(self.watch_silence.get().as_secs()).unwrap_or(u32::MAX).max(1)
    }

    /// The kubeconfig file; `None` for the service account of the pod.
    pub fn kubeconfig(&self) -> Option<PathBuf> {
        let in_a_pod = std::env::var_os("KUBERNETES_SERVICE_HOST").is_some();
        self.kubeconfig.clone().or_else(|| (!in_a_pod).then(|| PathBuf::from(DEFAULT_KUBECONFIG)))
    }
}

/// Whether a text is a DNS subdomain as Kubernetes checks it, which does not limit the length of a part.
fn is_subdomain(text: &str) -> bool {
    const MAX_LENGTH: usize = 253;
    let is_allowed = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
    let is_part = |part: &str| !part.is_empty() && part.trim_matches('-') == part && part.bytes().all(is_allowed);

    text.len() <= MAX_LENGTH && text.split('.').all(is_part)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<Config, toml::de::Error> {
        toml::from_str(text)
    }

    #[test]
    fn unknown_key_is_refused_with_its_line() {
        for text in
            ["listn = \"127.0.0.1:1\"", "[leader]\nperiods = \"1s\"", "[nats]\nuri = \"nats://a\"", "[enrolment]"]
        {
            let error = parse(text).unwrap_err().to_string();
            assert!(error.contains("line") && error.contains("unknown field"), "{error}");
        }
    }

    #[test]
    fn a_lease_name_that_kubernetes_refuses_is_refused() {
        let complete = |name: &str| parse(&format!("[leader]\nlease = \"{name}\"")).unwrap().complete();
        let longest = format!("a.{}", "b".repeat(251));

        for name in ["site.operator-1", &longest] {
            assert!(complete(name).is_ok(), "{name}");
        }
        for name in ["Site.leader", "site_x.leader", "a..b", ".", "", "a-.b", "a.-b", &format!("{longest}b")] {
            assert!(matches!(complete(name), Err(ConfigError::LeaseName(_))), "{name}");
        }
    }

    #[test]
    fn inconsistent_values_are_refused() {
        let complete = |text: &str| parse(text).unwrap().complete();
        assert!(complete("").is_ok());
        assert!(matches!(complete("[leader]\nlease = \"gpu-1\""), Err(ConfigError::LeaseOfANode(_))));
        for leader in ["period = \"10s\"", "deadline = \"20s\"", "duration = \"1s\""] {
            assert!(matches!(complete(&format!("[leader]\n{leader}")), Err(ConfigError::Leader { .. })), "{leader}");
        }
        let short = complete("[enrollment]\nlongest-life = \"9m\"");
        assert!(matches!(short, Err(ConfigError::LongestLife(_))));
        assert!(matches!(complete("[backoff]\nmin = \"1m\""), Err(ConfigError::Backoff { .. })));
        for nats in ["mesh-workspace = 'home'", "url = 'nats://a'\nmesh-workspace = '*'"] {
            assert!(matches!(complete(&format!("[nats]\n{nats}")), Err(ConfigError::MeshWorkspace)), "{nats}");
        }
    }

    #[test]
    fn default_periods_are_those_of_the_rules() {
        assert_eq!(Config::default().periods(), Periods::default());
    }

    #[test]
    fn printed_configuration_can_be_read() {
        let config = parse("listen = \"127.0.0.1:1\"\n[nodes]\nstop = \"5s\"\n[nats]\nurl = \"nats://a\"").unwrap();
        assert_eq!(parse(&toml::to_string(&config).unwrap()).unwrap(), config);
    }
}
