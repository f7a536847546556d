//! The folder that files are copied into. Nothing is written outside it, and no file in it is destroyed unless the user has said so.

use std::fs::{self, File, Permissions};
use std::io::{self, BufRead, BufReader};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use anyhow::{Context, ensure};
use hatrack_entrypoint::Space;
use jiff::Timestamp;
use tempfile::TempPath;

use crate::path::WorkPath;
use crate::wire::Stamp;

/// What happens to a file that is there and differs.
#[derive(Clone, Debug)]
pub enum Existing {
    /// It stays, and the new one is not copied.
    Stays,
    Replaced,
    /// It is moved into this folder.
    Kept(PathBuf),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Placed {
    Done,
    /// The file that was there is kept.
    Replaced,
    Refused,
}

#[derive(Clone, Debug)]
pub struct Destination {
    root: PathBuf,
    existing: Existing,
    is_pod: bool,
}

impl Destination {
    /// A folder of the wearer's computer. It gets no links, which could lead other programs out of it.
    pub fn computer(root: PathBuf, existing: Existing) -> Self {
        Self { root, existing, is_pod: false }
    }

    /// The working folder of a run. Every user may change the files, because the image can have any.
    pub fn pod(root: PathBuf) -> Self {
        Self { root, existing: Existing::Replaced, is_pod: true }
    }

    pub(super) fn takes_links(&self) -> bool {
        self.is_pod
    }

    /// Fails if so many more bytes would leave less than this percentage of a node's disk free. A computer's disk may be filled.
    pub(super) fn check_room(&self, bytes: u64, percent: u64) -> anyhow::Result<()> {
        let space = self.is_pod.then(|| Space::at(&self.root)).transpose()?;

        ensure!(
            space.is_none_or(|space| !space.less(bytes).is_below(percent)),
            "the disk of this machine has no room for them"
        );
        Ok(())
    }

    pub(super) fn path_of(&self, path: &WorkPath) -> PathBuf {
        self.root.join(path.as_path())
    }

    /// A link is followed only within the path `named`, which the user has typed.
    pub(super) fn create_folder(&self, path: &WorkPath, named: &WorkPath) -> anyhow::Result<()> {
        self.create_folders(path.as_path(), named)
    }

    pub(super) fn create_parent(&self, path: &WorkPath, named: &WorkPath) -> anyhow::Result<()> {
        self.create_folders(path.as_path().parent().context("it has no name")?, named)
    }

    fn create_folders(&self, path: &Path, named: &WorkPath) -> anyhow::Result<()> {
        fs::create_dir_all(&self.root).with_context(|| format!("failed to create `{}`", self.root.display()))?;

        let mut inner = PathBuf::new();
        for part in path {
            inner.push(part);
            let folder = self.root.join(&inner);

            match fs::create_dir(&folder) {
                Ok(()) if self.is_pod => fs::set_permissions(&folder, Permissions::from_mode(0o777))?,
                Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
                    let is_folder = folder.is_dir() && (named.as_path().starts_with(&inner) || !folder.is_symlink());
                    ensure!(is_folder, "`{}` is a link or a file here, and a folder in the run", folder.display());
                }
                created => created.with_context(|| format!("failed to create `{}`", folder.display()))?,
            }
        }
        Ok(())
    }

    pub(super) fn create_link(&self, path: &WorkPath, target: &Path, named: &WorkPath) -> anyhow::Result<()> {
        self.create_parent(path, named)?;

        _ = fs::remove_file(self.path_of(path));
        symlink(target, self.path_of(path)).with_context(|| format!("failed to create the link `{path}`"))
    }

    /// What [`place`](Self::place) would answer, if that can be told without the bytes.
    pub(super) fn foresee(&self, path: &WorkPath, stamp: Stamp) -> Option<Placed> {
        let here = fs::symlink_metadata(self.path_of(path)).ok()?;
        let may_be_equal = here.is_file() && here.len() == stamp.bytes;

        if may_be_equal && here.modified().ok() == time_of(stamp) {
            Some(Placed::Done)
        } else {
            (!may_be_equal && matches!(self.existing, Existing::Stays)).then_some(Placed::Refused)
        }
    }

    /// Moves a file that is on this computer already to its place. After an error it is still where it was.
    pub fn take(&self, file: &Path, path: &WorkPath, named: &WorkPath) -> anyhow::Result<Placed> {
        self.create_parent(path, named)?;

        // The place can be on another disk.
        let place = self.path_of(path);
        let beside =
            tempfile::Builder::new().prefix(".hatrack-").make_in(place.parent().unwrap_or(&place), |beside| {
                fs::hard_link(file, beside).or_else(|_| fs::copy(file, beside).map(drop))
            })?;

        let placed = self.place(beside.into_temp_path(), path)?;
        fs::remove_file(file)?;
        Ok(placed)
    }

    /// Moves a whole file to its place. Other programs may be doing the same there.
    pub(super) fn place(&self, mut whole: TempPath, path: &WorkPath) -> anyhow::Result<Placed> {
        let place = self.path_of(path);
        if self.is_pod {
            let is_executable = whole.metadata()?.permissions().mode() & 0o100 != 0;
            fs::set_permissions(&whole, Permissions::from_mode(if is_executable { 0o777 } else { 0o666 }))?;
        }

        let mut placed = Placed::Done;
        loop {
            whole = match whole.persist_noclobber(&place) {
                Ok(()) => return Ok(placed),
                // Some file systems cannot rename without replacing.
                Err(failed) if fs::symlink_metadata(&place).is_err() => {
                    failed.path.persist(&place)?;
                    return Ok(placed);
                }
                Err(failed) => failed.path,
            };
            if are_equal(&whole, &place).unwrap_or(false) {
                return Ok(placed);
            }

            match &self.existing {
                Existing::Stays => return Ok(Placed::Refused),
                Existing::Replaced => {
                    whole.persist(&place)?;
                    return Ok(placed);
                }
                Existing::Kept(folder) => {
                    keep(&place, &folder.join(path.as_path())).context("the file that is there cannot be kept")?;
                    placed = Placed::Replaced;
                }
            }
        }
    }
}

pub(super) fn time_of(stamp: Stamp) -> Option<SystemTime> {
    Some(Timestamp::new(stamp.seconds, stamp.nanoseconds.try_into().ok()?).ok()?.into())
}

/// Moves a file aside, under a name that is free.
fn keep(file: &Path, wanted: &Path) -> io::Result<()> {
    fs::create_dir_all(wanted.parent().unwrap_or(wanted))?;

    let mut aside = wanted.to_owned();
    for number in 1.. {
        if fs::symlink_metadata(&aside).is_err() {
            break;
        }
        aside = wanted.with_added_extension(number.to_string());
    }

    match fs::rename(file, &aside) {
        // Another copy has just moved it.
        Err(error) if error.kind() == io::ErrorKind::NotFound && fs::symlink_metadata(file).is_err() => Ok(()),
        Err(error) if error.kind() == io::ErrorKind::CrossesDevices => {
            fs::copy(file, &aside).and_then(|_| fs::remove_file(file))
        }
        moved => moved,
    }
}

fn are_equal(one: &Path, other: &Path) -> io::Result<bool> {
    let there = fs::symlink_metadata(other)?;
    if !there.is_file() || there.len() != one.metadata()?.len() {
        return Ok(false);
    }

    let mut one = BufReader::with_capacity(1 << 16, File::open(one)?);
    let mut other = BufReader::with_capacity(1 << 16, File::open(other)?);
    loop {
        let ours = one.fill_buf()?;
        let theirs = other.fill_buf()?;
        let length = ours.len().min(theirs.len());
        if length == 0 || ours[..length] != theirs[..length] {
            return Ok(ours.is_empty() && theirs.is_empty());
        }

        one.consume(length);
        other.consume(length);
    }
}
