//! Writes the folder of a new host from its report. Text of the machine goes only into JSON, never into Nix.

use std::fs;
use std::net::IpAddr;
use std::path::Path;

use anyhow::{Context as _, Result, ensure};
use hatrack_api::cluster_node::{Class, DeviceClass, attribute, check_name};
use serde_json::json;

use super::report::Report;
use crate::release::Release;
use crate::terminal::say;

/// A build error, so that no disk is erased by a guess.
const NO_DISK: &str = "/dev/disk/by-id/REPLACE-ME";

/// The first PCI id of Turing, the oldest generation that NVIDIA's open modules drive.
const TURING: &str = "10de:1e00";

/// What the devices make of a machine. A control plane is always a person's choice.
struct Role {
    class: Class,
    prefix: &'static str,
    settings: Vec<String>,
}

impl Role {
    fn of(report: &Report) -> Self {
        let gpus = report.devices(DeviceClass::Gpu);
        let ids: Vec<_> =
            gpus.filter_map(|gpu| gpu.attributes.get(attribute::PCI_ID)).map(ToString::to_string).collect();
        let phones = report.devices(DeviceClass::Phone).count();
        // AMD's GPU may be a part of the processor, so phones count more.
        let driver = match ids.iter().filter(|id| id.starts_with("10de:")).min() {
            Some(oldest) if oldest.as_str() < TURING => Some("nvidia-closed"),
            Some(_) => Some("nvidia-open"),
            None => (phones == 0 && ids.iter().any(|id| id.starts_with("1002:"))).then_some("amdgpu"),
        };
        let (class, prefix, settings) = match driver {
            Some(driver) => (
                Class::GpuWorker,
                "gpu",
                vec![format!("agent.expects.gpus = {}", ids.len()), format!("gpu.driver = \"{driver}\"")],
            ),
            None if phones > 0 => {
                (Class::PhoneOrchestrator, "phones", vec![format!("agent.expects.phones = {phones}")])
            }
            None => (Class::Worker, "worker", Vec::new()),
        };
        Self { class, prefix, settings }
    }
}

pub fn class_of(report: &Report) -> Class {
    Role::of(report).class
}

/// Writes `hosts/NAME` and returns the name: the one given, or the first free one of its class.
pub fn write(
    hosts: &Path,
    taken: &[&String],
    name: Option<&str>,
    address: IpAddr,
    report: &Report,
    release: Release,
) -> Result<String> {
    let role = Role::of(report);
    let is_free = |name: &String| !taken.contains(&name) && !hosts.join(name).exists();
    let numbered = || (1..=u16::MAX).map(|number| format!("{}-{number}", role.prefix)).find(is_free);
    let name = name.map(str::to_owned).or_else(numbered).context("no name is free")?;
    check_name(&name).with_context(|| format!("`{name}` cannot name a host"))?;
    ensure!(is_free(&name), "the name {name} is taken");

    let path = |id: &String| format!("/dev/disk/by-id/{}", id.trim_start_matches("/dev/disk/by-id/"));
    let disks: Vec<_> = report.discovery.storage.iter().map(|disk| disk.by_id.as_ref().map(path)).collect();
    let disk = if let [Some(only)] = &disks[..] { only } else { NO_DISK };
    let machine = json!({
        "class": role.class, "disks": [disk], "hardwareId": report.discovery.hardware_id,
        "macAddresses": [report.mac], "system": "x86_64-linux",
    });
    let settings = [vec![format!("host.address = \"{address}\"")], role.settings].concat().join(";\n    ");
    let files = [
        ("default.nix", format!(include_str!("host.nix.in"), settings = settings, release = release)),
        ("facter.json", report.facter.clone()),
        // The last one: without it, the folder is no host.
        ("machine.json", format!("{machine:#}\n")),
    ];
    let folder = hosts.join(&name);
    fs::create_dir_all(&folder)
        .and_then(|()| {
            files
                .iter()
                .filter(|(_, text)| !text.is_empty())
                .try_for_each(|(file, text)| fs::write(folder.join(file), text))
        })
        .with_context(|| format!("cannot write {}", folder.display()))?;

    say(format!("Wrote hosts/{name}. Reserve {address} in the router, for {}", report.mac));
    if disk == NO_DISK {
        say(format!("  Name its system disk in hosts/{name}/machine.json, or two for a mirror. It has:"));
        for disk in disks.iter().flatten() {
            say(format!("    {}", report.disk(disk).as_ref().unwrap_or(disk)));
        }
    }
    Ok(name)
}
