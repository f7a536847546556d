//! `status.tunnel`, from the configuration and sshd's host key.

use std::io;

use hatrack_api::cluster_node::Tunnel;
use hatrack_service::text;
use hatrack_tunnel::key;

use crate::config;

/// The key is read each time: sshd may make or change it while the agent runs.
pub fn read(config: &config::Tunnel) -> io::Result<Tunnel> {
    let host_key = key::public(&text::read(&config.host_key)?);
    let host_key = host_key.ok_or_else(|| io::Error::other("it is not a public Ed25519 key"))?;
    Ok(Tunnel { address: config.address.clone().unwrap_or_default(), port: config.port.into(), host_key })
}
