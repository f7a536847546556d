//! Copies a folder of a run back to this computer.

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
use crate::commands::run_files::FOLLOWS;
use crate::errors::CommandError;
use crate::view::{amount, runs};

const SILENCE: Duration = Duration::from_secs(30);

/// The pause before each attempt but the first. A short command can end before the results are served.
const PAUSES: [Duration; 5] = [
    Duration::from_millis(500),
    Duration::from_secs(2),
    Duration::from_secs(5),
    Duration::from_secs(15),
    Duration::from_secs(30),
];

/// Fetches the folder as it is now. One that does not exist is no error, because a command may fail before it makes it.
pub async fn fetch(job: &Job<'_>, pod: &str, folder: &Path) -> anyhow::Result<()> {
    let (mut pauses, name) = (PAUSES.into_iter(), folder.display());
    let answer = loop {
        let error = match attempt(job, pod, folder).await {
            Ok(answer) => break answer,
            Err(error) => error,
        };
        let is_served = job.look().await.map_or(true, |state| state.serves_results());
        match pauses.next().filter(|_| is_served) {
            Some(pause) => sleep(pause).await,
            None if is_served => return Err(error.context(format!("failed to copy `{name}` back"))),
            None => {
                let error =
                    CommandError::failed(format!("failed to copy `{name}` back: the pod has ended with the hat"));
                return Err(error.with_hint("files in the hat's volume outlast a run").into());
            }
        }
    };
    match answer {
        Ok(Unpacked { files, bytes, links }) if links.is_empty() => {
            job.say(&format!("copied `{name}`: {}", runs::files(files, bytes)))
        }
        Ok(Unpacked { files, bytes, links }) => {
            job.say(&format!(
                "copied `{name}`: {}; links are left out: {}",
                runs::files(files, bytes),
                runs::some(&links)
            ));
        }
        Err(why) => job.printer.note(&format!("`{name}` is not copied back: {why}")),
    }
    Ok(())
}

/// The inner error is the pod's reason for sending nothing.
async fn attempt(job: &Job<'_>, pod: &str, folder: &Path) -> anyhow::Result<Result<Unpacked, String>> {
    let (_connection, stream) = ports::connect(job, pod, RESULTS_PORT).await?;
    let received = Arc::new(AtomicU64::new(0));
    let reader = Blocking { stream, runtime: Handle::current(), received: Arc::clone(&received) };
    let folder = folder.to_owned();
    let mut unpacked = tokio::task::spawn_blocking(move || {
        let (mut reader, mut line) = (BufReader::with_capacity(1 << 16, reader), String::new());
        anyhow::ensure!(reader.by_ref().take(4096).read_line(&mut line)? > 0, "the pod does not answer");
        if line.trim_end() != FOLLOWS {
            return Ok(Err(line));
        }
        std::fs::create_dir_all(&folder).context("failed to create the folder")?;
        unpack(reader, &folder, Target::Computer).map(Ok)
    });
    loop {
        match timeout(PROGRESS, &mut unpacked).await {
            Ok(done) => return done?,
            Err(_) => job.say(&format!("received {}", amount::of_files(received.load(Ordering::Relaxed)))),
        }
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
