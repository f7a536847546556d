//! A NATS server with TLS and credentials, whose users have the permissions that the manual lists.

use hatrack_fixtures::is_root;
use hatrack_repair_harness::{Account, NatsServer, TestHost, until};

use crate::ledger::has_journal;
use crate::nats::pair;
use crate::{SIGN_ALL, host};

/// The subjects in a column of the table, for the rows that begin with one of `users`.
pub fn documented(users: &[&str], column: usize, machine: &str) -> Vec<String> {
    let page = std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../../../docs/orders.md")).unwrap();
    let table = page.split("| user | publishes to | subscribes to |").nth(1).unwrap().split("\n\n").next().unwrap();
    let rows = table.lines().filter(|row| users.iter().any(|user| row.starts_with(&format!("| {user}"))));
    let patterns = rows.flat_map(|row| row.split('|').nth(column).unwrap().split('`').skip(1).step_by(2));
    let expand = |pattern: &str| {
        let pattern = pattern.replace("WORKSPACE", "home").replace("MACHINE", machine);
        let Some((start, rest)) = pattern.split_once('{') else { return vec![pattern] };
        let (words, end) = rest.split_once('}').unwrap();
        words.split(',').map(|word| format!("{start}{word}{end}")).collect()
    };
    patterns.flat_map(expand).collect()
}

fn admit(host: &TestHost, machine: &str, account: &Account, users: &[&str]) {
    let credentials = account.credentials(&documented(users, 2, machine), &documented(users, 3, machine));
    std::fs::write(host.path("nats.creds"), credentials).unwrap();
    host.configure("nats.credentials = 'nats.creds'");
}

#[tokio::test]
async fn documented_permissions_are_enough_but_do_not_protect_the_streams() {
    if !is_root("systemd") {
        return;
    }
    let ((account, configuration), workstation) = (Account::with_configuration(), host("workstation").await);
    let server = NatsServer::with_tls(&configuration).await;
    let (control, gpu) = pair(&server).await;
    control.policy(&SIGN_ALL.replace("restart", "risky"));
    admit(&control, "control-1", &account, &["all", "each machine", "a keeper", "the ledger"]);
    admit(&gpu, "gpu-1", &account, &["all", "each machine"]);
    admit(&workstation, "workstation", &account, &["all", "a person"]);
    workstation.configure(&format!("nats.url = '{}'", server.url()));
    workstation.assert_output("hatrack op status --on gpu-1", 2, "no connection to the NATS server").await;
    for host in [&control, &gpu, &workstation] {
        host.configure(&format!("nats.certificate-authority = '{}'", server.authority().display()));
    }
    let mut programs = Vec::new();
    for (host, service) in [(&gpu, "apply"), (&control, "apply"), (&control, "keep"), (&control, "ledger")] {
        programs.push(host.start(service).await);
        programs.last().unwrap().says("reading from NATS").await;
    }
    let ask = |scope: &str, key: &str| {
        format!("hatrack op ask {scope} --why x --on gpu-1 --key {}", control.path(key).display())
    };
    workstation.assert_output(&ask("restart:a", "ada"), 0, "ordered by ada").await;
    admit(&workstation, "workstation", &account, &["all", "an asker"]);
    for scope in ["risky:b", "risky:c"] {
        workstation.assert_output(&ask(scope, "pod"), 0, "by the rule all").await;
    }
    has_journal(&control, "ledger.git", "gpu-1", &gpu).await;
    control.ok("hatrack-keeper check contract; hatrack-keeper check ledger").await;
    assert!(!server.log().contains("Violation"), "{}", server.log());

    let options = async_nats::ConnectOptions::with_credentials_file(gpu.path("nats.creds")).await.unwrap();
    let client = options.add_root_certificates(server.authority()).connect(server.url()).await.unwrap();
    // An idle machine asks this.
    client.request("$JS.API.CONSUMER.INFO.ops-cmd-home.gpu-1", "".into()).await.unwrap();
    for subject in
        ["$JS.API.STREAM.PURGE.ops-audit-home", "$JS.API.STREAM.DELETE.ops-audit-home", "ops.audit.home.control-1"]
    {
        client.publish(subject, "".into()).await.unwrap();
        server.says(subject).await;
    }
    assert_eq!(server.log().matches("Publish Violation").count(), 3, "{}", server.log());

    // The server sends its empty answer to any subject, as the manual warns.
    let (next, purge) = ("$JS.API.CONSUMER.MSG.NEXT.ops-cmd-home.gpu-1", "$JS.API.STREAM.PURGE.ops-audit-home");
    until("a purge", async || {
        client.publish_with_reply(next, purge, r#"{"batch": 1, "no_wait": true}"#.into()).await.unwrap();
        let info = client.request("$JS.API.STREAM.INFO.ops-audit-home", "".into()).await.unwrap();
        serde_json::from_slice::<serde_json::Value>(&info.payload).unwrap()["state"]["first_seq"].as_u64() > Some(1)
    })
    .await;
}

#[tokio::test]
async fn missing_permission_is_named_in_the_warning() {
    if !is_root("systemd") {
        return;
    }
    let ((account, configuration), host) = (Account::with_configuration(), host("gpu-1").await);
    let server = NatsServer::with_tls(&configuration).await;
    host.configure(&format!(
        "nats = {{ url = '{}', certificate-authority = '{}' }}",
        server.url(),
        server.authority().display()
    ));
    admit(&host, "gpu-1", &account, &["all"]);
    let warning = host.start("apply").await.says("failed to use NATS").await.to_string();
    for words in ["Permissions Violation for Publish", "$JS.API.STREAM.INFO.ops-pending-home", "docs/orders.md"] {
        assert!(warning.contains(words), "{warning}");
    }
}
