//! Chooses the files of an archive. Paths are relative, and only a link that the user names is followed.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Context;
use ignore::WalkBuilder;
use ignore::gitignore::{Gitignore, GitignoreBuilder};

use super::dockerignore::Rules;
use crate::errors::CommandError;
use crate::view::amount;

/// The size of a header in an archive.
const BLOCK: u64 = 512;

#[derive(Default)]
pub struct Selection {
    pub paths: BTreeSet<PathBuf>,
    /// Number of files and links.
    pub files: usize,
    /// What git ignores, empty folders, old results, sockets, pipes and devices. A folder ends with a slash.
    pub left_out: Vec<String>,
    /// The links that count as what they lead to.
    pub followed: BTreeSet<PathBuf>,
    /// The links that lead to something here, and will lead nowhere there.
    pub dangling: Vec<String>,
    /// Bytes in the archive by the first part of the path.
    sizes: BTreeMap<PathBuf, u64>,
    bytes: u64,
    /// What helps if it is too large.
    hint: &'static str,
}

/// Everything in a folder.
pub fn all(root: &Path) -> anyhow::Result<BTreeSet<PathBuf>> {
    let mut selection = Selection::default();
    selection.add(root, WalkBuilder::new(root).standard_filters(false), u64::MAX)?;
    Ok(selection.paths)
}

/// What a user has said about the files of a project.
#[derive(Default)]
pub struct Wishes<'a> {
    pub include: &'a [PathBuf],
    /// Patterns as in .gitignore.
    pub exclude: &'a [String],
    /// Where results are expected. Old ones stay here, unless git tracks them: they would take the place of newer ones.
    pub results: &'a [PathBuf],
}

/// The files of a folder that git does not ignore, changed by the wishes. It fails as soon as that is more than `limit` bytes.
pub fn of_project(root: &Path, wishes: &Wishes<'_>, limit: u64) -> anyhow::Result<Selection> {
    let hint = "leave large files out with `--exclude`, and keep data in the image or a data set of the hat; `--no-files` sends none";
    let mut selection = Selection { hint, ..Selection::default() };
    let excluded = patterns(root, wishes.exclude)?;

    // Outside a repository, the folder's own .gitignore counts, and none above it.
    let is_in_git = root.ancestors().any(|folder| folder.join(".git").exists());
    let results: BTreeSet<PathBuf> = wishes.results.iter().map(|path| root.join(path)).collect();
    let rules = excluded.clone();
    let mut walk = WalkBuilder::new(root);
    walk.hidden(false).ignore(false).require_git(is_in_git).parents(is_in_git).filter_entry(move |entry| {
        let is_ours = entry.file_name().as_bytes().starts_with(b".hatrack-");
        let is_excluded = rules.matched(entry.path(), entry.file_type().is_some_and(|kind| kind.is_dir())).is_ignore();

        entry.file_name() != ".git" && !is_ours && !is_excluded && !results.contains(entry.path())
    });
    selection.add(root, &walk, limit)?;

    for path in tracked(root).into_iter().filter(|path| !excluded.matched_path_or_any_parents(path, false).is_ignore())
    {
        if !selection.paths.contains(&path)
            && !is_behind_link(root, &path)
            && root.join(&path).is_file()
            && !root.join(&path).is_symlink()
        {
            selection.add(root, WalkBuilder::new(root.join(path)).standard_filters(false), limit)?;
        }
    }

    // A clone has no empty folders, and must give the same digest. The command may expect that of its results.
    selection.paths.retain(|path| !is_folder(&root.join(path)));
    let expected = wishes.results.iter().filter(|path| is_folder(&root.join(path)) && !is_behind_link(root, path));
    selection.paths.extend(expected.cloned());

    for path in wishes.include {
        selection.include(root, path, limit).with_context(|| format!("failed to include `{}`", path.display()))?;
    }
    selection.add_parents();
    selection.left_out = selection.missing(root)?;
    selection.dangling = selection.dangling(root);
    Ok(selection)
}

fn patterns(root: &Path, patterns: &[String]) -> anyhow::Result<Gitignore> {
    let mut builder = GitignoreBuilder::new(root);
    for pattern in patterns {
        builder.add_line(None, pattern.trim_start_matches("./")).context("a pattern of `--exclude` is invalid")?;
    }
    Ok(builder.build()?)
}

/// The files and folders of a build context that the rules do not exclude. It fails as soon as that is more than `limit` bytes.
pub fn of_context(root: &Path, rules: &Rules, limit: u64) -> anyhow::Result<Selection> {
    let hint = "list what the build does not need in .dockerignore; a step can download large files";
    let (mut selection, mut walk) = (Selection { hint, ..Selection::default() }, WalkBuilder::new(root));
    let (own_root, own_rules) = (root.to_owned(), rules.clone());
    walk.standard_filters(false).filter_entry(move |entry| {
        let path = entry.path().strip_prefix(&own_root).unwrap_or(entry.path());
        !own_rules.exclude(path)
            || (entry.file_type().is_some_and(|kind| kind.is_dir()) && own_rules.may_keep_below(path))
    });
    selection.add(root, &walk, limit)?;
    selection.paths.retain(|path| !rules.exclude(path));
    selection.add_parents();
    Ok(selection)
}

/// The files in git's index, to which no ignore rule applies. Without git there are none, and they are named as left out.
fn tracked(root: &Path) -> Vec<PathBuf> {
    let listed = Command::new("git").args(["ls-files", "-z", "--recurse-submodules"]).current_dir(root).output();
    let listed = listed.map(|output| output.stdout).unwrap_or_default();
    listed.split(|byte| *byte == 0).filter(|name| !name.is_empty()).map(|name| OsStr::from_bytes(name).into()).collect()
}

fn parents(path: &Path) -> impl Iterator<Item = &Path> {
    path.ancestors().skip(1).filter(|parent| !parent.as_os_str().is_empty())
}

fn is_behind_link(root: &Path, path: &Path) -> bool {
    parents(path).any(|parent| root.join(parent).is_symlink())
}

fn is_folder(path: &Path) -> bool {
    fs::symlink_metadata(path).is_ok_and(|found| found.is_dir())
}

impl Selection {
    fn add(&mut self, root: &Path, walk: &WalkBuilder, limit: u64) -> anyhow::Result<()> {
        for entry in walk.build() {
            let entry = entry.context("failed to list the files")?;
            let (path, metadata) = (entry.path().strip_prefix(root)?, entry.metadata()?);
            let metadata = if self.followed.contains(path) { entry.path().metadata()? } else { metadata };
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

    /// A link is followed if it leads out of the project. Any other is sent as it is.
    fn include(&mut self, root: &Path, path: &Path, limit: u64) -> anyhow::Result<()> {
        let here = root.join(path);
        let is_link = fs::symlink_metadata(&here)?.is_symlink();
        if is_link && here.canonicalize().map_or(true, |target| target.starts_with(root)) {
            self.paths.insert(path.to_owned());
            return Ok(());
        }

        for link in parents(path).chain([path]).filter(|link| root.join(link).is_symlink()) {
            self.files -= usize::from(self.paths.remove(link) && !self.followed.contains(link) && self.files > 0);
            self.followed.insert(link.to_owned());
        }
        self.add(root, WalkBuilder::new(here).standard_filters(false), limit)
    }

    fn dangling(&self, root: &Path) -> Vec<String> {
        let is_dangling = |link: &&PathBuf| {
            let is_relative = fs::read_link(root.join(link)).is_ok_and(|target| target.is_relative());
            let target = root.join(link).canonicalize().ok().filter(|_| is_relative && !self.followed.contains(*link));

            target.is_some_and(|target| {
                target != root && !target.strip_prefix(root).is_ok_and(|inner| self.paths.contains(inner))
            })
        };

        self.paths.iter().filter(is_dangling).map(|link| link.display().to_string()).collect()
    }

    fn add_parents(&mut self) {
        let folders: BTreeSet<PathBuf> = self.paths.iter().flat_map(|path| parents(path)).map(Into::into).collect();
        self.paths.extend(folders);
    }

    pub fn too_large(&self, limit: u64) -> CommandError {
        let largest = self.sizes.iter().max_by_key(|(_, bytes)| **bytes);
        let largest =
            largest.map(|(path, bytes)| format!(": `{}` has at least {}", path.display(), amount::of_files(*bytes)));
        let message =
            format!("the files are above the limit of {}{}", amount::of_files(limit), largest.unwrap_or_default());
        CommandError::refused(message, self.hint)
    }

    /// The entries of the chosen folders that were not chosen.
    fn missing(&self, root: &Path) -> anyhow::Result<Vec<String>> {
        let is_folder = |path: &Path| is_folder(&root.join(path));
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
