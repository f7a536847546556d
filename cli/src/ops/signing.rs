//! In whose name a command acts.

use anyhow::{Context, Result};
use hatrack_ops::key::{PrivateKey, PublicKey};
use hatrack_ops::protocol::{Call, Status};
use hatrack_ops::token::{self, Claims, Kind};
use hatrack_ops::validated::Action;

use super::ssh_agent::SshAgent;
use crate::args::SigningOptions;
use crate::output::Printer;

pub enum Sender {
    /// A signer's key in a file.
    Key(Box<PrivateKey>),
    /// A signer's key in ssh-agent.
    Agent(SshAgent, PublicKey),
    Root,
    /// Another key in a file.
    Asker(Box<PrivateKey>),
    /// Anybody else; the keeper knows a persona by its user.
    User,
}

impl Sender {
    /// Prefers a signature to being root, so that the journal names the person.
    pub async fn find(options: &SigningOptions, status: &Status, action: &Action, printer: &Printer) -> Result<Self> {
        if options.as_root {
            return Ok(Self::Root);
        }
        if let Some(file) = &options.key {
            let read = || anyhow::Ok(hatrack_service::text::read(file)?.parse::<PrivateKey>()?);
            let key = Box::new(read().with_context(|| format!("failed to read the key `{}`", file.display()))?);
            let is_signer = status.signers.values().any(|signer| signer.key == key.public());
            return Ok(if is_signer { Self::Key(key) } else { Self::Asker(key) });
        }
        if let Some(agent) = SshAgent::from_environment() {
            let keys = agent.keys().await.unwrap_or_else(|error| {
                printer.note(&format!("going on without ssh-agent: {error:#}"));
                Vec::new()
            });
            // A signer without the scope is refused, and does not become root unasked.
            let own = status.signers.values().filter(|signer| keys.contains(&signer.key));
            if let Some(signer) = own.max_by_key(|signer| signer.may_order(action)) {
                return Ok(Self::Agent(agent, signer.key));
            }
        }
        Ok(if status.root { Self::Root } else { Self::User })
    }

    /// The call that asks for an operation: an order, if the sender can give one.
    pub async fn ask(&self, claims: Claims) -> Result<Call> {
        match self {
            Self::Asker(key) => Ok(Call::Request(claims.sign(Kind::Request, key))),
            Self::User => Ok(Call::Ask(Box::new(claims))),
            Self::Key(_) | Self::Agent(..) | Self::Root => self.decide(Kind::Order, claims).await,
        }
    }

    /// The call with a decision. Whether the sender may decide is for the machine to say.
    pub async fn decide(&self, kind: Kind, claims: Claims) -> Result<Call> {
        Ok(match self {
            Self::Key(key) | Self::Asker(key) => Call::Deliver(claims.sign(kind, key)),
            Self::Agent(agent, key) => {
                let input = claims.signing_input(kind, key);
                let signature = agent.sign(key, input.as_bytes()).await.context("failed to sign with ssh-agent")?;
                Call::Deliver(token::assemble(&input, &signature))
            }
            Self::Root | Self::User => Call::Unsigned(kind, Box::new(claims)),
        })
    }
}
