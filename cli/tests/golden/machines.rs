//! `hatrack discover`, `register` and `try`.

use std::process::Stdio;

use crate::assert_golden;
use crate::golden::transcript::{Session, no_adb_server};

#[test]
fn this_machine_is_discovered() {
    let session = Session::new();
    let (_socket, adb) = no_adb_server();
    let output = session.command(&format!("discover -o json --deadline 2 {adb}")).output().unwrap();
    assert_eq!(output.status.code(), Some(0), "{}", String::from_utf8_lossy(&output.stderr));
    let document: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(document["schema"], "hatrack.discover/v1");
}

#[test]
fn fixtures_are_discovered() {
    let machines = [
        "vm-empty",
        "server-8gpu",
        "gpu-no-driver",
        "mixed-accelerators",
        "phones-20",
        "pi5-ai-hat-plus",
        "laptop-intel-npu",
    ];
    for machine in machines {
        let mut session = Session::new();
        session.machine(machine).run("discover --root machine");
        assert_golden!(format!("discover-{machine}"), session);
    }
}

#[test]
fn discover_prints_every_format() {
    let mut session = Session::new();
    session.machine("pi5-ai-hat-plus");
    for form in ["wide", "json", "yaml", "name"] {
        session.run(&format!("discover --root machine -o {form}"));
    }
    session
        .run("discover --root machine --no-headers")
        .set("COLUMNS", "60")
        .run("discover --root machine --color always");
    assert_golden!("discover-forms", session);
}

#[test]
fn try_shows_empty_and_full_machines() {
    for machine in ["vm-empty", "server-8gpu-phones-20"] {
        let mut session = Session::new();
        session.machine(machine).set("COLUMNS", "100").run("try --root machine --cluster lab");
        session.set("COLUMNS", "60").run("try --root machine --cluster lab-of-a-long-name");
        assert_golden!(format!("try-{machine}"), session);
    }
}

#[test]
fn try_creates_a_temporary_folder() {
    let mut session = Session::new();
    session.machine("vm-empty");
    let output = session.command("try --root machine").output().unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    let prefix = format!("{}/hatrack-", session.folder().display());
    let file = text.lines().map(str::trim).find(|line| line.starts_with(&prefix)).unwrap();
    assert!(std::path::Path::new(file).is_file(), "{text}");
    assert_eq!(output.status.code(), Some(0));
}

#[test]
fn a_node_is_registered_and_updated() {
    let mut session = Session::new();
    session.machine("phones-20");
    session.run("register --root machine --cluster lab --name phones-1 --expect phones=20");
    session.run("register --root machine --cluster lab --name phones-1 -o name");
    session.run("register --root machine --cluster lab --name phones-1 --profile home-business -o name");
    session.run("register --root machine --cluster lab -o name");
    assert_golden!("register", session);
}

#[test]
fn only_phones_make_a_phone_orchestrator() {
    for (machine, class) in
        [("modem-fm350", "worker"), ("kindle-mtp", "worker"), ("honor-quest-mtp", "phone-orchestrator")]
    {
        let mut session = Session::new();
        session.machine(machine).run("register --root machine --cluster lab --name one --hardware-id rack3-slot7");
        let manifest = std::fs::read_to_string(session.folder().join("lab/clusternodes/one.yaml")).unwrap();
        assert!(manifest.contains(&format!("  class: {class}\n")), "{machine}: {manifest}");
        assert!(manifest.contains("  hardwareID: rack3-slot7\n"), "{machine}: {manifest}");
    }
}

#[test]
fn registering_an_unchanged_machine_writes_nothing() {
    let mut session = Session::new();
    session.machine("server-8gpu").run("register --root machine --cluster lab --name gpu-1");
    let file = session.folder().join("lab/clusternodes/gpu-1.yaml");
    let first = std::fs::read_to_string(&file).unwrap();
    session.advance("1h").run("register --root machine --cluster lab --name gpu-1");
    assert_eq!(std::fs::read_to_string(&file).unwrap(), first);
}

#[test]
fn another_machine_with_the_same_name_is_refused() {
    let mut session = Session::new();
    session.machine("phones-20").run("register --root machine --cluster lab --name one");
    let file = session.folder().join("lab/clusternodes/one.yaml");
    let first = std::fs::read_to_string(&file).unwrap();
    session.machine("server-8gpu").run("register --root machine --cluster lab --name one");
    assert_eq!(std::fs::read_to_string(&file).unwrap(), first);
    std::fs::write(&file, first.replacen("spec:\n", "spec:\n  revoked: true\n", 1)).unwrap();
    session.machine("phones-20").run("register --root machine --cluster lab --name one");
    assert_golden!("register-refused", session);
}

#[test]
fn changing_the_class_is_refused_while_hats_are_worn() {
    let mut session = Session::new();
    session.machine("vm-empty").run("register --root machine --cluster lab --name one --class worker");
    let file = session.folder().join("lab/clusternodes/one.yaml");
    let worn = "status:\n  hats:\n  - {binding: b, name: executor, wearer: w, phase: Active}\n";
    std::fs::write(&file, std::fs::read_to_string(&file).unwrap().replace("status:\n", worn)).unwrap();
    session.run("register --root machine --cluster lab --name one --class control-plane");
    assert_golden!("register-class", session);
}

#[test]
fn concurrent_registrations_lose_no_change() {
    const WRITERS: usize = 8;
    let mut session = Session::new();
    session.machine("vm-empty");
    let start = |number| {
        let line = format!("register --root machine --cluster lab --name one --expect phones={number}");
        session.command(&line).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap()
    };
    let writers: Vec<_> = (1..=WRITERS).map(start).collect();
    for mut writer in writers {
        assert!(writer.wait().unwrap().success());
    }
    let manifest = std::fs::read_to_string(session.folder().join("lab/clusternodes/one.yaml")).unwrap();
    // Each registration changes `spec`, so a lower generation would mean a lost change.
    assert!(manifest.contains(&format!("generation: {WRITERS}\n")), "{manifest}");
    assert!(manifest.contains(&format!("resourceVersion: \"{WRITERS}\"\n")), "{manifest}");
}
