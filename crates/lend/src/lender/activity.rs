//! Whether the owner needs the computer. It counts as in use whenever that cannot be told.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use hatrack_service::error::{reason, refusal};
use zbus::{Connection, OwnedObjectPath, OwnedVariant, connection};

use super::cgroup::Cgroup;
use super::load::Load;
use super::power;
use crate::account::TIMEOUT;

const LOGIND: &str = "/org/freedesktop/login1";

pub struct Activity<'a> {
    consent: PathBuf,
    bus: Connection,
    cgroup: &'a Cgroup,
    load: Load,
    was_free: bool,
}

/// logind would call such a computer idle while its owner works in Windows.
pub fn check_kernel(release: &str) -> Result<()> {
    if release.to_lowercase().contains("microsoft") {
        return Err(refusal(
            "WSL cannot lend: it does not see the keyboard of Windows",
            "it can send jobs with `hatrack-lend run`",
        ));
    }
    Ok(())
}

impl<'a> Activity<'a> {
    pub async fn new(consent: PathBuf, cgroup: &'a Cgroup, load_percent: u8) -> Result<Self> {
        let bus = connection::Builder::system().method_timeout(TIMEOUT).build().await;
        Ok(Self {
            consent,
            bus: bus.context("failed to connect to the system bus")?,
            cgroup,
            load: Load::new(load_percent),
            was_free: false,
        })
    }

    /// Why the computer is not free.
    pub async fn in_use(&mut self) -> Option<String> {
        let found = Box::pin(self.look()).await;
        self.was_free = matches!(found, Ok(None));
        match found {
            Ok(why) => why.map(str::to_owned),
            Err(error) => Some(format!("it is unknown whether the computer is free: {}", reason(&error))),
        }
    }

    async fn look(&mut self) -> Result<Option<&'static str>> {
        let is_loaded = self.load.is_high(self.cgroup)?;
        Ok(Some(if !self.consent.exists() {
            "lending is off"
        } else if !bool::try_from(self.logind("IdleHint").await?)? {
            self.why_not_idle().await?
        } else if !self.was_free && self.shows_console().await? {
            "the session on the screen is of the type tty, whose keyboard logind may not see"
        } else if bool::try_from(self.logind("PreparingForSleep").await?)? {
            "the computer is going to sleep"
        } else if power::is_on_battery(Path::new("/sys/class/power_supply"))? {
            "the computer is on battery"
        } else if is_loaded {
            "other programs use the processor"
        } else {
            return Ok(None);
        }))
    }

    async fn why_not_idle(&self) -> Result<&'static str> {
        Ok(if String::try_from(self.logind("BlockInhibited").await?)?.contains("idle") {
            "a program keeps the computer awake; `systemd-inhibit --list` names it"
        } else if u64::try_from(self.logind("IdleSinceHint").await?)? == 0 {
            "the computer is in use, or has a session that does not tell logind when it is idle"
        } else {
            "the computer is in use"
        })
    }

    /// A desktop that `startx` has started counts as idle for ever. Nobody comes to such a session without a key press in another, or a login.
    async fn shows_console(&self) -> Result<bool> {
        let active = self.property(&format!("{LOGIND}/seat/seat0"), "Seat", "ActiveSession").await?;
        let (id, session) = <(String, OwnedObjectPath)>::try_from(active)?;
        Ok(!id.is_empty() && String::try_from(self.property(session.as_str(), "Session", "Type").await?)? == "tty")
    }

    async fn logind(&self, name: &str) -> Result<OwnedVariant> {
        self.property(LOGIND, "Manager", name).await
    }

    /// The signals of logind would not do: it sends none for a terminal.
    async fn property(&self, object: &str, kind: &str, name: &str) -> Result<OwnedVariant> {
        let (service, interface) = (Some("org.freedesktop.login1"), Some("org.freedesktop.DBus.Properties"));
        let question = (format!("org.freedesktop.login1.{kind}"), name);
        let answer = self.bus.call_method(service, object, interface, "Get", &question).await;
        Ok(answer.context("logind does not answer")?.body().deserialize()?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wsl_is_refused() {
        assert!(check_kernel("6.6.87.2-microsoft-standard-WSL2").is_err() && check_kernel("6.12.30").is_ok());
    }
}
