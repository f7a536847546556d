//! `hatrack node`.

mod confirm;

use hatrack_api::ClusterNode;

use crate::args::{Node, NodeVerb, OneNode, Remove};
use crate::cluster::Cluster;
use crate::cluster::node_change::NodeChange;
use crate::errors::CommandError;
use crate::exit::Exit;
use crate::output::Printer;
use crate::view::health;

pub async fn run(options: &Node, printer: &Printer) -> anyhow::Result<Exit> {
    let done = match &options.verb {
        NodeVerb::List(options) => return super::nodes::run(options, printer).await,
        NodeVerb::Cordon(node) => cordon(node).await?,
        NodeVerb::Uncordon(node) => uncordon(node).await?,
        NodeVerb::Revoke(node) => revoke(node).await?,
        NodeVerb::Repin(confirmed) => repin(&confirmed.node, confirmed.yes, printer).await?,
        NodeVerb::Remove(options) => remove(options, printer).await?,
    };
    printer.ok(&done);
    Ok(Exit::Success)
}

async fn find(options: &OneNode) -> anyhow::Result<(Cluster, ClusterNode)> {
    let cluster = Cluster::open(&options.cluster).await?;
    let node = cluster
        .get::<ClusterNode>(&options.name)
        .await?
        .ok_or_else(|| cluster.not_found::<ClusterNode>(&options.name))?;
    Ok((cluster, node))
}

async fn cordon(options: &OneNode) -> anyhow::Result<String> {
    let (cluster, node) = find(options).await?;
    let name = &options.name;
    if node.spec.unschedulable == Some(true) {
        return Ok(format!("{name} is already cordoned"));
    }
    cluster.change_node(&node, NodeChange::Unschedulable(true)).await?;
    let hats = hats(&node);
    Ok(if hats.is_empty() {
        format!("{name} is cordoned and gets no new hats")
    } else {
        format!("{name} is cordoned and gets no new hats; these continue until they end: {}", hats.join(", "))
    })
}

async fn uncordon(options: &OneNode) -> anyhow::Result<String> {
    let (cluster, node) = find(options).await?;
    let name = &options.name;
    if node.spec.unschedulable != Some(true) {
        return Ok(format!("{name} is not cordoned"));
    }
    cluster.change_node(&node, NodeChange::Unschedulable(false)).await?;
    Ok(format!("{name} is uncordoned and can get new hats"))
}

async fn revoke(options: &OneNode) -> anyhow::Result<String> {
    let (cluster, node) = find(options).await?;
    let name = &options.name;
    if node.spec.revoked == Some(true) {
        return Ok(format!("{name} is already revoked"));
    }
    cluster.change_node(&node, NodeChange::Revoked).await?;
    Ok(if cluster.is_folder() {
        format!("{name} is revoked: it gets no hats and cannot be registered")
    } else {
        format!(
            "{name} is revoked: the operator ends its access, moves its hats, and approves no certificate for this name"
        )
    })
}

async fn repin(options: &OneNode, yes: bool, printer: &Printer) -> anyhow::Result<String> {
    let (cluster, node) = find(options).await?;
    let name = &options.name;
    let Some(pinned) = node.spec.hardware_id.as_deref().filter(|id| !id.is_empty()) else {
        return Ok(format!("{name} is not pinned to a machine"));
    };
    let question = format!(
        "{name} is pinned to the machine {pinned}. The next machine that registers under this name replaces it."
    );
    confirm::ask(name, yes, &question, printer)?;
    cluster.change_node(&node, NodeChange::Unpinned).await?;
    Ok(format!("{name} is no longer pinned: the next machine that registers under this name takes it over"))
}

async fn remove(options: &Remove, printer: &Printer) -> anyhow::Result<String> {
    let (cluster, node) = find(&options.confirmed.node).await?;
    let name = &options.confirmed.node.name;
    let hats = hats(&node);
    if !hats.is_empty() && !options.force {
        let message = format!("hats are worn on {name}: {}", hats.join(", "));
        let hint = format!("run `hatrack node cordon {name}` and wait until they end, or use `--force`");
        return Err(CommandError::refused(message, hint).into());
    }
    confirm::ask(name, options.confirmed.yes, &format!("This removes {name} and its access to the cluster."), printer)?;
    let removed = cluster.remove_node(&node).await?;
    Ok(format!("{name} is removed: {}", removed.join(", ")))
}

/// The hats that are assigned to a node or still worn on it, without duplicates.
fn hats(node: &ClusterNode) -> Vec<String> {
    let assigned = node.status.iter().flat_map(|status| status.hats.iter().flatten());
    let mut hats: Vec<_> = assigned.map(|hat| hat.name.clone()).collect();

    // `worn` has no names of hats, only the UIDs of their bindings.
    hats.extend(health::unassigned(node).map(|worn| format!("binding {}", worn.binding)));
    hats.sort_unstable();
    hats.dedup();
    hats
}
