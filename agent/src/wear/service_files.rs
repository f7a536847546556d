//! Keeps the files of all wearers current.

use std::collections::BTreeMap;
use std::path::PathBuf;

use hatrack_api::cluster_node::{Device, HatAssignment};

use super::record::{Record, RecordFile, Stage};
use super::wearer_id::WearerId;
use super::{files, holds};
use crate::observe::Observation;

/// The files of all wearers on this node.
pub struct ServiceFiles {
    pub node: String,
    pub folder: PathBuf,
}

impl ServiceFiles {
    /// Writes the files of all hats that have not ended. Returns the errors by name of the hat.
    pub fn write(&self, records: &RecordFile, observation: Option<&Observation>) -> BTreeMap<String, String> {
        let live = records.records.values().filter(|record| record.stage != Stage::Ended);
        let written = live.map(|record| (record.assignment.name.clone(), self.write_one(record, observation)));
        written.filter_map(|(hat, written)| Some((hat, written.err()?))).collect()
    }

    fn write_one(&self, record: &Record, observation: Option<&Observation>) -> Result<(), String> {
        let id = WearerId::of(&record.assignment)?;
        // Before the first scan the devices are unknown, so existing files are left as they are.
        let Some(observation) = observation else { return Ok(()) };
        let devices: Vec<&Device> = assigned_devices(observation, &record.assignment).collect();
        let texts = files::texts(&self.node, &record.assignment, &devices, record.transitions, record.stage);
        // Not before the units have started: they may still be cleaning the phones.
        let has_tunnel = record.assignment.tunnel_key.is_some() && record.stage == Stage::Worn;
        files::write(&self.folder, &id, &texts)
            .and_then(|()| if has_tunnel { holds::offer(&self.folder, &id) } else { Ok(()) })
            .map_err(|error| format!("failed to write the files of {} in {}: {error}", id.hat, self.folder.display()))
    }

    /// Removes the files of a wearer.
    pub fn remove(&self, record: &Record) {
        if let Ok(id) = WearerId::of(&record.assignment)
            && let Err(error) = files::remove(&self.folder, &id)
        {
            tracing::warn!(%error, binding = id.binding, "failed to remove the files of an ended hat");
        }
    }
}

/// The assigned devices that the machine has.
pub fn assigned_devices<'a>(
    observation: &'a Observation,
    assignment: &'a HatAssignment,
) -> impl Iterator<Item = &'a Device> {
    observation.inventory().devices.iter().filter(|device| assignment.devices.contains(&device.name))
}
