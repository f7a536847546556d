//! Formats requests, journals and the status of a machine that takes orders. An asker's own words are always in quotes.

use hatrack_ops::line::{Decision, Entry, Event, Outcome};
use hatrack_ops::protocol::{HeldRequest, Progress, Status};
use hatrack_ops::validated::{Action, Id, Message, list};
use hatrack_service::untrusted::{clean, quote};

use super::age;
use super::table::{Cell, Column, Table};
use crate::clock;
use crate::output::{lines, style};

/// As much of an id as a person needs.
pub fn short(id: &Id) -> String {
    format!("{:.8}", id.as_str())
}

fn text(message: Option<&Message>) -> &str {
    message.map_or("", Message::as_str)
}

/// One line. `scope` is for the command that signs, and `on` has the options that name the machine.
pub fn progress(id: &Id, progress: &Progress, action: Option<&Action>, on: &str) -> String {
    clean(&match progress {
        Progress::Held(held) => {
            let action = action.map(|action| format!(" {action}")).unwrap_or_default();
            format!(
                "Held for a person ({}), who signs it by: hatrack op sign {}{action}{on}",
                text(held.note.as_ref()),
                short(id)
            )
        }
        Progress::Running => format!("Started as {}; its outcome will be in: hatrack op log{on}", short(id)),
        Progress::Ended { end, seconds, signer, rule } => {
            let by = rule.as_ref().map_or_else(|| format!("ordered by {signer}"), |rule| format!("by the rule {rule}"));
            let message = end.message.as_ref().map(|message| format!(": {message}")).unwrap_or_default();
            format!("{} after {seconds} s, {by}{message}", end.outcome)
        }
        Progress::Dismissed => "Refused by a person".to_owned(),
        Progress::Expired => "Expired, because nobody signed it within a day".to_owned(),
        Progress::Unknown => "Unknown to the machine, whose journal has been replaced".to_owned(),
    })
}

fn activity(status: &Status) -> String {
    match &status.running {
        _ if status.stopped => "stopped, until `hatrack op resume`".to_owned(),
        Some(scope) => format!("running {scope}"),
        None if status.persons_only => "idle; after two failures it takes only orders of persons".to_owned(),
        None => "idle".to_owned(),
    }
}

pub fn status(status: &Status, headers: bool) -> String {
    let mut operations = Table::new(["OPERATION", "ARGUMENTS", "LIMIT"].map(Column::text));
    for (name, operation) in &status.operations {
        let limit = format!("{} in {}", operation.limit.count, operation.limit.per);
        operations.row([name.to_string(), list(&operation.arguments), limit].map(Cell::plain));
    }
    let mut signers = Table::new(["SIGNER", "KIND", "SCOPES"].map(Column::text));
    for (name, signer) in &status.signers {
        signers.row(
            [name.as_str(), if signer.keeper { "keeper" } else { "person" }, &list(&signer.scopes)].map(Cell::plain),
        );
    }
    let head =
        lines([
            format!("{} in {}: {}", status.machine, status.workspace, activity(status)),
            format!("  state  {}", clean(&status.state_version)),
            format!("  held   {}", status.held.len()),
        ]) + &lines(status.heard_at.map(|at| format!("  heard  {}, by radio", age::ago(at, clock::now().max(at)))));
    let or = |table: Table, is_empty: bool, text: &str| {
        if is_empty { lines([text]) } else { table.render(None, headers, 0) }
    };
    let operations =
        or(operations, status.operations.is_empty(), "No operation is enabled: see hatrack.ops.operations");
    [head, operations, or(signers, status.signers.is_empty(), "Only root orders: see hatrack.ops.signers")].join("\n")
}

pub fn held(requests: &[HeldRequest]) -> Table {
    let mut table = Table::new([
        Column::text("ID"),
        Column::text("SCOPE"),
        Column::text("ASKER"),
        Column::text("AGE").spare(1),
        Column::text("HELD-BECAUSE").cut_to(16),
        Column::text("ASKER-SAYS").cut_to(16).free(),
    ]);
    let now = clock::now();
    for HeldRequest { id, scope, asker, why, note, since, .. } in requests {
        let age = age::between(now.min(*since), now);
        table
            .row([short(id).as_str(), scope.as_str(), asker, &age, text(note.as_ref()), why.as_str()].map(Cell::plain));
    }
    table.quoted()
}

/// What a person is shown before signing: the machine's facts beside the asker's words.
pub fn to_sign(status: &Status, held: &HeldRequest, since: &[Entry], width: Option<usize>) -> String {
    let facts = [
        format!("{} on {} in {}", held.scope, status.machine, status.workspace),
        format!("  asked by      {}, {}", clean(&held.asker), age::ago(held.since, clock::now())),
        format!("  who says      {}", quote(held.why.as_str(), usize::MAX)),
        format!("  held because  {}", clean(text(held.note.as_ref()))),
        format!("  machine       {}", activity(status)),
    ];
    if since.is_empty() {
        lines(facts) + "Its journal has nothing newer."
    } else {
        lines(facts) + "Since then:\n" + &log(since).render(width, true, 2)
    }
}

pub fn log(entries: &[Entry]) -> Table {
    let mut table = Table::new([
        Column::text("TIME"),
        Column::text("EVENT"),
        Column::text("ID").spare(1),
        Column::text("SCOPE"),
        Column::text("ASKER").spare(2),
        Column::text("SIGNER").spare(3),
        Column::text("DETAIL").cut_to(20),
    ]);
    let decided = |decision: &Decision, detail: &str| {
        let rule = decision.rule.as_ref().map(|rule| format!(" ({rule})")).unwrap_or_default();
        let signer = format!("{}{rule}", decision.signer());
        vec![
            short(&decision.id),
            decision.scope.to_string(),
            decision.requester().to_owned(),
            signer,
            detail.to_owned(),
        ]
    };
    for Entry { line, .. } in entries {
        let mut event = Cell::plain(<&str>::from(&line.event));
        let mut rest = match &line.event {
            Event::Started { order, .. } => decided(order, &quote(order.why.as_str(), usize::MAX)),
            Event::Held(decision) | Event::Dismissed(decision) => decided(decision, text(decision.note.as_ref())),
            Event::Refused { order, refusal } => decided(order, &refusal.message),
            Event::Expired { id, scope } => vec![short(id), scope.to_string()],
            Event::Ended { id, scope, end } => {
                event = Cell::new(
                    end.outcome.to_string(),
                    if end.outcome == Outcome::Done { style::SUCCESS } else { style::WARNING },
                );
                vec![short(id), scope.to_string(), String::new(), String::new(), text(end.message.as_ref()).to_owned()]
            }
            Event::Up { .. } | Event::Stopped | Event::Resumed | Event::Other => Vec::new(),
        };
        rest.resize(5, String::new());
        let cells =
            [Cell::plain(format!("{:.0}", line.time)), event].into_iter().chain(rest.into_iter().map(Cell::plain));
        table.row(cells.collect::<Vec<_>>());
    }
    table
}
