//! Several machines and a real NATS server.

use std::cell::Cell;
use std::time::Duration;

use async_nats::jetstream::{self, stream};
use futures::StreamExt;
use hatrack_fixtures::faketime::shifted;
use hatrack_fixtures::is_root;
use hatrack_ops::protocol::{Call, Query};
use hatrack_ops::token::{Claims, Kind};
use hatrack_repair_harness::{NatsServer, TestHost, until};
use hatrack_testbed::soon;
use hatrack_transport::socket;
use serde_json::json;

use crate::ledger::has_journal;
use crate::{SIGN_ALL, host};

async fn connected(name: &str, server: &NatsServer) -> TestHost {
    let host = host(name).await;
    host.configure(&format!("nats.url = '{}'", server.url()));
    host
}

/// control-1, whose keeper signs for gpu-1, and gpu-1.
pub async fn pair(server: &NatsServer) -> (TestHost, TestHost) {
    let (control, gpu) = (connected("control-1", server).await, connected("gpu-1", server).await);
    control.configure("keeper.machines = ['gpu-1']");
    control.policy(SIGN_ALL);
    for name in ["keeper", "ada"] {
        gpu.configure(&format!("signers.{name}.key = '{}'", control.public_key(name)));
    }
    (control, gpu)
}

async fn jetstream(server: &NatsServer) -> jetstream::Context {
    jetstream::new(async_nats::connect(server.url()).await.unwrap())
}

/// The pod's request for `restart:ID` on gpu-1.
async fn request(control: &TestHost, gpu: &TestHost, id: &str) -> String {
    let status = socket::call(&gpu.path("order"), &Call::Query(Query::Status)).await.unwrap().status().unwrap();
    let now = jiff::Timestamp::now().as_second();
    let claims = json!({"aud": "home", "sub": "gpu-1", "scope": format!("restart:{id}"), "jti": id, "why": "x",
        "expected_state_version": status.state_version, "iat": now, "exp": now + 600});
    serde_json::from_value::<Claims>(claims).unwrap().sign(Kind::Request, &control.read("pod").parse().unwrap())
}

/// Whether a stream has taken the message.
async fn publish(server: &NatsServer, subject: &'static str, text: &str) -> bool {
    jetstream(server).await.publish(subject, text.to_owned().into()).await.unwrap().await.is_ok()
}

#[tokio::test]
async fn persons_pods_and_personas_reach_another_machine() {
    if !is_root("systemd") {
        return;
    }
    let mut server = NatsServer::start().await;
    let (control, gpu) = pair(&server).await;
    let _programs = (control.start("apply").await, control.start("keep").await, gpu.start("apply").await);
    control.until("hatrack-keeper check contract").await;
    assert!(
        publish(&server, "ops.cmd.home.gpu-1", "junk").await
            && publish(&server, "ops.pending.home.gpu-1", "junk").await
    );
    control.assert_output("hatrack op ask restart:a --why x --on gpu-1 --key ada", 0, "ordered by ada").await;
    control.assert_output("hatrack op ask restart:b --why x --on gpu-1 --key pod", 0, "by the rule all").await;
    control.assert_output("otto op ask restart:c --why x --on gpu-1", 0, "by the rule all").await;
    control.assert_output("hatrack op ask restart:x --why x --on gpu-1 --as-root", 1, "has to be signed").await;
    let held = control.assert_output("otto op ask risky:d --why x --on gpu-1", 1, "Held").await;
    control.ok(&format!("{} --yes --key ada", held.rsplit(": ").next().unwrap())).await;
    assert_eq!(gpu.starts(), ["a", "b", "c", "d"]);

    server.kill();
    control.assert_output("hatrack op status --on gpu-1", 2, "`--ssh root@gpu-1` works without NATS").await;
    control.assert_output("otto op ask restart:here --why x", 0, "by the rule all").await;
}

#[tokio::test]
async fn a_request_waits_for_a_keeper_and_a_machine_that_are_down() {
    if !is_root("systemd") {
        return;
    }
    let server = NatsServer::start().await;
    let (control, gpu) = pair(&server).await;
    let apply = gpu.start("apply").await;
    apply.says("reading from NATS").await;
    assert!(publish(&server, "ops.pending.home.gpu-1", &request(&control, &gpu, "request-1").await).await);
    drop(apply);
    // This keeper dies with the request in its hands.
    control.start("keep").await.says("a request was not passed on").await;
    let _programs = (gpu.start("apply").await, control.start("keep").await);
    gpu.until("grep Done journal.jsonl").await;
    assert_eq!(gpu.starts(), ["request-1"]);
}

#[tokio::test]
async fn nothing_runs_twice_and_the_ledger_is_whole_whatever_is_killed() {
    if !is_root("systemd") {
        return;
    }
    let seed = std::env::var("HATRACK_SEED").map_or_else(|_| fastrand::u64(..), |seed| seed.parse().unwrap());
    println!("HATRACK_SEED={seed}");
    let mut random = fastrand::Rng::with_seed(seed);
    let mut server = NatsServer::start().await;
    let (control, gpu) = pair(&server).await;
    let services = [(&gpu, "apply"), (&control, "keep"), (&control, "ledger"), (&control, "apply")];
    let mut programs = Vec::new();
    for (host, service) in services {
        programs.push(Some(host.start(service).await));
    }
    for round in 0..10 {
        let id = format!("request-{round}");
        let token = request(&control, &gpu, &id).await;
        publish(&server, "ops.pending.home.gpu-1", &token).await;
        // Chooses the step at which the fault strikes.
        tokio::time::sleep(Duration::from_millis(random.u64(..60))).await;
        match round % 5 {
            3 => server.restart().await,
            4 => {
                server.wipe();
                server.restart().await;
            }
            victim => {
                programs[victim] = None;
                programs[victim] = Some(services[victim].0.start(services[victim].1).await);
            }
        }
        let copies = Cell::new(0);
        until(&id, async || {
            let is_sent = copies.get() >= 2;
            if !is_sent && publish(&server, "ops.pending.home.gpu-1", &token).await {
                copies.set(copies.get() + 1);
            }
            is_sent && gpu.read("journal.jsonl").lines().any(|line| line.contains(&id) && line.contains("Ended"))
        })
        .await;
    }
    has_journal(&control, "ledger.git", "gpu-1", &gpu).await;
    control.ok("hatrack-keeper check ledger").await;
    assert_eq!(gpu.ok("cut -d ' ' -f 1 starts | sort | uniq -d").await, "");
    // Only the two deaths of hatrack-apply can come between a line and its start.
    assert!(gpu.starts().len() >= 8, "{:?}", gpu.starts());
}

#[tokio::test]
async fn the_ledger_fetches_what_the_stream_has_lost_and_drops_forgeries() {
    if !is_root("systemd") {
        return;
    }
    let server = NatsServer::start().await;
    let (control, gpu) = pair(&server).await;
    let _apply = gpu.start("apply").await;
    control.until("hatrack op status --on gpu-1").await;
    control.ok("hatrack op ask restart:a --why honest --on gpu-1 --key ada").await;
    let audit = jetstream(&server).await.get_stream("ops-audit-home").await.unwrap();
    until("three lines", async || audit.get_raw_message(3).await.is_ok()).await;
    audit.delete_message(1).await.unwrap();
    let forged = gpu.ok("sed -n 2s/honest/forged/p journal.jsonl").await;
    assert!(publish(&server, "ops.audit.home.gpu-1", &forged).await);
    let ledger = control.start("ledger").await;
    ledger.says("dropped a forged line").await;
    has_journal(&control, "ledger.git", "gpu-1", &gpu).await;
}

#[tokio::test]
async fn keepers_take_turns_at_disruptive_operations() {
    if !is_root("systemd") {
        return;
    }
    let server = NatsServer::start().await;
    let (one, two) = (connected("control-1", &server).await, connected("control-2", &server).await);
    let mut programs = Vec::new();
    for host in [&one, &two] {
        host.policy(&SIGN_ALL.replace("restart", "risky"));
        for service in ["keep", "apply"] {
            programs.push(host.start(service).await);
            programs.last().unwrap().says("reading from NATS").await;
        }
    }
    // A refused order releases the lock.
    two.assert_output("otto op ask risky:a --why x --state old", 1, "no longer in the state").await;
    one.ok("otto op ask risky:wait --why x --no-wait").await;
    two.assert_output("otto op ask risky:b --why x", 1, "risky:wait on control-1 has no outcome yet").await;
    one.until("touch wait; grep Done journal.jsonl").await;
    two.ok("otto op ask risky:c --why x").await;
    programs.pop();
    one.assert_output("otto op ask risky:d --why x", 1, "no answer from control-2").await;
    assert_eq!([one.starts(), two.starts()], [["wait"], ["c"]]);
}

#[tokio::test]
async fn a_stream_with_another_retention_is_refused_until_it_is_deleted() {
    if !is_root("systemd") {
        return;
    }
    let server = NatsServer::start().await;
    let (host, jetstream) = (connected("control-1", &server).await, jetstream(&server).await);
    let wrong =
        stream::Config { name: "ops-cmd-home".into(), subjects: vec!["ops.cmd.home.*".into()], ..Default::default() };
    jetstream.create_stream(wrong).await.unwrap();
    let (apply, _keeper) = (host.start("apply").await, host.start("keep").await);
    apply.says("must have the retention WorkQueue").await;
    host.assert_output("hatrack-keeper check contract", 1, "nats: the stream ops-cmd-home must have").await;
    host.ok("hatrack op ask restart:a --why x").await;
    jetstream.delete_stream("ops-cmd-home").await.unwrap();
    host.until("hatrack-keeper check contract").await;
}

#[tokio::test]
async fn an_asker_chooses_neither_the_subject_of_the_reply_nor_what_a_person_signs() {
    if !is_root("systemd") {
        return;
    }
    let server = NatsServer::start().await;
    let (control, gpu) = pair(&server).await;
    control.policy(&format!("{SIGN_ALL}while = 'api-away'"));
    let (apply, _keeper) = (gpu.start("apply").await, control.start("keep").await);
    apply.says("reading from NATS").await;
    let client = async_nats::connect(server.url()).await.unwrap();
    let mut replies = client.subscribe("*.reply").await.unwrap();
    for (id, subject) in [("request-1", "other.reply"), ("request-12", "_INBOX.reply")] {
        let mut headers = async_nats::HeaderMap::new();
        headers.insert("Hatrack-Reply-To", subject);
        client
            .publish_with_headers("ops.pending.home.gpu-1", headers, request(&control, &gpu, id).await.into())
            .await
            .unwrap();
    }
    assert_eq!(soon("a reply", replies.next()).await.unwrap().subject.as_str(), "_INBOX.reply");
    gpu.assert_output("hatrack op held", 0, "a keeper sees that only on its own machine").await;
    gpu.assert_output("hatrack op sign request-1 --yes", 1, "several ids").await;
}

#[tokio::test]
async fn nats_server_cannot_choose_what_a_person_signs() {
    if !is_root("systemd") {
        return;
    }
    let server = NatsServer::start().await;
    let (control, gpu) = pair(&server).await;
    let (apply, _keeper) = (gpu.start("apply").await, control.start("keep").await);
    apply.says("reading from NATS").await;
    let id = control.assert_output("otto op ask risky:harmless --why x --on gpu-1 -o name", 1, "").await;
    let status = socket::call(&gpu.path("order"), &Call::Query(Query::Status)).await.unwrap();
    let forged = serde_json::to_string(&status).unwrap().replace("risky:harmless", "restart:harmful");
    drop(apply);
    let client = async_nats::connect(server.url()).await.unwrap();
    let mut queries = client.subscribe("ops.query.home.gpu-1").await.unwrap();
    let answers = tokio::spawn(async move {
        while let Some(query) = queries.next().await {
            let answer = if query.payload == "\"status\"" { forged.clone() } else { r#"{"lines": []}"#.to_owned() };
            client.publish(query.reply.unwrap(), answer.into()).await.unwrap();
        }
    });
    control.until("hatrack op status --on gpu-1").await;
    let sign = format!("hatrack op sign {id:.8} --on gpu-1 --key ada");
    control.assert_output(&format!("{sign} --yes"), 2, "`--yes` needs the scope").await;
    control
        .assert_output(&format!("{sign} --yes risky:harmless"), 1, "is for restart:harmful, not for risky:harmless")
        .await;
    control.assert_output(&sign, 1, "restart:harmful on gpu-1 in home").await;
    answers.abort();

    let _apply = gpu.start("apply").await;
    control.until("hatrack op held --on gpu-1 | grep risky:harmless").await;
    control.assert_output(&format!("{sign} --yes risky:harmless"), 0, "ordered by ada").await;
    assert_eq!(gpu.starts(), ["harmless"]);
}

#[tokio::test]
async fn line_that_cannot_be_placed_holds_back_only_its_machine() {
    if !is_root("systemd") {
        return;
    }
    let server = NatsServer::start().await;
    let ((control, gpu), off) = (pair(&server).await, connected("pi-1", &server).await);
    let (_apply, apply) = (control.start("apply").await, off.start("apply").await);
    off.ok("hatrack op ask restart:a --why x").await;
    apply.says("reading from NATS").await;
    let audit = jetstream(&server).await.get_stream("ops-audit-home").await.unwrap();
    until("four lines", async || audit.get_raw_message(4).await.is_ok()).await;
    drop(apply);
    let first = off.ok("head -n 1 journal.jsonl").await;
    for number in 1..=4 {
        if audit.get_raw_message(number).await.unwrap().payload == first {
            audit.delete_message(number).await.unwrap();
        }
    }
    // With a subscriber, a query to the machine waits for its timeout.
    let watcher = async_nats::connect(server.url()).await.unwrap();
    let mut queries = watcher.subscribe("ops.query.home.pi-1").await.unwrap();
    watcher.flush().await.unwrap();
    let ledger = control.start("ledger").await;
    soon("a query", queries.next()).await;
    let _gpu = gpu.start("apply").await;
    gpu.ok("hatrack op ask restart:b --why x").await;
    has_journal(&control, "ledger.git", "gpu-1", &gpu).await;
    has_journal(&control, "ledger.git", "control-1", &control).await;
    let findings = control.assert_output(&shifted("+1h", "hatrack-keeper check ledger"), 1, "").await;
    assert!(
        findings.starts_with("behind: the last line of pi-1 in NATS") && findings.lines().count() == 1,
        "{findings}"
    );
    queries.unsubscribe().await.unwrap();
    ledger.says("no answer from pi-1").await;

    let _apply = off.start("apply").await;
    has_journal(&control, "ledger.git", "pi-1", &off).await;
    control.ok(&shifted("+1h", "hatrack-keeper check ledger")).await;
}
