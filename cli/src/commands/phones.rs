//! `hatrack phones`.

use std::collections::BTreeMap;

use hatrack_api::ClusterNode;
use hatrack_api::cluster_node::Device;
use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt;
use serde::Serialize;

use super::list;
use crate::args::{Format, OutputOptions, Phones};
use crate::clock;
use crate::cluster::Cluster;
use crate::exit::Exit;
use crate::output::{Printer, lines, structured};
use crate::reading::{self, Answer, Wish};
use crate::view::inventory::Layout;
use crate::view::{age, order, phones};

const SCHEMA: &str = "hatrack.phones/v1";

/// The output for programs: the phones of each node in the order of their slots.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Document {
    schema: &'static str,
    /// Only for the last known state.
    #[serde(skip_serializing_if = "Option::is_none")]
    seen_at: Option<Timestamp>,
    nodes: BTreeMap<String, Vec<Device>>,
}

pub async fn run(options: &Phones, printer: &Printer) -> anyhow::Result<Exit> {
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
            let nodes = select(nodes, options.node.as_deref());
            printer.data(&text(&nodes, None, &options.output, printer.width)?)?;
            if nodes.is_empty() {
                printer.message("no node has or expects phones");
            }
            Ok(Exit::Success)
        }
        Answer::LastKnown(known, reason) => {
            let nodes = known.map(|nodes| select(nodes, options.node.as_deref()));
            let text = nodes.text(|nodes, seen_at| text(nodes, Some(seen_at), &options.output, printer.width));
            printer.data(&text?)?;
            list::end_with_last_known(&cluster, options.node.as_slice(), &nodes, reason, printer)
        }
    }
}

/// The node with this name, or else all nodes with phones, by name.
fn select(mut nodes: Vec<ClusterNode>, name: Option<&str>) -> Vec<ClusterNode> {
    nodes.retain(|node| name.map_or_else(|| phones::has_or_expects_phones(node), |name| node.name_any() == name));
    nodes.sort_by(|a, b| order::natural(&a.name_any(), &b.name_any()));
    nodes
}

fn text(
    nodes: &[ClusterNode],
    seen_at: Option<Timestamp>,
    output: &OutputOptions,
    width: Option<usize>,
) -> anyhow::Result<String> {
    let found = nodes.iter().map(|node| (node.name_any(), phones::of(node))).collect();
    if let Some(data) = structured(output.output, &Document { schema: SCHEMA, seen_at, nodes: found })? {
        return Ok(data);
    }
    if output.output == Format::Name {
        return Ok(lines(nodes.iter().flat_map(phones::of).map(|phone| phone.name)));
    }
    let layout = Layout { width, headers: !output.no_headers, wide: output.output == Format::Wide };
    let reports = nodes.iter().map(|node| phones::report(node, layout)).collect::<Vec<_>>().join("\n");
    Ok(seen_at.map(|at| age::seen(at, clock::now())).unwrap_or_default() + &reports)
}
