//! What the agent keeps over restarts: device names, the last inventory, and the last NVML report.
//!
//! The agent works without the file: the ClusterNode has the same facts, and device names can be restored from it.

pub mod writer;

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use hatrack_discover::inventory::Inventory;
use hatrack_discover::names::Names;
use hatrack_discover::nvidia::Report;
use hatrack_service::file::{self, MAX_SIZE};
use serde::{Deserialize, Serialize};

use crate::files;

const FILE_NAME: &str = "state.json";

/// The content of the state file.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct State {
    /// Every name that a device of this machine has had.
    pub names: Names,
    /// Whether the names were generated before the ClusterNode could be read. They are not published until it was.
    #[serde(default, skip_serializing_if = "is_false")]
    pub names_are_new: bool,
    /// The last inventory.
    pub inventory: Inventory,
    /// The last NVML report. NVML reports an XID error once, but the error lasts until the GPU is reset or the machine
    /// reboots.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub nvml: Option<Report>,
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde gives a reference")]
fn is_false(value: &bool) -> bool {
    !value
}

/// The state file.
#[derive(Debug, Clone)]
pub struct StateFile {
    folder: PathBuf,
}

impl StateFile {
    /// The state file in this folder.
    pub fn of(folder: &Path) -> Self {
        Self { folder: folder.to_owned() }
    }

    fn path(&self) -> PathBuf {
        self.folder.join(FILE_NAME)
    }

    /// Reads the file; `None` if there is no usable one. An invalid file is renamed to `state.json.corrupt`. An
    /// unreadable one stays, because its content may be valid.
    pub fn load(&self) -> Option<State> {
        let path = self.path();
        let (error, kept_as) = match file::read(&path, MAX_SIZE) {
            Ok(bytes) => match serde_json::from_slice(&bytes) {
                Ok(state) => return Some(state),
                Err(error) => {
                    let aside = path.with_extension("json.corrupt");
                    let kept = fs::rename(&path, &aside).is_ok();
                    (io::Error::from(error), kept.then(|| aside.display().to_string()))
                }
            },
            Err(error) if error.kind() == io::ErrorKind::NotFound => return None,
            Err(error) => (error, None),
        };
        tracing::error!(
            file = %path.display(), %error, kept_as,
            "the state file cannot be used: device names are restored from the ClusterNode or generated again"
        );
        None
    }

    /// Replaces the file atomically.
    pub fn save(&self, state: &State) -> io::Result<()> {
        files::replace(&self.path(), &serde_json::to_vec(state)?)
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use hatrack_fixtures::released;

    use super::*;

    fn state(hostname: &str) -> State {
        let mut state = State::default();
        hostname.clone_into(&mut state.inventory.identity.hostname);
        state
    }

    #[test]
    fn saved_state_is_loaded_and_private() {
        let folder = tempfile::tempdir().unwrap();
        let file = StateFile::of(&folder.path().join("not/there/yet"));
        assert_eq!(file.load(), None);
        file.save(&state("a")).unwrap();
        file.save(&state("b")).unwrap();
        assert_eq!(file.load(), Some(state("b")));
        assert_eq!(fs::metadata(file.path()).unwrap().permissions().mode() & 0o777, 0o600);
        assert_eq!(fs::read_dir(&file.folder).unwrap().count(), 1, "no temporary file is left");
    }

    #[test]
    fn unreadable_file_is_left_in_place() {
        let folder = tempfile::tempdir().unwrap();
        let file = StateFile::of(folder.path());
        // Tests may run as root, which can read any file but not a folder.
        fs::create_dir(file.path()).unwrap();
        assert_eq!(file.load(), None);
        assert!(file.path().exists() && !folder.path().join("state.json.corrupt").exists());
    }

    #[test]
    fn truncated_file_is_renamed_to_corrupt() {
        let folder = tempfile::tempdir().unwrap();
        let file = StateFile::of(folder.path());
        file.save(&state("a")).unwrap();
        let whole = fs::read(file.path()).unwrap();
        for length in 0..whole.len() {
            fs::write(file.path(), &whole[..length]).unwrap();
            assert_eq!(file.load(), None, "{length} bytes");
            assert!(!file.path().exists());
            assert_eq!(fs::read(folder.path().join("state.json.corrupt")).unwrap(), &whole[..length]);
        }
    }

    #[test]
    fn state_file_of_the_release_is_read_completely() {
        for name in ["state.json", "state-with-nvml.json"] {
            let folder = tempfile::tempdir().unwrap();
            let text = fs::read(released::file(name)).unwrap();
            fs::write(folder.path().join(FILE_NAME), &text).unwrap();
            let read = serde_json::to_value(StateFile::of(folder.path()).load().unwrap()).unwrap();
            let (written, read) = (released::facts(&serde_json::from_slice(&text).unwrap()), released::facts(&read));
            assert_eq!(written.difference(&read).collect::<Vec<_>>(), Vec::<&String>::new(), "{name}");
        }
    }
}
