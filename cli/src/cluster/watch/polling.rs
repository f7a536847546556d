//! The changes of a folder on a system without inotify. kqueue would need a descriptor for each file.

use std::collections::BTreeMap;
use std::fs::{self, DirEntry};
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::time::Duration;

use tokio::time::{sleep, timeout};

use super::POLL_INTERVAL;
use crate::cluster::folder::{self, Folder};

const PAUSE: Duration = Duration::from_millis(250);

/// The inode of each file, and the seconds and nanoseconds of its last change.
type Stamps = BTreeMap<PathBuf, (u64, i64, i64)>;

/// Waits for changes in a folder.
pub struct FolderChanges {
    folder: Folder,
    /// Returns the folders to watch. There can be more later.
    folders: fn(&Folder) -> Vec<PathBuf>,
    seen: Stamps,
}

impl FolderChanges {
    /// Changes after this call are reported.
    #[expect(clippy::unnecessary_wraps, reason = "it can fail with inotify")]
    pub fn open(folder: Folder, folders: fn(&Folder) -> Vec<PathBuf>) -> Result<Self, folder::Error> {
        Ok(Self { seen: stamps(&folders(&folder)), folder, folders })
    }

    /// Waits for a change, but at most for the poll interval.
    pub async fn next(&mut self) -> Result<(), folder::Error> {
        let changed = async {
            loop {
                let now = stamps(&(self.folders)(&self.folder));
                if now != self.seen {
                    self.seen = now;
                    return;
                }
                sleep(PAUSE).await;
            }
        };
        _ = timeout(POLL_INTERVAL, changed).await;
        Ok(())
    }
}

/// Ignores temporary files and the lock file. What cannot be read is left out; the caller reports it when it lists the folder.
fn stamps(folders: &[PathBuf]) -> Stamps {
    let is_relevant = |entry: &DirEntry| !entry.file_name().as_encoded_bytes().starts_with(b".");
    let stamp = |entry: DirEntry| {
        let file = entry.metadata().ok().filter(|file| !file.is_dir())?;
        Some((entry.path(), (file.ino(), file.ctime(), file.ctime_nsec())))
    };
    folders.iter().flat_map(fs::read_dir).flatten().flatten().filter(is_relevant).filter_map(stamp).collect()
}
