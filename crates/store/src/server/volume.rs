//! The folders of the store on its node, as [`names`] shows them. A command can change only what is within the folders that its pod mounts.

use std::fs::{self, File, Permissions, TryLockError};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

use anyhow::Context;
use hatrack_entrypoint::{Ending, PROGRAM, Space, file};
use tempfile::NamedTempFile;

use super::tree::{Found, Tree};
use crate::id::Id;
use crate::names::{self, CONTROL, OUT, PREPARED};
use crate::wire::Status;

/// What each entry counts at least, so that empty files cannot use up the inodes.
const BLOCK: u64 = 4096;

/// What a folder counts if its paths are too long to be measured. It is beyond every limit, and can still be added up.
const TOO_DEEP: u64 = 1 << 48;

pub(super) struct Volume {
    root: PathBuf,
    trash: PathBuf,
}

impl Volume {
    /// The kubelet gives the folders that it creates the mode of the volume, and the user of any image must be able to write to them. The
    /// folder around the volume keeps the users of the node out.
    pub fn create(folder: PathBuf) -> anyhow::Result<Self> {
        let volume = Self { root: folder.join("volume"), trash: folder.join("trash") };

        for (path, mode) in [(folder, 0o700), (volume.trash.clone(), 0o700), (volume.root.clone(), 0o777)] {
            let created =
                fs::create_dir_all(&path).and_then(|()| fs::set_permissions(&path, Permissions::from_mode(mode)));
            created.with_context(|| format!("failed to create {}", path.display()))?;
        }
        Ok(volume)
    }

    pub fn install(&self, program: &Path) -> anyhow::Result<()> {
        let content = fs::read(program).with_context(|| format!("failed to read {}", program.display()))?;
        let place = self.path(names::BIN).join(PROGRAM);

        // A store must also start on a full disk.
        if fs::read(&place).is_ok_and(|installed| installed == content) {
            return Ok(());
        }
        write_whole(&place, &content, 0o755).with_context(|| format!("failed to write {}", place.display()))
    }

    pub fn path(&self, inner: impl AsRef<Path>) -> PathBuf {
        self.root.join(inner)
    }

    pub fn space(&self) -> io::Result<Space> {
        Space::at(&self.root)
    }

    pub fn run(&self, owner: &Id, run: &Id) -> RunFolder {
        RunFolder(self.path(names::run_folder(owner, run)))
    }

    pub fn archives(&self, owner: &Id) -> PathBuf {
        self.path(format!("wearers/{owner}/archives"))
    }

    /// Moves something out of sight. [`empty_trash`](Self::empty_trash) deletes it.
    pub fn discard(&self, path: &Path) -> io::Result<()> {
        let inode = match fs::symlink_metadata(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            found => found?.ino(),
        };

        match fs::rename(path, self.trash.join(inode.to_string())) {
            // Even a name needs room.
            Err(error) if error.kind() == io::ErrorKind::StorageFull => fs::remove_dir_all(path),
            moved => moved,
        }
    }

    /// Inner folders are moved to the top, so that no depth exhausts the stack.
    pub fn empty_trash(&self) -> io::Result<()> {
        loop {
            let entries: Vec<_> = fs::read_dir(&self.trash)?.take(1024).collect::<io::Result<_>>()?;
            if entries.is_empty() {
                return Ok(());
            }

            for entry in entries {
                if !entry.file_type()?.is_dir() {
                    fs::remove_file(entry.path())?;
                    continue;
                }
                for inner in fs::read_dir(entry.path())? {
                    let inner = inner?;
                    if inner.file_type()?.is_dir() {
                        self.discard(&inner.path())
                    } else {
                        fs::remove_file(inner.path())
                    }?;
                }
                fs::remove_dir(entry.path())?;
            }
        }
    }
}

pub(super) struct RunFolder(pub PathBuf);

impl RunFolder {
    pub fn status(&self) -> io::Result<Status> {
        let attempt = fs::read_to_string(self.control(PREPARED)).ok().and_then(|text| text.parse().ok());

        Ok(Status { exists: self.0.try_exists()?, attempt, is_running: self.is_running() })
    }

    pub fn is_running(&self) -> bool {
        File::open(self.0.join(OUT))
            .is_ok_and(|folder| matches!(folder.try_lock_shared(), Err(TryLockError::WouldBlock)))
    }

    pub fn control(&self, name: &str) -> PathBuf {
        self.0.join(CONTROL).join(name)
    }

    /// The first reason counts.
    pub fn stop(&self, ending: Ending) -> io::Result<()> {
        let stop = self.control(file::STOP);

        if stop.exists() { Ok(()) } else { write_whole(&stop, ending.name().as_bytes(), 0o644) }
    }
}

/// Replaces a file in one step.
pub(super) fn write_whole(path: &Path, content: &[u8], mode: u32) -> io::Result<()> {
    let folder = path.parent().unwrap_or(path);
    fs::create_dir_all(folder)?;

    let mut file = NamedTempFile::new_in(folder)?;
    file.write_all(content)?;
    file.as_file().set_permissions(Permissions::from_mode(mode))?;
    file.persist(path).map(drop).map_err(|failed| failed.error)
}

/// The entries of a folder that are named by an id.
pub(super) fn ids_in(folder: &Path) -> Vec<Id> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();

    entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok()).collect()
}

/// The bytes that a folder takes on the disk, as far as it can be read.
pub(super) fn size_of(folder: &Path) -> u64 {
    let mut bytes = 0;
    let mut add = |_: &Path, found: Found| {
        bytes += if let Found::File(file) = found { (file.blocks() * 512).max(BLOCK) } else { BLOCK };
        Ok(())
    };

    match Tree::open(folder).and_then(|tree| tree.walk(Path::new("."), false, &mut add)) {
        Err(error) if error.kind() == io::ErrorKind::InvalidFilename => TOO_DEEP,
        _ => bytes,
    }
}
