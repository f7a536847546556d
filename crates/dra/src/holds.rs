//! A hold is a file with the UID of a binding for its name. While it exists, the agent does not report the hat as stopped, so nobody gets its
//! devices. It is no lock, because a container outlasts this process.

use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::{fs, io};

use hatrack_api::cluster_node::is_label;
use hatrack_api::run::UNREGISTERED;
use hatrack_api::share::{KNOWN_TO_PLUGIN, Share};
use hatrack_service::file::{self, MAX_SIZE};
use serde::{Deserialize, Serialize};

use crate::hat_file::if_present;

#[derive(Default, Serialize, Deserialize)]
pub struct Hold {
    /// The agent's file for the binding.
    pub file: PathBuf,
    /// Names of the devices.
    pub devices: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub share: Option<Share>,
}

pub struct Holds {
    folder: PathBuf,
}

impl Holds {
    pub fn open(folder: PathBuf) -> io::Result<Self> {
        fs::create_dir_all(&folder)?;
        // The agent is another user.
        fs::set_permissions(&folder, fs::Permissions::from_mode(0o755))?;
        fs::write(folder.join(KNOWN_TO_PLUGIN), "")?;
        Ok(Self { folder })
    }

    pub fn take(&self, binding: &str, hold: &Hold) -> io::Result<()> {
        let fresh = self.folder.join(".new");
        fs::write(&fresh, serde_json::to_vec(hold)?)?;
        fs::rename(fresh, self.folder.join(binding))
    }

    /// Tells the agent whether runs can start here.
    pub fn note_registration(&self, is_registered: bool) -> io::Result<()> {
        if is_registered { self.give_up(UNREGISTERED) } else { fs::write(self.folder.join(UNREGISTERED), "") }
    }

    pub fn give_up(&self, binding: &str) -> io::Result<()> {
        if_present(fs::remove_file(self.folder.join(binding))).map(drop)
    }

    /// All holds with their bindings. One that cannot be read names no file, so its run is stopped.
    pub fn all(&self) -> io::Result<Vec<(String, Hold)>> {
        let mut holds = Vec::new();
        for entry in fs::read_dir(&self.folder)? {
            let entry = entry?;
            let Some(binding) = entry.file_name().into_string().ok().filter(|name| is_label(name)) else { continue };
            let hold = file::read(&entry.path(), MAX_SIZE).ok().and_then(|text| serde_json::from_slice(&text).ok());
            holds.push((binding, hold.unwrap_or_default()));
        }
        Ok(holds)
    }
}
