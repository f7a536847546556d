//! The file `HAT/UID.json` that the agent writes for each wearer.

use std::path::{Path, PathBuf};
use std::{fs, io};

use hatrack_api::cluster_node::Device;
use hatrack_api::hat_binding::Phase;
use hatrack_api::share::Share;
use hatrack_service::file::{self, MAX_SIZE};
use serde::Deserialize;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct HatFile {
    pub hat: String,
    pub binding: String,
    pub wearer: String,
    phase: String,
    /// Absent if the binding is no run. False while its units start or a device is missing.
    pub may_run: Option<bool>,
    pub devices: Vec<Device>,
    /// Absent if the wearer has the devices alone.
    pub share: Option<Share>,
}

impl HatFile {
    /// The path of a binding's file, if the machine wears it.
    pub fn find(folder: &Path, binding: &str) -> io::Result<Option<PathBuf>> {
        let Some(hats) = if_present(fs::read_dir(folder))? else { return Ok(None) };
        Ok(hats.flatten().map(|hat| hat.path().join(format!("{binding}.json"))).find(|path| path.exists()))
    }

    /// `None` if the hat has gone, or is not Active.
    pub fn if_active(path: &Path) -> io::Result<Option<Self>> {
        let Some(text) = if_present(file::read(path, MAX_SIZE))? else { return Ok(None) };
        Ok(Some(serde_json::from_slice::<Self>(&text)?).filter(|hat| hat.phase == Phase::Active.as_str()))
    }
}

/// `None` for a file that does not exist.
pub fn if_present<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    result.map(Some).or_else(|error| if error.kind() == io::ErrorKind::NotFound { Ok(None) } else { Err(error) })
}
