//! Copies files of a run from a store. It runs on a thread that may block, and can be repeated after an error: it then goes on where it was.

mod destination;
mod partial;

use std::collections::BTreeSet;
use std::io::{BufRead, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use anyhow::{Context, anyhow};
use hatrack_entrypoint::Space;
use tokio::runtime::Handle;

pub use self::destination::{Destination, Existing, Placed};
use self::partial::Partial;
use crate::client::{Client, Error, Stream};
use crate::path::{WorkPath, decoded};
use crate::wire::{Entry, Head, Listing, MAX_ENTRIES, MAX_READ, Request, Route, Stamp, Wanted, read_line};

/// How often a file is read that changes meanwhile.
const ROUNDS: usize = 3;

pub struct Download {
    pub client: Client,
    pub route: Route,
    pub path: WorkPath,
    pub listing: Listing,
    pub destination: Destination,
    /// Counts the bytes that arrive.
    pub received: Arc<AtomicU64>,
}

/// What has become of the files.
#[derive(Debug, Default)]
pub struct Summary {
    /// Those that are here now.
    pub files: usize,
    pub bytes: u64,
    /// Local files that were moved aside. They add up over all attempts.
    pub kept: BTreeSet<WorkPath>,
    /// Those that were not copied, because a local file differs.
    pub differing: Vec<WorkPath>,
    /// Those that were not copied, because the command keeps changing them.
    pub changing: Vec<WorkPath>,
    /// Links that lead out of the working folder, or nowhere.
    pub links: Vec<WorkPath>,
}

struct File {
    path: WorkPath,
    stamp: Stamp,
    executable: bool,
}

impl Download {
    pub fn run(&self, summary: &mut Summary) -> Result<(), Error> {
        *summary = Summary { kept: std::mem::take(&mut summary.kept), ..Summary::default() };

        let mut wanted = Vec::new();
        for entry in self.list()? {
            self.prepare(entry, &mut wanted, summary).map_err(Error::Failed)?;
        }

        let missing = wanted.iter().map(|file| file.stamp.bytes.saturating_sub(self.partial(file).length(file.stamp)));
        self.destination.check_room(missing.fold(0, u64::saturating_add), Space::LOW).map_err(Error::Failed)?;

        for _ in 0..ROUNDS {
            let mut changed = Vec::new();
            for files in wanted.chunks(MAX_READ) {
                changed.extend(self.read(files, summary)?);
            }
            wanted = changed;
        }
        summary.changing = wanted.into_iter().map(|file| file.path).collect();
        Ok(())
    }

    fn ask(&self, request: &Request) -> Result<Stream, Error> {
        Handle::current().block_on(self.client.ask(&self.route, request))
    }

    fn list(&self) -> Result<Vec<Entry>, Error> {
        let mut answer = self.ask(&Request::List { path: self.path.clone(), listing: self.listing })?;
        let mut entries = Vec::new();

        loop {
            let entry = read_line(&mut answer).map_err(Error::unreachable)?;
            let path = match &entry {
                Entry::End => break,
                Entry::Error { message } => return Err(Error::Failed(anyhow!("{message}"))),
                Entry::Folder { path } | Entry::File { path, .. } | Entry::Link { path, .. } => path,
            };
            if !path.is_in(&self.path) || entries.len() == MAX_ENTRIES {
                return Err(Error::Failed(anyhow!("the store has listed `{path}`, which was not asked for")));
            }
            entries.push(entry);
        }

        _ = answer.fill_buf();
        Ok(entries)
    }

    /// Does what needs no bytes of the store.
    fn prepare(&self, entry: Entry, wanted: &mut Vec<File>, summary: &mut Summary) -> anyhow::Result<()> {
        match entry {
            Entry::Folder { path } => self.destination.create_folder(&path, &self.path)?,
            Entry::Link { path, target } if self.destination.takes_links() => {
                self.destination.create_link(&path, &decoded(&target), &self.path)?;
            }
            Entry::Link { path, .. } => summary.links.push(path),
            Entry::File { path, stamp, executable } => match self.destination.foresee(&path, stamp) {
                Some(placed) => summary.note(path, stamp.bytes, placed),
                None => wanted.push(File { path, stamp, executable }),
            },
            Entry::Error { .. } | Entry::End => {}
        }
        Ok(())
    }

    fn partial(&self, file: &File) -> Partial {
        Partial::of(&self.route.run, &self.destination.path_of(&file.path))
    }

    /// Returns the files that have changed while they were read.
    fn read(&self, files: &[File], summary: &mut Summary) -> Result<Vec<File>, Error> {
        let wanted = |file: &File| {
            let offset = self.partial(file).length(file.stamp);
            Wanted { path: file.path.clone(), offset, stamp: file.stamp }
        };
        let mut answer = self.ask(&Request::Read { files: files.iter().map(wanted).collect() })?;

        let mut changed = Vec::new();
        for file in files {
            let head: Head = read_line(&mut answer).map_err(Error::unreachable)?;
            let Some(stamp) = head.stamp else { continue };
            let failed =
                |error: anyhow::Error| Error::Failed(error.context(format!("failed to write `{}`", file.path)));

            self.destination.create_parent(&file.path, &self.path).map_err(failed)?;
            let mut open = self.partial(file).open(stamp, head.offset, file.executable).map_err(failed)?;
            self.receive(&mut answer, &mut open.file, stamp.bytes.saturating_sub(head.offset), failed)?;

            if read_line(&mut answer).map_err(Error::unreachable)? {
                let placed = open.finish(stamp).and_then(|whole| self.destination.place(whole, &file.path));
                summary.note(file.path.clone(), stamp.bytes, placed.map_err(failed)?);
            } else {
                open.discard();
                changed.push(File { path: file.path.clone(), stamp, executable: file.executable });
            }
        }

        _ = answer.fill_buf();
        Ok(changed)
    }

    /// An error of the connection is not one of the disk.
    fn receive(
        &self,
        answer: &mut Stream,
        file: &mut impl Write,
        mut left: u64,
        failed: impl Fn(anyhow::Error) -> Error,
    ) -> Result<(), Error> {
        while left > 0 {
            let chunk = answer.fill_buf().map_err(Error::unreachable)?;
            let length = chunk.len().min(left.try_into().unwrap_or(usize::MAX));
            if length == 0 {
                return Err(Error::unreachable("the answer is cut off"));
            }

            // Others write to the disk meanwhile.
            self.destination.check_room(0, Space::CRITICAL).map_err(&failed)?;
            file.write_all(&chunk[..length]).context("the disk does not take it").map_err(&failed)?;
            answer.consume(length);
            left -= length as u64;
            self.received.fetch_add(length as u64, Ordering::Relaxed);
        }
        Ok(())
    }
}

impl Summary {
    pub fn note(&mut self, path: WorkPath, bytes: u64, placed: Placed) {
        match placed {
            Placed::Refused => return self.differing.push(path),
            Placed::Replaced => _ = self.kept.insert(path),
            Placed::Done => {}
        }
        self.files += 1;
        self.bytes += bytes;
    }
}
