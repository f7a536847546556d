//! `hatrack hats`.

use hatrack_api::{Hat, HatPolicy};
use hatrack_hats::world::Stay;
use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt;
use serde::Serialize;

use super::list;
use crate::args::{Format, Hats};
use crate::clock;
use crate::cluster::Cluster;
use crate::cluster::snapshot::{self, Records, Snapshot};
use crate::exit::Exit;
use crate::hints::create_first_hats;
use crate::output::{Printer, lines};
use crate::reading::{self, Answer, Wish};
use crate::view::inventory::Layout;
use crate::view::table::{Cell, Column, Table};
use crate::view::{age, hats, wearer};

const SCHEMA: &str = "hatrack.attribution/v1";

pub async fn run(options: &Hats, printer: &Printer) -> anyhow::Result<Exit> {
    let cluster = Cluster::open(&options.cluster).await?;
    if let (Some(at), [name]) = (options.at, options.names.as_slice()) {
        return attribute(options, &cluster, &cluster.snapshot(Records::AllOf(name)).await?, name, at, printer);
    }
    let wish = Wish { last_known: options.last_known.last_known, format: options.output.output };
    let read = async |cluster: &Cluster| cluster.snapshot(Records::NewestOf(&options.names)).await;
    let snapshot = match reading::read(&cluster, wish, read).await? {
        Answer::Live(snapshot) => snapshot,
        Answer::LastKnown(known, reason) => {
            printer.data(&known.text(|snapshot, seen_at| text(options, snapshot, Some(seen_at), printer.width))?)?;
            let summary = known.text(|snapshot, _| {
                let found = select(options, snapshot);
                let is_list = !is_report(options, &found);
                anyhow::Ok(if is_list { hats::summary(&found, snapshot) } else { String::new() })
            })?;
            if !summary.is_empty() {
                printer.message(&summary);
            }
            let found = known.map(|snapshot| select(options, &snapshot));
            return list::end_with_last_known(&cluster, &options.names, &found, reason, printer);
        }
    };
    let found = select(options, &snapshot);
    printer.data(&text(options, &snapshot, None, printer.width)?)?;
    if !is_report(options, &found) {
        printer.message(&hats::summary(&found, &snapshot));
        list::report_ignored::<Hat>(&cluster, printer)?;
        list::report_ignored::<HatPolicy>(&cluster, printer)?;
    }
    if snapshot.hats.is_empty() {
        printer.hint(&create_first_hats(cluster.folder()));
    }
    Ok(list::report_not_found(&cluster, &options.names, &found, printer))
}

/// The hats that the user wants to see.
fn select(options: &Hats, snapshot: &Snapshot) -> Vec<Hat> {
    let mut found = snapshot.hats.clone();
    found.retain(|hat| options.names.is_empty() || options.names.contains(&hat.name_any()));
    found.retain(|hat| options.skill.iter().all(|skill| hats::has_skill(hat, skill)));
    hats::sort(&mut found);
    found
}

/// Whether a single hat is shown in detail.
fn is_report(options: &Hats, found: &[Hat]) -> bool {
    let for_people = matches!(options.output.output, Format::Table | Format::Wide);
    options.names.len() == 1 && found.len() == 1 && for_people
}

fn text(
    options: &Hats,
    snapshot: &Snapshot,
    seen_at: Option<Timestamp>,
    width: Option<usize>,
) -> anyhow::Result<String> {
    let (found, now, output) = (select(options, snapshot), clock::now(), &options.output);
    if !is_report(options, &found) {
        return list::text(&found, seen_at, output, width, |wide| hats::table(&found, snapshot, wide, now));
    }
    let layout = Layout { width, headers: !output.no_headers, wide: output.output == Format::Wide };
    let report: String = found.iter().map(|hat| hats::report(hat, snapshot, layout, now)).collect();
    Ok(seen_at.map(|at| age::seen(at, now)).unwrap_or_default() + &report)
}

/// The output of `--at` for programs: who was responsible for the hat.
#[derive(Serialize)]
struct Attribution<'a> {
    schema: &'static str,
    hat: &'a str,
    at: String,
    stays: Vec<StayOutput>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct StayOutput {
    wearer: String,
    /// `worn`, or `sticky` if the hat had been taken off shortly before.
    state: &'static str,
    from: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    to: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    sticky_until: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    node: Option<String>,
    binding: String,
}

fn attribute(
    options: &Hats,
    cluster: &Cluster,
    snapshot: &Snapshot,
    hat: &str,
    at: Timestamp,
    printer: &Printer,
) -> anyhow::Result<Exit> {
    let is_recorded = snapshot.swaps.iter().any(|swap| swap.spec.hat == hat);
    if !is_recorded && snapshot.hats.iter().all(|known| known.name_any() != hat) {
        return Err(cluster.not_found::<Hat>(hat).into());
    }
    let world = snapshot.world(snapshot::now());
    let stays = match &options.wearer {
        Some(wearer) => world.attribution(wearer, hat, at).into_iter().collect(),
        None => world.attributed(hat, at),
    };
    print(options, hat, at, &stays, printer)?;
    if stays.is_empty() {
        let who = options.wearer.as_deref().map_or_else(|| "nobody".to_owned(), wearer::short);
        let verb = if options.wearer.is_some() { "was not" } else { "was" };
        printer.no(&format!("{who} {verb} responsible for {hat} at {at}, according to the existing records"));
        return Ok(Exit::No);
    }
    Ok(Exit::Success)
}

fn print(options: &Hats, hat: &str, at: Timestamp, stays: &[Stay], printer: &Printer) -> anyhow::Result<()> {
    let text = |time: Timestamp| time.to_string();
    let state = |stay: &Stay| if stay.wears_at(at) { "worn" } else { "sticky" };
    let output_of = |stay: &Stay| StayOutput {
        wearer: stay.wearer.clone(),
        state: state(stay),
        from: text(stay.from),
        to: stay.to.map(text),
        sticky_until: stay.sticky_until.map(text),
        node: stay.node.clone(),
        binding: stay.binding.clone(),
    };
    let document = Attribution { schema: SCHEMA, hat, at: text(at), stays: stays.iter().map(output_of).collect() };
    let output = &options.output;
    if printer.structured(output.output, &document)? {
        return Ok(());
    }
    if output.output == Format::Name {
        return Ok(printer.data(&lines(stays.iter().map(|stay| &stay.wearer)))?);
    }
    let wide = output.output == Format::Wide;
    let mut columns = ["WEARER", "WAS", "NODE", "FROM", "TO", "STICKY-UNTIL"].map(Column::text).to_vec();
    if wide {
        columns.push(Column::text("BINDING"));
    }
    let mut table = Table::new(columns);
    for stay in stays {
        let mut cells = vec![
            Cell::plain(if wide { stay.wearer.clone() } else { wearer::short(&stay.wearer) }),
            Cell::plain(state(stay)),
            Cell::optional(stay.node.clone()),
            Cell::plain(text(stay.from)),
            Cell::plain(stay.to.map_or_else(|| "still worn".to_owned(), text)),
            Cell::optional(stay.sticky_until.map(text)),
        ];
        if wide {
            cells.push(Cell::plain(&stay.binding));
        }
        table.row(cells);
    }
    Ok(printer.data(&table.render(printer.width.filter(|_| !wide), !output.no_headers, 0))?)
}
