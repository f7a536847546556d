//! The files `phones/NAME.json` in the state folder. One is written before a wearer gets the phone, and removed when that is clean again.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use hatrack_cleanup::Snapshot;
use hatrack_service::file;
use serde::{Deserialize, Serialize};
use tokio::task::spawn_blocking;

use super::states::{State, States};
use crate::files;

const MAX_SIZE: u64 = 64 << 20;

#[derive(Serialize, Deserialize)]
pub struct Record {
    /// UID of the binding.
    pub binding: String,
    pub snapshot: Snapshot,
    /// Why the last clean-up has failed.
    pub failure: Option<String>,
}

#[derive(Clone)]
pub struct Saved {
    folder: PathBuf,
}

impl Saved {
    pub fn within(state_folder: &Path) -> Self {
        Self { folder: state_folder.join("phones") }
    }

    pub fn path(&self, phone: &str) -> PathBuf {
        self.folder.join(format!("{phone}.json"))
    }

    /// If the folder cannot be listed, each attempt still finds the file of its phone, or fails.
    pub fn states(&self) -> States {
        let state = |entry: fs::DirEntry| {
            let phone = entry.file_name().to_str()?.strip_suffix(".json")?.to_owned();
            let state = match self.read(&phone).transpose()? {
                Ok(record) => record.failure.map_or(State::Recorded(record.binding), State::Failed),
                Err(problem) => State::Failed(problem),
            };

            Some((phone, state))
        };

        States(fs::read_dir(&self.folder).into_iter().flatten().flatten().filter_map(state).collect())
    }

    pub fn read(&self, phone: &str) -> Result<Option<Record>, String> {
        let path = self.path(phone);

        match file::read(&path, MAX_SIZE).and_then(|bytes| Ok(serde_json::from_slice(&bytes)?)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            read => read.map_err(|error| {
                format!("clean it by hand and delete {}, which cannot be read: {error}", path.display())
            }),
        }
    }

    /// The file is on the disk when this returns.
    pub async fn write(&self, phone: &str, record: &Record) -> Result<(), String> {
        let path = self.path(phone);
        let written = async {
            let path = path.clone();
            let content = serde_json::to_vec(record)?;

            spawn_blocking(move || files::replace(&path, &content)).await?
        };

        written.await.map_err(|error: io::Error| format!("failed to write {}: {error}", path.display()))
    }

    /// A file that came back after a power cut would let the agent remove what others have added since.
    pub async fn remove(&self, phone: &str) -> Result<(), String> {
        let path = self.path(phone);
        let removed = async {
            let folder = fs::File::open(&self.folder)?;
            fs::remove_file(&path)?;

            spawn_blocking(move || folder.sync_all()).await?
        };

        removed.await.map_err(|error: io::Error| format!("failed to remove {}: {error}", path.display()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_damaged_file_keeps_only_its_own_phone_from_being_handed_out() {
        let folder = tempfile::tempdir().unwrap();
        let saved = Saved::within(folder.path());
        files::replace(&saved.path("phone-a"), b"{").unwrap();

        let States(failures) = saved.states().failures();
        assert_eq!(failures.len(), 1);
        assert!(failures["phone-a"].problem().unwrap().contains("phone-a.json, which cannot be read"));
        assert!(saved.read("phone-b").unwrap().is_none());
    }
}
