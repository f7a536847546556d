//! `hatrack fetch`: copies the kept files of runs.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::Context;
use hatrack_api::run::Kind;
use hatrack_store::download::{Destination, Existing};
use hatrack_store::path::WorkPath;
use hatrack_store::record::Record;
use hatrack_store::wire::Listing;

use super::run::kubernetes;
use crate::args::Fetch;
use crate::cluster::Cluster;
use crate::errors::{self, CommandError};
use crate::exit::Exit;
use crate::output::{Printer, style};
use crate::runs::copy::{self, Copier};
use crate::runs::{self, Stores};
use crate::{clock, view};

/// How long to try for a store that does not answer.
const PATIENCE: Duration = Duration::from_secs(30);

/// A run that fails stops no other.
pub async fn run(options: &Fetch, printer: &Printer) -> anyhow::Result<Exit> {
    let cluster = Cluster::open(&options.cluster).await?;
    let stores = Stores::new(kubernetes(&cluster, Kind::Command)?);
    let found = runs::existing(&cluster, options.run.namespace.as_deref(), &options.run.name).await?;
    let is_array = runs::is_array_of(&found[0], &options.run.name);

    let mut fetcher = Fetcher {
        options,
        stores,
        is_array,
        printer,
        exit: Exit::Success,
        differs: false,
        silent: vec![],
        absences: BTreeMap::new(),
    };
    let (started, waiting): (Vec<_>, Vec<_>) = found.iter().partition(|record| record.is_kept || !is_array);
    for record in started {
        if let Err(error) = fetcher.fetch(record).await {
            fetcher.fail(&error);
        }
    }

    fetcher.report_absences(found.len());

    if !waiting.is_empty() {
        let names: Vec<String> = waiting.iter().map(|record| record.name.clone()).collect();
        printer.no(&format!("these have not started, so they have no files: {}", view::runs::some(&names)));
        fetcher.lower(Exit::No);
    }
    if let Some(gap) = view::records::gap(&found, clock::now()).filter(|_| is_array) {
        printer.note(&gap);
    }
    if fetcher.differs {
        printer.hint("`--force` replaces your files, and `--to DIR` copies into another folder");
    }
    if found.iter().any(|record| record.is_kept && !record.state.is_ended()) {
        printer.note("the command has not ended, so its files may still change");
    }
    Ok(fetcher.exit)
}

struct Fetcher<'a> {
    options: &'a Fetch,
    stores: Stores<'a>,
    is_array: bool,
    printer: &'a Printer,
    exit: Exit,
    /// Whether a local file was in the way.
    differs: bool,
    /// The nodes whose stores are not asked again.
    silent: Vec<String>,
    /// How many ranks of a multi-node job lack each path. Often only the first saves a result.
    absences: BTreeMap<String, usize>,
}

impl Fetcher<'_> {
    fn lower(&mut self, exit: Exit) {
        if self.exit != Exit::Error {
            self.exit = exit;
        }
    }

    fn fail(&mut self, error: &anyhow::Error) {
        let exit = errors::report(error, self.printer);
        self.lower(exit);
    }

    fn report_absences(&mut self, ranks: usize) {
        let name = &self.options.run.name;

        for (path, _) in std::mem::take(&mut self.absences).into_iter().filter(|(_, count)| *count == ranks) {
            let hint = format!("`hatrack fetch {name}` copies all that there is");
            self.fail(&CommandError::refused(format!("no rank of {name} has `{path}`"), hint).into());
        }
    }

    fn folder_of(&self, record: &Record) -> anyhow::Result<PathBuf> {
        let Fetch { to, paths, .. } = self.options;
        let own = WorkPath::new(&record.name).context("the record has no valid name")?;
        let has_own = self.is_array || (to.is_none() && paths.is_empty());

        let to = to.clone().unwrap_or_else(|| ".".into());
        Ok(if has_own { to.join(own.as_path()) } else { to })
    }

    async fn fetch(&mut self, record: &Record) -> anyhow::Result<()> {
        let name = &record.name;
        let kept = self.stores.holder(record).await?;
        anyhow::ensure!(!self.silent.contains(&kept.node), "{name} is on {} too", kept.node);

        let folder = self.folder_of(record)?;
        let existing = if self.options.force { Existing::Replaced } else { Existing::Stays };
        let copier = Copier {
            kept: &kept,
            listing: Listing::Resolved,
            destination: Destination::computer(folder.clone(), existing),
            patience: PATIENCE,
            label: "fetch:",
            printer: self.printer,
        };

        let all = [record.grant.readable.clone().unwrap_or_default()];
        for path in if self.options.paths.is_empty() { &all[..] } else { &self.options.paths } {
            match copier.copy(path).await {
                Ok(summary) => {
                    let sentence = copy::sentence(path, &summary, None);
                    self.printer.labelled(style::HINT, "fetch:", &format!("{}: {sentence}", folder.display()));
                    self.differs |= !summary.differing.is_empty();
                    if summary.differing.len() + summary.changing.len() > 0 {
                        self.lower(Exit::No);
                    }
                }
                Err(error) if error.is_absent() && self.is_array && record.rank.is_some() => {
                    *self.absences.entry(path.to_string()).or_default() += 1;
                }
                Err(error) if error.is_absent() => {
                    let hint = format!("`hatrack fetch {name}` copies all that there is");
                    self.fail(&CommandError::refused(format!("{name}: {error}"), hint).into());
                }
                Err(error) if error.is_transient() => {
                    self.silent.push(kept.node.clone());
                    let hint = format!("the same command goes on where it was, when {} answers", kept.node);
                    return Err(CommandError::failed(format!("failed to copy `{path}` of {name}"))
                        .caused_by(error)
                        .with_hint(hint)
                        .into());
                }
                Err(error) => {
                    self.fail(&anyhow::Error::new(error).context(format!("failed to copy `{path}` of {name}")));
                }
            }
        }
        Ok(())
    }
}
