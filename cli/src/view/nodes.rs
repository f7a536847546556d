//! Formats nodes.

use std::cmp::Reverse;

use hatrack_api::ClusterNode;
use hatrack_api::cluster_node::{DeviceClass, HatAssignment, MeshReport, Summary, condition, ready};
use hatrack_discover::condition::all_unhealthy;
use hatrack_service::untrusted::clean;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt;

use super::table::{Cell, Column, Table};
use super::{age, amount, device, health, order, wearer};
use crate::args::Order;
use crate::clock;
use crate::output::style::{self, paint};

/// Periods without a report after which a machine behind a radio counts as silent.
const SILENT_PERIODS: i64 = 3;

/// The condition `Ready` of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Readiness {
    Ready,
    /// It has no Lease, but has reported by radio. It gets no hats.
    Mesh,
    /// There is no operator, or the Lease has expired.
    Unknown,
    NotReady,
}

impl Readiness {
    pub fn of(node: &ClusterNode) -> Self {
        match find(node, condition::READY).map(|condition| condition.status.as_str()) {
            Some("True") => Self::Ready,
            Some("False") => Self::NotReady,
            _ if mesh(node).is_some_and(is_recent) => Self::Mesh,
            _ => Self::Unknown,
        }
    }

    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Ready => "Ready",
            Self::Mesh => "Mesh",
            Self::Unknown => "Unknown",
            Self::NotReady => "NotReady",
        }
    }

    const fn style(self) -> anstyle::Style {
        match self {
            Self::Ready | Self::Mesh => style::SUCCESS,
            Self::Unknown => style::WARNING,
            Self::NotReady => style::ERROR,
        }
    }
}

pub fn find<'a>(node: &'a ClusterNode, kind: &str) -> Option<&'a Condition> {
    node.status.as_ref()?.conditions.as_deref()?.iter().find(|condition| condition.type_ == kind)
}

fn mesh(node: &ClusterNode) -> Option<&MeshReport> {
    node.status.as_ref()?.mesh.as_ref()
}

fn is_recent(report: &MeshReport) -> bool {
    clock::now().duration_since(report.heard_at.0).as_secs() < SILENT_PERIODS * i64::from(report.period_seconds)
}

/// The report by radio, while the node is shown by it.
fn shown_report(node: &ClusterNode) -> Option<&MeshReport> {
    mesh(node).filter(|_| Readiness::of(node) == Readiness::Mesh)
}

/// Whether the node was only ever heard by radio, so that nobody expects a Lease of it.
fn is_radio_only(node: &ClusterNode) -> bool {
    mesh(node).is_some() && find(node, condition::READY).is_none_or(|found| found.reason == ready::NO_LEASE)
}

/// The numbers of devices, from the agent or by radio.
fn device_counts(node: &ClusterNode) -> Summary {
    match shown_report(node).cloned() {
        Some(MeshReport { gpus, phones, accelerators, .. }) => Summary { gpus, phones, accelerators, hats: None },
        None => node.status.as_ref().and_then(|status| status.summary.clone()).unwrap_or_default(),
    }
}

/// [`status`] with the age of a report: `Mesh, 12m ago`.
fn status_at(node: &ClusterNode, now: Timestamp) -> String {
    let heard = shown_report(node).map(|report| format!(", {}", age::ago(report.heard_at.0.min(now), now)));
    status(node) + &heard.unwrap_or_default()
}

/// The column STATUS: `Ready,Cordoned`.
pub fn status(node: &ClusterNode) -> String {
    let mut words = vec![Readiness::of(node).as_str()];
    if node.spec.unschedulable == Some(true) {
        words.push("Cordoned");
    }
    if node.spec.revoked == Some(true) {
        words.push("Revoked");
    }
    if is(node, condition::IDENTITY_CONFLICT, "True") {
        words.push("Conflict");
    }
    words.join(",")
}

/// The problems of a node, the worst first.
pub fn trouble(node: &ClusterNode) -> String {
    trouble_with(node, words)
}

/// The same with the name of every device, of which the condition has only some.
pub fn full_trouble(node: &ClusterNode) -> String {
    let all = all_unhealthy(node.status.as_ref().and_then(|status| status.devices.as_deref()).unwrap_or_default());
    trouble_with(node, |found| if found.status == "False" && !all.is_empty() { all.clone() } else { words(found) })
}

fn trouble_with(node: &ClusterNode, devices: impl Fn(&Condition) -> String) -> String {
    let mut troubles = Vec::new();
    if node.status.is_none() {
        troubles.push("has not reported yet".to_owned());
    }
    if let Some(conflict) = find(node, condition::IDENTITY_CONFLICT).filter(|conflict| conflict.status == "True") {
        troubles.push(words(conflict));
    }
    if let Some(ready) = find(node, condition::READY).filter(|ready| ready.status != "True" && !is_radio_only(node)) {
        troubles.push(words(ready));
    }
    match (Readiness::of(node), mesh(node)) {
        (Readiness::Mesh, Some(report)) => troubles.extend(report.findings.as_deref().map(clean)),
        (Readiness::Unknown, Some(report)) => {
            troubles.push(format!("no report by radio since {:.0}", report.heard_at.0));
        }
        _ => {}
    }
    let unmet = |kind| find(node, kind).filter(|condition| condition.status != "True");
    troubles.extend(health::reported(node));
    troubles.extend(unmet(condition::HOST_HEALTHY).map(words));
    troubles.extend(unmet(condition::STARTS_PODS).map(words));
    let lacks_disk = node.status.as_ref().is_some_and(|status| status.lacks_disk == Some(true));
    troubles.extend(lacks_disk.then(|| "no runs: their disk is nearly full".to_owned()));
    troubles.extend(unmet(condition::AS_EXPECTED).map(words));
    troubles.extend(unmet(condition::DEVICES_HEALTHY).map(devices));
    troubles.join("; ")
}

fn words(condition: &Condition) -> String {
    if condition.message.is_empty() { condition.reason.clone() } else { condition.message.clone() }
}

fn is(node: &ClusterNode, kind: &str, status: &str) -> bool {
    find(node, kind).is_some_and(|condition| condition.status == status)
}

/// Severity of the problems. A node without an operator is not a problem.
fn severity(node: &ClusterNode) -> u8 {
    let is_silent = find(node, condition::READY).is_some_and(|ready| ready.status == "Unknown");
    match Readiness::of(node) {
        _ if is(node, condition::IDENTITY_CONFLICT, "True") => 5,
        Readiness::NotReady => 4,
        Readiness::Mesh if is_radio_only(node) => u8::from(!trouble(node).is_empty()),
        _ if node.status.is_none() || is_silent => 3,
        _ if is(node, condition::AS_EXPECTED, "False") || !health::reported(node).is_empty() => 2,
        _ if !trouble(node).is_empty() => 1,
        _ => 0,
    }
}

pub fn sort(nodes: &mut [ClusterNode], by: Order) {
    let by_name = |a: &ClusterNode, b: &ClusterNode| order::natural(&a.name_any(), &b.name_any());
    match by {
        Order::Name => nodes.sort_by(by_name),
        Order::Trouble => nodes.sort_by(|a, b| severity(a).cmp(&severity(b)).then_with(|| by_name(a, b))),
    }
}

/// The nodes by name, unhealthy ones first.
pub fn worst_first(nodes: &[ClusterNode]) -> Vec<&ClusterNode> {
    order::sorted(nodes, |node| (Reverse(severity(node)), node.name_any()))
}

/// A table for a narrow screen: NAME, STATUS, DEVICES (`7/8 GPUs`), HATS (`trainer: farm/ada, 3h left`) and TROUBLE.
pub fn short_table<'a>(nodes: impl IntoIterator<Item = &'a ClusterNode>, now: Timestamp) -> Table {
    let [name, status, devices, hats, trouble] = ["NAME", "STATUS", "DEVICES", "HATS", "TROUBLE"].map(Column::text);
    let (devices, hats, trouble) = (devices.spare(1), hats.cut_to(12), trouble.cut_to(16).free());
    let mut table = Table::new([name, status, devices, hats, trouble]);
    for node in nodes {
        let Summary { gpus, phones, accelerators, .. } = device_counts(node);
        let devices =
            [(gpus, DeviceClass::Gpu), (phones, DeviceClass::Phone), (accelerators, DeviceClass::Accelerator)];
        let devices = devices.into_iter().filter_map(|(summary, class)| in_words(summary.as_deref()?, class));
        table.row([
            Cell::plain(node.name_any()),
            Cell::new(status_at(node, now), Readiness::of(node).style()),
            Cell::plain(devices.collect::<Vec<_>>().join(", ")),
            Cell::plain(wearers(node, now).join("; ")),
            Cell::new(self::trouble(node), style::WARNING),
        ]);
    }
    table
}

/// `7/8 GPUs`. `None` if there are none.
fn in_words(summary: &str, class: DeviceClass) -> Option<String> {
    let (_, present) = counts(summary).filter(|(_, present)| *present > 0)?;
    Some(format!("{summary} {}", device::noun(class, usize::try_from(present).unwrap_or(usize::MAX))))
}

/// The hats on a node: `trainer: farm/ada, 3h left`.
pub fn wearers(node: &ClusterNode, now: Timestamp) -> Vec<String> {
    let hats = node.status.as_ref().and_then(|status| status.hats.as_deref()).unwrap_or_default();
    let words = |hat: &HatAssignment| {
        let left = hat.expires_at.as_ref().map(|end| format!(", {} left", age::between(now, end.0.max(now))));
        format!("{}: {}{}", hat.name, wearer::short(&hat.wearer), left.unwrap_or_default())
    };
    hats.iter().map(words).collect()
}

pub fn table<'a>(nodes: impl IntoIterator<Item = &'a ClusterNode>, wide: bool, now: Timestamp) -> Table {
    let mut table = Table::new(columns(wide));
    for node in nodes {
        table.row(row(node, wide, trouble(node), now));
    }
    table
}

/// The table of `-o wide`, which has no limit of width.
pub fn full_table(nodes: &[ClusterNode], now: Timestamp) -> Table {
    let mut table = Table::new(columns(true));
    for node in nodes {
        table.row(row(node, true, full_trouble(node), now));
    }
    table
}

fn columns(wide: bool) -> Vec<Column> {
    let mut columns = vec![
        Column::text("NAME"),
        Column::text("STATUS"),
        Column::text("CLASS").spare(2),
        Column::number("GPUS"),
        Column::number("PHONES"),
        Column::number("ACCEL").spare(1),
        Column::text("HATS").cut_to(8).spare(3),
        Column::number("AGE").spare(4),
    ];
    if wide {
        let [profile, address, system, kernel, memory, id] =
            ["PROFILE", "ADDRESS", "SYSTEM", "KERNEL", "MEMORY", "HARDWARE-ID"].map(Column::text);
        let (system, kernel, memory, id) =
            (system.spare(8).free(), kernel.spare(9).free(), memory.spare(7), id.spare(10));
        columns.extend([profile.spare(6), address.spare(5).free(), system, kernel, memory, id]);
    }
    columns.push(Column::text("TROUBLE").cut_to(16).free());
    columns
}

fn row(node: &ClusterNode, wide: bool, trouble: String, now: Timestamp) -> Vec<Cell> {
    let Summary { gpus, phones, accelerators, .. } = device_counts(node);
    let created = node.metadata.creation_timestamp.as_ref().map(|created| age::between(created.0, now));
    let mut cells = vec![
        Cell::plain(node.name_any()),
        Cell::new(
            status_at(node, now),
            if is(node, condition::IDENTITY_CONFLICT, "True") { style::ERROR } else { Readiness::of(node).style() },
        ),
        Cell::plain(node.spec.class.as_str()),
        usable(gpus),
        usable(phones),
        usable(accelerators),
        Cell::plain(hats(node)),
        Cell::optional(created),
    ];
    if wide {
        cells.extend(details(node));
    }
    cells.push(Cell::plain(trouble));
    cells
}

fn details(node: &ClusterNode) -> [Cell; 6] {
    let status = node.status.clone().unwrap_or_default();
    let system = status.system.unwrap_or_default();
    let address = status.identity.unwrap_or_default().addresses.into_iter().next();
    [
        Cell::optional(node.spec.profile.map(hatrack_api::cluster_node::Profile::as_str)),
        Cell::optional(address),
        Cell::optional(system.os_image),
        Cell::plain(system.kernel_version),
        Cell::optional(system.memory.as_ref().map(amount::memory)),
        Cell::optional(node.spec.hardware_id.clone()),
    ]
}

pub fn hats(node: &ClusterNode) -> String {
    let summary = node.status.as_ref().and_then(|status| status.summary.as_ref());
    summary.and_then(|summary| summary.hats.clone()).unwrap_or_default()
}

/// `7/8`, coloured if a device cannot be used.
fn usable(summary: Option<String>) -> Cell {
    match summary.as_deref().and_then(counts) {
        Some((_, 0)) => Cell::new("-", style::DIM),
        Some((usable, present)) if usable < present => Cell::new(summary.unwrap_or_default(), style::WARNING),
        Some(_) => Cell::optional(summary),
        None => Cell::new("?", style::WARNING),
    }
}

/// Parses `7/8`.
fn counts(summary: &str) -> Option<(u64, u64)> {
    let (usable, present) = summary.split_once('/')?;
    Some((usable.parse().ok()?, present.parse().ok()?))
}

/// `300 nodes: 290 Ready, 7 NotReady, 3 Unknown · 20 GPUs, 19 usable`.
pub fn summary(nodes: &[ClusterNode]) -> String {
    let noun = if nodes.len() == 1 { "node" } else { "nodes" };
    let count = |readiness| nodes.iter().filter(|node| Readiness::of(node) == readiness).count();
    let states =
        [Readiness::Ready, Readiness::Mesh, Readiness::NotReady, Readiness::Unknown].map(|state| (count(state), state));
    let states: Vec<_> = states
        .into_iter()
        .filter(|(count, _)| *count > 0)
        .map(|(count, state)| paint(state.style(), &format!("{count} {}", state.as_str())))
        .collect();
    if nodes.is_empty() {
        return "no nodes".to_owned();
    }
    let mut parts = vec![format!("{} {noun}: {}", nodes.len(), states.join(", "))];
    let summaries: Vec<Summary> = nodes.iter().map(device_counts).collect();
    parts.extend(total(summaries.iter().map(|summary| &summary.gpus), "GPUs"));
    parts.extend(total(summaries.iter().map(|summary| &summary.phones), "phones"));
    parts.extend(total(summaries.iter().map(|summary| &summary.accelerators), "accelerators"));
    parts.join(" · ")
}

fn total<'a>(summaries: impl Iterator<Item = &'a Option<String>>, noun: &str) -> Option<String> {
    let sum = summaries.filter_map(|summary| counts(summary.as_deref()?));
    let (usable, present) = sum.fold((0, 0), |(usable, all), (u, a)| (usable + u, all + a));
    let noun = if present == 1 { noun.trim_end_matches('s') } else { noun };
    match present {
        0 => None,
        _ if usable == present => Some(format!("{present} {noun}")),
        _ => Some(format!("{present} {noun}, {usable} usable")),
    }
}
