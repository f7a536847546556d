//! The journal on the disk.

use std::fs::File;
use std::io::{self, Read};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use hatrack_ops::applier::Store;
use hatrack_ops::journal::Journal;
use nix::errno::Errno;
use nix::fcntl::{FallocateFlags, fallocate};
use nix::sys::statvfs::fstatvfs;

/// Bytes that are allocated ahead, for the outcome of an operation that fills the disk.
const RESERVE: i64 = 64 << 10;

/// A disk with fewer free bytes is full. ZFS cannot allocate ahead, and has only this margin.
const MIN_FREE: u64 = 1 << 20;

pub struct JournalFile {
    file: File,
    path: PathBuf,
    /// The end of the last complete line.
    length: u64,
}

impl JournalFile {
    /// Opens or creates the journal, for this process alone.
    pub fn open(path: &Path) -> Result<(Self, Journal)> {
        let open = || {
            let mut file = File::options().read(true).write(true).create(true).truncate(false).open(path)?;
            file.try_lock().context("another process has it open")?;
            // The last process may have died before its line, or the name of the file, was on the disk.
            file.sync_all()?;
            File::open(path.with_file_name("."))?.sync_all()?;
            let mut bytes = Vec::new();
            file.read_to_end(&mut bytes)?;
            let (journal, length) = Journal::read(&bytes)?;
            anyhow::Ok((Self { file, path: path.to_owned(), length: length.try_into()? }, journal))
        };
        open().with_context(|| format!("failed to open the journal `{}`", path.display()))
    }

    /// Removes what a crash or a failed write has left of a line.
    fn trim(&self) -> io::Result<()> {
        let open = self.file.metadata()?;
        if !self.path.metadata().is_ok_and(|named| named.ino() == open.ino()) {
            return Err(io::Error::other("somebody has moved or replaced it"));
        }
        match open.len() {
            length if length < self.length => Err(io::Error::other("somebody has cut it short")),
            length if length > self.length => self.file.set_len(self.length),
            _ => Ok(()),
        }
    }
}

impl Store for JournalFile {
    fn reserve(&mut self) -> io::Result<()> {
        self.trim()?;
        let disk = fstatvfs(&self.file)?;
        if disk.blocks_available().saturating_mul(disk.fragment_size()) < MIN_FREE {
            return Err(Errno::ENOSPC.into());
        }
        match fallocate(&self.file, FallocateFlags::FALLOC_FL_KEEP_SIZE, self.length.cast_signed(), RESERVE) {
            Ok(()) | Err(Errno::EOPNOTSUPP) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    fn append(&mut self, line: &str) -> io::Result<()> {
        self.trim()?;
        let line = format!("{line}\n");
        self.file.write_all_at(line.as_bytes(), self.length)?;
        self.file.sync_data()?;
        self.length += line.len() as u64;
        Ok(())
    }
}
