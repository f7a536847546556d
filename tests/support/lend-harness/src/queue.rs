//! `hatrack-lend queue` on loopback, with the sender ada and the lenders bob and eve.

use std::fs;
use std::net::TcpStream;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};

use hatrack_repair_harness::{Shell, until};
use hatrack_testbed::{Program, Reservation};
use nix::sys::signal::{Signal, killpg};
use tempfile::TempDir;

pub struct Queue {
    server: Option<Program>,
    port: Reservation,
    home: TempDir,
    /// That of ada.
    pub shell: Shell,
}

impl Queue {
    pub async fn start(program: &Path) -> Self {
        let (home, port) = (tempfile::tempdir().unwrap(), Reservation::new().unwrap());
        let mut queue = Self { server: None, port, shell: Shell::new(home.path()), home };
        std::os::unix::fs::symlink(program.canonicalize().unwrap(), queue.file("bin/hatrack-lend")).unwrap();
        let files = format!(
            r#"mkdir -p .config/hatrack; echo "server = 'nats://{0}'" >.config/hatrack/lend.toml
            echo "listen = '{0}'
              senders.ada = '$(hatrack-lend key sender)'
              lenders.bob = '$(HOME=~/bob hatrack-lend key lender)'
              lenders.eve = '$(HOME=~/eve hatrack-lend key lender)'" >queue.toml"#,
            queue.address()
        );
        queue.shell.ok(&files).await;
        queue.restart().await;
        queue
    }

    pub fn address(&self) -> String {
        self.port.address().to_string()
    }

    /// A file in ada's home.
    pub fn file(&self, name: &str) -> PathBuf {
        self.home.path().join(name)
    }

    pub fn private_key(&self, lender: &str) -> String {
        fs::read_to_string(self.file(&format!("{lender}/.local/state/hatrack-lend/lender.key")))
            .unwrap()
            .trim()
            .to_owned()
    }

    /// Starts `hatrack-lend run`, whose log has its stdout too.
    pub fn send(&self, arguments: &str) -> Program {
        Program::start(&mut self.shell.command(&format!("exec hatrack-lend run {arguments} >&2")))
    }

    pub fn kill(&mut self) {
        if let Some(server) = self.server.take() {
            _ = killpg(server.pid(), Signal::SIGKILL);
        }
    }

    pub async fn restart(&mut self) {
        self.kill();
        until("the end of nats-server", async || TcpStream::connect(self.address()).is_err()).await;
        let mut command =
            self.shell.command("PATH=$PATH:/usr/sbin exec hatrack-lend queue queue.toml --state-directory state");
        self.server.insert(Program::start(command.process_group(0))).says("the queue is ready").await;
    }
}

impl Drop for Queue {
    fn drop(&mut self) {
        self.kill();
    }
}
