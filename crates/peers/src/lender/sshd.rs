//! An sshd of its own, which runs as the same user and has its files in one folder.

use std::convert::Infallible;
use std::fs::{self, DirBuilder, File};
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::{self, Path, PathBuf};
use std::process::Stdio;
use std::{env, io};

use anyhow::Context;
use hatrack_ops::key::{PrivateKey, PublicKey};
use hatrack_service::error::{CommandError, WithHint, refusal};
use hatrack_service::text;
use hatrack_tunnel::forced_command::word;
use hatrack_tunnel::key;
use nix::unistd::{Uid, User};
use tokio::net::UnixListener;
use tokio::process::Command;

use super::settings::Settings;

const CONFIG: &str = "sshd_config";
const HOST_KEY: &str = "host_key";
const KEYS: &str = "authorized_keys";
const SOCKET: &str = "socket";

/// Runs its arguments, and ends them when its input ends. An sshd that was left behind would keep the port.
const UNTIL_END_OF_INPUT: &str = r#"exec 3<&0; { read -r _ <&3; kill $$; } 2>/dev/null & exec "$@" </dev/null 3<&-"#;

pub struct Sshd {
    program: PathBuf,
    folder: PathBuf,
    /// The forced command, without the key.
    gate: String,
    /// Destination and host key, as peers need them.
    pub invitation: String,
    _lock: File,
}

impl Sshd {
    pub async fn prepare(settings: &Settings) -> anyhow::Result<Self> {
        let (user, program, folder) = (user()?, program()?, path::absolute(&settings.state)?);
        let place = word(&folder)?;
        let gate = format!("{} peer gate {place}/{SOCKET}", word(&env::current_exe()?)?);
        let lock = lock(&folder)?;
        let host_key = host_key(&folder.join(HOST_KEY)).await?;
        let listen = lines(settings.listen.iter().map(|address| format!("ListenAddress {address}")));
        let own = format!("{listen}AllowUsers {user}\nHostKey {place}/{HOST_KEY}\nAuthorizedKeysFile {place}/{KEYS}\n");
        replace(&folder.join(CONFIG), &[include_str!("sshd.conf"), &own].concat())?;
        let port = settings.address.port_u16().or_else(|| Some(settings.listen.first()?.port())).unwrap_or_default();
        let invitation = format!("ssh://{user}@{}:{port} {host_key}", settings.address.host());
        Ok(Self { program, folder, gate, invitation, _lock: lock })
    }

    pub fn listen_to_gates(&self) -> anyhow::Result<UnixListener> {
        let path = self.folder.join(SOCKET);
        _ = fs::remove_file(&path);
        let listener = UnixListener::bind(&path).with_context(|| format!("failed to listen at `{}`", path.display()));
        listener.hint("give `--state` a path of at most 90 bytes")
    }

    /// A line has only a key as hatrack prints it, and no text of the cluster.
    pub fn authorize(&self, keys: impl Iterator<Item = PublicKey>) -> anyhow::Result<()> {
        let line = |key| format!("restrict,command=\"exec {} '{key}'\" {key}", self.gate);
        replace(&self.folder.join(KEYS), &lines(keys.map(line)))
    }

    /// sshd ends when this is dropped, or this process is killed.
    pub async fn run(&self) -> anyhow::Result<Infallible> {
        let mut sshd = Command::new("/bin/sh");
        sshd.args(["-c", UNTIL_END_OF_INPUT, "sh"]).arg(&self.program);
        sshd.args(["-D", "-e", "-f"]).arg(self.folder.join(CONFIG)).stdin(Stdio::piped()).kill_on_drop(true);
        let mut sshd = sshd.spawn().context("failed to start sshd")?;
        let _input = sshd.stdin.take();
        let status = sshd.wait().await?;
        let hint = "its own lines above say why; it needs OpenSSH 9.2 or later, and a free port above 1023";
        Err(CommandError::failed(format!("sshd has ended ({status})")).with_hint(hint).into())
    }
}

fn user() -> anyhow::Result<String> {
    const HINT: &str = "run it as a user of its own: `useradd --system --shell /bin/sh --home-dir / hatrack-peers`";
    match User::from_uid(Uid::effective()).context("failed to look up the user")? {
        None => Err(refusal("this user has no name", HINT)),
        Some(user) if user.uid.is_root() => Err(refusal("peers must not log in as root", HINT)),
        Some(user) if user.shell.ends_with("nologin") || user.shell.ends_with("false") => {
            Err(refusal(format!("{} has no shell, with which sshd starts its forced command", user.name), HINT))
        }
        Some(user) => Ok(user.name),
    }
}

/// sshd wants to be started by its absolute path.
fn program() -> Result<PathBuf, CommandError> {
    let path = env::var_os("PATH").unwrap_or_default();
    let mut files = env::split_paths(&path).chain(["/usr/sbin".into()]).map(|folder| folder.join("sshd"));
    let found = files.find(|file| file.is_absolute() && file.is_file());
    found.ok_or_else(|| CommandError::failed("there is no `sshd` in PATH").with_hint("install OpenSSH's server"))
}

/// Whoever can enter the folder can speak for any peer.
fn lock(folder: &Path) -> anyhow::Result<File> {
    let shown = folder.display();
    let opened = DirBuilder::new().recursive(true).mode(0o700).create(folder).and_then(|()| File::open(folder));
    let hint = "give `--state` a folder of this user with mode 700";
    let lock = opened.with_context(|| format!("failed to open `{shown}`")).hint(hint)?;
    let found = lock.metadata()?;
    if found.mode() & 0o077 != 0 || found.uid() != Uid::effective().as_raw() {
        return Err(refusal(format!("others can enter `{shown}`"), hint));
    }
    lock.try_lock().with_context(|| format!("failed to lock `{shown}`")).hint("stop the other `hatrack peer serve`")?;
    Ok(lock)
}

async fn host_key(file: &Path) -> anyhow::Result<String> {
    let key = match text::read(file) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return key::create(file).await,
        text => text.map_err(anyhow::Error::new).and_then(|text| Ok(text.parse::<PrivateKey>()?)),
    };
    let key = key.with_context(|| format!("failed to read `{}`", file.display()));
    Ok(key.hint("restore it, or delete it and send the new host key to each peer")?.public().to_string())
}

fn lines(texts: impl Iterator<Item = String>) -> String {
    texts.map(|text| text + "\n").collect()
}

/// sshd never sees half a file.
fn replace(file: &Path, text: &str) -> anyhow::Result<()> {
    let new = file.with_extension("new");
    let written = fs::write(&new, text).and_then(|()| fs::rename(&new, file));
    written.with_context(|| format!("failed to write `{}`", file.display()))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;
    use std::os::unix::process::ExitStatusExt;

    use super::*;

    #[test]
    fn the_server_ends_with_its_input() {
        let mut shell = std::process::Command::new("sh");
        let status = shell.args(["-c", UNTIL_END_OF_INPUT, "sh", "sleep", "180"]).stdin(Stdio::null()).status();
        assert_eq!(status.unwrap().signal(), Some(15));
    }

    #[test]
    fn the_folder_is_private_and_has_one_lender() {
        let parent = tempfile::tempdir().unwrap();
        let folder = parent.path().join("state");
        let _first = lock(&folder).unwrap();
        assert!(lock(&folder).unwrap_err().to_string().contains("failed to lock"));
        fs::set_permissions(&folder, fs::Permissions::from_mode(0o750)).unwrap();
        assert!(lock(&folder).unwrap_err().to_string().contains("others can enter"));
    }
}
