//! Chooses the files of an archive. Paths are relative, and no link is followed.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Context;
use ignore::WalkBuilder;

use crate::errors::CommandError;
use crate::view::amount;

/// The size of a header in an archive.
const BLOCK: u64 = 512;

#[derive(Default)]
pub struct Selection {
    pub paths: BTreeSet<PathBuf>,
    /// Number of files and links.
    pub files: usize,
    /// What git ignores, and sockets, pipes and devices. A folder ends with a slash.
    pub left_out: Vec<String>,
    /// Bytes in the archive by the first part of the path.
    sizes: BTreeMap<PathBuf, u64>,
    bytes: u64,
}

/// Everything in a folder.
pub fn all(root: &Path) -> anyhow::Result<BTreeSet<PathBuf>> {
    let mut selection = Selection::default();
    selection.add(root, WalkBuilder::new(root).standard_filters(false), u64::MAX)?;
    Ok(selection.paths)
}

/// What the ignore files of git leave of a folder, and the paths in `include`. It fails as soon as that is more than `limit` bytes.
pub fn of_project(root: &Path, include: &[PathBuf], limit: u64) -> anyhow::Result<Selection> {
    // Outside a repository, the folder's own .gitignore counts, and none above it.
    let is_in_git = root.ancestors().any(|folder| folder.join(".git").exists());
    let (mut selection, mut walk) = (Selection::default(), WalkBuilder::new(root));
    walk.hidden(false).ignore(false).require_git(is_in_git).parents(is_in_git);
    selection.add(root, walk.filter_entry(|entry| entry.file_name() != ".git"), limit)?;
    for path in include {
        fs::symlink_metadata(root.join(path)).with_context(|| format!("failed to include `{}`", path.display()))?;
        let parents = path.ancestors().skip(1).filter(|parent| !parent.as_os_str().is_empty());
        for parent in parents {
            anyhow::ensure!(
                !root.join(parent).is_symlink(),
                "failed to include `{}`: it is behind a link",
                path.display()
            );
            selection.paths.insert(parent.to_owned());
        }
        if root.join(path).is_symlink() {
            selection.paths.insert(path.clone());
        } else {
            selection.add(root, WalkBuilder::new(root.join(path)).standard_filters(false), limit)?;
        }
    }
    selection.left_out = selection.missing(root)?;
    Ok(selection)
}

impl Selection {
    fn add(&mut self, root: &Path, walk: &WalkBuilder, limit: u64) -> anyhow::Result<()> {
        for entry in walk.build() {
            let entry = entry.context("failed to list the files")?;
            let (path, metadata) = (entry.path().strip_prefix(root)?, entry.metadata()?);
            let can_be_sent = metadata.is_file() || metadata.is_dir() || metadata.is_symlink();
            let Some(first) = path.iter().next().filter(|_| can_be_sent && self.paths.insert(path.to_owned())) else {
                continue;
            };
            let bytes = BLOCK + if metadata.is_file() { metadata.len().next_multiple_of(BLOCK) } else { 0 };
            self.files += usize::from(!metadata.is_dir());
            self.bytes = self.bytes.saturating_add(bytes);
            *self.sizes.entry(first.into()).or_default() += bytes;
            if self.bytes > limit {
                return Err(self.too_large(limit).into());
            }
        }
        Ok(())
    }

    pub fn too_large(&self, limit: u64) -> CommandError {
        let largest = self.sizes.iter().max_by_key(|(_, bytes)| **bytes);
        let largest =
            largest.map(|(path, bytes)| format!(": `{}` has at least {}", path.display(), amount::of_files(*bytes)));
        let message =
            format!("the files are above the limit of {}{}", amount::of_files(limit), largest.unwrap_or_default());
        CommandError::refused(
            message,
            "list large files in .gitignore, and keep data in the image or the hat's volume; `--no-files` sends none",
        )
    }

    /// The entries of the chosen folders that were not chosen.
    fn missing(&self, root: &Path) -> anyhow::Result<Vec<String>> {
        let is_folder = |path: &Path| fs::symlink_metadata(root.join(path)).is_ok_and(|found| found.is_dir());
        let mut missing = BTreeSet::new();
        for folder in self.paths.iter().map(PathBuf::as_path).filter(|path| is_folder(path)).chain([Path::new("")]) {
            for entry in
                fs::read_dir(root.join(folder)).with_context(|| format!("failed to list `{}`", folder.display()))?
            {
                let path = folder.join(entry?.file_name());
                if !self.paths.contains(&path) && !path.ends_with(".git") {
                    let slash = if is_folder(&path) { "/" } else { "" };
                    missing.insert((path.iter().count(), format!("{}{slash}", path.display())));
                }
            }
        }
        Ok(missing.into_iter().map(|(_, path)| path).collect())
    }
}
