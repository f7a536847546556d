//! Unpacks an archive that somebody else has written. Nothing is written outside the folder, or through a link.

use std::fs::{self, Permissions};
use std::io::{self, Read};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Component, Path};

use anyhow::Context;
use hatrack_store::wire::Stamp;
use tar::{Archive, Entry, EntryType};

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Target {
    /// The working folder of a run. Every user may change the files, because the image can have any.
    Pod,
    /// The working folder of a build. The files keep their modes.
    Runner,
    /// The wearer's computer. It gets no links, which could lead other programs out of the folder.
    Computer,
}

#[derive(Debug, Default)]
pub struct Unpacked {
    pub files: usize,
    pub bytes: u64,
    /// The links that were left out.
    pub links: Vec<String>,
}

const CUT: &str = "the archive is cut off";

/// Each file appears whole or not at all, and replaces one of its name.
pub fn unpack(reader: impl Read, root: &Path, target: Target) -> anyhow::Result<Unpacked> {
    let (mut archive, mut unpacked) = (Archive::new(reader), Unpacked::default());
    for entry in archive.entries()? {
        let mut entry = entry.context(CUT)?;
        let path = entry.path()?.into_owned();
        let written = write(&mut entry, root, &path, target, &mut unpacked);
        written.with_context(|| format!("failed to write `{}`", path.display()))?;
    }
    // An archive ends with two empty blocks. The entries end at the first, but also without any.
    archive.into_inner().read_exact(&mut [0; 512]).ok().context(CUT)?;
    Ok(unpacked)
}

fn write(
    entry: &mut Entry<impl Read>,
    root: &Path,
    path: &Path,
    target: Target,
    unpacked: &mut Unpacked,
) -> anyhow::Result<()> {
    anyhow::ensure!(path.components().all(|part| matches!(part, Component::Normal(_))), "it leads out of the folder");
    let (kind, parent) = (entry.header().entry_type(), path.parent().context("it has no name")?);
    create_folders(root, if kind == EntryType::Directory { path } else { parent }, target)?;
    match kind {
        EntryType::Directory if target == Target::Runner => {
            fs::set_permissions(root.join(path), Permissions::from_mode(entry.header().mode()?))?;
        }
        EntryType::Directory => {}
        EntryType::Symlink if target != Target::Computer => {
            // The files of an earlier run can be there.
            _ = fs::remove_file(root.join(path));
            symlink(entry.link_name()?.context("the link is empty")?, root.join(path))?;
        }
        EntryType::Regular => {
            let mode = Permissions::from_mode(match entry.header().mode()? {
                mode if target == Target::Runner => mode,
                mode if mode & 0o100 == 0 => 0o666,
                _ => 0o777,
            });
            let mut file = tempfile::Builder::new().permissions(mode.clone()).tempfile_in(root.join(parent))?;
            let bytes = io::copy(entry, &mut file)?;
            anyhow::ensure!(bytes == entry.size(), CUT);
            if target != Target::Computer {
                file.as_file().set_permissions(mode)?;
            }
            if target == Target::Pod {
                file.as_file().set_modified(Stamp::time_of_sent_file())?;
            }
            file.persist(root.join(path)).map_err(|failed| failed.error)?;
            (unpacked.files, unpacked.bytes) = (unpacked.files + 1, unpacked.bytes + bytes);
        }
        _ => unpacked.links.push(path.display().to_string()),
    }
    Ok(())
}

fn create_folders(root: &Path, path: &Path, target: Target) -> anyhow::Result<()> {
    let mut folder = root.to_owned();
    for part in path {
        folder.push(part);
        match fs::create_dir(&folder) {
            Ok(()) if target == Target::Pod => fs::set_permissions(&folder, Permissions::from_mode(0o777))?,
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
                anyhow::ensure!(fs::symlink_metadata(&folder)?.is_dir(), "`{}` is a link or a file", folder.display());
            }
            created => created?,
        }
    }
    Ok(())
}
