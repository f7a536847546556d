//! IPMI 2.0, by ipmitool.

use std::time::Duration;

use anyhow::{Result, bail};

use super::request::{Bmc, Reset, host_and_port};
use crate::hint::WithHint as _;
use crate::process::{command, output, within};

pub struct Ipmi<'a> {
    pub address: &'a str,
    pub user: &'a str,
    pub password: String,
}

impl Ipmi<'_> {
    async fn chassis(&self, words: &[&str]) -> Result<String> {
        let (host, port) = host_and_port(self.address, 623);
        let mut ipmitool = command("ipmitool");
        // Other users can read arguments, but not the environment.
        ipmitool.args(["-I", "lanplus", "-H", host, "-p", &port.to_string(), "-U", self.user, "-E"]);
        ipmitool.env("IPMITOOL_PASSWORD", &self.password).arg("chassis").args(words);
        let said = within(Duration::from_mins(1), output(&mut ipmitool)).await;
        said.hint("check address, user and password, and that the BMC has IPMI over LAN enabled")
    }
}

impl Bmc for Ipmi<'_> {
    async fn is_on(&self) -> Result<bool> {
        match self.chassis(&["power", "status"]).await?.trim() {
            "Chassis Power is on" => Ok(true),
            "Chassis Power is off" => Ok(false),
            other => bail!("ipmitool says `{other}`"),
        }
    }

    async fn reset(&self, reset: Reset) -> Result<()> {
        let word = match reset {
            Reset::On => "on",
            Reset::Off => "off",
            Reset::Restart => "cycle",
        };
        self.chassis(&["power", word]).await.map(drop)
    }

    async fn boot_from_network_once(&self) -> Result<()> {
        self.chassis(&["bootdev", "pxe", "options=efiboot"]).await.map(drop)
    }
}
