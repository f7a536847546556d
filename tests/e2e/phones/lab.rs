//! A machine with phones on the network. adbd, adb 34, sshd and systemd are real.

use std::ffi::OsString;
use std::process::Stdio;

use hatrack_api::Hat;
use hatrack_fake_adb::real::RealServer;
use hatrack_fixtures::machine_copy;
use hatrack_testbed::{Android, Manager, Reservation, Sshd, program, soon, unique};
use kube::Api;
use kube::api::{Patch, PatchParams};
use nix::sys::signal::Signal;
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::process::Command;

use crate::cluster::Cluster;
use crate::person::{Person, Running};

pub struct Lab {
    pub cluster: Cluster,
    pub hat: String,
    pub phones: Vec<Android>,
    pub home: TempDir,
    pub server: RealServer,
    _others: (Sshd, Manager, Reservation),
}

/// A `hatrack adb` that is ready.
pub struct Tunnel {
    pub running: Running,
    pub port: u16,
}

impl Tunnel {
    pub async fn close(self) {
        self.running.program.signal(Signal::SIGINT);
        assert_eq!(self.running.program.end().await.code(), Some(0));
    }
}

impl Lab {
    /// The hat gives all phones, and has a tunnel and this further spec. The agent connects the phones.
    pub async fn start(count: usize, spec: Value) -> Self {
        Self::cleaning(count, spec, &["/data/local/tmp"]).await
    }

    /// The same with these `cleanup.folders`.
    pub async fn cleaning(count: usize, mut spec: Value, folders: &[&str]) -> Self {
        let folder = TempDir::new().unwrap();
        let home = TempDir::new().unwrap();
        let sshd = Sshd::start(&program("hatrack-agent").unwrap(), &folder.path().join("hatrack-agent.toml")).await;
        let port = Reservation::new().unwrap();
        let server = RealServer::start_at(&Android::programs().join("adb"), home.path(), port.address()).await.unwrap();

        let mut phones = Vec::new();
        for number in 0..count {
            phones.push(Android::start(&format!("R58M{number}")).await);
        }

        let tables = format!(
            "[adb]\nserver = '{}'\nphones = {}\nreconnect = '200ms'\ncheck = '500ms'\nphone-deadline = '1m'\n\
             [cleanup]\nfolders = {}\nretry = '300ms'\ncommand = '! [ -e /data/unclean ]'\n\
             [tunnel]\naddress = '127.0.0.1'\nport = {}\nhost-key = '{}'\n",
            server.address(),
            json!(phones.iter().map(Android::address).collect::<Vec<_>>()),
            json!(folders),
            sshd.port(),
            sshd.host_key().display(),
        );
        let systemd = Manager::start().await;
        let cluster = Cluster::with_agent(folder, machine_copy("server-8gpu").unwrap(), &systemd.bus(), &tables).await;

        let hat = unique("tester");
        spec["tunnel"] = json!(true);
        spec["requirements"] = json!({"devices": [{"name": "phones", "class": "phone", "count": count}]});
        cluster.make_hat(&hat, spec).await;

        let lab = Self { cluster, hat, phones, home, server, _others: (sshd, systemd, port) };
        lab.has_usable(count).await;
        lab
    }

    /// Waits until the node lists all phones, and so many of them as usable.
    pub async fn has_usable(&self, count: usize) {
        let summary = format!("{count}/{}", self.phones.len());

        self.cluster.node_until(&summary, |node| json!(node)["status"]["summary"]["phones"] == summary).await;
    }

    /// Waits until a phone has this reason, and returns its message.
    pub async fn has_reason(&self, reason: &str) -> String {
        let message = |node: &hatrack_api::ClusterNode| {
            let mut devices = node.status.as_ref()?.devices.iter().flatten();
            devices.find(|device| device.health.reason == reason).map(|device| device.health.message.clone())
        };

        message(&self.cluster.node_until(reason, |node| message(node).is_some()).await).unwrap()
    }

    pub async fn wearer(&self, name: &str) -> Person<'_> {
        let person = Person::account(&self.cluster, name).await;

        person.may("wear", &self.hat).await;
        person.is_known_to_wear(&self.hat).await;
        person
    }

    pub async fn change_hat(&self, spec: Value) {
        let hats = Api::<Hat>::all(self.cluster.admin.clone());

        hats.patch(&self.hat, &PatchParams::default(), &Patch::Merge(json!({"spec": spec}))).await.unwrap();
    }

    /// The words of a request.
    pub fn line(&self, command: &str, options: &str) -> String {
        format!("{command} {} -n {} {options}", self.hat, self.cluster.namespace)
    }

    /// A new wearer with this name uses `hatrack adb`.
    pub async fn connect(&self, name: &str, options: &str) -> Tunnel {
        let running =
            self.wearer(name).await.begins(&self.line("adb", &format!("--name {name} --port 0 {options}")), &[]);
        let said = running.program.says("adb finds the phones").await.to_string();
        let port = said.split("at port ").nth(1).and_then(|rest| rest.split(':').next()).unwrap().parse().unwrap();

        Tunnel { running, port }
    }

    /// The port of the adb server itself.
    pub fn direct(&self) -> u16 {
        self.server.address().port()
    }

    /// A `PATH` that has adb 34.
    pub fn path() -> OsString {
        let path = std::env::var_os("PATH").unwrap();

        std::env::join_paths([Android::programs()].into_iter().chain(std::env::split_paths(&path))).unwrap()
    }

    /// The exit code of a line whose adb uses this port, and all that it prints.
    pub async fn shell(&self, port: u16, line: &str) -> (i32, String) {
        let mut shell = Command::new("sh");
        shell.args(["-ec", &format!("exec 2>&1; {line}")]).current_dir(&self.home).stdin(Stdio::null());
        shell.env("HOME", self.home.path()).env("PATH", Self::path()).env_remove("ANDROID_SERIAL");
        shell.env("ADB_SERVER_SOCKET", format!("tcp:127.0.0.1:{port}")).kill_on_drop(true);

        let output = soon(line, shell.output()).await.unwrap();
        (output.status.code().unwrap(), String::from_utf8_lossy(&output.stdout).trim().to_owned())
    }

    pub async fn does(&self, port: u16, line: &str) -> String {
        let (code, printed) = self.shell(port, line).await;

        assert_eq!(code, 0, "{line}: {printed}");
        printed
    }

    /// Repeats a line until it succeeds.
    pub async fn eventually(&self, port: u16, line: &str) {
        self.does(port, &format!("until {line}; do sleep 0.1; done")).await;
    }
}
