//! A machine behind a radio, with the real rns on a simulated channel. `mesh/tests` has the strangers, and `tests/e2e/mesh.rs` the operator.

use std::fs;

use futures::StreamExt;
use hatrack_fixtures::faketime::{library, shifted};
use hatrack_fixtures::is_root;
use hatrack_ops::protocol::{Call, Progress, Query, Reply};
use hatrack_ops::token::{Claims, Kind};
use hatrack_repair_harness::{Account, Lora, Mesh, NatsServer, TestHost, until};
use hatrack_testbed::{PATIENCE, Program, program, soon};
use hatrack_transport::nats::Nats;
use hatrack_transport::socket;
use serde_json::{Value, json};

use crate::SIGN_ALL;
use crate::ledger::has_journal;
use crate::permissions::documented;

const OFTEN: &str = "--period 2s";

/// No poll comes by itself. It would follow an operation after a minute.
const SELDOM: &str = "--period 24h";

async fn mesh(server: &NatsServer, lora: Lora) -> Mesh {
    Mesh::new([&program("hatrack").unwrap(), env!("CARGO_BIN_EXE_hatrack-keeper").as_ref()], server, lora).await
}

fn ask(scope: &str, key: &str) -> String {
    format!("hatrack op ask {scope} --why 'it hangs' --on shed-1 --key {key}")
}

/// The claims of `restart:ID`, made `age` seconds ago.
async fn claims(mesh: &Mesh, id: &str, age: i64) -> Claims {
    let status = socket::call(&mesh.shed.path("order"), &Call::Query(Query::Status)).await.unwrap().status().unwrap();
    let made = jiff::Timestamp::now().as_second() - age;
    let claims = json!({"aud": "home", "sub": "shed-1", "scope": format!("restart:{id}"), "jti": id, "why": "x",
        "expected_state_version": status.state_version, "iat": made, "exp": made + 600});
    serde_json::from_value(claims).unwrap()
}

fn order(mesh: &Mesh, claims: &Claims, key: &str) -> Call {
    Call::Deliver(claims.sign(Kind::Order, &mesh.control.read(key).parse().unwrap()))
}

async fn by_nats(mesh: &Mesh, call: &Call) -> anyhow::Result<Reply> {
    let nats = Nats::connect(&toml::from_str(&mesh.control.read("ops.toml"))?).await?;
    soon("a reply", Box::pin(nats.call(&"shed-1".parse()?, call))).await
}

/// Calls as the bridge does, until the machine answers.
async fn by_radio(mesh: &Mesh, call: &Call) -> Value {
    let answered = async {
        loop {
            let reply: Value =
                socket::call_within(PATIENCE, &mesh.control.path("run/shed-1.sock"), call).await.unwrap();
            if reply.get("unanswered").is_none() {
                return reply;
            }
        }
    };
    soon("a reply", answered).await
}

async fn has_copy(mesh: &Mesh) {
    mesh.control.until(&format!("cmp copies/shed-1.jsonl {}", mesh.shed.path("journal.jsonl").display())).await;
}

fn lines_by_radio(bridge: &Program) -> u64 {
    let log = bridge.lines();
    log.iter().filter(|line| line["message"] == "received a report").map(|line| line["lines"].as_u64().unwrap()).sum()
}

/// Stands in for systemd-timedated, which would answer for the host of the tests.
async fn without_ntp(host: &TestHost) {
    let bus = zbus::connection::Builder::address(&*host.manager.bus()).build().await.unwrap();
    let (mut messages, broker) = (zbus::MessageStream::from(&bus), Some("org.freedesktop.DBus"));
    bus.call_method(broker, "/org/freedesktop/DBus", broker, "RequestName", &("org.freedesktop.timedate1", 0_u32))
        .await
        .unwrap();
    tokio::spawn(async move {
        while let Some(Ok(message)) = messages.next().await {
            if message.body().deserialize::<(String, String)>().is_ok_and(|(_, name)| name == "NTPSynchronized") {
                bus.reply(&message.header(), &zbus::Variant::from(false)).await.unwrap();
            }
        }
    });
}

#[tokio::test]
async fn persons_pods_and_the_ledger_reach_a_machine_over_a_lossy_channel() {
    if !is_root("systemd") {
        return;
    }
    let server = NatsServer::start().await;
    let mesh = mesh(&server, Lora { loss: 0.1, seed: 1, ..Lora::FAST }).await;
    let Mesh { control, shed, channel } = &mesh;
    control.policy(SIGN_ALL);
    // A machine that never answers stops no other.
    let _programs = (mesh.start_link().await, mesh.start_bridge("--period 2s barn-1").await);
    let _services = (control.start("keep").await, control.start("ledger").await);
    control.assert_output(&ask("restart:a", "ada"), 0, "ordered by ada").await;
    control.assert_output(&ask("restart:b", "pod"), 0, "by the rule all").await;
    let held = control.assert_output(&(ask("risky:fail", "pod") + " -o name"), 1, "").await;
    control.until("hatrack op held --on shed-1 | grep risky:fail").await;
    let sign = format!("hatrack op sign {held} risky:fail --yes --on shed-1 --key ada");
    control.assert_output(&sign, 1, "it is beyond repair").await;
    assert_eq!(shed.starts(), ["a", "b", "fail"]);
    assert_eq!(control.ok("hatrack op log --on shed-1 -o json").await, shed.ok("hatrack op log -o json").await);
    let own = socket::call(&shed.path("order"), &Call::Query(Query::Status)).await.unwrap().status().unwrap();
    let copied = by_nats(&mesh, &Call::Query(Query::Status)).await.unwrap().status().unwrap();
    assert_eq!(json!(copied), json!(hatrack_ops::protocol::Status { root: false, heard_at: copied.heard_at, ..own }));
    control.assert_output("hatrack op status --on shed-1", 0, " ago, by radio").await;
    has_journal(control, "ledger.git", "shed-1", shed).await;
    control.assert_output("hatrack op status --on barn-1", 2, "has not received the machine's journal").await;
    assert!(channel.traffic().lost > 0);
}

#[tokio::test]
async fn order_whose_reply_is_lost_runs_once_and_its_sender_waits() {
    if !is_root("systemd") {
        return;
    }
    let server = NatsServer::start().await;
    let mesh = mesh(&server, Lora::FAST).await;
    let _programs = (mesh.start_link().await, mesh.start_bridge(OFTEN).await);
    // The line is on the disk before the reply is sent.
    let journal = mesh.shed.path("journal.jsonl");
    mesh.channel.jam_while(move || fs::read_to_string(&journal).unwrap().contains("Started"));
    let asking = Program::start(&mut mesh.control.command(&format!("exec {} >&2", ask("restart:a", "ada"))));
    mesh.shed.until("grep Ended journal.jsonl").await;
    let started: Value = serde_json::from_str(&mesh.shed.ok("grep Started journal.jsonl").await).unwrap();
    let progress = Call::Query(Query::Progress(started["id"].as_str().unwrap().parse().unwrap()));
    let doubt = by_nats(&mesh, &progress).await.unwrap().progress().unwrap_err();
    assert!(doubt.to_string().contains("has not reported since"), "{doubt}");
    asking.says("is on its way").await;
    mesh.channel.jam_while(|| false);
    asking.says("ordered by ada").await;
    assert!(asking.end().await.success());

    let again = Call::Deliver(started["proof"]["token"].as_str().unwrap().to_owned());
    assert_eq!(by_radio(&mesh, &again).await["progress"]["outcome"], "Done");
    assert_eq!(json!(by_nats(&mesh, &again).await.unwrap())["progress"]["outcome"], "Done");
    assert_eq!(mesh.shed.starts(), ["a"]);
}

#[tokio::test]
async fn order_expires_at_the_bridge_while_a_machine_without_a_clock_is_silent() {
    if !is_root("systemd") {
        return;
    }
    let server = NatsServer::start().await;
    let mesh = mesh(&server, Lora::FAST).await;
    let Mesh { control, shed, channel } = &mesh;
    without_ntp(shed).await;
    let apply = shifted("-400d", "hatrack-keeper apply --mesh-socket mesh");
    let _apply = Program::start(&mut shed.command(&format!("exec {apply}")));
    let _radios = (Mesh::start_radio(shed).await, Mesh::start_radio(control).await);
    let set_clock = async |offset: &str| control.ok(&format!("echo {offset} >clock.new; mv clock.new clock")).await;
    set_clock("+0").await;
    let bridge = Program::start(&mut control.command(&format!(
        "LD_PRELOAD={} FAKETIME_TIMESTAMP_FILE=clock FAKETIME_NO_CACHE=1 FAKETIME_DONT_FAKE_MONOTONIC=1 \
         exec hatrack-keeper bridge --socket-dir run --state-dir copies {OFTEN} shed-1",
        library().display()
    )));
    control.until("hatrack op status --on shed-1").await;

    channel.jam_while(|| true);
    let late = claims(&mesh, "too-late", 0).await;
    let (late, progress) = (order(&mesh, &late, "ada"), Call::Query(Query::Progress(late.jti)));
    let expire = async {
        bridge.says("failed to deliver").await;
        set_clock("+12m").await;
        // Polls go on only when the bridge has given the token up. This error has not been logged before.
        control.ok("mv run/shed-1.sock away").await;
        until("a poll", async || {
            let is_poll = |line: String| line.contains("failed to poll") && line.contains("run/shed-1.sock");
            bridge.lines().iter().map(Value::to_string).any(is_poll)
        })
        .await;
        control.ok("mv away run/shed-1.sock").await;
        channel.jam_while(|| false);
    };
    let (reply, ()) = tokio::join!(by_nats(&mesh, &late), expire);
    assert_eq!(json!(reply.unwrap())["refused"]["reason"], "OutOfTime");
    assert_eq!(by_nats(&mesh, &progress).await.unwrap().progress().unwrap(), Progress::Unknown);

    control.assert_output(&shifted("+12m", &ask("restart:in-time", "ada")), 0, "ordered by ada").await;
    assert_eq!(shed.starts(), ["in-time"]);

    // Keepers take no turn for a machine that has long been silent, and still learn that the last one is over.
    channel.jam_while(|| true);
    let hours = std::cell::Cell::new(0);
    until("no status", async || {
        // A report may still have been on its way.
        set_clock(&format!("+{}h", hours.replace(hours.get() + 1) + 1)).await;
        json!(by_nats(&mesh, &Call::Query(Query::Status)).await.unwrap()).to_string().contains("no report by radio")
    })
    .await;
    drop(bridge);
    let _bridge = control.start("bridge --socket-dir run --state-dir copies shed-1").await;
    let ended: Value = serde_json::from_str(&shed.ok("grep Started journal.jsonl").await).unwrap();
    let progress = Call::Query(Query::Progress(ended["id"].as_str().unwrap().parse().unwrap()));
    until("the outcome", async || {
        matches!(by_nats(&mesh, &progress).await, Ok(Reply::Progress(Progress::Ended { .. })))
    })
    .await;
}

#[tokio::test]
async fn neither_the_bridge_nor_nats_can_order() {
    if !is_root("systemd") {
        return;
    }
    let server = NatsServer::start().await;
    let mesh = mesh(&server, Lora::FAST).await;
    let _programs = (mesh.start_link().await, mesh.start_bridge(SELDOM).await);
    let new = claims(&mesh, "unwanted", 0).await;
    let signer = mesh.control.public_key("ada").parse().unwrap();
    let forged = hatrack_ops::token::assemble(&new.signing_input(Kind::Order, &signer), &[0; 64]);
    let tokens = [
        (order(&mesh, &new, "pod"), "UnknownSender"),
        (Call::Deliver(forged), "BadSignature"),
        (Call::Deliver("a".repeat(20_000)), "Malformed"),
        (order(&mesh, &claims(&mesh, "very-old", 3600).await, "ada"), "OutOfTime"),
    ];
    for (call, reason) in &tokens {
        assert_eq!(by_radio(&mesh, call).await["refused"]["reason"], *reason);
    }
    let unsigned = Call::Unsigned(Kind::Order, Box::new(new));
    assert_eq!(by_radio(&mesh, &unsigned).await["refused"]["reason"], "Malformed");
    let as_root = socket::call(&mesh.shed.path("mesh"), &unsigned).await.unwrap();
    assert_eq!(json!(as_root)["refused"]["reason"], "Malformed");
    // From NATS, they cost no airtime.
    mesh.channel.jam_while(|| true);
    for (call, reason) in &tokens {
        assert_eq!(json!(by_nats(&mesh, call).await.unwrap())["refused"]["reason"], *reason);
    }
    assert!(mesh.shed.starts().is_empty());
}

#[tokio::test]
async fn order_for_a_stale_copy_is_refused_and_refreshes_it() {
    if !is_root("systemd") {
        return;
    }
    let server = NatsServer::start().await;
    let mesh = mesh(&server, Lora::FAST).await;
    let _programs = (mesh.start_link().await, mesh.start_bridge(SELDOM).await);
    mesh.shed.ok("hatrack op ask restart:console --why x").await;
    mesh.control.assert_output(&(ask("restart:a", "ada") + " -o json"), 1, "StateMoved").await;
    has_copy(&mesh).await;
    mesh.control.ok(&(ask("restart:b", "ada") + " --no-wait")).await;
    until("the start", async || mesh.shed.starts() == ["console", "b"]).await;
}

#[tokio::test]
async fn bridge_resumes_from_nats_or_its_copy_and_follows_a_new_journal() {
    if !is_root("systemd") {
        return;
    }
    let mut server = NatsServer::start().await;
    let mesh = mesh(&server, Lora::FAST).await;
    let Mesh { control, shed, .. } = &mesh;
    let ([apply, radio, _radio], _ledger) = (mesh.start_link().await, control.start("ledger").await);
    shed.ok("for n in 1 2 3 4 5 6 7; do hatrack op ask restart:$n --why x; done").await;
    let bridge = mesh.start_bridge(OFTEN).await;
    has_journal(control, "ledger.git", "shed-1", shed).await;
    until("all pages", async || lines_by_radio(&bridge) == 15).await;
    drop(bridge);
    for loss in ["rm -r copies", "echo damaged >copies/shed-1.jsonl"] {
        control.ok(loss).await;
        assert_eq!(lines_by_radio(&mesh.start_bridge(OFTEN).await), 0, "{loss}");
        has_copy(&mesh).await;
    }
    server.wipe();
    server.restart().await;
    let bridge = mesh.start_bridge(OFTEN).await;
    let nats = Nats::connect(&toml::from_str(&control.read("ops.toml")).unwrap()).await.unwrap();
    let name = "shed-1".parse().unwrap();
    until("the lines", async || nats.audited_lines(&name, 1 << 20).await.unwrap().len() == 15).await;
    assert_eq!(lines_by_radio(&bridge), 0);

    drop((apply, radio));
    shed.ok("rm journal.jsonl").await;
    shed.configure("operations.restart.arguments = ['camera.service']");
    let _programs = (shed.start("apply --mesh-socket mesh").await, Mesh::start_radio(shed).await);
    has_journal(control, "ledger.git", "shed-1", shed).await;
    control.assert_output("hatrack op status --on shed-1", 0, "camera.service").await;
}

#[tokio::test]
async fn documented_permissions_are_enough_for_a_bridge() {
    if !is_root("systemd") {
        return;
    }
    let (account, configuration) = Account::with_configuration();
    let server = NatsServer::with_tls(&configuration).await;
    let mesh = mesh(&server, Lora::FAST).await;
    let subjects = |column| documented(&["all", "each machine", "a bridge", "a person"], column, "shed-1");
    fs::write(mesh.control.path("nats.creds"), account.credentials(&subjects(2), &subjects(3))).unwrap();
    let authority = server.authority();
    mesh.control
        .configure(&format!("[nats]\ncredentials = 'nats.creds'\ncertificate-authority = '{}'", authority.display()));
    let _programs = (mesh.start_link().await, mesh.start_bridge(OFTEN).await);
    mesh.control.assert_output(&ask("restart:a", "ada"), 0, "ordered by ada").await;
    assert!(!server.log().contains("Violation"), "{}", server.log());
}

#[tokio::test]
async fn bridge_refuses_wrong_arguments_and_a_machine_with_another_name() {
    if !is_root("systemd") {
        return;
    }
    let server = NatsServer::start().await;
    let mesh = mesh(&server, Lora::FAST).await;
    let command = "bridge --socket-dir run --state-dir copies";
    for (host, arguments, words) in [
        (&mesh.shed, "barn-1", "needs NATS"),
        (&mesh.control, "control-1", "is this machine"),
        (&mesh.control, "shed-1 shed-1", "named twice"),
        (&mesh.control, "shed-1 --period 25h", "from 1s to 24h"),
    ] {
        host.assert_output(&format!("hatrack-keeper {command} {arguments}"), 2, words).await;
    }
    mesh.shed.configure("machine = 'gpu-1'");
    let (_link, bridge) = (mesh.start_link().await, mesh.control.start(&format!("{command} shed-1")).await);
    bridge.says("the machine that answers is gpu-1").await;
    assert_eq!(mesh.control.read("copies/shed-1.jsonl"), "");
}
