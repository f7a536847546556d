//! Copies the results of a run whose node has no store. A container of its pod serves them, until the hat ends.

use std::fs;
use std::io::{self, BufRead, BufReader, Read};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::Context;
use hatrack_api::run::RESULTS_PORT;
use hatrack_store::download::{Destination, Summary};
use hatrack_store::path::WorkPath;
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::runtime::Handle;
use tokio::time::{sleep, timeout};

use super::job::Job;
use super::ports;
use super::results::Results;
use crate::archive::{Target, Unpacked, select, unpack};
use crate::commands::run_files::{ABSENT, FILE, FOLDER};
use crate::errors::{self, CommandError};
use crate::runs::copy::PROGRESS;
use crate::view::amount;

const SILENCE: Duration = Duration::from_secs(30);

/// Limits of the pause between two attempts. A short command can end before its results are served.
const PAUSE: (Duration, Duration) = (Duration::from_millis(250), Duration::from_secs(16));

/// Fetches the results as they are now.
///
/// The pod has the only copy, so this tries for as long as the pod is there. The controller limits that to an hour after the command.
pub async fn fetch(job: &Job<'_>, pod: &str, results: &Results, run: &str) -> anyhow::Result<()> {
    let path = WorkPath::around(&results.paths).unwrap_or_default();
    let mut pause = PAUSE.0;

    let (staged, unpacked) = loop {
        let attempt = async {
            let staged = fs::create_dir_all(&results.to)
                .and_then(|()| tempfile::TempDir::with_prefix_in(".hatrack-", &results.to))?;
            let unpacked = attempt(job, pod, &staged.path().join(path.as_path())).await?;
            anyhow::Ok((staged, unpacked))
        };
        let error = match attempt.await {
            Ok(arrived) => break arrived,
            Err(error) => error.context(format!("failed to copy `{path}` back")),
        };

        if job.look().await.is_ok_and(|state| !state.serves_results()) {
            let message = format!("the pod has ended with the hat: what was not copied of `{path}` before is lost");
            return Err(CommandError::failed(message)
                .with_hint("ask an administrator why its node has no store")
                .into());
        }
        if pause == PAUSE.0 * 8 {
            errors::report(&error, job.printer);
            job.printer
                .note("trying again for up to an hour, so that you can mend the cause; Ctrl-C gives the results up");
        }
        sleep(pause).await;
        pause = (pause * 2).min(PAUSE.1);
    };

    let links = unpacked.map(|unpacked| unpacked.links).unwrap_or_default();
    let links: Vec<WorkPath> = links.iter().filter_map(|link| WorkPath::new(path.as_path().join(link)).ok()).collect();
    let placed: Vec<anyhow::Result<()>> = results
        .paths
        .iter()
        .map(|path| {
            let mut summary = place(staged.path(), path, &results.destination(run))?;
            summary.links = links.iter().filter(|link| link.is_in(path)).cloned().collect();
            results.report(job, run, path, &summary)
        })
        .collect();

    // They are the only copy.
    let is_left = results.paths.iter().any(|path| !files_in(staged.path(), path).unwrap_or_default().is_empty());
    if is_left {
        job.printer.note(&format!("the rest of the results is in {}", staged.keep().display()));
    }
    placed.into_iter().collect()
}

fn files_in(staged: &Path, path: &WorkPath) -> anyhow::Result<Vec<WorkPath>> {
    let paths = select::all(staged)?.into_iter().filter(|inner| staged.join(inner).is_file());

    Ok(paths.filter_map(|inner| WorkPath::new(inner).ok()).filter(|inner| inner.is_in(path)).collect())
}

/// Moves the files below a path from the folder in which they have arrived to their places.
fn place(staged: &Path, path: &WorkPath, destination: &Destination) -> anyhow::Result<Summary> {
    let mut summary = Summary::default();

    for inner in files_in(staged, path)? {
        let arrived = staged.join(inner.as_path());
        let bytes = arrived.metadata()?.len();
        let placed = destination.take(&arrived, &inner, path).with_context(|| format!("failed to write `{inner}`"))?;
        summary.note(inner, bytes, placed);
    }
    Ok(summary)
}

async fn attempt(job: &Job<'_>, pod: &str, path: &Path) -> anyhow::Result<Option<Unpacked>> {
    let (_connection, stream) = ports::connect(job, pod, RESULTS_PORT).await?;
    let received = Arc::new(AtomicU64::new(0));
    let reader = Blocking { stream, runtime: Handle::current(), received: Arc::clone(&received) };
    let path = path.to_owned();
    let mut unpacked = tokio::task::spawn_blocking(move || receive(BufReader::with_capacity(1 << 16, reader), &path));
    loop {
        match timeout(PROGRESS, &mut unpacked).await {
            Ok(done) => return done?,
            Err(_) => job.say(&format!("received {}", amount::of_files(received.load(Ordering::Relaxed)))),
        }
    }
}

fn receive(mut answer: impl BufRead, path: &Path) -> anyhow::Result<Option<Unpacked>> {
    let mut line = String::new();
    anyhow::ensure!(answer.by_ref().take(4096).read_line(&mut line)? > 0, "the pod does not answer");
    match line.trim_end() {
        ABSENT => Ok(None),
        FOLDER => {
            fs::create_dir_all(path).context("failed to create the folder")?;
            unpack(answer, path, Target::Computer).map(Some)
        }
        // The archive could have other files too.
        FILE => {
            let parent = Path::new(".").join(path.parent().unwrap_or(path));
            let folder = fs::create_dir_all(&parent).and_then(|()| tempfile::tempdir_in(&parent))?;
            let unpacked = unpack(answer, folder.path(), Target::Computer)?;
            if unpacked.files > 0 {
                fs::rename(folder.path().join(path.file_name().unwrap_or_default()), path)?;
            }
            Ok(Some(unpacked))
        }
        error => anyhow::bail!("{error}"),
    }
}

/// A stream for a thread that may block.
struct Blocking<S> {
    stream: S,
    runtime: Handle,
    received: Arc<AtomicU64>,
}

impl<S: AsyncRead + Unpin> Read for Blocking<S> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.runtime.block_on(async { timeout(SILENCE, self.stream.read(buffer)).await })??;
        self.received.fetch_add(length as u64, Ordering::Relaxed);
        Ok(length)
    }
}
