//! People use the phones of a machine from another computer. sshd, ssh, adb and systemd are real; three phones answer over TCP.

use std::fs;
use std::process::Stdio;

use hatrack_api::{Hat, HatBinding};
use hatrack_fake_adb::adbd::Adbd;
use hatrack_fake_adb::phone::Phone;
use hatrack_fake_adb::real::{RealServer, answer};
use hatrack_fixtures::{is_root, machine_copy};
use hatrack_testbed::{Manager, Sshd, program, soon, unique};
use kube::Api;
use kube::api::{Patch, PatchParams};
use nix::sys::signal::Signal;
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::process::Command;

use crate::cluster::{Cluster, create, until};
use crate::person::{Person, Running};

struct Lab {
    cluster: Cluster,
    hat: String,
    sshd: Sshd,
    /// Their names in adb.
    phones: Vec<String>,
    home: TempDir,
    server: RealServer,
    _others: (Vec<Adbd>, Manager),
}

impl Lab {
    /// The hat has two phones and a tunnel.
    async fn start() -> Self {
        let (folder, home) = (TempDir::new().unwrap(), TempDir::new().unwrap());
        let sshd = Sshd::start(&program("hatrack-agent").unwrap(), &folder.path().join("hatrack-agent.toml")).await;
        let (server, mut adbds) = (RealServer::start(home.path()).await.unwrap(), Vec::new());
        for serial in ["R58M100001", "R58M100002", "R58M100003"] {
            let phone = Adbd::start(Phone::on_tcp("", serial)).await.unwrap();
            answer(server.address(), &[&format!("host:connect:{}", phone.address())], u64::MAX).await.unwrap();
            adbds.push(phone);
        }
        let (adb, port, key) = (server.address(), sshd.port(), sshd.host_key());
        let tables = format!(
            "[adb]\nserver = '{adb}'\n[tunnel]\naddress = '127.0.0.1'\nport = {port}\nhost-key = '{}'\n",
            key.display()
        );
        let systemd = Manager::start().await;
        let cluster = Cluster::with_agent(folder, machine_copy("server-8gpu").unwrap(), &systemd.bus(), &tables).await;
        let has_phones = |node: &_| json!(node)["status"]["summary"]["phones"] == "3/3";
        cluster.node_until("three phones", has_phones).await;
        let hat = unique("tester");
        let requirements = json!({"devices": [{"name": "phones", "class": "phone", "count": 2}]});
        cluster.make_hat(&hat, json!({"tunnel": true, "requirements": requirements})).await;
        let phones = adbds.iter().map(|phone| phone.address().to_string()).collect();
        Self { cluster, hat, sshd, phones, home, server, _others: (adbds, systemd) }
    }

    async fn wearer(&self, name: &str) -> Person<'_> {
        let person = Person::account(&self.cluster, name).await;
        person.may("wear", &self.hat).await;
        person.is_known_to_wear(&self.hat).await;
        person
    }

    /// The command and the options of a request with this name.
    fn line(&self, command: &str, name: &str, options: &str) -> String {
        format!("{command} {} -n {} --name {name} {options}", self.hat, self.cluster.namespace)
    }

    /// A `hatrack adb` that is ready, and its port.
    async fn connect(&self, person: &Person<'_>, name: &str, options: &str) -> (Running, u16) {
        let running = person.begins(&self.line("adb", name, &format!("--port 0 {options}")), &[]);
        let said = running.program.says("adb finds the phones").await.to_string();
        let port = said.split("at port ").nth(1).and_then(|rest| rest.split(':').next()).unwrap().parse().unwrap();
        (running, port)
    }

    /// Whether a shell line succeeds, and all that it prints.
    async fn shell(&self, port: u16, line: &str) -> (bool, String) {
        let mut shell = Command::new("sh");
        shell.args(["-ec", &format!("exec 2>&1; {line}")]).current_dir(&self.home).stdin(Stdio::null());
        shell.env("HOME", self.home.path()).env("ADB_SERVER_SOCKET", format!("tcp:127.0.0.1:{port}"));
        let output = soon(line, shell.env_remove("ANDROID_SERIAL").kill_on_drop(true).output()).await.unwrap();
        (output.status.success(), String::from_utf8_lossy(&output.stdout).trim().to_owned())
    }

    async fn does(&self, port: u16, line: &str) -> String {
        let (is_done, printed) = self.shell(port, line).await;
        assert!(is_done, "{line}: {printed}");
        printed
    }

    async fn is_refused(&self, port: u16, line: &str, words: &str) {
        let (is_done, printed) = self.shell(port, line).await;
        assert!(!is_done && printed.contains(words), "{line}: {printed}");
    }

    async fn binding(&self, name: &str) -> HatBinding {
        until(&self.cluster.bindings(), name, "asked for", |_| true).await
    }

    async fn change_hat(&self, spec: Value) {
        let hats = Api::<Hat>::all(self.cluster.admin.clone());
        hats.patch(&self.hat, &PatchParams::default(), &Patch::Merge(json!({"spec": spec}))).await.unwrap();
    }
}

/// A connection to the echo of a phone, which has answered once.
async fn echo(port: &str) -> TcpStream {
    let mut stream = TcpStream::connect(format!("127.0.0.1:{port}")).await.unwrap();
    stream.write_u64(42).await.unwrap();
    assert_eq!(soon("the echo", stream.read_u64()).await.unwrap(), 42);
    stream
}

#[tokio::test]
async fn two_wearers_each_use_their_own_phones_and_leave_nothing() {
    if !is_root("sshd") {
        return;
    }
    let lab = Lab::start().await;
    let (ada, bob) = (lab.wearer("ada").await, lab.wearer("bob").await);
    let refused = ada.types(&lab.line("wear", "greedy", "--devices phones=3 -- true")).await;
    assert!(refused.code == 1 && refused.stderr.contains("at most `--devices phones=2`"), "{}", refused.stderr);

    let (ide, port) = lab.connect(&bob, "ide", "").await;
    let listed = lab.does(port, "adb devices").await;
    let (bobs, others): (Vec<_>, Vec<_>) =
        lab.phones.iter().partition(|name| listed.contains(&format!("{name}\tdevice")));
    let ([first, _], [adas]) = (&bobs[..], &others[..]) else { panic!("{listed}") };
    lab.is_refused(port, &format!("adb -s {adas} shell true"), "not found").await;
    // Old versions of adb do not show that this is refused.
    assert_eq!(lab.does(port, "adb kill-server >/dev/null 2>&1 || true; adb devices").await, listed);
    lab.is_refused(port, &format!("adb -s {first} tcpip 5555"), "`adb tcpip`").await;

    let content: Vec<u8> = (0..3_000_000_u32).map(|number| (number % 251) as u8).collect();
    let file = lab.home.path().join("app.apk");
    std::fs::write(&file, &content).unwrap();
    let script = format!(
        "env; adb devices; adb wait-for-device push {} /data/app.apk; adb shell sum /data/app.apk; exit 7",
        file.display()
    );
    let tests = ada.begins(&lab.line("wear", "tests", "--devices phones=1 --"), &["sh", "-ec", &script]);
    let sum: u64 = content.iter().map(|byte| u64::from(*byte)).sum();
    let printed = tests.prints(&format!("3000000 {sum}")).await;
    assert!(printed.contains(&format!("List of devices attached\n{adas}\tdevice\n\n")), "{printed}");
    assert!(printed.contains(&format!("ANDROID_SERIAL={adas}\n")) && printed.contains("ANDROID_ADB_SERVER_PORT="));
    assert_eq!(tests.program.end().await.code(), Some(7));

    lab.is_refused(port, "adb forward tcp:0 tcp:7", "more than one device").await;
    let local = lab.does(port, &format!("adb -s {first} forward tcp:0 tcp:7")).await;
    assert_eq!(lab.does(port, "adb forward --list").await, format!("{first} tcp:{local} tcp:7"));
    lab.is_refused(port, &format!("adb -s {first} forward --no-rebind tcp:{local} tcp:8"), "cannot rebind").await;
    echo(&local).await;
    lab.does(port, &format!("adb -s {first} forward --remove tcp:{local}")).await;
    assert_eq!(lab.does(port, "adb forward --list").await, "");

    ide.program.signal(Signal::SIGINT);
    assert_eq!(ide.program.end().await.code(), Some(0));
    lab.cluster.wears(&[]).await;
    assert!(lab.cluster.bindings().get_opt("ide").await.unwrap().is_none());
}

#[tokio::test]
async fn tunnel_comes_back_after_a_broken_connection_and_ends_with_the_hat() {
    if !is_root("sshd") {
        return;
    }
    let mut lab = Lab::start().await;
    let (ide, port) = lab.connect(&lab.wearer("ada").await, "ide", "--devices phones=1 --grace 1m").await;
    let local = lab.does(port, "adb forward tcp:0 tcp:7").await;
    let mut before = echo(&local).await;
    lab.sshd.restart().await;
    assert!(soon("the end of the old connection", before.read_u8()).await.is_err());
    lab.does(port, "until adb get-state; do sleep 0.1; done").await;
    let mut open = echo(&local).await;

    let judge = Person::account(&lab.cluster, "judge").await;
    judge.may("supervise", &lab.hat).await;
    let verdict = format!("verdict -n {} ide", lab.cluster.namespace);
    judge.does(&format!("{verdict} probation --reason slow")).await;
    ide.program.says("judge: slow").await;
    assert!(soon("the end of the connection", open.read_u8()).await.is_err());
    lab.is_refused(port, "adb devices", "the hat is not Active").await;
    judge.does(&format!("{verdict} restore")).await;
    ide.program.says("it works again").await;
    lab.does(port, "until adb get-state; do sleep 0.1; done").await;
    let name = lab.does(port, "adb get-serialno").await;
    answer(lab.server.address(), &[&format!("host:disconnect:{name}")], u64::MAX).await.unwrap();
    ide.program.says("missing or unusable").await;
    answer(lab.server.address(), &[&format!("host:connect:{name}")], u64::MAX).await.unwrap();
    lab.does(port, "adb wait-for-device").await;
    let mut open = echo(&local).await;

    let binding = lab.binding("ide").await;
    let has_beaten = |now: &HatBinding| now.spec.heartbeat != binding.spec.heartbeat;
    until(&lab.cluster.bindings(), "ide", "a heartbeat", has_beaten).await;

    // The machine cuts the wearer off, not its own program.
    lab.change_hat(json!({"tunnel": false})).await;
    assert!(soon("the end of the connection", open.read_u8()).await.is_err());
    lab.is_refused(port, "adb devices", "hatrack: ").await;
    lab.cluster.bindings().delete("ide", &kube::api::DeleteParams::default()).await.unwrap();
    assert_eq!(ide.program.end().await.code(), Some(1));
}

#[tokio::test]
async fn killed_program_loses_its_hat_and_a_wrong_host_key_is_refused() {
    if !is_root("sshd") {
        return;
    }
    let lab = Lab::start().await;
    let ada = lab.wearer("ada").await;
    let (ide, _) = lab.connect(&ada, "ide", "--grace 15s").await;
    let binding = lab.binding("ide").await;
    ide.program.signal(Signal::SIGKILL);
    lab.cluster.wears(&[]).await;
    let records = lab.cluster.records(&binding).await;
    assert!(records.iter().any(|record| record.spec.message.as_ref().unwrap().contains("was silent for 15 s")));

    lab.does(0, &format!("ssh-keygen -qt ed25519 -N '' -f other; mv other.pub {}", lab.sshd.host_key().display()))
        .await;
    let refused = ada.types(&lab.line("wear", "fooled", "-- true")).await;
    assert!(
        refused.code == 2 && refused.stderr.contains("another machine answers at this address"),
        "{}",
        refused.stderr
    );
    lab.cluster.wears(&[]).await;
}

/// An ssh that changes the request for a session of questions into one that the gate does not know, as that of 0.1.0 does not know this.
const SSH_OF_OLDER_GATE: &str = r#"#!/bin/bash
size=$(dd bs=1 count=4 status=none)
request=$(dd bs=1 count=$((16#$size)) status=none)
echo "$request" >>"$0.log"
PATH=${PATH#*:} exec ssh "$@" < <(printf %s "$size${request/hatrack-questions/something-unknown}"; exec cat 2>/dev/null)
"#;

#[tokio::test]
async fn older_gate_answers_each_question_in_a_session_of_its_own() {
    if !is_root("sshd") {
        return;
    }
    let lab = Lab::start().await;
    let programs = TempDir::new().unwrap();
    let ssh = programs.path().join("ssh");
    fs::write(ssh.with_extension("sh"), SSH_OF_OLDER_GATE).unwrap();
    lab.does(0, &format!("install {0}.sh {0}", ssh.display())).await;

    let mut ada = lab.wearer("ada").await;
    ada.prefers(programs.path());
    let (_ide, port) = lab.connect(&ada, "ide", "").await;
    assert_eq!(lab.does(port, "adb devices; adb devices").await.matches("\tdevice").count(), 4);

    let requests = fs::read_to_string(ssh.with_extension("log")).unwrap();
    assert!(requests.contains("host:hatrack-questions"), "{requests}");
    assert_eq!(requests.matches("host:devices").count(), 2, "{requests}");
}

#[tokio::test]
async fn key_of_a_binding_gives_nothing_but_its_phones() {
    if !is_root("sshd") {
        return;
    }
    let lab = Lab::start().await;
    let key =
        lab.does(0, "for key in own other; do ssh-keygen -qt ed25519 -N '' -C '' -f $key; done; cat own.pub").await;
    lab.wearer("ada").await;
    let wearer = format!("spiffe://cluster.local/ns/{}/sa/ada", lab.cluster.namespace);
    let spec = json!({"hat": lab.hat, "wearer": {"spiffeID": wearer}, "tunnelKey": key});
    create(lab.cluster.bindings(), json!({"metadata": {"name": "own"}, "spec": spec})).await;
    let binding = lab.binding("own").await;
    lab.cluster.wears(&[&binding]).await;
    let ssh = |key: &str, rest: &str| {
        let options = "-F none -o BatchMode=yes -o IdentitiesOnly=yes -o UserKnownHostsFile=known -o StrictHostKeyChecking=accept-new";
        format!("ssh {options} -p {} -i {key} hatrack-gate@127.0.0.1 {rest}", lab.sshd.port())
    };
    let named = format!("{} {}", lab.hat, binding.metadata.uid.unwrap());
    let list = format!("printf 000chost:devices | {}", ssh("own", &named));
    let listed = lab.does(0, &format!("until {list} | grep OKAY -A2; do sleep 0.1; done")).await;
    assert_eq!(listed.matches("\tdevice").count(), 2);

    lab.is_refused(0, &ssh("other", &named), "Permission denied").await;
    lab.is_refused(0, &ssh("own", "-T"), "this login has no shell").await;
    lab.is_refused(0, &ssh("own", "-tt id"), "PTY allocation request failed").await;
    for command in ["'echo $((6 * 7))'", "-s sftp"] {
        let (_, printed) = lab.shell(0, &ssh("own", command)).await;
        assert!(printed.contains("leads only to phones") || printed.contains("subsystem request failed"), "{printed}");
    }
    lab.is_refused(0, &ssh("own", &format!("-W 127.0.0.1:{}", lab.sshd.port())), "stdio forwarding failed").await;
    lab.is_refused(0, &ssh("own", "-N -o ExitOnForwardFailure=yes -R 0:127.0.0.1:1"), "forwarding failed").await;
}
