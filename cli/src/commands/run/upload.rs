//! Packs the files of this folder before the request, so that it has their digest, and sends them when the pod is there.

use std::cell::Cell;
use std::fs::File;
use std::io::{BufWriter, Read, Seek, Write};
use std::path::Path;
use std::time::Duration;

use anyhow::Context;
use hatrack_api::run::{Files, MAX_FILES, container};
use tokio::time::sleep;

use super::job::{Job, State};
use crate::archive::select::{self, Selection};
use crate::archive::{Digested, pack};
use crate::args::Run;
use crate::errors::{self, CommandError};
use crate::output::{Printer, style};
use crate::view::{amount, runs};

const CHUNK: u64 = 64 << 10;

/// Time between two lines about a long transfer.
pub const PROGRESS: Duration = Duration::from_secs(3);

pub struct Upload {
    pub files: Files,
    /// It has no name, so it goes with this process.
    archive: File,
}

/// Refuses `/` and the home folder.
pub fn must_be_project(root: &Path, command: &str, hint: &str) -> Result<(), CommandError> {
    let home = std::env::home_dir().and_then(|home| home.canonicalize().ok());
    if root == Path::new("/") || home.is_some_and(|home| home == root) {
        let message = format!("`hatrack {command}` would send all of {}, with any keys in it", root.display());
        return Err(CommandError::refused(message, hint));
    }
    Ok(())
}

impl Upload {
    pub fn pack(options: &Run, printer: &Printer) -> anyhow::Result<Self> {
        let root = std::env::current_dir().context("failed to find the current folder")?;
        must_be_project(&root, "run", "go to the folder of your project, or use `--no-files`")?;
        let selection =
            select::of_project(&root, &options.include, options.output.as_deref(), MAX_FILES.unsigned_abs())?;
        let upload = Self::write(&selection, |writer| pack(&root, &selection.paths, writer))?;
        let bytes = upload.files.bytes.unsigned_abs();
        let left_out =
            match if options.only_prints { selection.left_out.join(", ") } else { runs::some(&selection.left_out) } {
                names if names.is_empty() => names,
                names => format!("; left out, unless you `--include` them: {names}"),
            };
        printer.labelled(style::HINT, "run:", &format!("{}{left_out}", runs::files(selection.files, bytes)));
        Ok(upload)
    }

    /// `pack` writes the archive of the selection.
    pub fn write(
        selection: &Selection,
        pack: impl FnOnce(&mut dyn Write) -> anyhow::Result<()>,
    ) -> anyhow::Result<Self> {
        let mut archive = tempfile::tempfile().context("failed to create the archive in TMPDIR")?;
        pack(&mut BufWriter::with_capacity(1 << 16, &archive))?;
        let bytes = archive.stream_position()?;
        if bytes > MAX_FILES.unsigned_abs() {
            return Err(selection.too_large(MAX_FILES.unsigned_abs()).into());
        }
        archive.rewind()?;
        Ok(Self { files: Files { sha256: Digested::new(&archive).finish()?, bytes: bytes.try_into()? }, archive })
    }

    /// Ends when the pod has the files, or the run has ended. The controller limits the time.
    pub async fn send(&self, job: &Job<'_>) -> anyhow::Result<State> {
        let is_done = |state: &State| state.cause.is_some() || state.end_of(container::FILES).is_some();
        let state = job.until(|state| is_done(state) || state.has_started(container::FILES)).await?;
        if is_done(&state) {
            return Ok(state);
        }
        let (pod, sent) = (state.pod_name(), Cell::new(0));
        let progress = async {
            loop {
                sleep(PROGRESS).await;
                let total = self.files.bytes.unsigned_abs();
                if (1..total).contains(&sent.get()) {
                    job.say(&format!("sent {} of {}", amount::of_files(sent.get()), amount::of_files(total)));
                }
            }
        };
        tokio::select! {
            done = job.until(is_done) => Ok(done?),
            failed = self.transfer(job, &pod, &sent) => Err(failed),
            never = progress => never,
        }
    }

    /// Ends only with an error that the pod would not tell.
    async fn transfer(&self, job: &Job<'_>, pod: &str, sent: &Cell<u64>) -> anyhow::Error {
        let mut is_reported = false;
        if let Err(error) = (&self.archive).rewind() {
            return error.into();
        }
        loop {
            let mut failure = None;
            let chunks = std::iter::from_fn(|| {
                let mut chunk = Vec::with_capacity(1 << 16);
                failure = (&self.archive).take(CHUNK).read_to_end(&mut chunk).err();
                sent.set(sent.get() + chunk.len() as u64);
                (failure.is_none() && !chunk.is_empty()).then_some(chunk)
            });
            match (job.kubernetes.send_files(job.kind, pod, chunks).await, failure) {
                (_, Some(error)) => return anyhow::Error::new(error).context("failed to read the archive"),
                (Ok(_), None) => return std::future::pending().await,
                (Err(error), None) if !error.is_transient() && !error.lacks_role() => return error.into(),
                (Err(_), None) if std::mem::replace(&mut is_reported, true) => {}
                (Err(error), None) => _ = errors::report(&error.into(), job.printer),
            }
            sleep(Duration::from_secs(1)).await;
        }
    }
}
