//! Opens and lists files that a command has made, and can still change.
//!
//! The kernel resolves each path with one folder as its root (`openat2`), so no link leads out of that, whenever it is made. Only regular files
//! are read.

use std::ffi::OsStr;
use std::fs::{File, Metadata};
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use nix::dir::Dir;
use nix::errno::Errno;
use nix::fcntl::{OFlag, OpenHow, ResolveFlag, openat2, readlinkat};

use crate::wire::Stamp;

/// Most folders within each other.
const MAX_DEPTH: usize = 100;

/// The kernel gives up on a path with `..` if anything on the machine is renamed meanwhile.
const ATTEMPTS: usize = 64;

pub(super) struct Tree(File);

pub(super) enum Found {
    Folder,
    File(Metadata),
    Link(PathBuf),
}

impl Tree {
    /// `root` is a folder that no command can replace.
    pub fn open(root: &Path) -> io::Result<Self> {
        File::open(root).map(Self)
    }

    fn resolve(&self, path: &Path, flags: OFlag) -> io::Result<OwnedFd> {
        let rules = ResolveFlag::RESOLVE_IN_ROOT | ResolveFlag::RESOLVE_NO_MAGICLINKS | ResolveFlag::RESOLVE_NO_XDEV;
        let how = OpenHow::new().flags(flags | OFlag::O_CLOEXEC).resolve(rules);

        let mut attempts = std::iter::repeat_with(|| openat2(&self.0, path, how)).take(ATTEMPTS);
        Ok(attempts.find(|opened| !matches!(opened, Err(Errno::EAGAIN))).unwrap_or(Err(Errno::EAGAIN))?)
    }

    /// `None` if the path leads to no regular file.
    pub fn file(&self, path: &Path) -> io::Result<Option<File>> {
        // Opening a pipe would wait for its writer.
        let opened = unless_absent(self.resolve(path, OFlag::O_RDONLY | OFlag::O_NONBLOCK | OFlag::O_NOCTTY))?;
        let Some(file) = opened.map(File::from) else { return Ok(None) };

        Ok(file.metadata()?.is_file().then_some(file))
    }

    /// Whether there is anything at a path, if only a link that leads nowhere.
    pub fn has(&self, path: &Path) -> io::Result<bool> {
        Ok(unless_absent(self.resolve(path, OFlag::O_PATH | OFlag::O_NOFOLLOW))?.is_some())
    }

    /// Visits a path and all below it, each folder before its contents. What vanishes meanwhile is left out, and so are pipes and sockets.
    ///
    /// With `follow`, a link counts as what it leads to, unless that is nothing or a folder above it.
    pub fn walk(
        &self,
        path: &Path,
        follow: bool,
        visit: &mut dyn FnMut(&Path, Found) -> io::Result<()>,
    ) -> io::Result<()> {
        let mut above = vec![identity(&self.0.metadata()?)];

        self.descend(path, follow, &mut above, visit)
    }

    fn descend(
        &self,
        path: &Path,
        follow: bool,
        above: &mut Vec<(u64, u64)>,
        visit: &mut dyn FnMut(&Path, Found) -> io::Result<()>,
    ) -> io::Result<()> {
        let look = |flags| unless_absent(self.resolve(path, OFlag::O_PATH | flags)).map(|found| found.map(File::from));
        let Some(entry) = look(OFlag::O_NOFOLLOW)? else { return Ok(()) };

        let mut metadata = entry.metadata()?;
        if metadata.is_symlink() {
            let target = if follow { look(OFlag::empty())?.map(|target| target.metadata()).transpose()? } else { None };
            match target.filter(|target| !above.contains(&identity(target))) {
                Some(target) => metadata = target,
                None => return visit(path, Found::Link(readlinkat(&entry, "")?.into())),
            }
        }
        drop(entry);

        if metadata.is_file() {
            return visit(path, Found::File(metadata));
        }
        if !metadata.is_dir() {
            return Ok(());
        }
        if above.len() > MAX_DEPTH {
            let reason = format!("it has more than {MAX_DEPTH} folders within each other");
            return Err(io::Error::new(io::ErrorKind::InvalidFilename, reason));
        }

        visit(path, Found::Folder)?;
        let Some(folder) = unless_absent(self.resolve(path, OFlag::O_RDONLY | OFlag::O_DIRECTORY))? else {
            return Ok(());
        };

        above.push(identity(&metadata));
        for entry in Dir::from_fd(folder)? {
            let entry = entry?;
            let name = entry.file_name().to_bytes();
            if !matches!(name, b"." | b"..") {
                self.descend(&path.join(OsStr::from_bytes(name)), follow, above, visit)?;
            }
        }
        above.pop();
        Ok(())
    }
}

fn identity(metadata: &Metadata) -> (u64, u64) {
    (metadata.dev(), metadata.ino())
}

/// `None` if the path leads nowhere, in a circle, or to a socket.
fn unless_absent<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    const ABSENT: [Errno; 5] = [Errno::ENOENT, Errno::ENOTDIR, Errno::ELOOP, Errno::EXDEV, Errno::ENXIO];

    match result {
        Err(error) if error.raw_os_error().is_some_and(|code| ABSENT.contains(&Errno::from_raw(code))) => Ok(None),
        result => result.map(Some),
    }
}

pub(super) fn stamp(metadata: &Metadata) -> Stamp {
    let nanoseconds = metadata.mtime_nsec().try_into().unwrap_or(0);

    Stamp { bytes: metadata.len(), seconds: metadata.mtime(), nanoseconds }
}
