//! `hatrack peer serve` with its sshd on loopback, as an unprivileged user (`lender.sh`). It needs root.

#![allow(clippy::unwrap_used, clippy::missing_panics_doc, reason = "a helper of a test fails the test")]

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use nix::sys::signal::Signal;
use tempfile::TempDir;
use tokio::time::sleep;

use crate::ports::Reservation;
use crate::program::{Program, soon};

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/src/lender.sh");

/// It ends with this value, and its sessions with it.
pub struct Lender {
    pub program: Program,
    hatrack: PathBuf,
    port: Reservation,
    folder: TempDir,
}

impl Lender {
    /// `options` are further ones of `hatrack peer serve`.
    pub async fn start(hatrack: &Path, kubeconfig: &Path, options: &str) -> Self {
        let (folder, port) = (tempfile::tempdir().unwrap(), Reservation::new().unwrap());
        fs::copy(kubeconfig, folder.path().join("kubeconfig")).unwrap();
        Self { program: serve(folder.path(), hatrack, &port, options).await, hatrack: hatrack.to_owned(), port, folder }
    }

    /// Kills it with all sessions, and starts it with the same port and host key.
    pub async fn restart(&mut self, options: &str) {
        self.program.signal(Signal::SIGKILL);
        let is_gone = || {
            let is_unlocked = fs::File::open(self.folder.path().join("sshd")).unwrap().try_lock().is_ok();
            is_unlocked && std::net::TcpStream::connect(self.port.address()).is_err()
        };
        let gone = async {
            while !is_gone() {
                sleep(Duration::from_millis(20)).await;
            }
        };
        soon("the end of the lender", gone).await;
        self.program = serve(self.folder.path(), &self.hatrack, &self.port, options).await;
    }

    pub fn destination(&self) -> String {
        format!("ssh://hatrack-peers@{}", self.port.address())
    }

    /// The file of the public key.
    pub fn host_key(&self) -> PathBuf {
        self.folder.path().join("sshd/host_key.pub")
    }
}

async fn serve(folder: &Path, hatrack: &Path, port: &Reservation, options: &str) -> Program {
    let mut unshare = Command::new("unshare");
    unshare.args(["--mount", "--pid", "--fork", "--kill-child", "--mount-proc", "sh", SCRIPT]).args([folder, hatrack]);
    let options = format!("--address 127.0.0.1 --listen {} --log-format json {options}", port.address());
    let program = Program::start_with_stdin(unshare.args(options.split_whitespace()));
    program.says("Server listening").await;
    program
}
