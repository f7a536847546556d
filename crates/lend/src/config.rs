//! The files of a user.

use std::fs::{self, DirBuilder};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use hatrack_service::Period;
use hatrack_service::config::FileError;
use hatrack_service::error::WithHint;
use serde::{Deserialize, Serialize};

/// The paths do not follow the variables of XDG, which can differ between a shell and a service.
pub struct Home(PathBuf);

impl Home {
    pub fn find() -> Result<Self> {
        std::env::home_dir().filter(|home| home.is_absolute()).map(Self).context("HOME must be an absolute path")
    }

    pub fn config(&self) -> Result<Config> {
        let file = self.0.join(".config/hatrack/lend.toml");
        let config: Config = match hatrack_service::config::read(Some(&file), "") {
            Err(error @ FileError::Read { .. }) => {
                return Err(error.into()).hint("the file needs at least the line server = \"nats://HOST:4223\"");
            }
            read => read?,
        };
        config.check().with_context(|| format!("`{}` is invalid", file.display()))?;
        Ok(config)
    }

    pub fn state(&self) -> PathBuf {
        self.0.join(".local/state/hatrack-lend")
    }

    /// The image of the last job. SELinux would let no container use it below `.cache`.
    pub fn store(&self) -> Result<PathBuf> {
        Ok(self.0.join(".local/share/hatrack-lend").join(machine_id()?))
    }

    /// Exists from `on` to `off`. A home folder that is shared or restored lends no other computer.
    pub fn consent(&self) -> Result<PathBuf> {
        Ok(self.state().join(format!("on-{}", machine_id()?)))
    }
}

fn machine_id() -> Result<String> {
    let id = fs::read_to_string("/etc/machine-id").context("failed to read /etc/machine-id");
    Ok(id.hint("only Linux with systemd can lend")?.trim().to_owned())
}

/// systemd creates it for the service, and deletes it afterwards.
pub fn runtime_directory() -> PathBuf {
    format!("/run/user/{}/hatrack-lend", nix::unistd::getuid()).into()
}

pub fn create_private_folder(folder: &Path) -> Result<()> {
    let created = DirBuilder::new().recursive(true).mode(0o700).create(folder);
    created.with_context(|| format!("failed to create {}", folder.display()))
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Config {
    /// Address of the queue, as `nats://HOST:PORT`.
    pub server: String,
    /// The terms on which this computer is lent. `hatrack-lend on` applies a change.
    #[serde(default)]
    pub lender: Terms,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub struct Terms {
    /// The registries from which this computer pulls images, without any login.
    pub registries: Vec<String>,
    /// A job's share of the memory, from 1 to 90. Half of that can be files in its `/tmp`.
    pub memory_percent: u8,
    /// Most disk space for the image, while it is pulled. Only the last image is kept.
    pub disk_mib: u32,
    /// The computer is in use while other programs take more than this share of all cores, from 1 to 100.
    pub load_percent: u8,
    /// systemd kills the job if the service has not looked for the owner for this long, from `300ms` to `1m`.
    pub watchdog: Period,
}

impl Default for Terms {
    fn default() -> Self {
        Self {
            registries: ["docker.io", "ghcr.io", "quay.io"].map(String::from).to_vec(),
            memory_percent: 25,
            disk_mib: 10 << 10,
            load_percent: 25,
            // The timers of systemd can be 250 ms late.
            watchdog: Period::from_millis(600),
        }
    }
}

impl Config {
    fn check(&self) -> Result<()> {
        let address = self.server.strip_prefix("nats://").filter(|address| !address.contains('@'));
        let port = address.and_then(|address| address.rsplit_once(':')?.1.parse::<u16>().ok());
        ensure!(port.is_some(), "server must be nats://HOST:PORT, without a password");
        let Terms { memory_percent, load_percent, watchdog, .. } = &self.lender;
        ensure!((1..=90).contains(memory_percent), "lender.memory-percent must be between 1 and 90");
        ensure!((1..=100).contains(load_percent), "lender.load-percent must be between 1 and 100");
        ensure!((300..=60_000).contains(&watchdog.get().as_millis()), "lender.watchdog must be between 300ms and 1m");
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use hatrack_reference::configuration::{File, check};
    use serde_json::json;

    use super::*;

    #[test]
    fn values_out_of_range_are_refused() {
        let checked = |text: &str| hatrack_service::config::parse::<Config>(text).unwrap().check();
        assert!(checked("server = 'nats://[::1]:4223'").is_ok());
        for server in ["queue:4223", "nats://queue", "nats://ada:secret@queue:4223"] {
            assert!(checked(&format!("server = '{server}'")).is_err(), "{server}");
        }
        for (key, value) in [("memory-percent", "91"), ("load-percent", "0"), ("watchdog", "'2m'")] {
            let error = checked(&format!("server = 'nats://queue:1'\nlender.{key} = {value}")).unwrap_err();
            assert!(error.to_string().contains(key));
        }
    }

    #[test]
    fn configuration_page_is_current() {
        check(&[File {
            name: "lend.toml",
            introduction: "`~/.config/hatrack/lend.toml`, for [lenders and senders](../lending.md).",
            root: "Config",
            sources: &["crates/lend/src/config.rs"],
            defaults: json!({"lender": Terms::default()}),
        }]);
    }
}
