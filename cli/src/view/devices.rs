//! Formats the devices of all nodes.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use hatrack_api::ClusterNode;
use hatrack_api::cluster_node::{Device, HatAssignment, condition};
use kube::ResourceExt;

use super::inventory::{Layout, advice};
use super::table::{Cell, Column, Table};
use super::{device, order, wearer};

/// A device and the node that has it.
pub type Found<'a> = (&'a ClusterNode, &'a Device);

/// The devices of all nodes, unusable ones first.
pub fn all(nodes: &[ClusterNode]) -> Vec<Found<'_>> {
    let nodes = order::sorted(nodes, |node| ((), node.name_any())).into_iter();
    let mut found: Vec<Found<'_>> = nodes.flat_map(|node| of(node).iter().map(move |found| (node, found))).collect();
    found.sort_by_key(|(_, found)| Reverse(found.health.state));
    found
}

fn of(node: &ClusterNode) -> &[Device] {
    reported(node).unwrap_or_default()
}

/// The devices of a node. `None` if it has not reported them.
pub fn reported(node: &ClusterNode) -> Option<&[Device]> {
    node.status.as_ref()?.devices.as_deref()
}

/// `gpu-1/gpu-0000-17-00-0`: the name of a device is unique only on its node.
pub fn full_name((node, found): Found<'_>) -> String {
    format!("{}/{}", node.name_any(), found.name)
}

/// The table of all devices, and what to do about their problems. Without headers it is the table alone, for scripts.
pub fn report(nodes: &[ClusterNode], seen: Option<&str>, layout: Layout) -> String {
    let found = all(nodes);
    let mut table = table(found.iter().copied(), layout.wide);
    if let Some(seen) = seen {
        table = table.with_first("SEEN", seen);
    }
    let table = table.render(layout.width.filter(|_| !layout.wide), layout.headers, 0);
    let named: Vec<_> = found.iter().map(|found| Device { name: full_name(*found), ..found.1.clone() }).collect();
    let advice = advice(&named, layout);
    if advice.is_empty() || !layout.headers { table } else { format!("{table}\n{advice}") }
}

/// A sentence for each node whose devices are unknown or may have changed.
pub fn doubts(nodes: &[ClusterNode]) -> Vec<String> {
    let doubt = |node: &ClusterNode| {
        let name = node.name_any();
        let Some(devices) = reported(node) else { return Some(format!("{name} has not reported its devices")) };
        let mut conditions = node.status.iter().flat_map(|status| status.conditions.iter().flatten());
        let ready = conditions.find(|found| found.type_ == condition::READY)?;
        (ready.status != "True" && !devices.is_empty())
            .then(|| format!("{name} is not Ready ({}): its devices are shown as it last reported them", ready.reason))
    };
    order::sorted(nodes, |node| ((), node.name_any())).into_iter().filter_map(doubt).collect()
}

/// `8 devices, 7 usable, 2 in use`.
pub fn summary(nodes: &[ClusterNode]) -> String {
    let found = all(nodes);
    let usable = found.iter().filter(|(_, found)| found.health.is_usable()).count();
    let used = found.iter().filter(|(node, found)| holders(node, &found.name).next().is_some()).count();
    match found.len() {
        0 => "no devices are reported".to_owned(),
        1 => format!("1 device, {usable} usable, {used} in use"),
        count => format!("{count} devices, {usable} usable, {used} in use"),
    }
}

pub fn table<'a>(devices: impl IntoIterator<Item = Found<'a>>, wide: bool) -> Table {
    let mut columns = vec![
        Column::text("NODE").cut_to(10),
        Column::text("NAME").cut_to(32),
        Column::text("STATE"),
        Column::text("REASON").spare(1),
        Column::text("USED BY").cut_to(12).spare(2),
        Column::text("MODEL").cut_to(10).spare(3).free(),
    ];
    if wide {
        columns.push(Column::text("WHERE").spare(4).free());
    }
    let mut table = Table::new(columns);
    for (node, found) in devices {
        let mut cells = vec![
            Cell::plain(node.name_any()),
            Cell::plain(&found.name),
            Cell::new(found.health.state.as_str(), device::style_of(found.health.state)),
            Cell::plain(&found.health.reason),
            Cell::optional(user(node, &found.name)),
            Cell::optional(device::model(found)),
        ];
        if wide {
            cells.push(Cell::optional(device::location(found)));
        }
        table.row(cells);
    }
    table
}

/// The hat that has a device, or those that share it. Each keeps it until the node has stopped the hat.
pub fn holders<'a>(node: &'a ClusterNode, device: &str) -> impl Iterator<Item = &'a HatAssignment> {
    let hats = node.status.iter().flat_map(|status| status.hats.iter().flatten());

    hats.filter(move |hat| hat.devices.iter().any(|used| used == device))
}

/// Whether only hats that have ended still hold a device.
pub fn is_being_stopped(node: &ClusterNode, device: &str) -> bool {
    holders(node, device).next().is_some() && !holders(node, device).any(HatAssignment::is_worn)
}

/// The hat and the wearer that use a device: `trainer: farm/ada`. For a shared card: `notebook: ada 8Gi, bob 8Gi`.
pub fn user(node: &ClusterNode, device: &str) -> Option<String> {
    let mut by_hat: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for hat in holders(node, device) {
        let share = hat.share.map(|share| format!(" {}", share.amount())).unwrap_or_default();
        by_hat.entry(&hat.name).or_default().push(format!("{}{share}", wearer::short(&hat.wearer)));
    }

    let of_hat = |(hat, mut wearers): (&str, Vec<String>)| {
        wearers.sort();
        format!("{hat}: {}", wearers.join(", "))
    };
    by_hat.into_iter().map(of_hat).reduce(|all, next| format!("{all}; {next}"))
}
