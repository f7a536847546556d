//! Sends the archive of a submission to the stores, where it waits for its runs.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use hatrack_api::ClusterNode;
use hatrack_api::cluster_node::Class;
use hatrack_store::record::Record;
use kube::ResourceExt;
use tokio::time::{sleep, timeout};

use crate::cluster::Cluster;
use crate::cluster::kubernetes::Kubernetes;
use crate::commands::run::upload::Upload;
use crate::errors::{self, CommandError};
use crate::output::{Printer, style};
use crate::runs::copy::PROGRESS;
use crate::runs::{POLL, Stores};
use crate::view::amount;

/// With two copies, a machine can be down for the night.
const COPIES: usize = 2;

/// Most stores that are tried.
const ATTEMPTS: usize = 6;

pub async fn send(
    cluster: &Cluster,
    kubernetes: &Kubernetes,
    upload: &Upload,
    record: &Record,
    node: Option<&str>,
    printer: &Printer,
) -> anyhow::Result<()> {
    let stores = Stores::new(kubernetes);
    let mut copies = 0;
    let mut failure = None;

    for node in candidates(cluster, kubernetes, node).await?.iter().take(ATTEMPTS) {
        match send_to(&stores, node, upload, record, printer).await {
            Ok(()) => copies += 1,
            Err(error) => failure = Some(error),
        }
        if copies == COPIES {
            return Ok(());
        }
    }

    match failure {
        None if copies > 0 => Ok(()),
        Some(error) if copies > 0 => {
            printer.note(&format!("only one store has the files: {}", errors::text(&error)));
            Ok(())
        }
        Some(error) => {
            let hint = "if a disk is full, `hatrack runs remove` frees the room of ended runs";
            Err(CommandError::failed("no store has taken the files").caused_by(error).with_hint(hint).into())
        }
        None => {
            let hint = "ask an administrator to look at `kubectl get pods -n society-store`";
            Err(CommandError::failed("no store is running").with_hint(hint).into())
        }
    }
}

/// The nodes with a store: first the one that the runs are for, then the control planes, which are rarely off.
async fn candidates(cluster: &Cluster, kubernetes: &Kubernetes, named: Option<&str>) -> anyhow::Result<Vec<String>> {
    let (stores, nodes) = tokio::join!(kubernetes.stores(), cluster.list::<ClusterNode>());
    let nodes = nodes.unwrap_or_default();
    let is_control_plane =
        |name: &str| nodes.iter().any(|node| node.spec.class == Class::ControlPlane && node.name_any() == name);

    let mut running: Vec<String> =
        stores?.into_iter().filter(|store| store.address.is_some()).map(|store| store.node).collect();
    running.sort_by_cached_key(|node| (Some(node.as_str()) != named, !is_control_plane(node), node.clone()));
    Ok(running)
}

async fn send_to(
    stores: &Stores<'_>,
    node: &str,
    upload: &Upload,
    record: &Record,
    printer: &Printer,
) -> anyhow::Result<()> {
    // The role of a wearer's first run takes a moment to reach each API server.
    let mut kept = stores.on(node, &record.wearer, &record.id).await;
    for _ in 0..20 {
        if kept.is_err() {
            sleep(POLL).await;
            kept = stores.on(node, &record.wearer, &record.id).await;
        }
    }

    let kept = kept?;
    let sent = Arc::new(AtomicU64::new(0));
    let mut sending = std::pin::pin!(kept.client.upload(&kept.route, upload.reader()?, &sent));
    loop {
        if let Ok(done) = timeout(PROGRESS, &mut sending).await {
            return done.map_err(|error| anyhow::Error::new(error).context(format!("failed to send them to {node}")));
        }

        let [sent, all] = [sent.load(Ordering::Relaxed), upload.files.bytes.unsigned_abs()].map(amount::of_files);
        printer.labelled(style::HINT, "submit:", &format!("sent {sent} of {all} to {node}"));
    }
}
