//! The changes of a folder, as Linux reports them.

use std::collections::HashSet;
use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::path::PathBuf;

use nix::sys::inotify::{AddWatchFlags, InitFlags, Inotify, InotifyEvent};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;

use super::POLL_INTERVAL;
use crate::cluster::folder::{self, Folder};

/// Waits for changes in a folder.
pub struct FolderChanges {
    folder: Folder,
    /// Returns the folders to watch. There can be more later.
    folders: fn(&Folder) -> Vec<PathBuf>,
    inotify: Inotify,
    /// A duplicate of the inotify descriptor, for the runtime.
    readiness: AsyncFd<OwnedFd>,
    watched: HashSet<PathBuf>,
}

impl FolderChanges {
    /// Changes after this call are reported.
    pub fn open(folder: Folder, folders: fn(&Folder) -> Vec<PathBuf>) -> Result<Self, folder::Error> {
        let open = || {
            let inotify = Inotify::init(InitFlags::IN_NONBLOCK | InitFlags::IN_CLOEXEC)?;
            let readiness = readable(inotify.as_fd().try_clone_to_owned()?)?;
            Ok((inotify, readiness))
        };
        let (inotify, readiness) = open().map_err(|source| folder.failed_to("watch", source))?;
        let mut changes = Self { folder, folders, inotify, readiness, watched: HashSet::new() };
        changes.watch_folders()?;
        Ok(changes)
    }

    /// Waits for a change, but at most for the poll interval.
    pub async fn next(&mut self) -> Result<(), folder::Error> {
        let read = async {
            loop {
                let mut ready = self.readiness.readable().await?;
                match ready.try_io(|_| Ok(self.inotify.read_events()?)) {
                    Ok(Ok(events)) if !events.iter().any(is_relevant) => {}
                    Ok(events) => return events.map(drop),
                    Err(_would_block) => {}
                }
            }
        };
        let read: io::Result<()> = tokio::time::timeout(POLL_INTERVAL, read).await.unwrap_or(Ok(()));
        read.map_err(|source| self.folder.failed_to("watch", source))?;
        // Before the caller reads the folder, so that it misses no change.
        self.watch_folders()
    }

    /// Adds new folders to the watch. The folder of a kind is created with its first object.
    fn watch_folders(&mut self) -> Result<(), folder::Error> {
        let flags = AddWatchFlags::IN_CREATE
            | AddWatchFlags::IN_CLOSE_WRITE
            | AddWatchFlags::IN_MOVED_TO
            | AddWatchFlags::IN_MOVED_FROM
            | AddWatchFlags::IN_DELETE;
        for path in (self.folders)(&self.folder) {
            if path.is_dir() && !self.watched.contains(&path) {
                let added = self.inotify.add_watch(&path, flags);
                added.map_err(|errno| self.folder.failed_to("watch", errno.into()))?;
                self.watched.insert(path);
            }
        }
        Ok(())
    }
}

/// Ignores temporary files and the lock file.
fn is_relevant(event: &InotifyEvent) -> bool {
    event.name.as_ref().and_then(|name| name.to_str()).is_none_or(|name| !name.starts_with('.'))
}

#[expect(
    deprecated,
    reason = "the replacement is unsafe, because it cannot require that the descriptor stays open; this one is owned"
)]
fn readable(descriptor: OwnedFd) -> io::Result<AsyncFd<OwnedFd>> {
    AsyncFd::with_interest(descriptor, Interest::READABLE)
}
