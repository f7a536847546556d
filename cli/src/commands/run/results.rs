//! Copies a folder of a run back to this computer.

use std::fs;
use std::io::{self, BufRead, BufReader, Read};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::Context;
use hatrack_api::run::RESULTS_PORT;
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::runtime::Handle;
use tokio::time::{sleep, timeout};

use super::job::Job;
use super::ports;
use super::upload::PROGRESS;
use crate::archive::{Target, Unpacked, unpack};
use crate::commands::run_files::{ABSENT, FILE, FOLDER};
use crate::errors::{self, CommandError};
use crate::view::{amount, runs};

const SILENCE: Duration = Duration::from_secs(30);

/// Limits of the pause between two attempts. A short command can end before its results are served.
const PAUSE: (Duration, Duration) = (Duration::from_millis(250), Duration::from_secs(16));

/// Fetches a folder or file as it is now.
///
/// The pod has the only copy, so this tries for as long as the pod is there. The controller limits that to an hour after the command.
pub async fn fetch(job: &Job<'_>, pod: &str, path: &Path) -> anyhow::Result<()> {
    let (mut pause, name) = (PAUSE.0, path.display());
    let unpacked = loop {
        let error = match attempt(job, pod, path).await {
            Ok(unpacked) => break unpacked,
            Err(error) => error.context(format!("failed to copy `{name}` back")),
        };
        if job.look().await.is_ok_and(|state| !state.serves_results()) {
            let message = format!("the pod has ended with the hat: what was not copied of `{name}` before is lost");
            return Err(CommandError::failed(message).with_hint("a hat with `run.volume` keeps /data").into());
        }
        if pause == PAUSE.0 * 8 {
            errors::report(&error, job.printer);
            job.printer
                .note("trying again for up to an hour, so that you can mend the cause; Ctrl-C gives the results up");
        }
        sleep(pause).await;
        pause = (pause * 2).min(PAUSE.1);
    };
    match unpacked {
        Some(Unpacked { files, bytes, links }) => {
            let links =
                if links.is_empty() { String::new() } else { format!("; links are left out: {}", runs::some(&links)) };
            job.say(&format!("copied `{name}`: {}{links}", runs::files(files, bytes)));
        }
        None => anyhow::bail!("the command has made no `{name}` to copy back"),
    }
    Ok(())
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
