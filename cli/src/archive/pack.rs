//! Writes an archive. It has no times or owners, so the same files give the same digest on every computer.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::mem::ManuallyDrop;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use anyhow::Context;
use tar::{Builder, EntryType, Header};

use super::select::Selection;

const WRITING: &str = "failed to write the archive";

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Modes {
    /// Only the bit for programs counts.
    Plain,
    /// As they are, because they go into an image.
    Kept,
}

pub fn pack(root: &Path, paths: &BTreeSet<PathBuf>, mut writer: impl Write) -> anyhow::Result<()> {
    let mut packer = Packer::new(&mut writer, Modes::Plain);
    packer.add_all(root, paths, Path::new(""))?;
    packer.finish()
}

/// The same for a selection, which can have links to follow.
pub fn pack_selection(root: &Path, selection: &Selection, mut writer: impl Write) -> anyhow::Result<()> {
    let mut packer = Packer::new(&mut writer, Modes::Plain);

    for path in &selection.paths {
        let source =
            if selection.followed.contains(path) { root.join(path).canonicalize() } else { Ok(root.join(path)) };
        let added = source.and_then(|source| packer.append(&source, path));
        added.with_context(|| format!("failed to pack `{}`", path.display()))?;
    }
    packer.finish()
}

pub struct Packer<'a> {
    /// When it is dropped, a builder writes the end of an archive, which would pass for a whole one after an error.
    archive: ManuallyDrop<Builder<&'a mut dyn Write>>,
    modes: Modes,
}

impl<'a> Packer<'a> {
    pub fn new(writer: &'a mut dyn Write, modes: Modes) -> Self {
        Self { archive: ManuallyDrop::new(Builder::new(writer)), modes }
    }

    /// Adds paths of `root` to a folder of the archive.
    pub fn add_all(&mut self, root: &Path, paths: &BTreeSet<PathBuf>, folder: &Path) -> anyhow::Result<()> {
        paths.iter().try_for_each(|path| {
            self.append(&root.join(path), &folder.join(path))
                .with_context(|| format!("failed to pack `{}`", path.display()))
        })
    }

    pub fn add_text(&mut self, name: &Path, text: &str) -> anyhow::Result<()> {
        let mut header = Header::new_gnu();
        header.set_mode(0o644);
        header.set_size(text.len() as u64);
        self.archive.append_data(&mut header, name, text.as_bytes()).context(WRITING)
    }

    pub fn add_folder(&mut self, name: &Path) -> anyhow::Result<()> {
        let mut header = Header::new_gnu();
        header.set_entry_type(EntryType::Directory);
        header.set_mode(0o755);
        header.set_size(0);
        self.archive.append_data(&mut header, name, io::empty()).context(WRITING)
    }

    pub fn finish(mut self) -> anyhow::Result<()> {
        self.archive.finish().and_then(|()| self.archive.get_mut().flush()).context(WRITING)
    }

    fn append(&mut self, source: &Path, name: &Path) -> io::Result<()> {
        let metadata = fs::symlink_metadata(source)?;
        let mut header = Header::new_gnu();
        header.set_mode(match metadata.permissions().mode() {
            mode if self.modes == Modes::Kept && !metadata.is_symlink() => mode & 0o7777,
            mode if metadata.is_file() && mode & 0o100 == 0 => 0o644,
            _ => 0o755,
        });
        header.set_size(0);
        if metadata.is_symlink() {
            header.set_entry_type(EntryType::Symlink);
            return self.archive.append_link(&mut header, name, fs::read_link(source)?);
        }
        if metadata.is_dir() {
            header.set_entry_type(EntryType::Directory);
            return self.archive.append_data(&mut header, name, io::empty());
        }
        header.set_entry_type(EntryType::Regular);
        header.set_size(metadata.len());
        let mut content = File::open(source)?.take(metadata.len());
        self.archive.append_data(&mut header, name, &mut content)?;
        if content.limit() > 0 {
            return Err(io::Error::other("it has changed meanwhile"));
        }
        Ok(())
    }
}
