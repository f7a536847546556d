//! The archives of submitted runs, and each wearer's share of the disk.

use std::fs::{self, File};
use std::io::{self, BufRead, Write};
use std::path::PathBuf;
use std::sync::PoisonError;
use std::time::SystemTime;

use hatrack_entrypoint::{Space, file};
use http::StatusCode;
use ring::digest::{Context, SHA256};
use tempfile::NamedTempFile;

use super::volume::write_whole;
use super::{Refusal, Store};
use crate::id::{Id, hexadecimal, is_hexadecimal};
use crate::names;
use crate::record::Record;

impl Store {
    /// The place and the size of the one archive that a record names.
    fn place_of(&self, record: &Record) -> Result<(PathBuf, u64), Refusal> {
        let files = record.files.as_ref().filter(|files| files.sha256.len() == 64 && is_hexadecimal(&files.sha256));
        let files = files.ok_or_else(|| Refusal::new(StatusCode::FORBIDDEN, "the run has no archive"))?;

        Ok((self.volume.archives(&record.owner()).join(&files.sha256), files.bytes.unsigned_abs()))
    }

    pub(super) fn archive(&self, record: &Record) -> Result<File, Refusal> {
        File::open(self.place_of(record)?.0).map_err(|error| match error.kind() {
            io::ErrorKind::NotFound => Refusal::new(StatusCode::NOT_FOUND, "no store has the files of the run"),
            _ => error.into(),
        })
    }

    /// Whether the archive is here. Fails if it is not, and would be refused.
    pub(super) fn has_archive(&self, record: &Record) -> Result<bool, Refusal> {
        let (place, bytes) = self.place_of(record)?;

        // The time keeps it from a sweep that has not seen the record.
        if File::open(place).and_then(|archive| archive.set_modified(SystemTime::now())).is_ok() {
            return Ok(true);
        }

        let space = self.volume.space()?;
        let used = self.usage.lock().unwrap_or_else(PoisonError::into_inner).get(&record.owner()).copied();
        let full = |reason| Err(Refusal::new(StatusCode::INSUFFICIENT_STORAGE, reason));

        if space.less(bytes).is_below(Space::LOW) {
            full(format!("the disk of {} is nearly full", self.node))
        } else if used.unwrap_or(0).saturating_add(bytes) > self.share_of(space) {
            full(format!("you would keep more than your share of {} % of the disk of {}", self.share, self.node))
        } else {
            Ok(false)
        }
    }

    pub(super) fn receive(&self, record: &Record, mut archive: impl BufRead) -> Result<(), Refusal> {
        if record.state.is_ended() {
            return Err(Refusal::new(StatusCode::CONFLICT, "the run has ended"));
        }

        self.has_archive(record)?;
        let (place, bytes) = self.place_of(record)?;
        let folder = self.volume.archives(&record.owner());
        fs::create_dir_all(&folder)?;
        self.count(&record.owner(), |used| used.saturating_add(bytes))?;

        let mut file = NamedTempFile::new_in(folder)?;
        let mut digest = Context::new(&SHA256);
        let mut received = 0;
        while let chunk @ [_, ..] = archive.fill_buf()? {
            let length = chunk.len();
            received += length as u64;
            if received > bytes {
                break;
            }

            digest.update(chunk);
            file.write_all(chunk)?;
            archive.consume(length);
        }

        if received != bytes || !place.ends_with(hexadecimal(digest.finish().as_ref())) {
            return Err(Refusal::new(StatusCode::BAD_REQUEST, "the files are not those of the request"));
        }
        file.as_file().sync_all()?;
        file.persist(place).map(drop).map_err(|failed| failed.error.into())
    }

    pub(super) fn share_of(&self, space: Space) -> u64 {
        space.bytes / 100 * u64::from(self.share)
    }

    /// Changes the figure of what a wearer keeps here. Beyond its share, its commands do not start.
    pub(super) fn count(&self, owner: &Id, change: impl FnOnce(u64) -> u64) -> io::Result<()> {
        let mut usage = self.usage.lock().unwrap_or_else(PoisonError::into_inner);
        let used = usage.entry(owner.clone()).or_default();
        *used = change(*used);

        let notice = self.volume.path(names::notices(owner)).join(file::SHARE_USED);
        match (*used > self.share_of(self.volume.space()?), notice.exists()) {
            (true, false) => write_whole(&notice, b"", 0o644),
            (false, true) => fs::remove_file(notice),
            _ => Ok(()),
        }
    }
}
