//! `hatrack diff`.

use std::collections::BTreeSet;

use anyhow::{Context, anyhow};
use hatrack_api::Hat;
use hatrack_compare::{Comparison, Export, Relation, compare};
use hatrack_service::error::refusal;
use serde_json::json;

use super::list;
use crate::args::{Diff, Format, OutputOptions};
use crate::cluster::Cluster;
use crate::cluster::kind::Kind;
use crate::errors;
use crate::exit::Exit;
use crate::export;
use crate::output::{Printer, lines, structured, style, yaml};
use crate::view::table::{Cell, Column, Table};

const SCHEMA: &str = "hatrack.diff/v1";

pub async fn run(options: &Diff, printer: &Printer) -> anyhow::Result<Exit> {
    // Other commands exit with 1 if an object does not exist. Here that means "not the same".
    Ok(diff(options, printer).await.unwrap_or_else(|error| {
        errors::report(&error, printer);
        Exit::Error
    }))
}

async fn diff(options: &Diff, printer: &Printer) -> anyhow::Result<Exit> {
    let theirs = options.file.as_deref().map(Export::read).transpose()?;
    if let Some(theirs) = theirs.as_ref().filter(|_| options.manifests) {
        let names: Vec<_> = options.hats.iter().map(|(name, other)| (other.as_ref().unwrap_or(name), name)).collect();
        let manifests = names.iter().map(|(name, new_name)| manifest(theirs, name, new_name, &names));
        printer.data(&manifests.collect::<anyhow::Result<Vec<_>>>()?.join("---\n"))?;
        return Ok(Exit::Success);
    }
    let cluster = Cluster::open(&options.cluster).await?;
    let ours = export::of_cluster(&cluster).await?;
    let (all, title) = match &theirs {
        Some(theirs) => (compare((&ours, "here"), (theirs, "in the file"), &pairs(options, &ours, theirs)?), "THEIRS"),
        None => (compare((&export::of_first_hats()?, "built in"), (&ours, "here"), &[]), "HERE"),
    };
    let is_named = |found: &Comparison| {
        options.hats.iter().any(|(name, _)| found.hat == *name || found.other_name.as_ref() == Some(name))
    };
    // A hat that cannot be read may conflict with a named one, or be its counterpart.
    let is_shown =
        |found: &Comparison| options.hats.is_empty() || is_named(found) || found.relation == Relation::Unknown;
    let shown: Vec<_> = all.into_iter().filter(is_shown).collect();
    match printer.data(&text(&shown, title, &options.output)?) {
        Err(error) if !error.is_closed_pipe() => return Err(error.into()),
        _ => list::report_ignored::<Hat>(&cluster, printer)?,
    }
    if shown.iter().any(|found| found.relation == Relation::Unknown) {
        let hint = "correct them; an unknown field may need a later version of hatrack";
        return Err(refusal("some hats cannot be compared", hint));
    }
    Ok(if shown.iter().all(|found| found.relation == Relation::Same) { Exit::Success } else { Exit::No })
}

/// The pairs that the user has given. All named hats must exist.
fn pairs<'a>(options: &'a Diff, ours: &Export, theirs: &Export) -> anyhow::Result<Vec<(&'a str, &'a str)>> {
    let (mut pairs, mut left, mut right) = (Vec::new(), BTreeSet::new(), BTreeSet::new());
    for (name, other) in &options.hats {
        match other {
            None if ours.hats.contains_key(name) || theirs.hats.contains_key(name) => {}
            None => return Err(absent(name, "this cluster or the file")),
            Some(_) if !ours.hats.contains_key(name) => return Err(absent(name, "this cluster")),
            Some(other) if !theirs.hats.contains_key(other) => return Err(absent(other, "the file")),
            Some(other) if left.insert(name) && right.insert(other) => pairs.push((name.as_str(), other.as_str())),
            Some(other) => {
                return Err(refusal(format!("a hat of `{name}={other}` is in two pairs"), "compare one at a time"));
            }
        }
    }
    Ok(pairs)
}

fn absent(name: &str, place: &str) -> anyhow::Error {
    refusal(
        format!("there is no hat `{name}` in {place}"),
        "run `hatrack diff FILE` to list the hats of both; `named` gives the name in the file",
    )
}

/// `names` has the old and the new name of each hat that is printed.
fn manifest(export: &Export, name: &str, new_name: &str, names: &[(&String, &String)]) -> anyhow::Result<String> {
    let found = export.hats.get(name).ok_or_else(|| absent(name, "the file"))?;
    let invalid = || format!("the hat `{name}` of the file is invalid");
    let mut hat = Hat::new(new_name, found.spec.clone().map_err(|why| anyhow!(why)).with_context(invalid)?);
    let renamed = |link: &String| names.iter().find(|(old, _)| *old == link).map_or(link, |(_, new)| new).clone();
    hat.spec.supervises = hat.spec.supervises.iter().map(renamed).collect();
    // The hats that name it stay behind.
    hat.spec.throttles.get_or_insert_default().conflicts_with = found.conflicts.iter().map(renamed).collect();
    let (schema, value) = (Hat::schema()?, json!(hat));
    match schema.check(&value).into_iter().chain(schema.check_rules(&value, None)).next() {
        Some(violation) => Err(anyhow!("{violation}").context(invalid())),
        None => Ok(yaml(&hat)?),
    }
}

fn text(all: &[Comparison], title: &'static str, output: &OutputOptions) -> anyhow::Result<String> {
    if let Some(data) = structured(output.output, &json!({"schema": SCHEMA, "hats": all}))? {
        return Ok(data);
    }
    if output.output == Format::Name {
        return Ok(lines(all.iter().filter(|found| found.relation != Relation::Same).map(|found| &found.hat)));
    }
    let mut table = Table::new(["HAT", title, "DIFFERENCE"].map(Column::text));
    for found in all {
        let style = match found.relation {
            Relation::Same => style::SUCCESS,
            Relation::Unknown => style::ERROR,
            _ => style::WARNING,
        };
        let name = found.other_name.iter().map(|name| format!("named {name}"));
        let mut differences = name.chain(found.differences.iter().cloned());
        let relation = Cell::new(<&str>::from(found.relation), style);
        table.row([Cell::plain(&found.hat), relation, Cell::optional(differences.next())]);
        for difference in differences {
            table.row([Cell::plain(""), Cell::plain(""), Cell::plain(difference)]);
        }
    }
    // In full width, because a cut line could hide a permission.
    Ok(table.render(None, !output.no_headers, 0))
}
