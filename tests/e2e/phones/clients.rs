//! Real clients get the same answers through the gate as from the server itself.

use std::net::TcpListener;
use std::process::Command;

use hatrack_fixtures::{is_root, skip};
use hatrack_testbed::Reservation;
use serde_json::json;

use super::lab::Lab;

const PHONES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../phones");

/// `$FREE` is a port of this computer.
const COMMANDS: [&str; 19] = [
    "adb devices",
    "adb devices -l",
    "adb get-state; adb get-serialno; adb features",
    "adb -s 127.0.0.1 shell getprop ro.serialno",
    "adb -s other shell true",
    "adb -d shell true",
    "adb shell 'echo out; exit 7'",
    "echo text | adb shell cat",
    "seq 50000 >file; adb push file /data/local/tmp >/dev/null; adb pull /data/local/tmp/file back >/dev/null; cmp file back",
    "adb exec-out head -c 100000 /data/local/tmp/file | cksum",
    "echo com.example.app >app.apk; adb install app.apk; adb shell pm list packages; adb uninstall com.example.app",
    "adb forward tcp:$FREE tcp:7; adb forward tcp:$FREE tcp:8; adb forward --list; adb forward --remove-all",
    "adb forward --remove tcp:1",
    "adb reverse tcp:8081 tcp:1; adb reverse tcp:8081 tcp:2; adb reverse localabstract:agent tcp:3; adb reverse --list",
    "adb reverse --no-rebind tcp:8081 tcp:1",
    "adb reverse --remove tcp:8081; adb reverse --list; adb reverse --remove tcp:8081",
    "adb reverse --remove-all; adb reverse --list",
    "adb reverse tcp:80 tcp:1",
    "adb wait-for-device; adb -s other wait-for-disconnect",
];

#[tokio::test]
async fn adb_answers_through_the_gate_as_it_does_directly() {
    if !is_root("adbd") {
        return;
    }
    let lab = Lab::start(1, json!({})).await;
    let tunnel = lab.connect("ada", "").await;
    let free = Reservation::new().unwrap();

    let mut answers = [Vec::new(), Vec::new()];
    for (port, answers) in [lab.direct(), tunnel.port].into_iter().zip(&mut answers) {
        for line in COMMANDS {
            answers.push(lab.shell(port, &format!("FREE={}; {line}", free.address().port())).await);
        }
    }

    assert_eq!(answers[0][3], (0, "R58M0".to_owned()));
    for (index, line) in COMMANDS.iter().enumerate() {
        assert_eq!(answers[1][index], answers[0][index], "{line}");
    }
}

#[tokio::test]
async fn wear_serves_the_port_that_is_asked_for_and_leaves_its_owner_alone() {
    if !is_root("adbd") {
        return;
    }
    let lab = Lab::start(1, json!({})).await;
    let ada = lab.wearer("ada").await;
    let free = Reservation::new().unwrap();
    let port = free.address().port();
    let line = lab.line("wear", &format!("--port {port} -- env"));

    let own_server = TcpListener::bind(free.address()).unwrap();
    let refused = ada.types(&line).await;
    assert!(refused.code == 2 && refused.stderr.contains("`adb kill-server`"), "{}", refused.stderr);
    drop(own_server);

    let variables = ada.does(&line).await;
    assert!(variables.contains(&format!("ANDROID_ADB_SERVER_PORT={port}\n")));
    assert!(variables.contains("GRADLE_OPTS=-Dorg.gradle.daemon=false\n"));

    lab.change_hat(json!({"tunnel": false})).await;
    let refused = ada.types(&line).await;
    assert!(refused.code == 1 && refused.stderr.contains("`--port` has no effect"), "{}", refused.stderr);
}

#[tokio::test]
#[ignore = "downloads Gradle and the libraries, and needs port 5037: `make ignored-phones`"]
async fn libraries_find_the_phone_twice_in_a_row() {
    if std::env::var_os("HATRACK_OWN_NETWORK").is_none() {
        return skip("port 5037 may be that of your own adb server: run tests/phones/run");
    }
    let found = Command::new(format!("{PHONES}/setup-clients")).output().unwrap();
    let downloads = String::from_utf8(found.stdout).unwrap();

    let lab = Lab::start(1, json!({"cleanPhones": true})).await;
    let ada = lab.wearer("ada").await;
    let start = format!(
        "{PHONES}/clients/start {} {} {}",
        downloads.trim_end(),
        hatrack_testbed::Android::programs().display(),
        lab.home.path().display()
    );

    for (client, option) in [("gradle", ""), ("adbutils", ""), ("appium", "--port 5037"), ("dadb", "--port 5037")] {
        let mut through_gate = Vec::new();
        for _ in 0..2 {
            through_gate
                .push(ada.does(&lab.line("wear", &format!("{option} -- {start} {client}"))).await.trim().to_owned());
        }
        lab.cluster.wears(&[]).await;

        let direct = lab
            .does(lab.direct(), &format!("{start} {client} {} 2>errors || {{ cat errors; false; }}", lab.direct()))
            .await;
        assert!(
            direct.contains("R58M0") && direct.contains(&format!("package:com.example.{client}")),
            "{client}: {direct}"
        );
        assert_eq!(through_gate, [direct.as_str(); 2], "{client}");
        lab.does(lab.direct(), &format!("adb uninstall com.example.{client}")).await;
    }
}

#[tokio::test]
async fn more_connections_than_one_login_carries_take_turns() {
    if !is_root("adbd") {
        return;
    }
    let lab = Lab::start(1, json!({})).await;
    let tunnel = lab.connect("ada", "--grace 1h").await;
    let address = ([127, 0, 0, 1], tunnel.port).into();

    let mut connections = tokio::task::JoinSet::new();
    for _ in 0..300 {
        connections.spawn(hatrack_fake_adb::real::answer(
            address,
            &["host:transport-any", "exec:sleep 2; echo here"],
            u64::MAX,
        ));
    }
    for answer in hatrack_testbed::soon("all answers", connections.join_all()).await {
        assert_eq!(answer.unwrap(), "OKAYOKAYhere\n");
    }
}
