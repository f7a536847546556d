//! Packs the files of this folder before the request, so that it has their digest, and sends them when the pod is there.

use std::cell::Cell;
use std::fs::File;
use std::io::{BufWriter, Read, Seek, Write};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context;
use hatrack_api::run::{Files, container};
use hatrack_store::path::WorkPath;
use tokio::time::sleep;

use super::job::{Job, State};
use crate::archive::select::{self, Selection, Wishes};
use crate::archive::{Digested, pack_selection};
use crate::args::CommandOptions;
use crate::errors::{self, CommandError};
use crate::output::{Printer, style};
use crate::runs::copy::PROGRESS;
use crate::view::{amount, runs};

const CHUNK: u64 = 64 << 10;

pub struct Upload {
    pub files: Files,
    /// It has no name, so it goes with this process.
    archive: File,
}

/// It has a position of its own, because the thread of an upload that has failed may still be reading.
struct Reader {
    archive: File,
    offset: u64,
}

impl Read for Reader {
    fn read(&mut self, buffer: &mut [u8]) -> std::io::Result<usize> {
        self.archive.read_at(buffer, self.offset).inspect(|length| self.offset += *length as u64)
    }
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
    /// The files of the current folder, or `None` with `--no-files`. What is in `results` is expected to come from the cluster.
    pub fn pack(
        options: &CommandOptions,
        results: &[WorkPath],
        limit: u64,
        verb: &str,
        printer: &Printer,
    ) -> anyhow::Result<Option<Self>> {
        if options.no_files {
            return Ok(None);
        }

        let root = std::env::current_dir().context("failed to find the current folder")?;
        must_be_project(&root, verb, "go to the folder of your project, or use `--no-files`")?;

        let results: Vec<PathBuf> =
            results.iter().filter(|path| !path.is_root()).map(|path| path.as_path().to_owned()).collect();
        let wishes = Wishes { include: &options.include, exclude: &options.exclude, results: &results };
        let selection = select::of_project(&root, &wishes, limit)?;
        let upload = Self::write(&selection, limit, |writer| pack_selection(&root, &selection, writer))?;

        let left_out =
            match if options.only_prints { selection.left_out.join(", ") } else { runs::some(&selection.left_out) } {
                names if names.is_empty() => names,
                names => format!("; left out, unless you `--include` them: {names}"),
            };
        let files = runs::files(selection.files, upload.files.bytes.unsigned_abs());
        printer.labelled(style::HINT, &format!("{verb}:"), &format!("{files}{left_out}"));

        if !selection.dangling.is_empty() {
            let links = runs::some(&selection.dangling);
            printer.note(&format!("these links will lead nowhere, unless you `--include` what they lead to: {links}"));
        }
        Ok(Some(upload))
    }

    /// The archive from its start.
    pub fn reader(&self) -> std::io::Result<impl Read + Send + use<>> {
        Ok(Reader { archive: self.archive.try_clone()?, offset: 0 })
    }

    /// `pack` writes the archive of the selection.
    pub fn write(
        selection: &Selection,
        limit: u64,
        pack: impl FnOnce(&mut dyn Write) -> anyhow::Result<()>,
    ) -> anyhow::Result<Self> {
        let mut archive = tempfile::tempfile().context("failed to create the archive in TMPDIR")?;
        pack(&mut BufWriter::with_capacity(1 << 16, &archive))?;
        let bytes = archive.stream_position()?;
        if bytes > limit {
            return Err(selection.too_large(limit).into());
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
