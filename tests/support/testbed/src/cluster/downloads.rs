//! The programs that `tests/pods/setup` downloads.

use std::path::PathBuf;
use std::process::Command;

use super::namespaces::COVERED;
use super::output::output;
use crate::error::{Error, Result};

const SETUP: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../pods/setup");

/// The folder of `tests/pods/setup`, whose first lines list its contents.
#[derive(Debug, Clone)]
pub struct Downloads(PathBuf);

impl Downloads {
    /// Finds the folder. The first call downloads it.
    pub fn find() -> Result<Self> {
        let hint = "tests/pods/setup downloads it, and needs micromamba and apt";
        Self::or_reason()?.map_err(|_| Error::Missing { program: "kubelet", hint })
    }

    /// The folder, or why this machine cannot have it. A download that fails is an error.
    pub(super) fn or_reason() -> Result<Result<Self, String>> {
        let (folder, reason) = output(&mut Command::new(SETUP))?;
        if folder.is_empty() {
            return Ok(Err(reason));
        }
        let folder = PathBuf::from(folder);
        Ok(match COVERED.iter().find(|covered| folder.starts_with(covered)) {
            Some(covered) => Err(format!("a node has its own {covered}: set HATRACK_CACHE to a folder elsewhere")),
            None => Ok(Self(folder)),
        })
    }

    /// A file in the folder.
    pub fn path(&self, file: &str) -> PathBuf {
        self.0.join(file)
    }

    /// BusyBox, statically linked.
    pub fn busybox(&self) -> PathBuf {
        self.path("debian/usr/bin/busybox")
    }

    /// The names of BusyBox's commands.
    pub fn applets(&self) -> Result<Vec<String>> {
        let (list, _) = output(Command::new(self.busybox()).arg("--list"))?;
        Ok(list.lines().filter(|name| *name != "busybox").map(String::from).collect())
    }

    /// The `PATH` of the node.
    pub(super) fn search_path(&self) -> String {
        let folder = self.0.display();
        format!("{folder}/debian/usr/bin:{folder}/debian/usr/sbin:{folder}/conda/bin:/usr/sbin:/usr/bin:/sbin:/bin")
    }
}
