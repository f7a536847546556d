//! Agents and signals in a folder.

use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};

use crate::assert_golden;
use crate::golden::society::{policy, write};
use crate::golden::transcript::{START, Session};

fn hours_ago(hours: i64) -> Timestamp {
    START - SignedDuration::from_hours(hours)
}

fn lab() -> Session {
    let mut session = Session::new();
    write(&session.folder().join("lab"), &[policy()]);
    assert!(session.command("init --cluster lab").output().unwrap().status.success());
    let health = |state: &str, hours, message: &str| json!({"health": {"state": state, "checkedAt": hours_ago(hours), "periodSeconds": 36000, "latencyMillis": 840, "message": message}});
    let signal = |kind: &str, hours, payload: &str| json!({"spec": {"type": kind, "source": "scout", "emittedAt": hours_ago(hours), "halfLifeMinutes": 600, "payload": payload}});
    for (kind, name, mut object) in [
        ("Umwelt", "narrow", json!({"spec": {"affordances": ["observer"], "senses": ["WARNING"]}})),
        (
            "Agent",
            "scout",
            json!({"spec": {"umwelt": "narrow", "description": "Triages phones"}, "status": health("Ok", 9, "")}),
        ),
        ("Agent", "mute", json!({"spec": {"umwelt": "lost"}, "status": health("Ok", 30, "")})),
        ("Agent", "dull", json!({"spec": {}, "status": health("Unresponsive", 9, "the answer is empty")})),
        ("Pheromone", "a", signal("WARNING", 20, "hub 3\n\u{1b}[2Jdrops phones")),
        ("Pheromone", "b", signal("DREAM", 10, "sheep")),
        ("Pheromone", "faded", signal("WARNING", 70, "long ago")),
    ] {
        (object["apiVersion"], object["kind"], object["metadata"]) =
            (json!("society.zeta.io/v1alpha1"), json!(kind), json!({"name": name}));
        session.file(&format!("lab/{}s/farm/{name}.yaml", kind.to_lowercase()), &object.to_string());
    }
    session.set("HATRACK_CLUSTER", "lab");
    session
}

#[test]
fn agents_and_signals_are_listed() {
    let mut session = lab();
    for hat in ["observer", "executor"] {
        let line = format!("wear {hat} --name {hat} --as-service-account farm/scout");
        assert!(session.command(&line).output().unwrap().status.success());
    }
    let why = String::from_utf8(session.command("why executor").output().unwrap().stdout).unwrap();
    assert!(why.contains("the Umwelt farm/narrow of the agent farm/scout does not afford the hat executor"), "{why}");
    for line in [
        "agents",
        "agents scout nobody -o wide",
        "signals",
        "signals --type DREAM -o name",
        "signals --for scout",
        "signals --for mute",
        "signals --for nobody",
        "signal WARNING",
        "signal warning",
        "signal WARNING --intensity 2",
        "signal WARNING --half-life 999h",
        "proposals",
        "proposal create configmaps/a --patch [1]",
        "probe --model m --url localhost:8000",
        "probe --model m --url http://a:b@localhost",
    ] {
        session.run(line);
    }
    assert_golden!("agents", session);
}

#[test]
fn json_has_what_readers_compute_and_a_new_signal_removes_faded_ones() {
    let mut session = lab();
    assert!(
        session
            .set("USER", "ada")
            .command("signal INTENT noon --to scout --half-life 100h")
            .output()
            .unwrap()
            .status
            .success()
    );
    let first = |line: &str| {
        serde_json::from_slice::<Value>(&session.command(line).output().unwrap().stdout).unwrap()["items"][0].clone()
    };
    assert_eq!(first("agents mute -o json")["health"], "Silent");
    let signal = first("signals -o json");
    assert!(signal["intensity"].as_f64() > Some(0.9) && signal["spec"]["target"] == "scout", "{signal}");
    assert!(!session.folder().join("lab/pheromones/farm/faded.yaml").exists());
}

#[test]
fn patch_above_its_limit_is_refused_and_no_file_is_quoted() {
    let mut session = lab();
    std::fs::File::create(session.folder().join("huge")).unwrap().set_len(200 << 20).unwrap();
    session.file("long", &format!("a: {}", "b".repeat(20_000))).file("secret", "password: sesame\n- [");
    for (file, code, words) in [
        ("huge", 2, "the file is larger than 1 MiB"),
        ("long", 1, "the patch has 20008 characters as JSON, and the limit is 16384"),
        ("secret", 2, "line 2"),
    ] {
        let output = session.command(&format!("proposal create configmaps/a --patch-file {file}")).output().unwrap();
        let text = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.code() == Some(code) && text.contains(words) && !text.contains("sesame"), "{text}");
    }
}
