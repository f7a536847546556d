//! The hats that the agent has started, saved over restarts of the agent.
//!
//! The file is in the folder of the hats, which must be empty after a reboot. The boot id detects a folder that is not.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use hatrack_api::cluster_node::{HatAssignment, WornState};
use hatrack_service::file::{self, MAX_SIZE};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use serde::{Deserialize, Serialize};

use super::files;

const FILE_NAME: &str = ".kept.json";

/// The state of a hat for one binding.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Stage {
    /// Its target is to be started.
    Starting,
    /// Its target has been active.
    Worn,
    /// Its units are being stopped.
    Ending,
    /// None of its units is running.
    Ended,
}

/// Why a hat ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum End {
    /// The operator ended it.
    Asked,
    /// The operator fenced this node and may have moved the hat.
    Fenced,
    /// Its term has ended.
    Expired,
    /// The Lease was not renewed within the grace period.
    Silent,
}

impl End {
    /// Whether the hat ended for good. A hat that the agent ended by itself can start again.
    pub fn is_final(self) -> bool {
        self == Self::Asked
    }

    /// The message in `status.worn`.
    pub fn message(self) -> &'static str {
        match self {
            Self::Asked => "the operator ended the hat",
            Self::Fenced => "the operator fenced this node: the hat starts again if it stays assigned to this node",
            Self::Expired => "the term of the hat has ended",
            Self::Silent => "the Lease was not renewed in time: the hat starts again after the next renewal",
        }
    }
}

/// The record of one binding. Times are since boot.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Record {
    /// The newest assignment.
    pub assignment: HatAssignment,
    /// When the term ends.
    pub ends: Option<Duration>,
    /// `leaseTransitions` when the hat started: the fencing token of its services.
    pub transitions: i32,
    pub stage: Stage,
    /// Why the hat ends or has ended.
    pub end: Option<End>,
    pub ending_since: Option<Duration>,
    /// Whether systemd was asked to start the target. Saved before the request is sent.
    pub ordered: bool,
    /// Whether units with the UID of this binding as instance name were running.
    pub has_own_units: bool,
    /// Whether only its hold keeps the hat from having stopped.
    #[serde(skip)]
    pub is_held: bool,
    /// The reported state and its start.
    pub reported: Option<(WornState, Time)>,
}

impl Record {
    pub fn new(assignment: HatAssignment, ends: Option<Duration>, transitions: i32, stage: Stage) -> Self {
        Self {
            assignment,
            ends,
            transitions,
            stage,
            end: None,
            ending_since: None,
            ordered: false,
            has_own_units: false,
            is_held: false,
            reported: None,
        }
    }
}

/// The newest renewal of the Lease. Times are since boot.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Renewed {
    /// When the renewal was sent.
    pub sent: Duration,
    /// `leaseTransitions`.
    pub transitions: i32,
    /// When the agent first renewed the Lease with this value, if an earlier value is known.
    pub fenced_at: Option<Duration>,
}

/// The content of the file.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct RecordFile {
    boot: String,
    pub renewed: Option<Renewed>,
    /// By UID of the binding.
    pub records: BTreeMap<String, Record>,
}

/// The records and their file.
pub struct RecordStore {
    path: PathBuf,
    pub current: RecordFile,
    saved: Option<RecordFile>,
}

impl RecordStore {
    /// Loads the records of this boot. An invalid file counts as missing: units that run without a record are stopped.
    pub fn load(folder: &Path, boot: &str) -> Self {
        let path = folder.join(FILE_NAME);
        let read = file::read(&path, MAX_SIZE)
            .and_then(|bytes| serde_json::from_slice::<RecordFile>(&bytes).map_err(io::Error::from));
        let records = read
            .inspect_err(|error| {
                if error.kind() != io::ErrorKind::NotFound {
                    tracing::error!(file = %path.display(), %error, "failed to read the records of hats: hats start again");
                }
            })
            .ok();
        let current = records.filter(|records| records.boot == boot);
        let current = current.unwrap_or_else(|| RecordFile { boot: boot.to_owned(), ..RecordFile::default() });
        Self { path, current, saved: None }
    }

    /// Whether hats may have been worn in this boot.
    pub fn file_exists(&self) -> bool {
        self.path.exists()
    }

    /// Saves the records if they have changed. The file is not created for an empty list.
    pub fn save(&mut self) -> Result<(), String> {
        let is_empty =
            self.current.records.is_empty() && self.saved.as_ref().is_none_or(|saved| saved.records.is_empty());
        let is_same = self.saved.as_ref() == Some(&self.current);
        if is_same || (is_empty && !self.file_exists()) {
            return Ok(());
        }
        let made = self.path.parent().map_or(Ok(()), std::fs::create_dir_all);
        let saved = made.and_then(|()| serde_json::to_vec(&self.current).map_err(io::Error::from));
        let saved = saved.and_then(|text| files::replace(&self.path, &text));
        saved.map_err(|error| format!("failed to save the records of hats in {}: {error}", self.path.display()))?;
        self.saved = Some(self.current.clone());
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn first_record_makes_the_folder() {
        let run = tempfile::tempdir().unwrap();
        let folder = run.path().join("hatrack/hats");
        let mut store = RecordStore::load(&folder, "boot");
        let assignment = serde_json::json!({"binding": "u", "name": "h", "wearer": "spiffe://a/b", "phase": "Active"});
        let record = Record::new(serde_json::from_value(assignment).unwrap(), None, 0, Stage::Starting);
        store.current.records.insert("u".to_owned(), record);
        store.save().unwrap();
        assert_eq!(RecordStore::load(&folder, "boot").current, store.current);
    }
}
