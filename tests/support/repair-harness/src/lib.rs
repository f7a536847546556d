//! A machine that takes orders, on the host of the tests: hatrack's programs with a real systemd, NATS server, sshd and ssh-agent.
//! Users, polkit and boots need a virtual machine: see `tests/machine`.

#![allow(clippy::unwrap_used, clippy::missing_panics_doc, reason = "a helper of a test fails the test")]

mod accounts;
mod channel;
mod mesh;
mod nats;
mod shell;
mod test_host;
mod workstation;

pub use accounts::Account;
pub use channel::{Channel, Lora, Traffic};
pub use mesh::Mesh;
pub use nats::NatsServer;
pub use shell::{Output, Shell, playbook, until};
pub use test_host::TestHost;
pub use workstation::Workstation;

const REPOSITORY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../..");
