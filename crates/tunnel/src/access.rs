//! Who may pass the gate, by the files that the agent writes for each wearer: `HAT/UID.json` and `HAT/UID.hold`.
//!
//! The agent creates the hold when the units of the hat have started.
//! A gate first locks the hold, and then reads the phase. The agent first writes the phase `Ending`, and then waits until nobody has the hold.
//! One of the two therefore sees the other, and no phone goes to the next wearer while a gate is open.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use hatrack_api::cluster_node::{Device, DeviceClass, is_label};
use hatrack_api::hat_binding::Phase;
use hatrack_discover::phone::adb_serial;
use hatrack_service::file::{self, MAX_SIZE};
use serde::Deserialize;

use crate::key;

/// Extension of the file that users of a wearer's devices lock.
pub const HOLD: &str = "hold";

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct HatFile {
    phase: String,
    tunnel_key: Option<String>,
    devices: Vec<Device>,
}

impl HatFile {
    fn read(path: &Path) -> io::Result<Self> {
        Ok(serde_json::from_slice(&file::read(path, MAX_SIZE)?)?)
    }

    /// The key that may pass now.
    fn active_key(&self) -> Option<String> {
        self.tunnel_key.as_deref().filter(|_| self.phase == Phase::Active.as_str()).and_then(key::public)
    }
}

/// The keys of all Active bindings. A file that cannot be read admits nobody, and stops no other.
pub fn active_keys(folder: &Path) -> io::Result<BTreeSet<String>> {
    let files = fs::read_dir(folder)?.flatten().flat_map(|hat| fs::read_dir(hat.path())).flatten().flatten();
    let files = files.map(|file| file.path()).filter(|path| path.extension().is_some_and(|end| end == "json"));
    Ok(files.filter_map(|path| HatFile::read(&path).ok()?.active_key()).collect())
}

/// The passage of one session. It has the hold for as long as it exists.
pub struct Access {
    file: PathBuf,
    key: String,
    _hold: File,
}

impl Access {
    /// `binding` is what the client names: the hat, a space, and the UID. Keys are public, so another binding may have the same; only the
    /// holder of the private key can name either.
    pub fn open(folder: &Path, binding: &str, key: &str) -> Result<Self, String> {
        let names = binding.split_once(' ').filter(|(hat, uid)| is_label(hat) && is_label(uid));
        let (hat, uid) = names.ok_or("this login leads only to phones: use `hatrack wear` or `hatrack adb`")?;
        let file = folder.join(hat).join(format!("{uid}.json"));
        let hold = File::open(file.with_extension(HOLD)).map_err(|error| unreadable(&error))?;
        hold.try_lock_shared().map_err(|_| NOT_WORN)?;
        phones(&file, key)?;
        // The agent removes the hold when it has found it free.
        if hold.metadata().map_err(|error| unreadable(&error))?.nlink() == 0 {
            return Err(NOT_WORN.to_owned());
        }
        Ok(Self { file, key: key.to_owned(), _hold: hold })
    }

    /// The names in adb of the wearer's phones, or why it may not use them any more.
    pub fn phones(&self) -> Result<Vec<String>, String> {
        phones(&self.file, &self.key)
    }
}

pub(crate) const NOT_WORN: &str =
    "the hat is not Active on this machine, has not started, or has no tunnel for this key";

fn phones(file: &Path, key: &str) -> Result<Vec<String>, String> {
    let hat = HatFile::read(file).map_err(|error| unreadable(&error))?;
    if hat.active_key().as_deref() != Some(key) {
        return Err(NOT_WORN.to_owned());
    }
    Ok(hat.devices.iter().filter(|device| device.class == DeviceClass::Phone).filter_map(adb_serial).collect())
}

fn unreadable(error: &io::Error) -> String {
    match error.kind() {
        io::ErrorKind::NotFound => NOT_WORN.to_owned(),
        _ => format!("the machine cannot read the files of the hat: {error}"),
    }
}
