//! The way to a machine.

use std::ops::Range;
use std::path::{Path, PathBuf};

use anyhow::Result;
use hatrack_ops::config::Config;
use hatrack_ops::line::Entry;
use hatrack_ops::protocol::{Call, Query, Reply, Status};
use hatrack_ops::refusal::Reason;
use hatrack_ops::validated::Name;
use hatrack_transport::nats::Nats;
use hatrack_transport::{read_journal, socket};
use nix::unistd::{Uid, User};

use super::ssh::{self, Relay};
use crate::args::OpTarget;
use crate::clock;
use crate::errors::CommandError;

pub struct Route {
    machine: Name,
    /// `None` if neither an option nor this machine's configuration names it.
    workspace: Option<Name>,
    way: Way,
}

enum Way {
    Local(Box<Config>),
    /// The socket of this machine's keeper: a persona has neither ssh nor NATS.
    Keeper(PathBuf),
    Nats(Box<Nats>),
    Ssh(Box<Relay>),
}

impl Route {
    pub fn local(config: Config) -> Self {
        let (machine, workspace) = (config.machine.clone(), Some(config.workspace.clone()));
        Self { machine, workspace, way: Way::Local(Box::new(config)) }
    }

    pub async fn open(target: &OpTarget) -> Result<Self> {
        clock::must_be_real("a machine that takes orders")?;
        let (Some(destination), Some(machine)) = (ssh::destination(target)?, target.on.clone()) else {
            let local = Self::local(super::config()?.ok_or_else(super::takes_no_orders)?);
            return Ok(Self { workspace: target.workspace.clone().or(local.workspace), ..local });
        };
        // `--ssh` is the way out of a broken configuration.
        let config = if target.ssh.is_some() { super::config().unwrap_or_default() } else { super::config()? };
        let workspace = target.workspace.clone().or_else(|| config.as_ref().map(|config| config.workspace.clone()));
        let way = match config.filter(|config| target.ssh.is_none() && Some(&config.workspace) == workspace.as_ref()) {
            Some(config) if config.machine == machine => return Ok(Self::local(config)),
            Some(ref config @ Config { keeper: Some(ref keeper), .. }) if is_persona(config) => {
                Way::Keeper(keeper.socket.clone())
            }
            Some(config) if config.nats.is_some() => {
                Way::Nats(Box::new(Nats::connect(&config).await.map_err(|error| without_nats(&machine, error))?))
            }
            _ => Way::Ssh(Box::new(Relay::new(destination))),
        };
        Ok(Self { machine, workspace, way })
    }

    /// Whether a server between this machine and the other can change the answers.
    pub fn is_by_nats(&self) -> bool {
        matches!(self.way, Way::Keeper(_) | Way::Nats(_))
    }

    /// Whether [`Self::status`] checks the workspace.
    pub fn knows_workspace(&self) -> bool {
        self.workspace.is_some()
    }

    /// After an error it is not known whether the call has arrived.
    pub async fn call(&mut self, call: &Call) -> Result<Reply> {
        let machine = &self.machine;
        match (&mut self.way, call) {
            (Way::Local(config), Call::Query(_) | Call::Deliver(_) | Call::Unsigned(..)) => {
                on_socket("hatrack-apply", &config.apply.socket, call).await
            }
            (Way::Local(config), _) => match &config.keeper {
                Some(keeper) => on_socket("hatrack-keeper", &keeper.socket, call).await,
                None => Ok(Reply::Refused(Reason::UnknownSender.refusal(
                    format!("you are neither root nor a signer, and {machine} has no keeper to ask"),
                    "add a signer's key to ssh-agent, or set hatrack.ops.keeper.enable",
                ))),
            },
            (Way::Keeper(path), Call::Query(query)) => {
                on_socket("hatrack-keeper", path, &Call::Forward(machine.clone(), query.clone())).await
            }
            (Way::Keeper(path), _) => on_socket("hatrack-keeper", path, call).await,
            (Way::Nats(nats), _) => {
                Ok(Box::pin(nats.call(machine, call)).await.map_err(|error| without_nats(machine, error))?)
            }
            (Way::Ssh(relay), _) => relay.call(call).await,
        }
    }

    pub async fn status(&mut self) -> Result<Status> {
        let status = self.call(&Call::Query(Query::Status)).await?.status()?;
        // Else a machine could have a person sign an order for another one.
        if status.machine != self.machine {
            let message = format!("the machine that answers is {}, not {}", status.machine, self.machine);
            return Err(CommandError::failed(message).with_hint("correct `--on` or `--ssh`").into());
        }
        if let Some(workspace) = self.workspace.as_ref().filter(|workspace| **workspace != status.workspace) {
            let message =
                format!("the {} that answers is in the workspace {}, not {workspace}", self.machine, status.workspace);
            let hint = "correct `--on` or `--ssh`; for a machine of another workspace, add `--workspace NAME`";
            return Err(CommandError::failed(message).with_hint(hint).into());
        }
        Ok(status)
    }

    pub async fn journal(&mut self, range: Range<usize>) -> Result<Vec<Entry>> {
        read_journal(range, async |call| self.call(call).await).await
    }
}

fn is_persona(config: &Config) -> bool {
    let user = User::from_uid(Uid::effective()).ok().flatten();
    user.is_some_and(|user| config.personas.values().any(|persona| persona.user == user.name))
}

async fn on_socket(service: &str, path: &Path, call: &Call) -> Result<Reply> {
    socket::call(path, call).await.map_err(|error| {
        let hint = match error.downcast_ref().map(std::io::Error::kind) {
            Some(std::io::ErrorKind::PermissionDenied) => {
                "run this as root, or as a member of the group hatrack-ops".to_owned()
            }
            _ => format!("`systemctl status {service}` says why it does not run"),
        };
        CommandError::failed(format!("failed to reach {service}")).with_hint(hint).caused_by(error).into()
    })
}

fn without_nats(machine: &Name, error: anyhow::Error) -> CommandError {
    CommandError::failed(format!("failed to reach {machine}"))
        .with_hint(format!("`--ssh root@{machine}` works without NATS"))
        .caused_by(error)
}
