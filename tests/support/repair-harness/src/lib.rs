//! A machine that takes orders, on the host of the tests: hatrack's programs with a real systemd, NATS server, sshd and ssh-agent.
//! Users, polkit and boots need a virtual machine: see `tests/machine`.

#![allow(clippy::unwrap_used, clippy::missing_panics_doc, reason = "a helper of a test fails the test")]

mod accounts;
mod desk;
mod nats;
mod shell;
mod site;

pub use accounts::Account;
pub use desk::Desk;
pub use nats::NatsServer;
pub use shell::{Output, Shell, playbook, until};
pub use site::Site;

const REPOSITORY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../..");
