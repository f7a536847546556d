//! The namespaces and cgroups of a node, which `node.sh` keeps.

use std::ffi::OsStr;
use std::fs;
use std::io::{BufRead as _, BufReader};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use super::output::output;
use crate::error::{Error, Result};

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/src/cluster/node.sh");

/// The folders that `init.sh` covers with empty ones.
pub(super) const COVERED: [&str; 3] = ["/run", "/var/lib", "/var/log"];

/// An empty node. It ends with this value, or with this process.
pub(super) struct Namespaces {
    /// The node ends when its standard input is closed.
    keeper: Child,
    /// The first process of the node.
    pub(super) init: String,
    path: String,
}

impl Namespaces {
    /// Why this machine cannot run a node.
    pub(super) fn missing() -> Result<Option<String>> {
        let (reason, _) = output(Command::new("sh").args([SCRIPT, "check"]))?;
        Ok(Some(reason).filter(|reason| !reason.is_empty()))
    }

    /// `addresses` are those of its loopback interface, and `path` is the `PATH` of its commands.
    pub(super) fn start(name: &str, busybox: &Path, addresses: &[String], path: String) -> Result<Self> {
        let mut command = Command::new("sh");
        command.args([SCRIPT, "run", name]).arg(busybox).args(addresses);
        // In its own process group, it survives a signal to that of the test.
        command.process_group(0).stdin(Stdio::piped()).stdout(Stdio::piped());
        let keeper = command.spawn().map_err(|source| Error::Start { program: SCRIPT.into(), source })?;
        let mut namespaces = Self { keeper, init: String::new(), path };
        let line = namespaces.keeper.stdout.take().and_then(|stdout| BufReader::new(stdout).lines().next()?.ok());
        namespaces.init = line.ok_or_else(|| Error::Failed {
            program: SCRIPT.into(),
            status: "no namespaces".into(),
            output: "its message is on standard error".into(),
        })?;
        Ok(namespaces)
    }

    pub(super) fn network(&self) -> PathBuf {
        PathBuf::from(format!("/proc/{}/ns/net", self.init))
    }

    /// Where the host finds a file of the node.
    pub(super) fn path(&self, on_node: &str) -> PathBuf {
        PathBuf::from(format!("/proc/{}/root/{}", self.init, on_node.trim_start_matches('/')))
    }

    /// Writes a file of the node, and creates its folder.
    pub(super) fn write(&self, on_node: &str, content: &str) -> Result<()> {
        let path = self.path(on_node);
        let folder = path.parent().map_or(Ok(()), fs::create_dir_all);
        folder.and_then(|()| fs::write(&path, content)).map_err(Error::file("write", &path))
    }

    pub(super) fn command(&self, program: impl AsRef<OsStr>) -> Command {
        let mut command = Command::new("/bin/sh");
        command.args([SCRIPT, "enter", &self.keeper.id().to_string(), &self.init]).arg(program);
        command.env_clear().env("PATH", &self.path).env("TMPDIR", "/run/tmp").stdin(Stdio::null());
        command
    }
}

impl Drop for Namespaces {
    fn drop(&mut self) {
        drop(self.keeper.stdin.take());
        _ = self.keeper.wait();
    }
}
