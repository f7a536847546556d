//! `hatrack peers`.

use hatrack_api::HatBinding;
use hatrack_api::peer::NAMESPACE;
use hatrack_peers::account::Peer;
use jiff::Timestamp;
use serde_json::{Value, json};

use crate::args::{ClusterOptions, Format, Peers};
use crate::clock;
use crate::cluster::kubernetes::Kubernetes;
use crate::errors::CommandError;
use crate::exit::Exit;
use crate::output::{Printer, lines, style};
use crate::view::bindings;
use crate::view::table::{Cell, Column, Table};

const SCHEMA: &str = "hatrack.peers/v1";

pub async fn connect(options: &ClusterOptions) -> anyhow::Result<Kubernetes> {
    if options.cluster.is_some() {
        let hint = "peers need Kubernetes: leave out `--cluster`, and unset HATRACK_CLUSTER";
        return Err(CommandError::failed("a folder-based cluster has no peers").with_hint(hint).into());
    }
    Kubernetes::connect(options.context.as_deref()).await
}

pub async fn run(options: &Peers, printer: &Printer) -> anyhow::Result<Exit> {
    let (cluster, output) = (connect(&options.cluster).await?, &options.output);
    let (peers, mut live) = tokio::try_join!(cluster.peers(), cluster.list_bindings(Some(NAMESPACE)))?;
    live.retain(|binding| !bindings::phase(binding).is_ended());
    let document = |peer: &Peer| {
        let own: Vec<_> = live.iter().filter(|binding| peer.owns(binding)).collect();
        json!({"name": peer.name, "key": peer.key, "profile": peer.profile, "hats": peer.hats, "bindings": own})
    };
    let documents: Value = peers.iter().map(document).collect();
    if printer.structured(output.output, &json!({"schema": SCHEMA, "peers": documents}))? {
        return Ok(Exit::Success);
    }
    let wide = output.output == Format::Wide;
    printer.data(&match output.output {
        Format::Name => lines(peers.iter().map(|peer| &peer.name)),
        _ => table(&peers, &live, wide, clock::now()).render(printer.width.filter(|_| !wide), !output.no_headers, 0),
    })?;
    if peers.is_empty() {
        printer.message("no peers");
    }
    Ok(Exit::Success)
}

/// A row for each hat of each peer.
fn table(peers: &[Peer], live: &[HatBinding], wide: bool, now: Timestamp) -> Table {
    let mut columns = ["PEER", "PROFILE", "HAT", "PHASE", "NODE", "UNTIL", "KEY"].map(Column::text).to_vec();
    columns.push(Column::text("WHY").cut_to(20));
    let mut table = Table::new(columns);
    for peer in peers {
        let own = || live.iter().filter(|binding| peer.owns(binding));
        let mut hats = peer.hats.clone();
        hats.extend(own().map(|binding| binding.spec.hat.clone()));
        hats.extend(hats.is_empty().then(String::new));
        for hat in hats {
            let binding = own().find(|binding| binding.spec.hat == hat);
            let (phase, status) = (binding.map(bindings::phase), binding.and_then(|binding| binding.status.as_ref()));
            table.row([
                Cell::plain(&peer.name),
                Cell::optional(peer.profile.clone()),
                Cell::plain(hat),
                phase.map_or(Cell::plain(""), |phase| Cell::new(phase.as_str(), bindings::style_of(phase))),
                Cell::optional(status.and_then(|status| status.node_name.clone())),
                Cell::optional(status.map(|status| bindings::until(status, now))),
                peer.key
                    .map_or(Cell::new("invalid", style::ERROR), |key| Cell::optional(wide.then(|| key.fingerprint()))),
                Cell::optional(binding.map(|binding| bindings::why(binding, now))),
            ]);
        }
    }
    table
}
