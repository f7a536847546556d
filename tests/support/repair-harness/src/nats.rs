//! A NATS server with JetStream.

use std::path::PathBuf;
use std::process::Command;

use hatrack_testbed::Program;
use tempfile::TempDir;

use crate::Shell;

/// A server on a loopback address of its own, so that nobody takes its port while it is down.
pub struct NatsServer {
    process: Option<Program>,
    host: String,
    port: String,
    store: TempDir,
    /// Has the configuration and the certificates.
    settings: TempDir,
}

impl NatsServer {
    pub async fn start() -> Self {
        let mut server = Self::configured("");
        server.restart().await;
        server
    }

    /// Starts one with a configuration, and with a certificate of a private CA.
    pub async fn with_tls(configuration: &str) -> Self {
        let mut server =
            Self::configured(&format!("{configuration}\ntls {{ cert_file: server.pem, key_file: server.key }}\n"));
        let new = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc";
        let certificates = format!(
            "{new} -subj /CN=ca -keyout ca.key -out ca.pem
             {new} -subj /CN=nats -keyout server.key -out server.pem -CA ca.pem -CAkey ca.key \
               -addext basicConstraints=CA:FALSE -addext subjectAltName=IP:{}",
            server.host
        );
        Shell::new(server.settings.path()).ok(&certificates).await;
        server.restart().await;
        server
    }

    fn configured(configuration: &str) -> Self {
        let host = format!("127.{}.{}.{}", fastrand::u8(1..), fastrand::u8(..), fastrand::u8(1..255));
        let (store, settings) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        std::fs::write(settings.path().join("nats.conf"), format!("server_name: test\n{configuration}")).unwrap();
        Self { process: None, host, port: "-1".to_owned(), store, settings }
    }

    /// The certificate of its CA.
    pub fn authority(&self) -> PathBuf {
        self.settings.path().join("ca.pem")
    }

    /// Its log so far.
    pub fn log(&self) -> String {
        format!("{:#?}", self.process.as_ref().unwrap().lines())
    }

    /// Waits for a line of its log.
    pub async fn says(&self, text: &str) {
        self.process.as_ref().unwrap().says(text).await;
    }

    pub fn url(&self) -> String {
        format!("nats://{}:{}", self.host, self.port)
    }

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
        command.current_dir(self.settings.path()).args(["--config", "nats.conf"]);
        command.args(["--addr", &self.host, "--port", &self.port, "--jetstream", "--store_dir"]).arg(self.store.path());
        let process = self.process.insert(Program::start(&mut command));
        let listening = process.says("Listening for client connections").await;
        listening.as_str().unwrap().rsplit(':').next().unwrap().clone_into(&mut self.port);
        process.says("Server is ready").await;
    }
}
