//! The gate between a client and a real adb server with three phones, of which the wearer has the first two.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::fs::{self, File};
use std::path::PathBuf;

use hatrack_fake_adb::adbd::Adbd;
use hatrack_fake_adb::phone::Phone;
use hatrack_fake_adb::real::{RealServer, answer};
use hatrack_testbed::soon;
use hatrack_tunnel::access::{Access, active_keys};
use hatrack_tunnel::gate;
use serde_json::json;
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex, split};

const KEY: &str = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIGoPkqLNchn4UV9PdSnrEL56sU9u0eugRJmD12ibYBua";
const NOT_AVAILABLE: &str = "this command is not available";

struct Machine {
    folder: TempDir,
    server: RealServer,
    /// In the order of their ids in adb, from 1.
    names: Vec<String>,
    _phones: Vec<Adbd>,
}

impl Machine {
    async fn start() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let server = RealServer::start(folder.path()).await.unwrap();
        let (mut names, mut phones) = (Vec::new(), Vec::new());
        for serial in ["ONE", "TWO", "THEIRS"] {
            let phone = Adbd::start(Phone::on_tcp("", serial)).await.unwrap();
            for request in ["host:connect:NAME", "host-serial:NAME:wait-for-any-device"] {
                let request = request.replace("NAME", &phone.address().to_string());
                answer(server.address(), &[&request], u64::MAX).await.unwrap();
            }
            names.push(phone.address().to_string());
            phones.push(phone);
        }
        let machine = Self { folder, server, names, _phones: phones };
        fs::create_dir(machine.folder.path().join("hat")).unwrap();
        File::create(machine.file("hold")).unwrap();
        machine.wear("Active", &[0, 1]);
        machine
    }

    fn file(&self, extension: &str) -> PathBuf {
        self.folder.path().join("hat/uid").with_extension(extension)
    }

    fn wear(&self, phase: &str, phones: &[usize]) {
        let device = |index: &usize| {
            json!({"name": format!("phone-{index}"), "class": "phone", "health": {"state": "Ready", "reason": "AdbDevice"},
                "attributes": {"adbSerial": {"string": self.names[*index]}}})
        };
        let file = json!({"phase": phase, "tunnelKey": KEY, "devices": phones.iter().map(device).collect::<Vec<_>>()});
        fs::write(self.file("new"), file.to_string()).unwrap();
        fs::rename(self.file("new"), self.file("json")).unwrap();
    }

    /// A session that has sent these requests, all at once.
    async fn send(&self, requests: &[&str]) -> DuplexStream {
        let (mut client, theirs) = duplex(1 << 16);
        let ((input, output), access) = (split(theirs), Access::open(self.folder.path(), "hat uid", KEY));
        tokio::spawn(gate::serve(input, output, access, self.server.address()));
        client.write_all(requests.iter().map(|text| block(text)).collect::<String>().as_bytes()).await.unwrap();
        client
    }

    async fn answer(&self, requests: &[&str]) -> String {
        rest(&mut self.send(requests).await).await
    }
}

fn block(text: &str) -> String {
    format!("{:04x}{text}", text.len())
}

async fn rest(client: &mut DuplexStream) -> String {
    let mut bytes = Vec::new();
    soon("the end of the session", client.read_to_end(&mut bytes)).await.unwrap();
    String::from_utf8_lossy(&bytes).into_owned()
}

async fn reads(client: &mut DuplexStream, expected: &str) {
    let mut bytes = vec![0; expected.len()];
    soon(expected, client.read_exact(&mut bytes)).await.unwrap();
    assert_eq!(String::from_utf8_lossy(&bytes), expected);
}

#[tokio::test]
async fn own_phones_answer_as_they_do_at_the_server() {
    let machine = Machine::start().await;
    let name = &machine.names[1];
    let about = |service: &str| format!("host-serial:{name}:{service}");
    let cases: [&[&str]; 9] = [
        &["host:version"],
        &[&about("features")],
        &[&about("get-state")],
        &[&about("get-serialno")],
        &[&about("wait-for-any-device")],
        &["host-transport-id:2:get-devpath"],
        &[&format!("host:transport:{name}"), "shell:for p in ro.serialno; do"],
        &["host:transport-id:2", "nonsense:"],
        &["shell:true"],
    ];
    for requests in cases {
        let theirs = answer(machine.server.address(), requests, u64::MAX).await.unwrap();
        assert_eq!(machine.answer(requests).await, theirs, "{requests:?}");
    }
    let selected = machine.answer(&[&format!("host:tport:serial:{name}"), "host:get-serialno"]).await;
    assert_eq!(selected, format!("OKAY\x02\0\0\0\0\0\0\0OKAY{}", block(name)));
}

#[tokio::test]
async fn phone_of_another_does_not_exist() {
    let machine = Machine::start().await;
    let [one, two, theirs] = &machine.names[..] else { unreachable!() };
    let listed = machine.answer(&["host:devices"]).await;
    assert_eq!(listed, format!("OKAY{}", block(&format!("{one}\tdevice\n{two}\tdevice\n"))));
    let long = machine.answer(&["host:devices-l"]).await;
    assert!(long.contains("transport_id:2\n") && !long.contains(theirs), "{long}");
    let cases = [
        (format!("host:transport:{theirs}"), "not found"),
        (format!("host:tport:serial:{theirs}"), "not found"),
        // adb itself would find it by these.
        (format!("host:transport:tcp:{theirs}"), "not found"),
        ("host:transport:model:SM_F721U".to_owned(), "more than one device"),
        (format!("host-serial:{theirs}:reconnect"), "not found"),
        ("host:transport-id:3".to_owned(), "no device with transport id '3'"),
        ("host-transport-id:3:get-state".to_owned(), "no device with transport id '3'"),
        ("host:tport:any".to_owned(), "more than one device"),
    ];
    for (request, words) in cases {
        // Also after the session has selected a phone of its own, if the request selects another.
        for before in
            [&[][..], &["host:transport-id:1"]].into_iter().take(if request.starts_with("host:") { 2 } else { 1 })
        {
            let answer = machine.answer(&[before, &[&request, "shell:true"]].concat()).await;
            assert!(
                answer.trim_start_matches("OKAY").starts_with("FAIL") && answer.contains(words),
                "{request}: {answer}"
            );
        }
    }
    machine.wear("Active", &[1]);
    let only = machine.answer(&["host:transport-any", "shell:for p in ro.serialno; do"]).await;
    assert_eq!(only, "OKAYOKAYro.serialno=TWO\n");
}

#[tokio::test]
async fn nothing_leads_to_the_server_or_the_machine() {
    let machine = Machine::start().await;
    let disconnect = format!("host:disconnect:{}", machine.names[2]);
    let of_the_server = [
        "host:kill",
        "host-usb:kill",
        "host-serial:x:kill",
        "host:connect:127.0.0.1:1",
        &disconnect,
        "host:disconnect:",
        "host:reconnect-offline",
        "host:emulator:1",
        "host:forward:tcp:0;tcp:7",
        "host:list-forward",
        "host:killforward-all",
        "host:track-devices-proto-binary",
    ];
    for request in of_the_server {
        for requests in [&[request][..], &["host:transport-id:1", request]] {
            let answer = machine.answer(requests).await;
            assert!(answer.contains(NOT_AVAILABLE), "{requests:?}: {answer}");
        }
    }
    let long = format!("shell:{}", "x".repeat(4090));
    for (service, words) in [
        ("reverse:forward:tcp:1;tcp:1", "`adb reverse`"),
        ("reverse:list-forwards", "`adb reverse`"),
        ("reverse:hatrack:tcp:1;tcp:22", "must have the form"),
        ("reverse:hatrack-take:other", "no connection waits"),
        ("tcpip:5555", "`adb tcpip`"),
        (&long, "below 4096 bytes"),
    ] {
        let answer = machine.answer(&["host:transport-id:1", service]).await;
        assert!(answer.starts_with("OKAYFAIL") && answer.contains(words), "{answer}");
    }
    assert!(machine.answer(&["host-transport-id:1:reconnect"]).await.contains("would drop a phone"));
    let all = answer(machine.server.address(), &["host:devices"], u64::MAX).await.unwrap();
    assert_eq!(all.matches("\tdevice\n").count(), 3, "{all}");
}

#[tokio::test]
async fn phone_that_returns_is_seen_by_sessions_that_wait() {
    let machine = Machine::start().await;
    let name = &machine.names[0];
    machine.wear("Active", &[]);
    let mut tracking = machine.send(&["host:track-devices"]).await;
    let mut waiting = machine.send(&["host:wait-for-any-device"]).await;
    reads(&mut tracking, "OKAY0000").await;
    reads(&mut waiting, "OKAY").await;
    machine.wear("Active", &[0]);
    reads(&mut tracking, &block(&format!("{name}\tdevice\n"))).await;
    assert_eq!(rest(&mut waiting).await, "OKAY");

    let mut waiting = machine.send(&["host-transport-id:1:wait-for-any-disconnect"]).await;
    answer(machine.server.address(), &[&format!("host:disconnect:{name}")], u64::MAX).await.unwrap();
    assert_eq!(rest(&mut waiting).await, "OKAYOKAY");
}

#[tokio::test]
async fn open_session_has_the_hold_until_the_phase_changes() {
    let machine = Machine::start().await;
    let is_held = || File::open(machine.file("hold")).unwrap().try_lock().is_err();
    for phase in ["Ending", "Probation"] {
        machine.wear("Active", &[0]);
        // The last block is data for the phone, and must not become a part of the request before it.
        let mut echo = machine.send(&["host:transport-any", "tcp:7", "ping"]).await;
        reads(&mut echo, "OKAYOKAY0004ping").await;
        assert!(is_held());
        machine.wear(phase, &[0]);
        assert_eq!(rest(&mut echo).await, "");
        assert!(!is_held());
        assert!(machine.answer(&["host:devices"]).await.contains("the hat is not Active"));
        assert!(active_keys(machine.folder.path()).unwrap().is_empty());
    }
}

#[tokio::test]
async fn access_needs_the_key_and_the_hold_of_that_binding() {
    let machine = Machine::start().await;
    let open = |binding: &str, key: &str| Access::open(machine.folder.path(), binding, key).is_ok();
    fs::write(machine.folder.path().join("hat/damaged.json"), "{").unwrap();
    assert_eq!(active_keys(machine.folder.path()).unwrap(), [KEY.to_owned()].into());
    assert!(open("hat uid", KEY));
    assert!(!open("hat uid", &KEY.replace("Bua", "Bub")));
    for binding in ["hat other", "hat/../hat uid", "hat", "sh -c id"] {
        assert!(!open(binding, KEY), "{binding}");
    }
    let agent = File::open(machine.file("hold")).unwrap();
    agent.try_lock().unwrap();
    assert!(!open("hat uid", KEY));
    fs::remove_file(machine.file("hold")).unwrap();
    assert!(!open("hat uid", KEY));
}

#[tokio::test]
async fn session_for_questions_answers_only_those_and_only_about_its_own_phones() {
    let machine = Machine::start().await;
    let [own, theirs] = [0, 2].map(|index| format!("host-serial:{}:get-state", machine.names[index]));
    let mut session =
        machine.send(&["host:hatrack-questions", &theirs, "host:kill", "host:transport-id:1", &own]).await;
    session.shutdown().await.unwrap();

    let answers = rest(&mut session).await;
    assert!(answers.contains("not found") && answers.ends_with("OKAY0006device"), "{answers}");
    assert_eq!(answers.matches(NOT_AVAILABLE).count(), 2);
}
