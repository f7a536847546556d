//! A cluster that lends the hat `echo`. API server, operator, agent, systemd, sshd and ssh are real.

use std::path::{Path, PathBuf};
use std::process::{Output, Stdio};

use hatrack_api::peer::NAMESPACE;
use hatrack_api::{Hat, HatBinding};
use hatrack_fixtures::machine_copy;
use hatrack_testbed::{FaultProxy, Identity, Lender, Manager, Reservation, program, soon};
use kube::api::{Patch, PatchParams};
use kube::{Api, ResourceExt};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, BufReader};
use tokio::net::TcpStream;
use tokio::process::Command;
use tokio::time::{Duration, sleep};

use crate::cluster::{Cluster, needs_gpu};
use crate::person::{Person, Running};

pub struct Site {
    pub lender: Lender,
    /// Between the lender and its API server.
    pub proxy: FaultProxy,
    pub identity: Identity,
    pub cluster: Cluster,
    pub service: Reservation,
    /// Has the keys of peers, by their names.
    pub folder: TempDir,
    _systemd: Manager,
}

impl Site {
    /// The service names the wearer for whom it was started, and then sends back what it gets. It listens a moment after its start.
    pub async fn start() -> Self {
        let (systemd, service, files) = (Manager::start().await, Reservation::new().unwrap(), TempDir::new().unwrap());
        let unit = format!(
            "[Unit]\nPartOf=hat@echo.target\n[Service]\nEnvironmentFile={}/hats/echo/*.env\n\
             ExecStart=sh -c 'sleep 0.5; exec systemd-socket-activate --listen {} --accept --inetd -E HATRACK_WEARER \
             sh -c \"printenv HATRACK_WEARER; exec cat\"'\n",
            files.path().display(),
            service.address()
        );
        systemd.unit("echo.service", &unit);
        systemd.enable("echo", "echo.service");
        let cluster = Cluster::with_agent(files, machine_copy("server-8gpu").unwrap(), &systemd.bus(), "").await;
        cluster.plane.install(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../../k8s/peers")).await.unwrap();
        let spec = json!({"port": service.address().port(), "maxWearers": 1, "termSeconds": 7200, "requirements": needs_gpu()});
        for hat in ["echo", "private"] {
            cluster.make_hat(hat, spec.clone()).await;
        }
        let identity = cluster.plane.client_certificate("society:lender", &[], Duration::from_hours(7 * 24)).unwrap();
        let proxy = FaultProxy::start(&cluster.plane, &identity).unwrap();
        let kubeconfig = cluster.plane.kubeconfig_via(proxy.url(), &identity).unwrap();
        let lender = Lender::start(&program("hatrack").unwrap(), &kubeconfig, &options(&cluster, "1h")).await;
        Self { lender, proxy, identity, cluster, service, folder: TempDir::new().unwrap(), _systemd: systemd }
    }

    pub async fn restart_lender(&mut self, grace: &str) {
        self.lender.restart(&options(&self.cluster, grace)).await;
    }

    pub fn owner(&self) -> Person<'_> {
        Person::of_groups(&self.cluster, "owner", &["system:masters"])
    }

    /// Somebody without any permission in this cluster.
    pub fn outsider(&self) -> Person<'_> {
        Person::of_groups(&self.cluster, "outsider", &[])
    }

    /// The file of a private key, which is made on first use.
    pub fn key(&self, name: &str) -> PathBuf {
        let file = self.folder.path().join(name);
        if !file.exists() {
            std::process::Command::new("ssh-keygen")
                .args(["-qt", "ed25519", "-N", "", "-f"])
                .arg(&file)
                .status()
                .unwrap();
        }
        file
    }

    /// Lends `echo` to a peer, and returns what that prints.
    pub async fn add(&self, name: &str, options: &str) -> String {
        let line = format!("peer add {name} --hat echo --key {}.pub {options}", self.key(name).display());
        let printed = self.owner().does(&line).await;
        self.outsider().until_told(&self.line(name, ""), &["echo"]).await;
        printed
    }

    /// `hatrack borrow` with the key of this name.
    pub fn line(&self, key: &str, rest: &str) -> String {
        let (from, host_key, key) = (self.lender.destination(), self.lender.host_key(), self.key(key));
        format!("borrow --from {from} --host-key {} --key {} {rest}", host_key.display(), key.display())
    }

    pub fn borrow(&self, peer: &str) -> Borrower {
        Borrower { running: self.outsider().begins(&self.line(peer, "echo"), &[]), peer: peer.to_owned() }
    }

    /// Plain ssh with the key of this name.
    pub fn ssh(&self, key: &str, options: &str, command: &str) -> Command {
        let mut ssh = Command::new("ssh");
        let usual = "-F none -o BatchMode=yes -o IdentitiesOnly=yes -o UserKnownHostsFile=known -o StrictHostKeyChecking=accept-new";
        ssh.args(format!("{usual} {options} -i").split_whitespace()).arg(self.key(key)).arg(self.lender.destination());
        ssh.args(command.split_whitespace()).current_dir(&self.folder).stdin(Stdio::piped()).kill_on_drop(true);
        ssh.stdout(Stdio::piped()).stderr(Stdio::piped());
        ssh
    }

    /// All that it prints while its input is open.
    pub async fn answer(&self, key: &str, options: &str, command: &str) -> String {
        let mut ssh = self.ssh(key, options, command).spawn().unwrap();
        let _input = ssh.stdin.take();
        let Output { stdout, stderr, .. } = soon(command, ssh.wait_with_output()).await.unwrap();
        String::from_utf8([stdout, stderr].concat()).unwrap()
    }

    pub fn bindings(&self) -> Api<HatBinding> {
        Api::namespaced(self.cluster.admin.clone(), NAMESPACE)
    }

    pub async fn uid(&self, peer: &str) -> String {
        self.bindings().get(&format!("{peer}.echo")).await.unwrap().uid().unwrap()
    }

    pub async fn has_no_binding(&self, peer: &str) {
        let gone = async {
            while self.bindings().get_opt(&format!("{peer}.echo")).await.unwrap().is_some() {
                sleep(Duration::from_millis(50)).await;
            }
        };
        soon("the end of the binding", gone).await;
    }

    pub async fn change_hat(&self, spec: Value) -> kube::Result<Hat> {
        let hats = Api::<Hat>::all(self.cluster.admin.clone());
        hats.patch("echo", &PatchParams::default(), &Patch::Merge(json!({"spec": spec}))).await
    }
}

impl Drop for Site {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.lender.program.lines().iter().for_each(|line| eprintln!("lender: {line}"));
        }
    }
}

fn options(cluster: &Cluster, grace: &str) -> String {
    format!("--profile community --grace {grace} --node-address {}=127.0.0.1", cluster.name)
}

/// A `hatrack borrow` that runs.
pub struct Borrower {
    pub running: Running,
    peer: String,
}

impl Borrower {
    pub async fn says(&self, words: &str) -> String {
        self.running.program.says(words).await.to_string()
    }

    /// Waits until the hat is Active.
    pub async fn dial(&self) -> BufReader<TcpStream> {
        let said = self.says("is Active for").await;
        let address = said.split(", on ").nth(1).and_then(|rest| rest.split(';').next()).unwrap();
        BufReader::new(TcpStream::connect(address).await.unwrap())
    }

    /// A connection to the service that was started for this peer.
    pub async fn connect(&self) -> BufReader<TcpStream> {
        let (mut stream, mut wearer) = (self.dial().await, String::new());
        _ = soon("the greeting", stream.read_line(&mut wearer)).await;
        let expected = format!("spiffe://cluster.local/ns/{NAMESPACE}/sa/{}\n", self.peer);
        assert_eq!(wearer, expected, "{:#?}", self.running.program.lines());
        stream
    }

    pub async fn ends_with(self, words: &str) {
        self.says(words).await;
        assert_eq!(self.running.program.end().await.code(), Some(1));
    }
}

pub async fn is_closed(mut stream: impl AsyncReadExt + Unpin) {
    assert!(soon("the end of the connection", stream.read_u8()).await.is_err());
}
