//! Runs OpenSSH's client so that several sessions share one login, and the server gets nothing of this computer.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use anyhow::Context;
use hatrack_service::error::CommandError;
use tokio::process::{Child, Command};
use tokio::time::timeout;

/// Files in the folder of the client. ssh runs there, so that no path is too long for a socket or has a `%`.
const CONTROL: &str = "control";
const KNOWN_HOSTS: &str = "known_hosts";
const LOG: &str = "log";

const HOST_ALIAS: &str = "hatrack-tunnel";

/// These win over the user's `~/.ssh/config`, which may still name the way to the machine (`HostName`, `ProxyJump`).
const OPTIONS: [&str; 20] = [
    "AddKeysToAgent=no",
    "BatchMode=yes",
    "CheckHostIP=no",
    "ClearAllForwardings=yes",
    "ConnectTimeout=20",
    "ControlPersist=no",
    "ForwardAgent=no",
    "ForwardX11=no",
    "HostKeyAlgorithms=ssh-ed25519",
    "IdentitiesOnly=yes",
    "LogLevel=ERROR",
    "PermitLocalCommand=no",
    "PreferredAuthentications=publickey",
    "PubkeyAuthentication=yes",
    "RemoteCommand=none",
    "RequestTTY=no",
    "ServerAliveCountMax=6",
    "ServerAliveInterval=15",
    "StrictHostKeyChecking=yes",
    "VerifyHostKeyDNS=no",
];

/// How much of ssh's messages is shown. The cause is often in the line before the last.
const LAST_LINES: usize = 2;

pub struct Client {
    folder: PathBuf,
    is_pinned: bool,
}

impl Client {
    /// Nobody else may be able to enter the folder. With `host_key`, no other is accepted; without it, those that the user knows.
    pub fn new(folder: &Path, host_key: Option<&str>) -> anyhow::Result<Self> {
        if let Some(key) = host_key {
            fs::write(folder.join(KNOWN_HOSTS), format!("{HOST_ALIAS} {key}\n"))
                .context("failed to write the host key")?;
        }
        Ok(Self { folder: folder.to_owned(), is_pinned: host_key.is_some() })
    }

    /// The session that logs in, without its destination.
    pub fn first(&self) -> anyhow::Result<Command> {
        _ = fs::remove_file(self.folder.join(CONTROL));
        let log = File::create(self.folder.join(LOG)).context("failed to log ssh")?;
        Ok(self.command("ControlMaster=yes", log.into()))
    }

    /// A session that uses the login of the first.
    pub fn further(&self) -> Command {
        self.command("ControlMaster=no", Stdio::null())
    }

    /// Why the first session has failed, if it says so. Its last words may follow the end of its output.
    pub async fn last_words(&self, first: &mut Child) -> Option<String> {
        _ = timeout(Duration::from_secs(1), first.wait()).await;
        last_lines(&fs::read(self.folder.join(LOG)).unwrap_or_default())
    }

    fn command(&self, role: &str, messages: Stdio) -> Command {
        let mut ssh = Command::new("ssh");
        let (alias, file) = (format!("HostKeyAlias={HOST_ALIAS}"), format!("UserKnownHostsFile={KNOWN_HOSTS}"));
        let pin = [&alias, &file, "GlobalKnownHostsFile=/dev/null"].into_iter().filter(|_| self.is_pinned);
        ssh.args(OPTIONS.into_iter().chain([role]).chain(pin).flat_map(|option| ["-o", option]));
        ssh.args(["-S", CONTROL]).current_dir(&self.folder);
        // In a group of its own, it outlasts Ctrl-C, after which a command may still clean up.
        ssh.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(messages).process_group(0).kill_on_drop(true);
        ssh
    }
}

pub fn spawn(ssh: &mut Command) -> Result<Child, CommandError> {
    let failed = CommandError::failed("failed to start `ssh`").with_hint("install OpenSSH's client");
    ssh.spawn().map_err(|error| failed.caused_by(error))
}

/// The end of ssh's messages as one line.
pub fn last_lines(messages: &[u8]) -> Option<String> {
    let text = String::from_utf8_lossy(messages);
    let lines: Vec<&str> = text.lines().map(str::trim).filter(|line| !line.is_empty()).collect();
    (!lines.is_empty()).then(|| lines[lines.len().saturating_sub(LAST_LINES)..].join(" / "))
}
