//! `/etc/hatrack/ops.toml`: what a machine does, and on whose word. It contains no secret.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::num::NonZeroUsize;
use std::path::PathBuf;

use hatrack_service::Period;
use serde::{Deserialize, Serialize};

use crate::key::PublicKey;
use crate::validated::{Action, Glob, Name, any_matches};

/// Where the programs look for the file.
pub const FILE: &str = "/etc/hatrack/ops.toml";

/// While this file exists, no operation starts.
pub const STOP_FILE: &str = "/var/lib/hatrack-stopped";

/// Settings of the repair services and of `hatrack op`. An unknown key is an error.
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Config {
    /// Name of the machines that belong together. Tokens for another workspace are refused.
    pub workspace: Name,
    /// Name of this machine in tokens, in NATS and in its journal.
    pub machine: Name,
    /// Persons and keepers whose orders count, by name.
    #[serde(default)]
    pub signers: BTreeMap<Name, Signer>,
    /// The operations that can be ordered, by name. All others are refused.
    #[serde(default)]
    pub operations: BTreeMap<Name, Operation>,
    /// Who may send signed requests. The policy names each as `asker:NAME`.
    #[serde(default)]
    pub askers: BTreeMap<Name, Asker>,
    /// Who may ask on the keeper's socket. The policy names each as `persona:NAME`.
    #[serde(default)]
    pub personas: BTreeMap<Name, Persona>,
    /// Settings of `hatrack-keeper apply`, which checks orders and starts their units.
    #[serde(default)]
    pub apply: Apply,
    /// The agent of this machine. Without it, no rule with `while` signs.
    pub agent: Option<Agent>,
    /// Settings of `hatrack-keeper keep`, which signs requests by its policy or holds them for a person. The table is
    /// present if it runs here.
    pub keeper: Option<Keeper>,
    /// Settings of `hatrack-keeper ledger`, which collects the journals in git. The table is present if it runs here.
    pub ledger: Option<Ledger>,
    /// The NATS server, with JetStream. Without it, other machines are reached only by ssh.
    pub nats: Option<Nats>,
}

/// Somebody whose orders count.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Signer {
    /// Its Ed25519 key, `ssh-ed25519 AAAA…`. No other signer or asker may have the same.
    pub key: PublicKey,
    /// Patterns of what it may order, such as `restart:*`. Each names its operation; `*` stands for any characters.
    pub scopes: Vec<Glob>,
    /// Whether it is a keeper and not a person. After two operations in a row without success, only persons may order.
    #[serde(default)]
    pub keeper: bool,
}

impl Signer {
    pub fn may_order(&self, action: &Action) -> bool {
        any_matches(&self.scopes, action.as_str())
    }
}

/// An operation, whose unit is `hatrack-op-NAME@.service`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Operation {
    /// Patterns of the arguments that it takes; `*` stands for any characters.
    pub arguments: Vec<Glob>,
    /// How often it may start. Skipped runs do not count, and root is not limited.
    pub limit: Limit,
    /// Whether the next boot is its success. It has failed if the machine still runs after 30 minutes.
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
    /// Most starts within `per`; at least 1.
    pub count: NonZeroUsize,
    /// Length of the sliding window, such as `1h`. Only time in which the machine runs counts.
    pub per: Period,
}

/// A program elsewhere that signs its requests.
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Asker {
    /// Its Ed25519 key, `ssh-ed25519 AAAA…`. No other signer or asker may have the same.
    pub key: PublicKey,
    /// Its identity as a wearer of hats. Without it, no rule with `while = "hat:NAME"` signs its requests.
    pub spiffe_id: Option<String>,
}

/// A service of this machine, known by its user.
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Persona {
    /// The Unix user that it runs as, by which the keeper recognizes it on the socket.
    pub user: String,
    /// Its identity as a wearer of hats. Without it, no rule with `while = "hat:NAME"` signs its requests.
    pub spiffe_id: Option<String>,
}

/// `[apply]`: the service that checks orders, records them and starts their units.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields, default)]
pub struct Apply {
    /// Unix socket for orders and questions, open to the user and the group of the service.
    pub socket: PathBuf,
    /// File that records each decision and outcome, as lines of JSON. No operation starts while it cannot be written.
    pub journal: PathBuf,
    /// While this file exists, no operation starts. `hatrack op stop` creates it, and `hatrack op resume` removes it.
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

/// `[agent]`: where keeper and checks learn whether the API server answers, and who wears which hat.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields, default)]
pub struct Agent {
    /// Address of its `/metrics`, `/healthz` and `/readyz`.
    pub address: SocketAddr,
    /// Folder with the files of the worn hats.
    pub hats: PathBuf,
    /// Time without an answer, or with server errors only, after which the API server counts as away.
    pub api_away_after: Period,
}

impl Default for Agent {
    fn default() -> Self {
        let address = ([127, 0, 0, 1], 9470).into();
        Self { address, hats: "/run/hatrack/hats".into(), api_away_after: Period::from_secs(300) }
    }
}

/// `[keeper]`: the service that signs requests by its policy, or holds them for a person.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields, default)]
pub struct Keeper {
    /// Unix socket for requests, open to the user and the group of the service.
    pub socket: PathBuf,
    /// File with the rules by which it signs without a person.
    pub policy: PathBuf,
    /// Its Ed25519 key in the format of `ssh-keygen`, without a passphrase. A signer with `keeper = true` must have the public half.
    pub key_file: PathBuf,
    /// Other machines whose requests it judges. This needs `[nats]`.
    pub machines: Vec<Name>,
    /// Requests that it takes of one persona or asker within a minute. Further ones are refused.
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

/// `[ledger]`: the service that collects the journals of all machines in git.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields, default)]
pub struct Ledger {
    /// Folder of a bare git repository, which is created if it is missing.
    pub repository: PathBuf,
    /// URL to which it is pushed, never by force. Without it, the ledger stays on this machine.
    pub remote: Option<String>,
    /// Files of the ledger, as `MACHINE/HASH.jsonl`, that branch off from another for a known reason. `check ledger` accepts them.
    pub known_forks: Vec<String>,
}

impl Default for Ledger {
    fn default() -> Self {
        Self { repository: "/var/lib/hatrack-ledger/ledger.git".into(), remote: None, known_forks: Vec::new() }
    }
}

/// `[nats]`: the server that carries requests, orders and journals between machines. It needs JetStream.
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Nats {
    /// Address of the server, beginning with `nats://` or `tls://`.
    pub url: String,
    /// A `.creds` file. If this is set, a service that has the systemd credential `nats` reads that instead.
    pub credentials: Option<PathBuf>,
    /// PEM file with the CA certificate of the server.
    pub certificate_authority: Option<PathBuf>,
}

impl Config {
    /// Settings that cannot work, each with its remedy.
    pub fn validate(&self) -> Vec<String> {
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
