//! `netboot --new`: lists the machines that nobody has described, and writes their hosts. It erases nothing.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::Path;

use anyhow::Result;
use hatrack_service::program::show_error;

use super::boot_server::BootServer;
use super::describe;
use super::guards::owners;
use super::report::Report;
use crate::cluster::Members;
use crate::flake::Host;
use crate::release::Release;
use crate::terminal::{Keyboard, say};

const KEYS: &str =
    "Type `a` to write a host for each new machine, `a ADDRESS [NAME]` for one, or `q` to end; then Enter.";

/// Returns the names of the hosts that were written into the folder of the flake.
pub async fn describe(
    server: &mut BootServer,
    folder: &Path,
    release: Release,
    hosts: &[Host],
    members: &Members,
) -> Result<Vec<String>> {
    let taken: Vec<_> = hosts.iter().map(|host| &host.name).chain(members.keys()).collect();
    // Names by MAC address.
    let mut written: BTreeMap<String, String> = BTreeMap::new();
    let owner = |report: &Report, written: &BTreeMap<String, String>| {
        owners(report, hosts, members).chain(written.get(&report.mac)).next().cloned()
    };
    let mut keyboard = Keyboard::open();
    say(KEYS);
    loop {
        let line = tokio::select! {
            line = keyboard.line() => line.unwrap_or_else(|| "q".to_owned()),
            arrival = server.arrival() => {
                let (address, report) = arrival?;
                let owner = owner(&report, &written).unwrap_or_else(|| format!("a new {}", describe::class_of(&report).as_str()));
                say(format!("{address} is {owner}: {} ({})", report.hardware(), report.mac));
                continue;
            }
        };
        let (only, name) = match line.split_whitespace().collect::<Vec<_>>()[..] {
            ["q"] => return Ok(written.into_values().collect()),
            ["a"] => (None, None),
            ["a", address] => (Some(address), None),
            ["a", address, name] => (Some(address), Some(name)),
            _ => {
                say(KEYS);
                continue;
            }
        };
        let before = written.len();
        let is_meant = |address: &IpAddr| only.is_none_or(|only| only == address.to_string());
        for (address, report) in server.reports.iter().filter(|(address, _)| is_meant(address)) {
            if owner(report, &written).is_none() {
                match describe::write(&folder.join("hosts"), &taken, name, *address, report, release) {
                    Ok(name) => _ = written.insert(report.mac.clone(), name),
                    Err(error) => show_error(&error),
                }
            }
        }
        if written.len() == before {
            say("No host was written.");
        }
    }
}
