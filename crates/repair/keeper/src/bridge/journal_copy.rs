//! The bridge's copy of a journal. Its file only saves airtime: NATS forgets the first lines after 90 days.

use std::io;
use std::path::PathBuf;

use anyhow::{Result, ensure};
use hatrack_ops::journal::Journal;
use hatrack_ops::line::Entry;
use hatrack_ops::validated::Name;
use hatrack_service::file;

/// Largest copy, in bytes: about 10,000 orders.
pub const MAX_SIZE: usize = 16 << 20;

pub struct JournalCopy {
    machine: Name,
    file: PathBuf,
    journal: Journal,
    size: usize,
    is_lost: bool,
}

impl JournalCopy {
    pub fn open(machine: Name, file: PathBuf) -> Self {
        let mut copy = Self { machine, file, journal: Journal::default(), size: 0, is_lost: false };
        let read = file::read(&copy.file, MAX_SIZE as u64)
            .map_err(anyhow::Error::from)
            .and_then(|bytes| Journal::read(&bytes)?.0.entries().iter().try_for_each(|entry| copy.push(entry.clone())));
        if let Err(error) = read
            && error.downcast_ref().map(io::Error::kind) != Some(io::ErrorKind::NotFound)
        {
            tracing::warn!(%error, file = %copy.file.display(), "failed to read the copy of a journal, which is made again");
        }
        Self { is_lost: copy.size == 0, ..copy }
    }

    pub fn journal(&self) -> &Journal {
        &self.journal
    }

    /// Whether it waits for [`Self::restore`].
    pub fn is_lost(&self) -> bool {
        self.is_lost
    }

    /// Takes those lines of NATS that form a journal. The next poll confirms or replaces them, by the hash of the last.
    pub fn restore(&mut self, lines: Vec<Entry>) {
        for entry in lines {
            _ = self.push(entry);
        }
        self.is_lost = false;
        tracing::info!(machine = %self.machine, lines = self.journal.entries().len(), "resuming from NATS");
        self.save();
    }

    pub fn extend(&mut self, lines: Vec<Entry>) -> Result<()> {
        if !lines.is_empty() {
            lines.into_iter().try_for_each(|entry| self.push(entry))?;
            self.save();
        }
        Ok(())
    }

    /// The lines after the one with this text; all of them if there is none.
    pub fn after(&self, text: &[u8]) -> &[Entry] {
        self.journal.entries().rsplit(|entry| entry.text.as_bytes() == text).next().unwrap_or_default()
    }

    /// A first line begins a new journal, as after a reinstallation.
    fn push(&mut self, entry: Entry) -> Result<()> {
        ensure!(entry.line.machine == self.machine, "a line is from the journal of {}", entry.line.machine);
        if entry.line.prev.is_none() {
            (self.journal, self.size) = Default::default();
        }
        let size = self.size + entry.text.len() + 1;
        ensure!(size <= MAX_SIZE, "the journal has more than {} MiB: move it away on the machine", MAX_SIZE >> 20);
        self.journal.append(entry)?;
        self.size = size;
        Ok(())
    }

    /// A full disk must not prevent a repair.
    fn save(&self) {
        let text: String = self.journal.entries().iter().flat_map(|entry| [&entry.text, "\n"]).collect();
        let new = self.file.with_extension("new");
        if let Err(error) = std::fs::write(&new, text).and_then(|()| std::fs::rename(&new, &self.file)) {
            tracing::warn!(%error, file = %self.file.display(), "failed to write the copy of a journal");
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn line(machine: &str, before: Option<&Entry>) -> Entry {
        let line = json!({"machine": machine, "prev": before.map(|entry| &entry.hash), "time": "2026-01-01T00:00:00Z", "running": 0,
            "event": "Stopped", "padding": "a".repeat(30_000)});
        line.to_string().try_into().unwrap()
    }

    #[test]
    fn copy_refuses_foreign_lines_gaps_and_endless_journals() {
        let folder = tempfile::tempdir().unwrap();
        let mut copy = JournalCopy::open("shed-1".parse().unwrap(), folder.path().join("copy"));
        let lines: Vec<_> = std::iter::successors(Some(line("shed-1", None)), |last| Some(line("shed-1", Some(last))))
            .take(600)
            .collect();
        copy.restore(lines[1..3].to_vec());
        assert!(copy.journal().entries().is_empty(), "NATS has forgotten the first line");
        for (lines, words) in [
            (vec![line("gpu-1", None)], "journal of gpu-1"),
            (vec![lines[0].clone(), lines[2].clone()], "does not follow"),
            (lines, "more than 16 MiB"),
        ] {
            assert!(copy.extend(lines).unwrap_err().to_string().contains(words), "{words}");
        }
    }
}
