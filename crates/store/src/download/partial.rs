//! A file that is on its way. It lies beside its place under a hidden name, which tells the version that it is a part of.

use std::fs::{self, File};
use std::io::{Seek, SeekFrom};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use nix::fcntl::OFlag;
use tempfile::TempPath;

use super::destination::time_of;
use crate::id::Id;
use crate::path::encoded;
use crate::wire::Stamp;

/// Below this size, a file is not worth looking for the parts of its earlier versions.
const LARGE: u64 = 1 << 20;

pub(super) struct Partial {
    folder: PathBuf,
    /// The same for all versions.
    prefix: String,
}

pub(super) struct Open {
    pub file: File,
    path: PathBuf,
}

impl Partial {
    pub fn of(run: &Id, place: &Path) -> Self {
        let name = encoded(Path::new(place.file_name().unwrap_or_default()));
        let folder = place.parent().unwrap_or(place).to_owned();

        Self { folder, prefix: format!(".hatrack-{}-", Id::of(&format!("{run}/{name}"))) }
    }

    fn path(&self, stamp: Stamp) -> PathBuf {
        self.folder.join(format!("{}{}-{}.{}.part", self.prefix, stamp.bytes, stamp.seconds, stamp.nanoseconds))
    }

    /// How much of a version is here.
    pub fn length(&self, stamp: Stamp) -> u64 {
        fs::symlink_metadata(self.path(stamp)).map_or(0, |found| found.len().min(stamp.bytes))
    }

    pub fn open(&self, stamp: Stamp, offset: u64, executable: bool) -> anyhow::Result<Open> {
        let path = self.path(stamp);
        if offset == 0 && stamp.bytes >= LARGE {
            self.remove_all_but(&path);
        }

        let mut options = File::options();
        options.write(true).create(true).custom_flags(OFlag::O_NOFOLLOW.bits());
        let mut file = options.mode(if executable { 0o777 } else { 0o666 }).open(&path)?;

        let is_busy = matches!(file.try_lock(), Err(fs::TryLockError::WouldBlock));
        ensure!(!is_busy && file.metadata()?.len() >= offset, "another `hatrack fetch` is writing it");
        file.set_len(offset)?;
        file.seek(SeekFrom::Start(offset))?;
        Ok(Open { file, path })
    }

    fn remove_all_but(&self, own: &Path) {
        for entry in fs::read_dir(&self.folder).into_iter().flatten().flatten() {
            if entry.file_name().as_encoded_bytes().starts_with(self.prefix.as_bytes()) && entry.path() != own {
                _ = fs::remove_file(entry.path());
            }
        }
    }
}

impl Open {
    /// The whole file, with the time of the original.
    pub fn finish(self, stamp: Stamp) -> anyhow::Result<TempPath> {
        if let Some(time) = time_of(stamp) {
            self.file.set_modified(time).context("its time cannot be set")?;
        }
        Ok(TempPath::try_from_path(self.path)?)
    }

    pub fn discard(self) {
        _ = fs::remove_file(self.path);
    }
}
