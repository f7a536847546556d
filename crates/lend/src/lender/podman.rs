//! A podman apart from the owner's.
//!
//! It has its own home, configuration and store, so the owner's images, logins and default mounts do not exist for it. Its runtime folder is new
//! each time. podman takes that for a reboot, and so recovers from the SIGKILL of the last job.

use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use tempfile::TempDir;
use tokio::process::Command;

use super::cgroup::Cgroup;
use super::child;
use crate::config::{create_private_folder, runtime_directory};

const SETTINGS: &str = ".config/containers";

/// Locks in shared memory would be those of the owner's own podman.
const ENGINE: &str =
    "[engine]\ncgroup_manager = 'cgroupfs'\nevents_logger = 'none'\nlock_type = 'file'\nhooks_dir = []\n";

/// The podman of one job.
pub struct Podman<'a> {
    pub store: &'a Path,
    pub cgroup: &'a Cgroup,
    pub runtime: PathBuf,
}

impl<'a> Podman<'a> {
    pub fn new(store: &'a Path, cgroup: &'a Cgroup) -> Result<Self> {
        // The store remembers this path.
        let runtime = runtime_directory().join("job");
        if runtime.exists() {
            fs::remove_dir_all(&runtime).with_context(|| format!("failed to delete {}", runtime.display()))?;
        }
        configure(&runtime)?;
        Ok(Self { store, cgroup, runtime })
    }

    pub fn command(&self, verb: &str) -> Result<Command> {
        let mut command = self.cgroup.command(verb, "podman")?;
        command.current_dir("/").env_clear().envs(variables(&self.runtime)).env("TMPDIR", self.store);
        command.arg("--root").arg(self.store.join("storage")).args([
            "--storage-driver=overlay",
            "--log-level=error",
            verb,
        ]);
        Ok(command)
    }
}

/// Runs a command in a folder, as the owner of all files of images. A transient unit ends podman's pause process afterwards.
pub async fn unshare(folder: &Path, words: &[&str]) -> Result<()> {
    let runtime = TempDir::new_in(runtime_directory().with_file_name("")).context("failed to make a runtime folder")?;
    configure(runtime.path())?;
    let mut command = Command::new("systemd-run");
    command.args(["--user", "--wait", "--pipe", "--collect", "--quiet", "--same-dir", "--property=KillSignal=SIGKILL"]);
    command.args(variables(runtime.path()).map(|(name, value)| format!("--setenv={name}={}", value.display())));
    command
        .args(["podman", "--log-level=error", "--storage-driver=vfs", "--root"])
        .arg(runtime.path().join("storage"))
        .arg("unshare");
    child::output_of(command.args(words).current_dir(folder).env("PATH", child::path()), child::TIME).await.map(drop)
}

fn configure(runtime: &Path) -> Result<()> {
    let folder = runtime.join(SETTINGS);
    create_private_folder(&folder)?;
    let written =
        fs::write(folder.join("containers.conf"), ENGINE).and_then(|()| fs::write(folder.join("mounts.conf"), ""));
    written.context("failed to write the configuration of podman")
}

fn variables(runtime: &Path) -> [(&'static str, OsString); 5] {
    [
        ("PATH", child::path().into()),
        ("HOME", runtime.into()),
        ("XDG_RUNTIME_DIR", runtime.into()),
        ("CONTAINERS_CONF", runtime.join(SETTINGS).join("containers.conf").into()),
        // With a bus, podman would move its pause process out of the cgroup.
        ("DBUS_SESSION_BUS_ADDRESS", "unix:path=/dev/null".into()),
    ]
}
