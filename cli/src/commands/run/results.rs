//! The results that `--output` names. A local file that they replace is kept.

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use hatrack_store::download::{Destination, Existing, Summary};
use hatrack_store::path::WorkPath;
use hatrack_store::wire::Listing;

use super::job::Job;
use crate::args::Run;
use crate::errors;
use crate::runs::Kept;
use crate::runs::copy::{self, Copier};
use crate::view::runs::quoted;

/// The folder, beside the results, that has a folder with the replaced files for each run.
const REPLACED: &str = ".hatrack-replaced";

/// How long to try for a store that does not answer.
const PATIENCE: Duration = Duration::from_mins(2);

pub struct Results {
    pub paths: Vec<WorkPath>,
    pub to: PathBuf,
    /// The options of `hatrack fetch` that name the folder.
    option: String,
}

impl Results {
    /// `None` without `--output`.
    pub fn of(options: &Run) -> Option<Self> {
        let mut paths = options.output.clone();
        paths.sort();
        paths.dedup_by(|inner, outer| inner.is_in(outer));

        let to = options.to.clone().unwrap_or_else(|| ".".into());
        let option = options.to.as_ref().map(|to| format!(" --to {}", quoted(&to.display().to_string())));
        (!paths.is_empty()).then(|| Self { paths, to, option: option.unwrap_or_default() })
    }

    fn aside(&self, run: &str) -> PathBuf {
        self.to.join(REPLACED).join(run)
    }

    pub fn destination(&self, run: &str) -> Destination {
        Destination::computer(self.to.clone(), Existing::Kept(self.aside(run)))
    }

    /// The command that copies them later. `run` are the arguments that name the run.
    pub fn command(&self, run: &str) -> String {
        let paths: Vec<String> = self.paths.iter().map(|path| quoted(&path.to_string())).collect();

        format!("hatrack fetch {run} {}{}", paths.join(" "), self.option)
    }

    /// Says what was copied. Fails if that is nothing, because the path is probably wrong.
    pub fn report(&self, job: &Job<'_>, run: &str, path: &WorkPath, summary: &Summary) -> anyhow::Result<()> {
        if !summary.kept.is_empty() {
            _ = fs::write(self.to.join(REPLACED).join(".gitignore"), "*\n");
        }

        anyhow::ensure!(
            summary.files + summary.links.len() > 0,
            "the command has made no `{path}` to copy back, or nothing in it"
        );
        job.say(&copy::sentence(path, summary, Some(&self.aside(run))));
        anyhow::ensure!(summary.changing.is_empty(), "the command has not stopped writing `{path}`");
        Ok(())
    }

    /// Copies what the command has written from its store. A path that fails stops no other.
    pub async fn fetch(&self, job: &Job<'_>, kept: &Kept, run: &str) -> Fetched {
        let copier = Copier {
            kept,
            listing: Listing::Changed,
            destination: self.destination(run),
            patience: PATIENCE,
            label: job.label(),
            printer: job.printer,
        };

        let mut fetched = Fetched::All;
        for path in &self.paths {
            let (error, outcome) = match copier.copy(path).await {
                Ok(summary) => match self.report(job, run, path, &summary) {
                    Ok(()) => continue,
                    Err(error) => (error, if summary.changing.is_empty() { Fetched::Absent } else { Fetched::Partly }),
                },
                Err(error) if error.is_absent() => (error.into(), Fetched::Absent),
                Err(error) => {
                    (anyhow::Error::new(error).context(format!("failed to copy `{path}` back")), Fetched::Partly)
                }
            };
            errors::report(&error, job.printer);
            fetched = fetched.max(outcome);
        }
        fetched
    }
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fetched {
    All,
    /// The command has written its results elsewhere, or none.
    Absent,
    Partly,
}
