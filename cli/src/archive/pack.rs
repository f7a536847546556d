//! Writes an archive. It has no times, owners or modes but the bit for programs, so the same files give the same digest on every computer.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::mem::ManuallyDrop;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use anyhow::Context;
use tar::{Builder, EntryType, Header};

pub fn pack(root: &Path, paths: &BTreeSet<PathBuf>, mut writer: impl Write) -> anyhow::Result<()> {
    // When it is dropped, a builder writes the end of an archive, which would pass for a whole one after an error.
    let mut archive = ManuallyDrop::new(Builder::new(&mut writer));
    for path in paths {
        append(&mut archive, &root.join(path), path).with_context(|| format!("failed to pack `{}`", path.display()))?;
    }
    archive.finish().and_then(|()| archive.get_mut().flush()).context("failed to write the archive")
}

fn append(archive: &mut Builder<impl Write>, source: &Path, name: &Path) -> io::Result<()> {
    let metadata = fs::symlink_metadata(source)?;
    let mut header = Header::new_gnu();
    header.set_mode(if metadata.is_file() && metadata.permissions().mode() & 0o100 == 0 { 0o644 } else { 0o755 });
    header.set_size(0);
    if metadata.is_symlink() {
        header.set_entry_type(EntryType::Symlink);
        return archive.append_link(&mut header, name, fs::read_link(source)?);
    }
    if metadata.is_dir() {
        header.set_entry_type(EntryType::Directory);
        return archive.append_data(&mut header, name, io::empty());
    }
    header.set_entry_type(EntryType::Regular);
    header.set_size(metadata.len());
    let mut content = File::open(source)?.take(metadata.len());
    archive.append_data(&mut header, name, &mut content)?;
    if content.limit() > 0 {
        return Err(io::Error::other("it has changed meanwhile"));
    }
    Ok(())
}
