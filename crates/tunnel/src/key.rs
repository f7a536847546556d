//! Ed25519 keys of ssh. OpenSSH makes and uses them.

use std::fs::OpenOptions;
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use anyhow::Context;
use hatrack_service::error::CommandError;
use tempfile::TempDir;
use tokio::process::Command;
use tokio::time::timeout;

pub const TYPE: &str = "ssh-ed25519";

/// Name of the private key in its folder.
pub(crate) const FILE: &str = "key";

/// Length of a public key in base 64.
const LENGTH: usize = 68;

const KEYGEN_TIMEOUT: Duration = Duration::from_secs(30);

/// The key in the text of a `.pub` file, without its comment. `None` for any other text.
pub fn public(text: &str) -> Option<String> {
    let mut words = text.split_whitespace();
    let key = words.next().filter(|kind| *kind == TYPE).and(words.next())?;
    let is_base64 =
        key.len() == LENGTH && key.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"+/".contains(&byte));
    is_base64.then(|| format!("{TYPE} {key}"))
}

/// Writes a new key without a passphrase and its `.pub` file, and returns the public key.
pub async fn create(file: &Path) -> anyhow::Result<String> {
    let mut keygen = Command::new("ssh-keygen");
    keygen.args(["-q", "-t", "ed25519", "-N", "", "-f"]).arg(file).stdin(Stdio::null());
    let made = timeout(KEYGEN_TIMEOUT, keygen.kill_on_drop(true).output()).await.context("ssh-keygen hangs")?;
    let made = made.map_err(|error| {
        CommandError::failed("failed to start `ssh-keygen`").with_hint("install OpenSSH's client").caused_by(error)
    })?;
    let text = std::fs::read_to_string(file.with_extension("pub")).unwrap_or_default();
    let failure = || format!("ssh-keygen made no key: {}", String::from_utf8_lossy(&made.stderr).trim());
    public(&text).with_context(failure)
}

/// The key of one binding, in a folder that is removed with this value.
pub struct Key {
    folder: TempDir,
    public: String,
}

impl Key {
    /// Nobody else may be able to enter the folder.
    pub async fn generate(folder: TempDir) -> anyhow::Result<Self> {
        Ok(Self { public: create(&folder.path().join(FILE)).await?, folder })
    }

    /// A key that was made elsewhere. `private` is in the format of OpenSSH.
    pub fn import(folder: TempDir, private: &str, public: &str) -> anyhow::Result<Self> {
        let file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(folder.path().join(FILE));
        file.and_then(|mut file| file.write_all(private.as_bytes())).context("failed to write the ssh key")?;

        Ok(Self { folder, public: public.to_owned() })
    }

    pub fn public(&self) -> &str {
        &self.public
    }

    pub(crate) fn folder(&self) -> &Path {
        self.folder.path()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_bare_ed25519_key_is_taken() {
        let key = format!("{TYPE} {}", "A+/9".repeat(17));
        assert_eq!(public(&format!("{key} root@phones-1\r\n")), Some(key.clone()));
        for wrong in [key.replace(TYPE, "ssh-rsa"), key.replace('+', "\""), format!("{key}A"), format!("pty {key}")] {
            assert_eq!(public(&wrong), None, "{wrong}");
        }
    }
}
