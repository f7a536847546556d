//! What an installer says about its machine (`modules/fleet/report.sh`). Anybody on the cable can send one.
//!
//! A fuzz target includes this file, so it uses no other module.

use anyhow::{Context as _, Result, ensure};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use hatrack_api::cluster_node::{Device, DeviceClass, Disk, System};
use serde::Deserialize;

#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Report {
    pub discovery: Discovery,
    /// Of the port by which it has booted. Others need not be unique: the port to a BMC has one address on all boards of some makers.
    pub mac: String,
    /// The report of nixos-facter; empty if that has failed.
    pub facter: String,
    /// The output of `packages/look.sh` for all disks.
    pub look: String,
    /// Type and key, as in known_hosts.
    pub host_key: String,
}

/// Of `hatrack discover -o json`.
#[derive(Debug, Clone, Deserialize)]
pub struct Discovery {
    #[serde(rename = "hardwareID")]
    pub hardware_id: Option<String>,
    pub system: System,
    pub devices: Vec<Device>,
    pub storage: Vec<Disk>,
}

impl Report {
    pub fn parse(bytes: &[u8]) -> Result<Self> {
        let mut report: Self = serde_json::from_slice(bytes)?;
        let key = report.host_key.strip_prefix("ssh-ed25519 ").and_then(|rest| rest.split_whitespace().next());
        let key = key.filter(|key| BASE64_STANDARD.decode(key).is_ok()).context("hostKey is no Ed25519 key")?;
        report.host_key = format!("ssh-ed25519 {key}");
        ensure!(is_mac(&report.mac), "mac is no MAC address");
        Ok(report)
    }

    /// Whether it is the machine with this hardware id, or with one of these ports.
    pub fn is_of(&self, hardware_id: Option<&String>, mac_addresses: &[String]) -> bool {
        hardware_id.is_some_and(|id| self.has_id(id)) || mac_addresses.contains(&self.mac)
    }

    pub fn has_id(&self, id: &str) -> bool {
        self.discovery.hardware_id.as_ref().is_some_and(|own| own.eq_ignore_ascii_case(id))
    }

    pub fn devices(&self, class: DeviceClass) -> impl Iterator<Item = &Device> {
        self.discovery.devices.iter().filter(move |device| device.class == class)
    }

    fn seen(&self, prefix: &str) -> Option<&str> {
        self.look.lines().find_map(|line| line.strip_prefix(prefix))
    }

    /// Size and content of a disk, if the machine has it.
    pub fn disk(&self, path: &str) -> Option<String> {
        let (bytes, content) = self.seen(&format!("disk={path} "))?.split_once(' ')?;
        Some(format!("{path}, {} GB: {content}", bytes.parse::<u64>().ok()? / 1_000_000_000))
    }

    /// Where a disk is mounted.
    pub fn use_of(&self, path: &str) -> Option<&str> {
        self.seen(&format!("busy={path} "))
    }

    /// Another disk with the same id.
    pub fn twin_of(&self, path: &str) -> Option<&str> {
        self.seen(&format!("twin={path} "))
    }

    /// For example `8 GPUs, 504 GiB of memory`.
    pub fn hardware(&self) -> String {
        let kinds =
            [(DeviceClass::Gpu, "GPU"), (DeviceClass::Phone, "phone"), (DeviceClass::Accelerator, "accelerator")];
        let devices = kinds.map(|(class, name)| match self.devices(class).count() {
            0 => None,
            1 => Some(format!("1 {name}")),
            count => Some(format!("{count} {name}s")),
        });
        let board = self.discovery.system.board.as_ref().map(|board| board.model.clone());
        let memory = self
            .seen("memory=")
            .and_then(|it| it.parse::<u64>().ok())
            .map(|it| format!("{} GiB of memory", it.div_ceil(1 << 20)));
        [board].into_iter().chain(devices).chain([memory]).flatten().collect::<Vec<_>>().join(", ")
    }
}

pub fn is_mac(text: &str) -> bool {
    text.len() == 17
        && text.split(':').all(|byte| byte.len() == 2 && byte.bytes().all(|digit| digit.is_ascii_hexdigit()))
}
