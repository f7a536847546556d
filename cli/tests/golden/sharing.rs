//! A team on a rack in a folder: turns, a reservation, and the start that each command names.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader};
use std::process::Stdio;

use serde_json::{Value, json};

use crate::assert_golden;
use crate::golden::mcp::{self, Agent};
use crate::golden::society::{self, hat};
use crate::golden::transcript::Session;

/// Machines with four GPUs each, the policy of `hatrack init`, and a hat for up to eight GPUs.
fn rack(machines: u32) -> Session {
    let session = Session::new();
    quietly(&session, "init");

    let gpu = |slot| json!({"name": format!("gpu-{slot}"), "class": "gpu", "health": {"state": "Ready", "reason": "NvmlReport"}});
    let machine = |number| {
        json!({"apiVersion": "society.zeta.io/v1alpha1", "kind": "ClusterNode", "metadata": {"name": format!("node-{number}")},
            "spec": {"class": "gpu-worker"}, "status": {"devices": (0..4).map(gpu).collect::<Value>()}})
    };
    let devices = json!([{"name": "gpu", "class": "gpu", "count": 8}]);
    let trainer = hat("trainer", json!({"authority": {}, "requirements": {"devices": devices}, "termSeconds": 28_800}));

    society::write(&session.folder().join("lab"), &(1..=machines).map(machine).chain([trainer]).collect::<Vec<_>>());
    session
}

fn quietly(session: &Session, line: &str) -> String {
    let output = session.command(&format!("{line} --cluster lab")).output().unwrap();

    assert!(output.status.code().unwrap() < 2, "{line}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

fn request(wearer: &str, name: &str, options: &str) -> String {
    format!("wear trainer --as-service-account default/{wearer} --name {name} --devices {options}")
}

/// ann has three of the four GPUs for two hours. bob waits for all of them, and has been passed by cyd.
fn reserved() -> Session {
    let mut session = rack(1);
    session.set("COLUMNS", "120");
    quietly(&session, &request("ann", "big", "gpu=3 --for 2h"));

    for (wearer, name, options) in [("bob", "wide", "gpu=4"), ("cyd", "long", "gpu=1")] {
        session.advance("1m").run(&format!("{} --cluster lab", request(wearer, name, options)));
    }
    session
}

#[test]
fn each_request_is_told_its_start() {
    let mut session = reserved();
    session.run("why wide --cluster lab").run("why long --cluster lab");

    for (name, options) in
        [("short", "gpu=1 --for 30m"), ("huge", "gpu=8"), ("late", "gpu=1 --for 9h"), ("none", "gpu=1 --for 0s")]
    {
        session.run(&format!("{} --cluster lab", request("dee", name, options)));
    }
    session.run("bindings --cluster lab");

    session.advance("1h58m").run("schedule --cluster lab");
    assert_golden!("sharing", session);
}

#[test]
fn a_warmup_counts_in_the_start_and_a_holder_without_a_term_gives_none() {
    let mut session = reserved();
    let gpus = |count: u32| json!({"devices": [{"name": "gpu", "class": "gpu", "count": count}]});
    let hats = [
        hat("trainer", json!({"requirements": gpus(8), "termSeconds": 28_800})),
        hat("desk", json!({"maxWearers": 1})),
        hat("service", json!({"termSeconds": 3600, "succession": {"policy": "Renew"}})),
    ];
    society::write(&session.folder().join("lab"), &hats);
    for (hat, wearer) in [("desk", "eve"), ("desk", "fay"), ("service", "gus")] {
        quietly(session.advance("1s"), &format!("wear {hat} --as-service-account default/{wearer} --name {wearer}"));
    }

    assert!(quietly(&session, "why wide").contains("start: by 14:04"));
    assert!(quietly(&session, "why long").contains("start: about 22:03"));
    assert!(quietly(&session, "why fay -o json").contains(r#""kind": "open""#));

    let brief =
        session.command(&format!("{} --cluster lab", request("dee", "brief", "gpu=1 --for 3m"))).output().unwrap();
    assert!(String::from_utf8_lossy(&brief.stderr).contains("would end within the warmup"));
}

#[test]
fn a_waiting_command_is_told_its_start() {
    let session = rack(0);
    let desk = hat("desk", json!({"maxWearers": 1, "termSeconds": 3600, "throttles": {"warmupSeconds": 0}}));
    society::write(&session.folder().join("lab"), &[desk]);
    quietly(&session, "wear desk --as-service-account default/ann");

    let line = "wear desk --cluster lab --as-service-account default/bob -- true";
    let mut waiting = session.command(line).stderr(Stdio::piped()).spawn().unwrap();

    let mut said = BufReader::new(waiting.stderr.take().unwrap()).lines().map(Result::unwrap);
    let told = said.find(|line| line.contains("start of desk"));
    waiting.kill().unwrap();
    waiting.wait().unwrap();

    assert!(told.unwrap().contains("start of desk: about 13:00"));
}

#[tokio::test]
async fn an_agent_is_told_its_start_and_can_ask_for_less_time() {
    let session = reserved();
    let agent = Agent::connect(&session, "--write --as-service-account default/dee", mcp::new()).await;

    let (_, listed) = agent.call("look", json!({"what": "bindings"})).await;
    assert!(listed.contains("by 14:01") && listed.contains("about 22:00"), "{listed}");

    let (_, why) = agent.call("why", json!({"binding": "default/wide"})).await;
    assert_eq!(serde_json::from_str::<Value>(&why).unwrap()["start"]["kind"], "by");

    let (has_failed, refusal) = agent.call("wear", json!({"hat": "trainer", "for": "9h"})).await;
    assert!(has_failed && refusal.contains("at most 8h"), "{refusal}");

    let (_, answer) = agent.call("wear", json!({"hat": "trainer", "for": "1h"})).await;
    assert!(answer.contains("never, because the request needs 8 gpus, and the largest machine has 4"), "{answer}");
}

#[test]
fn without_changes_every_request_starts_when_the_forecast_says() {
    let mut rng = fastrand::Rng::with_seed(1);
    let mut session = rack(2);
    let names: Vec<String> = (0..14).map(|number| format!("job-{number}")).collect();
    for name in &names {
        let options = format!("gpu={} --for {}h", rng.choice([1, 1, 2, 4]).unwrap(), rng.u32(1..=8));
        quietly(session.advance("1s"), &request(rng.choice(["ann", "bob", "cyd"]).unwrap(), name, &options));
    }

    let json = |session: &Session, line: &str| {
        serde_json::from_str::<Value>(&quietly(session, &format!("{line} -o json"))).unwrap()
    };
    let starts = names.iter().map(|name| (name, json(&session, &format!("why {name}"))["start"].clone()));
    let expected: BTreeMap<&String, Value> = starts.filter(|(_, start)| !start.is_null()).collect();
    assert!(expected.len() > 5, "{expected:?}");

    while let Some(next) = json(&session, "plan")["later"][0]["at"].as_str() {
        quietly(session.set_clock(next.parse().unwrap()), "schedule");
    }

    for (name, start) in expected {
        let binding = json(&session, &format!("bindings {name}"));
        let binding = binding.get("items").map_or(&binding, |items| &items[0]);
        let started = binding["status"]["boundAt"].as_str().unwrap();

        match start["kind"].as_str().unwrap() {
            "by" => assert!(started <= start["at"].as_str().unwrap(), "{name} has started at {started}: {start}"),
            _ => assert_eq!(started, start["at"], "{name}"),
        }
    }
}
