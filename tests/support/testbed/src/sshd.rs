//! A real sshd on loopback, with the block of `modules/agent/tunnel.conf` (`sshd.sh`). It needs root.

#![allow(clippy::unwrap_used, clippy::missing_panics_doc, reason = "a helper of a test fails the test")]
#![allow(clippy::print_stderr, reason = "who reads how a test failed reads the log")]

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use tempfile::TempDir;
use tokio::net::TcpStream;
use tokio::time::sleep;

use crate::ports::Reservation;
use crate::soon;

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/src/sshd.sh");
const TUNNEL: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../modules/agent/tunnel.conf");

/// It ends with this value, and its sessions with it.
pub struct Sshd {
    folder: TempDir,
    agent: PathBuf,
    port: Reservation,
    /// sshd ends when its standard input is closed.
    keeper: Option<Child>,
}

impl Sshd {
    /// `agent` is the program, and `config` its file, which may be written later. The keys in [`Sshd::keys_of_root`] log in as root.
    pub async fn start(agent: &Path, config: &Path) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let mut sshd = Self { folder, agent: agent.to_owned(), port: Reservation::new().unwrap(), keeper: None };
        let key = sshd.host_key().with_extension("");
        assert!(
            Command::new("ssh-keygen").args(["-qt", "ed25519", "-N", "", "-f"]).arg(&key).status().unwrap().success()
        );
        let command = format!("/run/hatrack-agent tunnel keys --config {}", config.display());
        let tunnel = fs::read_to_string(TUNNEL).unwrap().replace("/usr/bin/hatrack-agent tunnel keys", &command);
        let text = format!(
            "ListenAddress {}\nHostKey {}\nPidFile none\nAuthorizedKeysFile {}\nStrictModes no\n{tunnel}",
            sshd.port.address(),
            key.display(),
            sshd.keys_of_root().display(),
        );
        fs::write(sshd.folder.path().join("sshd_config"), text).unwrap();
        sshd.restart().await;
        sshd
    }

    pub fn port(&self) -> u16 {
        self.port.address().port()
    }

    /// The file of the public key.
    pub fn host_key(&self) -> PathBuf {
        self.folder.path().join("host_key.pub")
    }

    pub fn keys_of_root(&self) -> PathBuf {
        self.folder.path().join("authorized_keys")
    }

    /// Ends all sessions, and waits until sshd listens again.
    pub async fn restart(&mut self) {
        self.stop();
        let mut unshare = Command::new("unshare");
        unshare.args(["--mount", "--pid", "--fork", "--kill-child", "--mount-proc", "sh", SCRIPT]);
        self.keeper = Some(unshare.arg(self.folder.path()).arg(&self.agent).stdin(Stdio::piped()).spawn().unwrap());
        let listens = async {
            while TcpStream::connect(self.port.address()).await.is_err() {
                sleep(Duration::from_millis(20)).await;
            }
        };
        soon("sshd", listens).await;
    }

    fn stop(&mut self) {
        if let Some(mut keeper) = self.keeper.take() {
            drop(keeper.stdin.take());
            _ = keeper.wait();
        }
    }
}

impl Drop for Sshd {
    fn drop(&mut self) {
        self.stop();
        if std::thread::panicking() {
            eprintln!("sshd: {}", fs::read_to_string(self.folder.path().join("log")).unwrap_or_default());
        }
    }
}
