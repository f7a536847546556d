//! A NATS server with JetStream.

use std::process::Command;

use hatrack_testbed::Program;
use tempfile::TempDir;

/// A server on a loopback address of its own, so that nobody takes its port while it is down.
pub struct NatsServer {
    process: Option<Program>,
    host: String,
    port: String,
    store: TempDir,
}

impl NatsServer {
    /// Starts one.
    pub async fn start() -> Self {
        let host = format!("127.{}.{}.{}", fastrand::u8(1..), fastrand::u8(..), fastrand::u8(1..255));
        let mut server = Self { process: None, host, port: "-1".to_owned(), store: tempfile::tempdir().unwrap() };
        server.restart().await;
        server
    }

    /// Its address.
    pub fn url(&self) -> String {
        format!("nats://{}:{}", self.host, self.port)
    }

    /// Kills it.
    pub fn kill(&mut self) {
        self.process = None;
    }

    /// Kills it, and deletes all that it has stored.
    pub fn wipe(&mut self) {
        self.kill();
        self.store = tempfile::tempdir().unwrap();
    }

    /// Kills it if it runs, and starts it at the same address.
    pub async fn restart(&mut self) {
        self.kill();
        let mut command = Command::new("nats-server");
        command.args(["--addr", &self.host, "--port", &self.port, "--jetstream", "--store_dir"]).arg(self.store.path());
        let process = self.process.insert(Program::start(&mut command));
        let listening = process.says("Listening for client connections").await;
        listening.as_str().unwrap().rsplit(':').next().unwrap().clone_into(&mut self.port);
        process.says("Server is ready").await;
    }
}
