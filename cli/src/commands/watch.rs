//! The option `--watch`: prints all objects, then a line for each change.

use std::collections::BTreeMap;

use hatrack_service::untrusted::{clean, clean_json};
use k8s_openapi::jiff::Unit;
use serde_json::json;

use super::list::full_name;
use crate::args::Format;
use crate::clock;
use crate::cluster::kind::Kind;
use crate::cluster::watch::{Change, Watch};
use crate::errors;
use crate::exit::Exit;
use crate::output::style::{self, paint};
use crate::output::{Printer, yaml};

/// How a command shows the objects that it watches.
pub trait WatchView<K> {
    /// Whether the user has selected this object.
    fn selects(&self, object: &K) -> bool;
    /// Prints the objects that exist at first.
    fn print_all(&self, objects: &mut [K], printer: &Printer) -> anyhow::Result<()>;
    fn describe_new(&self, object: &K) -> String;
    /// Describes a change. Empty if the change is not worth a line.
    fn describe_change(&self, old: &K, new: &K) -> String;
}

/// Prints objects and their changes until the process is stopped.
pub async fn run<K: Kind>(
    mut watch: Watch<K>,
    view: &impl WatchView<K>,
    format: Format,
    printer: &Printer,
) -> anyhow::Result<Exit> {
    let mut watcher = Watcher { view, format, printer, known: BTreeMap::new(), started: false };
    let mut last_error = None;
    let mut named = BTreeMap::new();
    loop {
        let change = watch.next().await?;
        let unreadable = watch.unreadable();
        unreadable.iter().filter(|(key, _)| !named.contains_key(*key)).for_each(|(_, why)| printer.note(why));
        named = unreadable;
        match change {
            Change::All(objects) => {
                if last_error.take().is_some() {
                    printer.ok("the connection to the cluster is back");
                }
                watcher.all(objects)?;
            }
            Change::Applied(object) => watcher.applied(&object)?,
            Change::Deleted(key) if named.contains_key(&key) => {}
            Change::Deleted(key) => watcher.deleted(&key)?,
            // The same error is reported once, not at every attempt.
            Change::Error(error) => {
                let message = format!("{error:#}");
                if last_error.replace(message.clone()) != Some(message) {
                    errors::report(&error, printer);
                }
            }
        }
    }
}

struct Watcher<'a, K, V> {
    view: &'a V,
    format: Format,
    printer: &'a Printer,
    known: BTreeMap<String, K>,
    started: bool,
}

impl<K: Kind, V: WatchView<K>> Watcher<'_, K, V> {
    /// Prints the first list as a table. Later lists come after an interruption, and only differences are printed.
    fn all(&mut self, mut objects: Vec<K>) -> anyhow::Result<()> {
        objects.retain(|object| self.view.selects(object));
        if !std::mem::replace(&mut self.started, true) && self.is_for_people() {
            self.view.print_all(&mut objects, self.printer)?;
            self.known = objects.into_iter().map(|object| (object.key(), object)).collect();
            return Ok(());
        }
        let present: Vec<_> = objects.iter().map(Kind::key).collect();
        let deleted: Vec<_> = self.known.keys().filter(|key| !present.contains(key)).cloned().collect();
        deleted.iter().try_for_each(|key| self.deleted(key))?;
        objects.iter().try_for_each(|object| self.applied(object))
    }

    fn applied(&mut self, object: &K) -> anyhow::Result<()> {
        if !self.view.selects(object) {
            return self.deleted(&object.key());
        }
        let old = self.known.insert(object.key(), object.clone());
        if old.as_ref() == Some(object) {
            return Ok(());
        }
        if !self.is_for_people() {
            return self.event("Applied", object);
        }
        match old.map(|old| self.view.describe_change(&old, object)) {
            Some(change) if change.is_empty() => Ok(()),
            Some(change) => self.line(&object.key(), &change),
            None => self.line(&object.key(), &self.view.describe_new(object)),
        }
    }

    fn deleted(&mut self, key: &str) -> anyhow::Result<()> {
        match self.known.remove(key) {
            None => Ok(()),
            Some(_) if self.is_for_people() => self.line(key, "deleted"),
            Some(object) => self.event("Deleted", &object),
        }
    }

    fn is_for_people(&self) -> bool {
        matches!(self.format, Format::Table | Format::Wide)
    }

    fn line(&self, key: &str, text: &str) -> anyhow::Result<()> {
        let now = clock::now().round(Unit::Second)?;
        let (now, key) = (paint(style::DIM, &now.to_string()), paint(style::HEADING, key));
        Ok(self.printer.data(&format!("{now}  {key}  {}\n", clean(text)))?)
    }

    fn event(&self, kind: &str, object: &K) -> anyhow::Result<()> {
        let text = match self.format {
            Format::Json => clean_json(&format!("{}\n", json!({"type": kind, "object": object}))),
            Format::Yaml => format!("---\n{}", yaml(&json!({"type": kind, "object": object}))?),
            _ if kind == "Deleted" => format!("{} deleted\n", full_name(object)),
            _ => format!("{}\n", full_name(object)),
        };
        Ok(self.printer.data(&text)?)
    }
}
