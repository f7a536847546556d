//! Discovers the hardware of this machine, or of another one from a copy of its file tree.

use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use hatrack_api::cluster_node::Identity;
use hatrack_discover::host;
use hatrack_discover::inventory::{self, Answers, Facts, Inventory};
use hatrack_discover::names::Names;
use hatrack_discover::nvidia;
use hatrack_discover::pci::{self, LinkNow};
use hatrack_discover::phone::adb;
use hatrack_discover::root::Root;
use hatrack_discover::usb::{budget, budget::Budget};

use crate::args::MachineOptions;
use crate::errors::CommandError;

/// Default address of the adb server (AOSP `adb.h`, `DEFAULT_ADB_PORT`).
const ADB_SERVER: SocketAddr = SocketAddr::new(std::net::IpAddr::V4(Ipv4Addr::LOCALHOST), 5037);

/// This program, even if its file has been replaced since the start (proc(5)).
#[cfg(target_os = "linux")]
const OWN_EXECUTABLE: &str = "/proc/self/exe";

/// Discovery reads `/sys` and `/proc`, so only Linux can be a node.
pub const CAN_BE_NODE: bool = cfg!(target_os = "linux");

/// The facts about a machine, before its devices have names.
pub struct Scan {
    root: Root,
    facts: Facts,
    answers: Answers,
    buses: BusUsage,
}

/// Current state of the buses. It is not part of the inventory, because it changes all the time.
#[derive(Clone)]
pub struct BusUsage {
    /// PCIe links of the cards.
    pub links: Vec<LinkNow>,
    /// USB controllers with at least one device that is not a hub.
    pub controllers: Vec<Budget>,
}

pub async fn scan(options: &MachineOptions) -> Result<Scan, CommandError> {
    let root = root(options)?;
    let facts = inventory::scan(&root);
    let (nvml, adb) = tokio::join!(ask_nvml(&root, &facts, options.deadline), ask_adb(&root, options));
    let buses = BusUsage { links: pci::links_now(&root, facts.functions()), controllers: controllers(&root, &facts) };
    Ok(Scan { root, facts, answers: Answers { nvml, adb }, buses })
}

impl Scan {
    pub fn buses(&self) -> &BusUsage {
        &self.buses
    }

    /// The inventory. `names` are the existing names of the devices.
    pub fn into_inventory(self, mut names: Names) -> Inventory {
        Inventory::compose(&self.root, self.facts, &self.answers, &mut names, None)
    }
}

fn controllers(root: &Root, facts: &Facts) -> Vec<Budget> {
    let mut controllers = budget::of(root, facts.usb_devices());
    controllers.retain(|budget| budget.devices.used > 0);
    controllers
}

pub fn hostname(options: &MachineOptions) -> Result<String, CommandError> {
    Ok(host::collect(&root(options)?).identity.hostname)
}

pub fn identity() -> Identity {
    host::collect(&Root::machine()).identity
}

/// Without this, a Mac would pass for a machine without devices.
pub fn must_be_discoverable(options: &MachineOptions) -> Result<(), CommandError> {
    if CAN_BE_NODE || options.root.is_some() {
        return Ok(());
    }
    Err(CommandError::failed("discovering the devices of this machine needs Linux")
        .with_hint("run this on a Linux machine, or use `--root DIR` with a copy of its /sys, /proc and /etc"))
}

fn root(options: &MachineOptions) -> Result<Root, CommandError> {
    must_be_discoverable(options)?;
    let root = match &options.root {
        None => Root::machine(),
        Some(path) if path.join("sys").is_dir() || path.join("proc").is_dir() => Root::at(path),
        Some(path) => {
            let message =
                format!("`{}` is not a copy of a machine's file tree: it has neither `sys` nor `proc`", path.display());
            return Err(
                CommandError::failed(message).with_hint("use a folder with `sys/`, `proc/` and `etc/` for `--root`")
            );
        }
    };
    Ok(root.with_hardware_id(options.hardware_id.clone()))
}

/// Queries NVML. It describes only this machine, so it is not used for a copied tree.
#[cfg(target_os = "linux")]
async fn ask_nvml(root: &Root, facts: &Facts, deadline: Duration) -> nvidia::View {
    if root.is_machine() && facts.concern_nvml() {
        nvidia::probe::ask(std::path::Path::new(OWN_EXECUTABLE), deadline).await
    } else {
        nvidia::View::default()
    }
}

#[cfg(not(target_os = "linux"))]
fn ask_nvml(_: &Root, _: &Facts, _: Duration) -> impl Future<Output = nvidia::View> {
    std::future::ready(nvidia::View::default())
}

/// Queries the adb server. For a copied tree, only if its address is given.
async fn ask_adb(root: &Root, options: &MachineOptions) -> adb::View {
    let server = options.adb_server.or(root.is_machine().then_some(ADB_SERVER));
    match server {
        Some(server) => adb::client::ask(server, options.deadline).await,
        None => adb::View::NotAsked,
    }
}
