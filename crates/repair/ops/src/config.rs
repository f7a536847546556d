//! `/etc/hatrack/ops.toml`: what a machine does, and on whose word. It contains no secret.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::num::NonZeroUsize;
use std::path::PathBuf;

use hatrack_service::Period;
use serde::{Deserialize, Serialize};

use crate::key::PublicKey;
use crate::values::{Glob, Name, Scope, any_matches};

/// Where the programs look for the file.
pub const FILE: &str = "/etc/hatrack/ops.toml";

/// While this file exists, no operation starts.
pub const STOP_FILE: &str = "/var/lib/hatrack-stopped";

/// The whole file.
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Config {
    /// The machines that belong together.
    pub workspace: Name,
    /// This machine.
    pub machine: Name,
    /// Whose orders count.
    #[serde(default)]
    pub signers: BTreeMap<Name, Signer>,
    /// What can be ordered.
    #[serde(default)]
    pub operations: BTreeMap<Name, Operation>,
    /// Who may send signed requests.
    #[serde(default)]
    pub askers: BTreeMap<Name, Asker>,
    /// Who may ask on the keeper's socket.
    #[serde(default)]
    pub personas: BTreeMap<Name, Persona>,
    /// `hatrack-keeper apply`.
    #[serde(default)]
    pub apply: Apply,
    /// The agent of this machine, if it has one.
    pub agent: Option<Agent>,
    /// `hatrack-keeper keep`, if it runs here.
    pub keeper: Option<Keeper>,
    /// `hatrack-keeper ledger`, if it runs here.
    pub ledger: Option<Ledger>,
    /// The NATS server, if there is one.
    pub nats: Option<Nats>,
}

/// Somebody whose orders count.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Signer {
    /// The public key.
    pub key: PublicKey,
    /// What it may order.
    pub scopes: Vec<Glob>,
    /// Whether it is a keeper and not a person.
    #[serde(default)]
    pub keeper: bool,
}

impl Signer {
    /// Whether it may order a scope.
    pub fn may_order(&self, scope: &Scope) -> bool {
        any_matches(&self.scopes, scope.as_str())
    }
}

/// An operation, whose unit is `hatrack-op-NAME@.service`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Operation {
    /// The arguments that it takes.
    pub arguments: Vec<Glob>,
    /// How often it may start.
    pub limit: Limit,
    /// Whether the next boot is its success.
    #[serde(default)]
    pub reboots: bool,
    /// Whether it takes the machine out of service. Keepers order such operations one at a time.
    #[serde(default)]
    pub disruptive: bool,
}

/// A number of times within any period of running time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Limit {
    /// The number.
    pub count: NonZeroUsize,
    /// The period.
    pub per: Period,
}

/// A program elsewhere that signs its requests.
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Asker {
    /// The public key.
    pub key: PublicKey,
    /// Its identity as a wearer of hats.
    pub spiffe_id: Option<String>,
}

/// A service of this machine, known by its user.
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Persona {
    /// Name of the user.
    pub user: String,
    /// Its identity as a wearer of hats.
    pub spiffe_id: Option<String>,
}

/// `[apply]`.
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields, default)]
pub struct Apply {
    /// Takes orders and questions.
    pub socket: PathBuf,
    /// The journal.
    pub journal: PathBuf,
    /// See [`STOP_FILE`].
    pub stop_file: PathBuf,
    /// Folder with the last result of each check.
    pub checks: PathBuf,
    /// D-Bus address of systemd.
    pub bus: String,
    /// Address of `/metrics`, `/healthz` and `/readyz`.
    pub listen: SocketAddr,
}

impl Default for Apply {
    fn default() -> Self {
        Self {
            socket: "/run/hatrack-apply/order".into(),
            journal: "/var/lib/hatrack-apply/journal.jsonl".into(),
            stop_file: STOP_FILE.into(),
            checks: "/var/lib/hatrack-checks".into(),
            bus: "unix:path=/run/dbus/system_bus_socket".into(),
            listen: ([127, 0, 0, 1], 9472).into(),
        }
    }
}

/// `[agent]`.
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields, default)]
pub struct Agent {
    /// Address of its `/metrics`.
    pub address: SocketAddr,
    /// Folder with the files of the worn hats.
    pub hats: PathBuf,
    /// Time without an answer after which the API server counts as away.
    pub api_away_after: Period,
}

impl Default for Agent {
    fn default() -> Self {
        let address = ([127, 0, 0, 1], 9470).into();
        Self { address, hats: "/run/hatrack/hats".into(), api_away_after: Period::from_secs(300) }
    }
}

/// `[keeper]`.
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields, default)]
pub struct Keeper {
    /// Takes requests.
    pub socket: PathBuf,
    /// The policy.
    pub policy: PathBuf,
    /// The private key.
    pub key_file: PathBuf,
    /// Other machines whose requests it judges.
    pub machines: Vec<Name>,
    /// Requests that it takes of one asker within a minute.
    pub requests_per_minute: usize,
}

impl Default for Keeper {
    fn default() -> Self {
        Self {
            socket: "/run/hatrack-keeper/ask".into(),
            policy: "/etc/hatrack/keeper.toml".into(),
            key_file: "/run/credentials/hatrack-keeper.service/key".into(),
            machines: Vec::new(),
            requests_per_minute: 10,
        }
    }
}

/// `[ledger]`.
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields, default)]
pub struct Ledger {
    /// A bare git repository.
    pub repository: PathBuf,
    /// URL to which it is pushed.
    pub remote: Option<String>,
    /// Files that branch off from another, for a reason that a person knows.
    pub known_forks: Vec<String>,
}

impl Default for Ledger {
    fn default() -> Self {
        Self { repository: "/var/lib/hatrack-ledger/ledger.git".into(), remote: None, known_forks: Vec::new() }
    }
}

/// `[nats]`.
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Nats {
    /// `nats://` or `tls://`.
    pub url: String,
    /// A `.creds` file. A service reads its credential `nats` instead.
    pub credentials: Option<PathBuf>,
    /// CA certificate of the server.
    pub certificate_authority: Option<PathBuf>,
}

impl Config {
    /// Settings that cannot work, each with its remedy.
    pub fn mistakes(&self) -> Vec<String> {
        let mut mistakes = Vec::new();
        for (name, signer) in &self.signers {
            for scope in signer.scopes.iter().filter(|scope| scope.operation().is_none()) {
                mistakes.push(format!(
                    "the scope `{scope}` of the signer {name} names no operation: write it as `restart:*`"
                ));
            }
        }
        let signers = self.signers.iter().map(|(name, signer)| (name, signer.key));
        let keys: Vec<_> = signers.chain(self.askers.iter().map(|(name, asker)| (name, asker.key))).collect();
        for (index, (name, key)) in keys.iter().enumerate() {
            if let Some((first, _)) = keys.iter().take(index).find(|(_, other)| other == key) {
                mistakes.push(format!("{first} and {name} have the same key: give each its own"));
            }
        }
        if self.nats.is_none() && self.keeper.as_ref().is_some_and(|keeper| !keeper.machines.is_empty()) {
            mistakes.push("the keeper reaches other machines only by NATS: set hatrack.ops.nats.url".to_owned());
        }
        mistakes
    }
}
