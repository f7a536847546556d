//! Copies kept files to this computer, and says what has become of them.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use hatrack_store::client;
use hatrack_store::download::{Destination, Download, Summary};
use hatrack_store::path::WorkPath;
use hatrack_store::wire::Listing;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep, timeout};

use super::Kept;
use crate::errors;
use crate::output::{Printer, style};
use crate::view::{amount, runs};

/// Time between two lines about a long transfer.
pub const PROGRESS: Duration = Duration::from_secs(3);

/// Limits of the pause between two attempts.
const PAUSE: (Duration, Duration) = (Duration::from_millis(250), Duration::from_secs(8));

pub struct Copier<'a> {
    pub kept: &'a Kept,
    pub listing: Listing,
    pub destination: Destination,
    /// How long it tries while nothing arrives.
    pub patience: Duration,
    /// The word before its lines.
    pub label: &'static str,
    pub printer: &'a Printer,
}

impl Copier<'_> {
    pub async fn copy(&self, path: &WorkPath) -> Result<Summary, client::Error> {
        let received = Arc::new(AtomicU64::new(0));
        let mut summary = Summary::default();
        let mut pause = PAUSE.0;
        let mut advanced_at = Instant::now();

        loop {
            let before = received.load(Ordering::Relaxed);
            let copied;
            (copied, summary) = self.attempt(path, summary, &received).await?;
            let Err(error) = copied else { return Ok(summary) };

            if received.load(Ordering::Relaxed) > before {
                advanced_at = Instant::now();
                pause = PAUSE.0;
            }
            if !error.is_transient() || advanced_at.elapsed() > self.patience {
                return Err(error);
            }
            if pause == PAUSE.0 * 8 {
                errors::report(&error.into(), self.printer);
                self.printer.note(&format!(
                    "trying again for up to {} s; the files stay on {}",
                    self.patience.as_secs(),
                    self.kept.node
                ));
            }
            sleep(pause).await;
            pause = (pause * 2).min(PAUSE.1);
        }
    }

    async fn attempt(
        &self,
        path: &WorkPath,
        mut summary: Summary,
        received: &Arc<AtomicU64>,
    ) -> Result<(Result<(), client::Error>, Summary), client::Error> {
        let download = Download {
            client: self.kept.client.clone(),
            route: self.kept.route.clone(),
            path: path.clone(),
            listing: self.listing,
            destination: self.destination.clone(),
            received: Arc::clone(received),
        };
        let mut copying = spawn_blocking(move || (download.run(&mut summary), summary));

        loop {
            if let Ok(done) = timeout(PROGRESS, &mut copying).await {
                return done.map_err(|error| client::Error::Failed(error.into()));
            }
            let bytes = amount::of_files(received.load(Ordering::Relaxed));
            self.printer.labelled(style::HINT, self.label, &format!("received {bytes}"));
        }
    }
}

/// "copied `results`: 3 files, 88 MiB", and what else has happened. `aside` is the folder of the files that were replaced.
pub fn sentence(path: &WorkPath, summary: &Summary, aside: Option<&Path>) -> String {
    let named = |words: &str, paths: &mut dyn Iterator<Item = &WorkPath>| {
        let names: Vec<String> = paths.map(ToString::to_string).collect();
        (!names.is_empty()).then(|| format!("; {words}: {}", runs::some(&names)))
    };
    let replaced = format!("replaced, and kept in {}", aside.unwrap_or(Path::new("")).display());

    let notes = [
        named(&replaced, &mut summary.kept.iter()),
        named("not copied, because your files differ", &mut summary.differing.iter()),
        named("not copied, because the command keeps writing them", &mut summary.changing.iter()),
        named("links that lead to no file in /work are left out", &mut summary.links.iter()),
    ];
    let notes: String = notes.into_iter().flatten().collect();
    format!("copied `{path}`: {}{notes}", runs::files(summary.files, summary.bytes))
}
