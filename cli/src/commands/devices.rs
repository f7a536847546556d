//! `hatrack devices`.

use std::collections::BTreeMap;

use hatrack_api::ClusterNode;
use hatrack_api::cluster_node::Device;
use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt;
use serde::Serialize;

use super::list;
use crate::args::{Devices, Format, OutputOptions};
use crate::clock;
use crate::cluster::Cluster;
use crate::exit::Exit;
use crate::output::{Printer, lines, structured};
use crate::reading::{self, Answer, Wish};
use crate::view::inventory::Layout;
use crate::view::{age, devices};

const SCHEMA: &str = "hatrack.devices/v1";

/// The output for programs.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Document<'a> {
    schema: &'static str,
    /// Only for the last known state.
    #[serde(skip_serializing_if = "Option::is_none")]
    seen_at: Option<Timestamp>,
    /// `None` for a node that has not reported its devices.
    nodes: BTreeMap<String, Option<Vec<DeviceOutput<'a>>>>,
}

#[derive(Serialize)]
struct DeviceOutput<'a> {
    #[serde(flatten)]
    device: &'a Device,
    #[serde(skip_serializing_if = "Option::is_none")]
    holder: Option<Holder<'a>>,
    /// All holders of a shared card. `holder` is the first of them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    shares: Vec<Holder<'a>>,
}

#[derive(Serialize, Clone, Copy)]
#[serde(rename_all = "camelCase")]
struct Holder<'a> {
    hat: &'a str,
    wearer: &'a str,
    /// The UID.
    binding: &'a str,
    phase: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    share_bytes: Option<i64>,
}

pub async fn run(options: &Devices, printer: &Printer) -> anyhow::Result<Exit> {
    let cluster = Cluster::open(&options.cluster).await?;
    let ask = async |cluster: &Cluster| match &options.node {
        Some(name) => {
            let node = cluster.get::<ClusterNode>(name).await?;
            Ok(vec![node.ok_or_else(|| cluster.not_found::<ClusterNode>(name))?])
        }
        None => cluster.list().await,
    };
    let wish = Wish { last_known: options.last_known.last_known, format: options.output.output };
    match reading::read(&cluster, wish, ask).await? {
        Answer::Live(nodes) => {
            printer.data(&text(&nodes, None, &options.output, printer.width)?)?;
            for doubt in devices::doubts(&nodes) {
                printer.note(&doubt);
            }
            printer.message(&devices::summary(&nodes));
            Ok(Exit::Success)
        }
        Answer::LastKnown(known, reason) => {
            let nodes = known.map(|mut nodes| {
                nodes.retain(|node| options.node.as_ref().is_none_or(|name| node.name_any() == *name));
                nodes
            });
            printer.data(&nodes.text(|nodes, seen_at| text(nodes, Some(seen_at), &options.output, printer.width))?)?;
            list::end_with_last_known(&cluster, options.node.as_slice(), &nodes, reason, printer)
        }
    }
}

fn text(
    nodes: &[ClusterNode],
    seen_at: Option<Timestamp>,
    output: &OutputOptions,
    width: Option<usize>,
) -> anyhow::Result<String> {
    let found = nodes.iter().map(|node| (node.name_any(), outputs(node))).collect();
    if let Some(data) = structured(output.output, &Document { schema: SCHEMA, seen_at, nodes: found })? {
        return Ok(data);
    }
    if output.output == Format::Name {
        return Ok(lines(devices::all(nodes).into_iter().map(devices::full_name)));
    }
    let layout = Layout { width, headers: !output.no_headers, wide: output.output == Format::Wide };
    Ok(devices::report(nodes, seen_at.map(|at| age::ago(at, clock::now())).as_deref(), layout))
}

fn outputs<'a>(node: &'a ClusterNode) -> Option<Vec<DeviceOutput<'a>>> {
    let output = |device: &'a Device| {
        let holders = devices::holders(node, &device.name).map(|hat| Holder {
            hat: &hat.name,
            wearer: &hat.wearer,
            binding: &hat.binding,
            phase: &hat.phase,
            share_bytes: hat.share.map(|share| share.bytes),
        });

        let holders: Vec<Holder<'_>> = holders.collect();
        let shares = holders.iter().copied().filter(|holder| holder.share_bytes.is_some()).collect();
        DeviceOutput { device, holder: holders.first().copied(), shares }
    };
    Some(devices::reported(node)?.iter().map(output).collect())
}
