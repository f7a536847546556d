//! The configuration file. Environment variables override it, and flags override both ([`crate::arguments`]).
//!
//! Every period can be configured, so that tests need not wait for a default.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};

use hatrack_api::cluster_node::{Class, Expects, GpuAllocator, InvalidName, Profile, check_name};
use hatrack_api::enrollment::{MIN_LIFETIME, SIGNER};
use hatrack_discover::host::hardware_id::Given;
use hatrack_discover::intended::Intended;
use hatrack_discover::phone::adb::network::Address;
use hatrack_discover::phone::battery::{InvalidLimits, Limits};
use hatrack_discover::root::Root;
pub use hatrack_service::Period;
use hatrack_service::config::FileError;
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize};

/// Where the configuration is looked for when no flag names it.
pub const DEFAULT_PATH: &str = "/etc/hatrack/agent.toml";

/// With adb's default port (AOSP `packages/modules/adb`, `DEFAULT_ADB_PORT`).
pub const DEFAULT_ADB_SERVER: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 5037);

const LISTEN_PORT: u16 = 9470;

/// Name of the kubeconfig in the state folder in which the agent stores its own certificate.
pub const NODE_KUBECONFIG: &str = "kubeconfig";

/// Why a configuration is invalid.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    /// The file cannot be read or parsed.
    #[error(transparent)]
    File(#[from] FileError),
    /// A machine of which nothing can be seen.
    #[error("`root` is `{}`, which has neither `sys` nor `proc`", .0.display())]
    Root(PathBuf),
    #[error("this machine's name is not valid for a ClusterNode")]
    Name(#[source] InvalidName),
    #[error("the class of this machine is not set")]
    NoClass,
    #[error("{0}")]
    Access(&'static str),
    #[error("enrollment.lifetime ({0}) must be at least 10 minutes")]
    Lifetime(Period),
    #[error("lease.duration ({duration}) must be at least twice lease.period ({period})")]
    Lease { period: Period, duration: Period },
    #[error("backoff.max ({max}) must not be shorter than backoff.min ({min})")]
    Backoff { min: Period, max: Period },
    #[error("`{0}`, port {1}, is no address for the tunnel")]
    Tunnel(String, u16),
    #[error("nvidia-cdi-file is `{}`, but the agent reads only JSON", .0.display())]
    CdiFile(PathBuf),
    #[error("`adb.phones` is set, but this machine has no adb server")]
    NoAdbServer,
    #[error("`{0}` cannot be one of cleanup.folders")]
    CleanupFolder(String),
    #[error(transparent)]
    Battery(#[from] InvalidLimits),
}

impl ConfigError {
    /// What a person can do about it.
    pub fn hint(&self) -> &'static str {
        match self {
            Self::File(FileError::Read { .. }) => {
                "name another file (`run --config FILE`, `check FILE`), or create this one: it needs at least `class = \"worker\"`"
            }
            Self::File(FileError::Parse { .. }) => "correct that line, then run `hatrack-agent check FILE`",
            Self::Root(_) => "remove `root`, or set it to a folder with the `sys/`, `proc/` and `etc/` of a machine",
            Self::Name(_) => "set `name` in the file, --name or HATRACK_NAME",
            Self::NoClass => {
                "set `class` in the file, --class or HATRACK_CLASS to control-plane, gpu-worker, phone-orchestrator, \
                 pi-ai-hat or worker"
            }
            Self::Access(_) => {
                "set exactly one of: [enrollment]; api.kubeconfig; api.server with api.ca, api.certificate and api.key"
            }
            Self::Lifetime(_) => "increase enrollment.lifetime, or remove it",
            Self::Lease { .. } => "set lease.duration to four times lease.period",
            Self::Backoff { .. } => "increase backoff.max, or remove it",
            Self::Tunnel(..) => "set tunnel.address to a host name or an IP address, and tunnel.port to that of sshd",
            Self::CdiFile(_) => "let `nvidia-ctk cdi generate` write a file that ends with .json, or remove the key",
            Self::NoAdbServer => "set adb.server, usually to 127.0.0.1:5037",
            Self::CleanupFolder(_) => "name a folder of the phone by its whole path, such as /sdcard/Download",
            Self::Battery(_) => "correct these keys of [battery], or remove them",
        }
    }
}

/// The content of agent.toml.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields, default)]
pub struct Config {
    /// Name of the ClusterNode: the given one, or else the first label of the host name.
    #[serde(skip_deserializing)]
    pub name: String,
    /// Name of the ClusterNode. Default: the first label of the host name.
    #[serde(rename = "name", skip_serializing)]
    pub given_name: Option<String>,
    /// Class of the machine. It is required, here or as `--class`.
    pub class: Option<Class>,
    /// Kind of site that the machine runs at. Hats can require it.
    pub profile: Option<Profile>,
    /// The hardware id of a machine whose hardware has none, or not a unique one. `machine-id` derives it from
    /// `/etc/machine-id`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hardware_id: Option<Given>,
    /// Folder for the state file and the certificate.
    pub state_dir: PathBuf,
    /// Address of `/metrics`, `/healthz` and `/readyz`. Port 0 selects a free port.
    pub listen: SocketAddr,
    /// The root of the machine to scan: `/`, or a copy of another machine's tree.
    pub root: PathBuf,
    /// The expected numbers of usable devices. The agent writes them to `spec` only when it creates the ClusterNode.
    pub expects: Expected,
    /// Whether hats with runs may come here: the machine is a node of Kubernetes under the same name, and `hatrack-dra` runs on it.
    pub runs: bool,
    /// Percentage of the threads that runs do not get, because other pods request them. Longhorn takes 12. More than 100 counts as 100.
    pub reserved_cpu_percent: u8,
    /// Who gives out the GPUs: `hats`, or `device-plugin` if pods get them from Kubernetes. No hat gets one then.
    pub gpu_allocator: GpuAllocator,
    /// The CDI file of NVIDIA's container toolkit, in JSON. No run gets a GPU that it lacks. Without this key, it is not checked.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub nvidia_cdi_file: Option<PathBuf>,
    /// A file in which the agent lists the UUIDs of the usable NVIDIA GPUs, one in each line, for the generator of the CDI file.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub nvidia_uuids_file: Option<PathBuf>,
    pub api: Api,
    /// How this machine gets its certificate, which it stores in `kubeconfig` of the state folder. Without this table,
    /// `[api]` names the credentials.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub enrollment: Option<Enrollment>,
    pub discovery: Discovery,
    pub lease: Lease,
    pub backoff: BackoffLimits,
    pub nvml: Nvml,
    pub adb: Adb,
    pub cleanup: Cleanup,
    pub battery: Limits,
    /// Reasons that are no fault, by the name of the device, or by `"*"` for all devices: `gpu-0000-01-00-0 =
    /// ["PcieLinkNarrow"]`.
    #[serde(skip_serializing_if = "Intended::is_empty")]
    pub intended: Intended,
    pub wear: Wear,
    /// Where wearers reach this machine's sshd, to use their phones from other computers. Without this table, the machine has no tunnel.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tunnel: Option<Tunnel>,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            name: String::new(),
            given_name: None,
            class: None,
            profile: None,
            hardware_id: None,
            state_dir: PathBuf::from("/var/lib/hatrack"),
            listen: SocketAddr::from((Ipv4Addr::LOCALHOST, LISTEN_PORT)),
            root: PathBuf::from("/"),
            expects: Expected::default(),
            runs: false,
            reserved_cpu_percent: 0,
            gpu_allocator: GpuAllocator::default(),
            nvidia_cdi_file: None,
            nvidia_uuids_file: None,
            api: Api::default(),
            enrollment: None,
            discovery: Discovery::default(),
            lease: Lease::default(),
            backoff: BackoffLimits::default(),
            nvml: Nvml::default(),
            adb: Adb::default(),
            cleanup: Cleanup::default(),
            battery: Limits::default(),
            intended: Intended::default(),
            wear: Wear::default(),
            tunnel: None,
        }
    }
}

/// [`Expects`] in the configuration file.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields, default)]
pub struct Expected {
    /// Expected number of usable GPUs, between 0 and 256.
    #[serde(deserialize_with = "number_of_devices")]
    pub gpus: Option<i32>,
    /// Expected number of usable phones, between 0 and 256.
    #[serde(deserialize_with = "number_of_devices")]
    pub phones: Option<i32>,
    /// Expected number of usable accelerators, between 0 and 256.
    #[serde(deserialize_with = "number_of_devices")]
    pub accelerators: Option<i32>,
}

impl Expected {
    /// The value for `spec`; `None` if nothing is expected.
    pub fn for_spec(self) -> Option<Expects> {
        let Self { gpus, phones, accelerators } = self;
        (self != Self::default()).then_some(Expects { gpus, phones, accelerators })
    }
}

fn number_of_devices<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<i32>, D::Error> {
    let number = i64::deserialize(deserializer)?;
    let valid = i32::try_from(number).ok().filter(|number| (0..=Expects::MAX).contains(number));
    let error = || D::Error::custom(format!("{number} is out of range: must be between 0 and {}", Expects::MAX));
    valid.ok_or_else(error).map(Some)
}

/// The API server and the credentials for it: a kubeconfig, or an address and three PEM files.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields, default)]
pub struct Api {
    /// Kubeconfig for the API server. Default: `/etc/hatrack/kubeconfig`, unless `server` or `[enrollment]` is set.
    pub kubeconfig: Option<PathBuf>,
    /// Address of the API server, such as `https://10.0.0.1:6443`. It needs `ca`, `certificate` and `key`.
    pub server: Option<String>,
    /// The cluster's CA certificates.
    pub ca: Option<PathBuf>,
    /// This machine's client certificate.
    pub certificate: Option<PathBuf>,
    /// The private key of that certificate.
    pub key: Option<PathBuf>,
    /// How long a response may take.
    pub request_timeout: Period,
    /// How long a watch may be silent before it is replaced. The API server sends a bookmark each minute.
    pub watch_silence: Period,
    /// How often the ClusterNode is listed again while a watch is open.
    pub resync: Period,
}

impl Default for Api {
    fn default() -> Self {
        Self {
            kubeconfig: None,
            server: None,
            ca: None,
            certificate: None,
            key: None,
            request_timeout: Period::from_secs(10),
            watch_silence: Period::from_secs(150),
            resync: Period::from_secs(600),
        }
    }
}

/// How this machine gets its certificate, which is stored in [`NODE_KUBECONFIG`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields, default)]
pub struct Enrollment {
    /// The file that `hatrack token create` wrote for this machine. Without it, `hatrack-agent enroll` gets the first
    /// certificate. A relative path is looked up in the working directory, then beside the configuration file.
    pub token_file: Option<PathBuf>,
    /// Folder of the configuration file.
    #[serde(skip)]
    pub folder: PathBuf,
    /// Address of the API server. Default: the one in the token file.
    pub server: Option<String>,
    /// `spec.signerName` of the CertificateSigningRequest.
    pub signer: String,
    /// Requested lifetime of the certificate, at least 10 minutes. The signer may shorten it.
    pub lifetime: Period,
    /// How long to wait before a new request after a denial.
    pub retry_refused: Period,
}

impl Default for Enrollment {
    fn default() -> Self {
        Self {
            token_file: None,
            folder: PathBuf::new(),
            server: None,
            signer: SIGNER.to_owned(),
            lifetime: Period::from_secs(7 * 24 * 3600),
            retry_refused: Period::from_secs(600),
        }
    }
}

/// When the hardware is scanned.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields, default)]
pub struct Discovery {
    /// Shortest time between two scans. Events in between share the second one.
    pub coalesce: Period,
    /// Time between scans without an event.
    pub full_pass: Period,
    /// After a start, how long the agent waits for NVML and the adb server before it updates an existing status.
    pub settle: Period,
}

impl Default for Discovery {
    fn default() -> Self {
        Self { coalesce: Period::from_millis(20), full_pass: Period::from_secs(300), settle: Period::from_secs(20) }
    }
}

/// The node's Lease.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields, default)]
pub struct Lease {
    /// Time between renewals.
    pub period: Period,
    /// How long a renewal lasts (`leaseDurationSeconds`): at least one second, and at least twice `period`.
    pub duration: Period,
}

impl Default for Lease {
    fn default() -> Self {
        Self { period: Period::from_secs(10), duration: Period::from_secs(40) }
    }
}

/// Waits after failures. They double from `min` to `max`, with jitter.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields, default)]
pub struct BackoffLimits {
    /// Wait after the first failure.
    pub min: Period,
    /// Longest wait. It must not be shorter than `min`.
    pub max: Period,
}

impl Default for BackoffLimits {
    fn default() -> Self {
        Self { min: Period::from_millis(500), max: Period::from_secs(30) }
    }
}

/// NVIDIA's management library.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields, default)]
pub struct Nvml {
    /// Whether the agent reads NVML.
    pub mode: NvmlMode,
    /// How long NVML may take to answer.
    pub deadline: Period,
    /// Time between reports without an event.
    pub interval: Period,
}

impl Default for Nvml {
    fn default() -> Self {
        Self { mode: NvmlMode::Auto, deadline: Period::from_secs(10), interval: Period::from_secs(30) }
    }
}

/// Whether NVML is used.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum NvmlMode {
    /// If a GPU is bound to NVIDIA's driver.
    #[default]
    Auto,
    /// Never. Earlier NVML facts are removed, and MIG instances are not detected.
    Off,
}

/// The adb server.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields, default)]
pub struct Adb {
    /// Address of the adb server. Default: `127.0.0.1:5037` on a phone orchestrator, none on other classes.
    pub server: Option<SocketAddr>,
    /// Addresses of phones on the network, such as `["10.0.0.7", "10.0.0.8:5556"]`. The agent keeps them connected.
    pub phones: Vec<Address>,
    /// Time between two attempts to connect one of `phones`.
    pub reconnect: Period,
    /// How long the adb server may take to answer.
    pub deadline: Period,
    /// How long a phone may take to answer.
    pub phone_deadline: Period,
    /// Longest time between two checks of a phone.
    pub phone_check: Period,
    /// Time between checks that the adb server still answers.
    pub check: Period,
}

impl Default for Adb {
    fn default() -> Self {
        Self {
            server: None,
            phones: Vec::new(),
            reconnect: Period::from_secs(5),
            deadline: Period::from_secs(5),
            phone_deadline: Period::from_secs(10),
            phone_check: Period::from_secs(30),
            check: Period::from_secs(30),
        }
    }
}

/// How phones are cleaned after a hat with `cleanPhones`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields, default)]
pub struct Cleanup {
    /// The folders of a phone from which new files are removed. Each must exist on all phones.
    pub folders: Vec<String>,
    /// A further line for the shell of each phone, such as `pm clear com.android.chrome`. The clean-up fails unless it ends with 0.
    pub command: Option<String>,
    /// How long it may take to record or to clean one phone.
    pub deadline: Period,
    /// Time between two attempts after a failure.
    pub retry: Period,
}

impl Default for Cleanup {
    fn default() -> Self {
        Self {
            folders: vec!["/data/local/tmp".to_owned()],
            command: None,
            deadline: Period::from_secs(300),
            retry: Period::from_secs(30),
        }
    }
}

/// How hats are worn.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields, default)]
pub struct Wear {
    /// Folder of the files for the services of hats. It must be empty after a reboot.
    pub folder: PathBuf,
    /// Folder in which `hatrack-dra` has a file for each run that may still use its devices.
    pub holds: PathBuf,
    /// D-Bus address at which systemd is reached.
    pub bus: String,
    /// How long systemd may take to answer.
    pub deadline: Period,
    /// How often units are checked if systemd sends no signal.
    pub check: Period,
    /// How long the units of one wearer may take to stop while others wear the hat.
    pub patience: Period,
    /// How long a hat is worn without a Lease renewal, unless the operator sets another grace period.
    pub grace: Period,
    /// How long the operator may take to end or renew a term while the API server is reachable.
    pub slack: Period,
    /// How long the operator may take to move hats after it has fenced this node.
    pub fence_wait: Period,
}

impl Default for Wear {
    fn default() -> Self {
        Self {
            folder: PathBuf::from("/run/hatrack/hats"),
            holds: PathBuf::from("/run/hatrack/holds"),
            bus: "unix:path=/run/dbus/system_bus_socket".to_owned(),
            deadline: Period::from_secs(10),
            check: Period::from_secs(30),
            patience: Period::from_secs(30),
            grace: Period::from_secs(300),
            slack: Period::from_secs(5),
            fence_wait: Period::from_secs(60),
        }
    }
}

/// The sshd that leads to the phones.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields, default)]
pub struct Tunnel {
    /// Host name or IP address of this machine, as wearers reach it. Default: the name of the ClusterNode.
    pub address: Option<String>,
    /// Port of sshd.
    pub port: u16,
    /// The public Ed25519 host key of sshd.
    pub host_key: PathBuf,
}

impl Default for Tunnel {
    fn default() -> Self {
        Self { address: None, port: 22, host_key: PathBuf::from("/etc/ssh/ssh_host_ed25519_key.pub") }
    }
}

impl Tunnel {
    /// The API server would refuse the whole status for a wrong value.
    fn complete(&mut self, name: &str) -> Result<(), ConfigError> {
        let address = self.address.get_or_insert_with(|| name.to_owned());
        let is_name = address.starts_with(|first: char| first.is_ascii_alphanumeric())
            && address.len() <= 253
            && address.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-.".contains(&byte));
        if self.port == 0 || !(is_name || address.parse::<IpAddr>().is_ok()) {
            return Err(ConfigError::Tunnel(address.clone(), self.port));
        }
        Ok(())
    }
}

impl Config {
    /// Reads a file, or the default one if none is named.
    pub fn read(file: Option<&Path>) -> Result<Self, ConfigError> {
        let mut config: Self = hatrack_service::config::read(file, DEFAULT_PATH)?;
        if let (Some(enrollment), Some(folder)) =
            (&mut config.enrollment, file.unwrap_or(Path::new(DEFAULT_PATH)).parent())
        {
            folder.clone_into(&mut enrollment.folder);
        }
        Ok(config)
    }

    /// A setting that is probably a mistake. It is no error, because machines are enrolled under the name that results.
    pub fn warning(&self) -> Option<String> {
        let name = &self.name;
        (self.given_name.as_deref() == Some("")).then(|| {
            format!("`name` is empty, so this machine is `{name}`, by its host name: set `name`, or remove it")
        })
    }

    #[cfg(test)]
    fn parse(text: &str) -> Result<Self, toml::de::Error> {
        toml::from_str(text)
    }

    /// The root of the machine to scan, with the configured hardware id.
    pub fn tree(&self) -> Root {
        Root::at(&self.root).with_hardware_id(self.hardware_id.clone())
    }

    /// Validates the configuration and fills in defaults that depend on the machine or on other values.
    pub fn complete(mut self) -> Result<Self, ConfigError> {
        if !["sys", "proc"].iter().any(|folder| self.root.join(folder).is_dir()) {
            return Err(ConfigError::Root(self.root));
        }
        let given = self.given_name.clone().filter(|name| !name.is_empty());
        self.name = given.unwrap_or_else(|| host_label(&Root::at(&self.root)));
        check_name(&self.name).map_err(ConfigError::Name)?;
        let class = self.class.ok_or(ConfigError::NoClass)?;
        if class == Class::PhoneOrchestrator && self.adb.server.is_none() {
            self.adb.server = Some(DEFAULT_ADB_SERVER);
        }
        if !self.adb.phones.is_empty() && self.adb.server.is_none() {
            return Err(ConfigError::NoAdbServer);
        }
        let is_folder = |path: &&String| path.starts_with('/') && !path.trim_matches('/').is_empty();
        if let Some(wrong) = self.cleanup.folders.iter().find(|path| !is_folder(path)) {
            return Err(ConfigError::CleanupFolder(wrong.clone()));
        }
        if let Some(enrollment) = &self.enrollment {
            if self.api.is_named() {
                return Err(ConfigError::Access("[enrollment] and [api] both name an API server"));
            }
            if enrollment.server.as_deref().is_some_and(|server| !is_https(server)) {
                return Err(ConfigError::Access(
                    "enrollment.server must be an address such as `https://10.0.0.1:6443`",
                ));
            }
            if enrollment.lifetime.get() < MIN_LIFETIME {
                return Err(ConfigError::Lifetime(enrollment.lifetime));
            }
            self.api.kubeconfig = Some(self.state_dir.join(NODE_KUBECONFIG));
        }
        self.api.complete()?;
        let Lease { period, duration } = self.lease;
        if duration.get() < period.get() * 2 {
            return Err(ConfigError::Lease { period, duration });
        }
        let BackoffLimits { min, max } = self.backoff;
        if max < min {
            return Err(ConfigError::Backoff { min, max });
        }
        if let Some(file) = self.nvidia_cdi_file.take_if(|file| file.extension().is_none_or(|end| end != "json")) {
            return Err(ConfigError::CdiFile(file));
        }
        self.battery.check()?;
        self.tunnel.as_mut().map(|tunnel| tunnel.complete(&self.name)).transpose()?;
        Ok(self)
    }
}

impl Api {
    /// Replaces the configured credentials by a kubeconfig.
    pub fn by_kubeconfig(&mut self, kubeconfig: PathBuf) {
        (self.server, self.ca, self.certificate, self.key) = (None, None, None, None);
        self.kubeconfig = Some(kubeconfig);
    }

    fn is_named(&self) -> bool {
        [&self.kubeconfig, &self.ca, &self.certificate, &self.key].into_iter().any(Option::is_some)
            || self.server.is_some()
    }

    fn complete(&mut self) -> Result<(), ConfigError> {
        let parts = [self.server.is_some(), self.ca.is_some(), self.certificate.is_some(), self.key.is_some()];
        let (any, all) = (parts.contains(&true), !parts.contains(&false));
        match (&self.kubeconfig, any, all) {
            (Some(_), true, _) => Err(ConfigError::Access("api.kubeconfig and api.server both name an API server")),
            (None, true, false) => {
                Err(ConfigError::Access("api.server, api.ca, api.certificate and api.key must be set together"))
            }
            (None, false, _) => {
                self.kubeconfig = Some(PathBuf::from("/etc/hatrack/kubeconfig"));
                Ok(())
            }
            (None, true, true) if !self.server.as_deref().is_some_and(is_https) => {
                Err(ConfigError::Access("api.server must be an address such as `https://10.0.0.1:6443`"))
            }
            (Some(_), false, _) | (None, true, true) => Ok(()),
        }
    }
}

/// A client certificate needs TLS.
fn is_https(server: &str) -> bool {
    server.parse::<http::Uri>().is_ok_and(|uri| uri.scheme() == Some(&http::uri::Scheme::HTTPS) && uri.host().is_some())
}

/// The first label of the host name; empty if it cannot be read.
fn host_label(root: &Root) -> String {
    let host = root.text("/proc/sys/kernel/hostname").ok().flatten().unwrap_or_default();
    host.split('.').next().unwrap_or_default().to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn complete(text: &str) -> Result<Config, ConfigError> {
        Config::parse(text).unwrap().complete()
    }

    #[test]
    fn unknown_key_is_refused_with_its_line() {
        for text in ["class = \"worker\"\nclas = 1", "[lease]\nperiods = \"1s\"", "[expects]\nphonez = 20"] {
            let error = Config::parse(text).unwrap_err().to_string();
            assert!(error.contains("line") && error.contains("unknown field"), "{error}");
        }
    }

    #[test]
    fn invalid_value_is_refused_with_its_column() {
        for text in [
            "class = \"gpu\"",
            "[lease]\nperiod = \"0s\"",
            "[lease]\nperiod = 10",
            "[expects]\nphones = -1",
            "[nvml]\nmode = \"on\"",
            "listen = \"9470\"",
            "[battery]\nlow = -1",
            "[intended]\n\"0000:01:00.0\" = [\"PcieLinkNarrow\"]",
            "[intended]\ngpu-0 = [\"narrow link\"]",
            "[intended]\ngpu-0 = [\"PCIeLinkNarrow\"]",
            "[intended]\nphone-a = [\"BatteryLwo\"]",
            "hardware-id = \"\"",
            "hardware-id = \"two words\"",
            "hardware-id = \"unknown\"",
        ] {
            let error = Config::parse(text).expect_err(text).to_string();
            assert!(error.contains("column"), "{error}");
        }
    }

    #[test]
    fn contradictory_values_are_refused() {
        assert!(matches!(complete("name = \"a\""), Err(ConfigError::NoClass)));
        let root = complete("name = \"a\"\nclass = \"worker\"\nroot = \"/no/such/machine\"");
        assert!(matches!(root, Err(ConfigError::Root(_))));
        assert!(matches!(complete("name = \"A\"\nclass = \"worker\""), Err(ConfigError::Name(_))));
        let base = "name = \"a\"\nclass = \"worker\"\n";
        for api in ["[api]\nserver = \"https://a\"", "[api]\nkubeconfig = \"k\"\nserver = \"https://a\""] {
            assert!(matches!(complete(&format!("{base}{api}")), Err(ConfigError::Access(_))), "{api}");
        }
        for server in ["10.0.0.1:6443", "http://10.0.0.1:6443", "https://", "no address"] {
            let api = format!("{base}[api]\nserver = \"{server}\"\nca = \"a\"\ncertificate = \"c\"\nkey = \"k\"");
            assert!(matches!(complete(&api), Err(ConfigError::Access(_))), "{server}");
            assert!(complete(&api.replace(server, "https://10.0.0.1:6443")).is_ok());
        }
        let cdi = |end: &str| complete(&format!("{base}nvidia-cdi-file = \"/etc/cdi/nvidia.{end}\""));
        assert!(matches!(cdi("yaml"), Err(ConfigError::CdiFile(_))) && cdi("json").is_ok());
        let lease = format!("{base}[lease]\nperiod = \"30s\"");
        assert!(matches!(complete(&lease), Err(ConfigError::Lease { .. })));
        let backoff = format!("{base}[backoff]\nmin = \"1m\"");
        assert!(matches!(complete(&backoff), Err(ConfigError::Backoff { .. })));
        assert!(matches!(complete(&format!("{base}[battery]\nhot = 30")), Err(ConfigError::Battery(_))));
    }

    #[test]
    fn defaults_depend_on_machine_and_class() {
        let folder = tempfile::tempdir().unwrap();
        std::fs::create_dir_all(folder.path().join("proc/sys/kernel")).unwrap();
        std::fs::write(folder.path().join("proc/sys/kernel/hostname"), "phones-1.example.org\n").unwrap();
        let root = folder.path().display();
        let config = complete(&format!("class = \"phone-orchestrator\"\nroot = \"{root}\"")).unwrap();
        assert_eq!(config.name, "phones-1");
        assert_eq!(config.adb.server, Some("127.0.0.1:5037".parse().unwrap()));
        assert_eq!(config.api.kubeconfig.as_deref(), Some(Path::new("/etc/hatrack/kubeconfig")));
        let worker = complete(&format!("class = \"worker\"\nroot = \"{root}\"")).unwrap();
        assert_eq!(worker.adb.server, None);
    }

    #[test]
    fn printed_configuration_parses_to_the_same_values() {
        let text = "name = \"a\"\nclass = \"worker\"\nhardware-id = \"machine-id\"\n[expects]\ngpus = 8\n\
                    [intended]\n\"*\" = [\"PcieLinkNarrow\"]";
        let config = complete(text).unwrap();
        assert_eq!(config.hardware_id, Some(Given::MachineId));
        assert_eq!(complete(&toml::to_string(&config).unwrap()).unwrap(), config);
    }

    #[test]
    fn tunnel_needs_an_address_that_the_schema_takes() {
        let address = |keys: &str| {
            let config = Config::parse(&format!("name = 'box'\nclass = 'worker'\n[tunnel]\n{keys}")).unwrap();
            config.complete().ok().and_then(|config| config.tunnel?.address)
        };
        assert_eq!(address("").as_deref(), Some("box"));
        assert_eq!(address("address = 'fd00::2'").as_deref(), Some("fd00::2"));
        for wrong in ["address = 'box:22'", "address = '-oProxyCommand'", "address = ''", "port = 0"] {
            assert_eq!(address(wrong), None, "{wrong}");
        }
    }

    #[test]
    fn phones_need_a_server_and_a_cleanup_needs_folders() {
        let problem = |text: &str| {
            let config = Config::parse(&format!("name = 'a'\nclass = 'worker'\n{text}")).unwrap();
            config.complete().err().map(|error| error.to_string()).unwrap_or_default()
        };

        assert_eq!(problem("adb = {server = '127.0.0.1:1', phones = ['10.0.0.7']}"), "");
        assert!(problem("adb.phones = ['10.0.0.7']").contains("no adb server"));
        for folder in ["/", "tmp", "-delete"] {
            assert!(problem(&format!("cleanup.folders = ['{folder}']")).contains("cleanup.folders"), "{folder}");
        }
    }
}
