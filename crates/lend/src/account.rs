//! A user's key, and the connection that it opens.

use std::io::Write;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, anyhow};
use async_nats::{Client, ConnectErrorKind, ConnectOptions};
use clap::ValueEnum;
use hatrack_service::error::{WithHint, refusal};
use nkeys::KeyPair;
use tempfile::NamedTempFile;
use tokio::time::timeout;

use crate::config::{Home, create_private_folder};

/// Time for an answer.
pub const TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Debug, Clone, Copy, ValueEnum)]
pub enum Role {
    /// To take jobs
    Lender,
    /// To send jobs
    Sender,
}

impl Role {
    const fn name(self) -> &'static str {
        match self {
            Self::Lender => "lender",
            Self::Sender => "sender",
        }
    }

    fn file(self, home: &Home) -> PathBuf {
        home.state().join(format!("{}.key", self.name()))
    }

    fn hint(self) -> String {
        format!("run `hatrack-lend key {0}`, and ask an administrator to add it to hatrack.lending.{0}s", self.name())
    }
}

/// Returns the public key. A key that exists is kept.
pub fn create_key(home: &Home, role: Role) -> Result<String> {
    let path = role.file(home);
    if !path.exists() {
        create_private_folder(&home.state())?;
        let write = || {
            let mut file = NamedTempFile::new_in(home.state())?;
            writeln!(file, "{}", KeyPair::new_user().seed()?)?;
            anyhow::Ok(file.persist_noclobber(&path)?.sync_all()?)
        };
        write().with_context(|| format!("failed to write {}", path.display()))?;
    }
    Ok(Account::read(home, role)?.key.public_key())
}

pub struct Account {
    role: Role,
    key: KeyPair,
}

impl Account {
    pub fn read(home: &Home, role: Role) -> Result<Self> {
        let path = role.file(home);
        let seed = hatrack_service::text::read(&path).with_context(|| format!("failed to read {}", path.display()));
        let key = KeyPair::from_seed(seed.hint(role.hint())?.trim());
        let hint = format!("delete it, then {}", role.hint());
        Ok(Self { role, key: key.map_err(|_| refusal(format!("{} is no private key", path.display()), hint))? })
    }

    /// The client connects again by itself.
    pub async fn connect(&self, server: &str) -> Result<Client> {
        let options = ConnectOptions::with_nkey(self.key.seed()?).request_timeout(Some(TIMEOUT));
        let connecting = options.ping_interval(TIMEOUT).ignore_discovered_servers().connect(server);
        let error = match timeout(2 * TIMEOUT, Box::pin(connecting)).await {
            Ok(Ok(client)) => return Ok(client),
            Ok(Err(error)) if error.kind() == ConnectErrorKind::AuthorizationViolation => {
                let message = format!("the queue at {server} does not know the key {}", self.key.public_key());
                return Err(refusal(message, self.role.hint()));
            }
            Ok(Err(error)) => anyhow!("{error}"),
            Err(_) => anyhow!("it does not answer"),
        };
        Err(error.context(format!("failed to reach the queue at {server}")))
            .hint("check `server` in ~/.config/hatrack/lend.toml, and the network")
    }
}
