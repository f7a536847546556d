//! Wake-on-LAN.

use std::net::Ipv4Addr;

use anyhow::{Context as _, Result};
use tokio::net::UdpSocket;

use super::bmc::host_and_port;

/// Sends the magic packet for each port: six bytes of ones, then its address sixteen times.
pub async fn send(broadcast: Option<&str>, mac_addresses: &[String]) -> Result<()> {
    let broadcast = broadcast.unwrap_or("255.255.255.255");
    let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)).await.context("cannot open a socket")?;
    socket.set_broadcast(true).context("cannot broadcast")?;
    for address in mac_addresses {
        let bytes: Result<Vec<_>, _> = address.split(':').map(|byte| u8::from_str_radix(byte, 16)).collect();
        let packet =
            [vec![0xff; 6], bytes.with_context(|| format!("{address} is no MAC address"))?.repeat(16)].concat();
        socket
            .send_to(&packet, host_and_port(broadcast, 9))
            .await
            .with_context(|| format!("cannot send to {broadcast}"))?;
    }
    Ok(())
}
