//! The commands of a computer's owner. None of them asks the lender's service, which may hang.

use std::fs::{self, File};
use std::io::ErrorKind;
use std::path::Path;

use anyhow::{Context, Result};
use hatrack_service::error::{WithHint, reason, refusal};

use crate::account::{Account, Role};
use crate::config::{Home, create_private_folder};
use crate::lender::{activity, child, podman, status, store};

const UNIT: &str = "hatrack-lend.service";

const JOURNAL: &str = "`journalctl --user -u hatrack-lend` says why";

pub fn unit() -> Result<String> {
    let program = std::env::current_exe().context("failed to find this program")?;
    let quoted = serde_json::to_string(&program)?.replace('%', "%%");
    Ok(include_str!("../hatrack-lend.service").replace("@program@", &quoted))
}

async fn systemctl(arguments: &[&str]) -> Result<String> {
    child::output("systemctl", &[&["--user"], arguments].concat()).await
}

async fn property(name: &str) -> Result<String> {
    systemctl(&["show", "--value", "--property", name, UNIT]).await.hint("log in as yourself, not by su or sudo")
}

pub async fn on(home: &Home) -> Result<String> {
    let consent = home.consent()?;
    if nix::unistd::getuid().is_root() {
        return Err(refusal("root cannot lend", "run this as the user who works at this computer"));
    }
    activity::check_kernel(&sysinfo::System::kernel_version().unwrap_or_default())?;
    home.config()?;
    Account::read(home, Role::Lender)?;
    if property("LoadState").await? == "not-found" {
        let hint =
            "run `mkdir -p ~/.config/systemd/user && hatrack-lend unit >~/.config/systemd/user/hatrack-lend.service`";
        return Err(refusal(format!("{UNIT} is not installed"), hint));
    }
    // The second line of the map has the subordinate ids.
    let has_ids = podman::unshare(Path::new("/"), &["grep", "-q", "^ *1 ", "/proc/self/uid_map"]).await;
    has_ids.context("rootless podman does not work, or has no subordinate ids").hint(
        "install podman, newuidmap and a user's D-Bus, and give your user ranges in /etc/subuid and /etc/subgid",
    )?;
    if property("UnitFileState").await? != "enabled" {
        systemctl(&["enable", UNIT]).await?;
    }
    create_private_folder(&home.state())?;
    File::create(&consent).with_context(|| format!("failed to write {}", consent.display()))?;
    if let Err(error) = systemctl(&["restart", UNIT]).await {
        off(home).await?;
        return Err(error.context("lending stays off")).hint(JOURNAL);
    }
    status(home).await
}

/// Either of the first two steps ends the job.
pub async fn off(home: &Home) -> Result<String> {
    let consent = home.consent()?;
    let removed = fs::remove_file(&consent);
    let stopped = systemctl(&["stop", UNIT]).await;
    match removed {
        Err(error) if error.kind() == ErrorKind::NotFound => {}
        removed => {
            let lasts = removed.and_then(|()| File::open(home.state())?.sync_all());
            lasts.with_context(|| format!("failed to delete {}, so lending can start again", consent.display()))?;
            stopped.context("lending is off, but its service could not be stopped")?;
        }
    }
    store::delete(&home.store()?).await.context("lending is off, but the last image is still there")?;
    Ok("lending: off".to_owned())
}

pub async fn status(home: &Home) -> Result<String> {
    let consent = home.consent()?;
    let lending = if consent.try_exists().with_context(|| format!("failed to look for {}", consent.display()))? {
        match property("ActiveState").await?.as_str() {
            "active" => format!("on\n{}", status::read()?),
            "inactive" => "on\nno job:  the service is stopped; `hatrack-lend on` starts it".to_owned(),
            _ => format!("on\nno job:  the service has failed; {JOURNAL}"),
        }
    } else {
        "off; `hatrack-lend on` turns it on".to_owned()
    };
    let queue = async {
        let server = home.config()?.server;
        Account::read(home, Role::Lender)?.connect(&server).await.map(|_| format!("{server} knows this computer"))
    };
    Ok(format!("lending: {lending}\nqueue:   {}", queue.await.unwrap_or_else(|error| reason(&error))))
}
