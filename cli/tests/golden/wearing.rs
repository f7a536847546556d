//! Requests for hats in a folder-based cluster, from `wear` to `release`.

use std::io::{BufRead, BufReader, read_to_string};
use std::process::{Child, Command, Stdio};

use serde_json::{Value, json};

use crate::assert_golden;
use crate::golden::society::{self, hat, policy};
use crate::golden::transcript::{Session, no_adb_server};

fn with(hats: &[Value]) -> Session {
    let mut session = Session::new();
    session.set("COLUMNS", "110");
    society::write(&session.folder().join("lab"), &[&[policy()][..], hats].concat());
    session
}

fn command(session: &Session, line: &str, then: &[&str]) -> Command {
    let mut command = session.command(line);
    command.args(then).stdout(Stdio::piped()).stderr(Stdio::piped());
    command
}

/// Exit code, stdout and stderr.
fn ended(child: Child) -> (i32, String, String) {
    let output = child.wait_with_output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    (output.status.code().unwrap(), text(output.stdout), text(output.stderr))
}

/// Reads lines until one contains the words.
fn read_until(output: &mut impl BufRead, words: &str) {
    assert!(output.lines().any(|line| line.unwrap().contains(words)), "the output ended without {words:?}");
}

fn bindings(session: &Session) -> String {
    String::from_utf8(session.command("bindings --cluster lab -o name").output().unwrap().stdout).unwrap()
}

#[test]
fn a_hat_is_requested_worn_and_released() {
    let mut session = with(&[hat("plain", json!({"termSeconds": 30_000, "maxWearers": 1}))]);
    session.run("wear plain --cluster lab --name mine --as-service-account farm/ci");
    session.advance("10s").note("the same request").run("wear plain --cluster lab --as-service-account farm/ci");
    session.note("a second request waits").run("wear plain --cluster lab --name theirs --as-service-account farm/dan");
    session
        .advance("5m")
        .run("why theirs --cluster lab")
        .run("release mine --cluster lab")
        .run("bindings --cluster lab");
    session.run("release mine --cluster lab").run("schedule --cluster lab");
    assert_golden!("wear", session);
}

#[test]
fn the_policy_maps_users_to_spiffe_ids() {
    let mut session = with(&[hat("plain", json!({}))]);
    session.run("wear plain --cluster lab");
    session.set("USER", "eve").run("wear plain --cluster lab");
    session.set("USER", "ada").run("wear plain --cluster lab --name mine").run("wear nothing --cluster lab");
    session.run("wear plain --cluster lab --name mine --as-service-account farm/ci");
    assert_golden!("wear-people", session);
}

#[test]
fn others_co_sign_and_judge() {
    let gated = json!({"throttles": {"quorumGated": true, "quorumSize": 2}});
    let mut session = with(&[hat("gated", gated)]);
    session.run("wear gated --cluster lab --name mine --as-service-account farm/ci");
    session.run("cosign mine --cluster lab --as-service-account farm/ci");
    session
        .advance("9s")
        .set("USER", "ada")
        .run("cosign mine --cluster lab --attestation reviewed")
        .run("cosign mine --cluster lab");
    session.advance("1m").set("USER", "bob").run("cosign mine --cluster lab").run("bindings --cluster lab");
    session.advance("1h").run("verdict mine probation --cluster lab --reason careless").run("bindings --cluster lab");
    session.advance("1h").run("verdict mine restore --cluster lab").run("bindings --cluster lab");
    session.run("verdict mine revoke --cluster lab --as-service-account farm/ci");
    session
        .advance("1h")
        .run("verdict mine revoke --cluster lab --reason again")
        .advance("30s")
        .run("bindings --cluster lab")
        .run("why mine --cluster lab");
    assert_golden!("judged", session);
}

#[test]
fn a_manifest_written_by_hand_is_scheduled() {
    let mut session = with(&[hat("plain", json!({}))]);
    session.file(
        "lab/hatbindings/farm/mine.yaml",
        "apiVersion: society.zeta.io/v1alpha1\nkind: HatBinding\nmetadata: {name: mine}\nspec:\n  hat: plain\n  wearer: {spiffeID: 'spiffe://cluster.local/ns/farm/sa/ci'}\n",
    );
    session
        .run("plan --cluster lab")
        .run("schedule --cluster lab")
        .run("schedule --cluster lab")
        .run("bindings --cluster lab");
    session.file(
        "lab/hatbindings/farm/bad.yaml",
        "apiVersion: society.zeta.io/v1alpha1\nkind: HatBinding\nmetadata: {name: bad, namespace: other}\nspec: {}\n",
    );
    session.run("schedule --cluster lab");
    assert_golden!("schedule", session);
}

#[test]
fn the_hat_is_worn_while_the_command_runs() {
    let session = with(&[hat("plain", json!({"termSeconds": 30_000}))]);
    let script = "env -u HATRACK_CLOCK | grep ^HATRACK_ | cut -d= -f1 | sort; exit 7";
    let line = "wear plain --cluster lab --as-service-account farm/ci --";
    let (code, out, err) = ended(command(&session, line, &["sh", "-c", script]).spawn().unwrap());
    assert_eq!(
        (code, out.as_str()),
        (7, "HATRACK_BINDING\nHATRACK_EXPIRES_AT\nHATRACK_HAT\nHATRACK_WEARER\n"),
        "{err}"
    );
    assert!(err.contains("wear: plain is worn"), "{err}");
    assert_eq!(bindings(&session), "", "it is taken off");
}

#[test]
fn the_command_is_stopped_when_the_hat_ends() {
    let mut session = with(&[hat("short", json!({"termSeconds": 3600, "succession": {"policy": "None"}}))]);
    let script = "trap 'echo asked; exit 3' TERM; echo on; while :; do sleep 0.1; done";
    let line = "wear short --cluster lab --as-service-account farm/ci --";
    let mut child = command(&session, line, &["sh", "-c", script]).spawn().unwrap();
    let mut out = BufReader::new(child.stdout.take().unwrap());
    read_until(&mut out, "on");
    session.advance("1h");
    let (code, _, err) = ended(child);
    assert_eq!((code, read_to_string(out).unwrap().as_str()), (3, "asked\n"), "{err}");
    assert!(err.contains("the term of short has ended: stopping the command"), "{err}");
}

#[test]
fn a_watching_scheduler_ends_a_term_when_it_is_due() {
    let mut session = with(&[hat("short", json!({"termSeconds": 3600, "succession": {"policy": "None"}}))]);
    session.run("wear short --cluster lab --as-service-account farm/ci");
    let mut child = command(&session, "schedule --cluster lab --watch", &[]).spawn().unwrap();
    session.advance("1h");
    read_until(&mut BufReader::new(child.stdout.as_mut().unwrap()), "Expired");
    child.kill().unwrap();
    child.wait().unwrap();
}

#[test]
fn a_second_verdict_in_one_second_takes_effect_in_the_next() {
    let mut session = with(&[hat("plain", json!({}))]);
    session.run("wear plain --cluster lab --name mine --as-service-account farm/ci");
    session.set("USER", "bob").run("verdict mine probation --cluster lab");
    let child = command(&session, "verdict mine restore --cluster lab", &[]).spawn().unwrap();
    let file = session.folder().join("lab/hatbindings/default/mine.yaml");
    let manifest = || std::fs::read_to_string(&file).unwrap();
    let is_written = |_| {
        std::thread::sleep(std::time::Duration::from_millis(20));
        manifest().contains("Restore")
    };
    assert!((0..6000).any(is_written), "{}", manifest());
    assert!(manifest().contains("12:00:01Z") && manifest().contains("phase: Probation"), "{}", manifest());
    session.advance("1s");
    assert_eq!(ended(child).0, 0);
    assert!(manifest().contains("phase: Active"), "{}", manifest());
}

#[test]
fn a_command_that_ignores_sigterm_is_killed() {
    let session = with(&[hat("plain", json!({}))]);
    let script = "trap '' TERM; echo on; while :; do sleep 0.1; done";
    let line = "wear plain --cluster lab --name mine --stop-timeout 0.5 --as-service-account farm/ci --";
    let mut child = command(&session, line, &["sh", "-c", script]).spawn().unwrap();
    let mut out = BufReader::new(child.stdout.take().unwrap());
    read_until(&mut out, "on");
    assert!(session.command("release mine --cluster lab").status().unwrap().success());
    let (code, _, err) = ended(child);
    assert_eq!(code, 137, "{err}");
    assert!(err.contains("plain was released") || err.contains("was deleted"), "{err}");
}

#[test]
fn a_request_that_times_out_is_withdrawn() {
    let mut session = with(&[hat("gated", json!({"throttles": {"quorumGated": true}}))]);
    let line = "wear gated --cluster lab --timeout 10m --as-service-account farm/ci -- true";
    let mut child = command(&session, line, &[]).spawn().unwrap();
    let mut err = BufReader::new(child.stderr.take().unwrap());
    read_until(&mut err, "waiting for gated: 0 of 3 co-signers");
    session.advance("10m");
    read_until(&mut err, "timed out waiting for gated");
    assert_eq!(ended(child).0, 1);
    assert_eq!(bindings(&session), "", "the request is withdrawn");
}

#[test]
fn a_released_hat_is_stopping_until_its_command_ends() {
    let machine = "builder: the node is this machine";
    let session = with(&[hat(
        "builder",
        json!({"description": machine, "maxWearers": 1, "requirements": {"node": ["node.cpu.threads >= 1"]}}),
    )]);
    let (_socket, adb) = no_adb_server();
    assert!(
        session.command(&format!("register --cluster lab --name here --deadline 1 {adb}")).status().unwrap().success()
    );
    let script = "trap '' TERM; echo $HATRACK_NODE; read -r _";
    let line = "wear builder --cluster lab --name mine --stop-timeout 600 --as-service-account farm/ci --";
    let mut child = command(&session, line, &["sh", "-c", script]).stdin(Stdio::piped()).spawn().unwrap();
    let mut first = String::new();
    let mut out = BufReader::new(child.stdout.take().unwrap());
    out.read_line(&mut first).unwrap();
    assert_eq!(first, "here\n");
    assert!(session.command("release mine --cluster lab").status().unwrap().success());
    let node = || std::fs::read_to_string(session.folder().join("lab/clusternodes/here.yaml")).unwrap();
    assert!(node().contains("state: Stopping"), "{}", node());
    drop(child.stdin.take());
    let (_, _, err) = ended(child);
    assert!(!node().contains("state: "), "{} {err}", node());
}

#[test]
fn a_missing_binding_is_answered_with_those_that_may_be_meant() {
    let mut session = with(&[hat("plain", json!({})), hat("idle", json!({}))]);
    session.run("wear plain --cluster lab --name mine --as-service-account farm/ci");
    session.run("wear plain --cluster lab -n farm --name theirs --as-service-account farm/dan");
    session.set("USER", "ada").run("release plain --cluster lab").run("cosign plain --cluster lab -n farm");
    session.run("verdict plain revoke --cluster lab").run("release theirs --cluster lab");
    session.run("release idle --cluster lab");
    let many: Vec<_> = (0..5).map(|n| society::binding(&format!("b{n}"), "plain", "ci", json!({}))).collect();
    society::write(&session.folder().join("lab"), &many);
    session.run("release plain --cluster lab");
    assert_golden!("missing-binding", session);
}

#[test]
fn a_command_that_cannot_run_is_refused_before_the_request() {
    let mut session = with(&[hat("plain", json!({}))]);
    session.set("USER", "ada").set("PATH", "bin").file("bin/text", "");
    session.run("wear plain --cluster lab -- missing").run("wear plain --cluster lab -- text");
    session.run("wear plain --cluster lab -- bin/text");
    session.run("wear plain --cluster lab --as-service-account farm/ci --with-credentials -- /bin/sh");
    for incomplete in ["-- /bin/sh", "--as-service-account farm/ci"] {
        let output = session.command(&format!("wear plain --cluster lab --with-credentials {incomplete}")).output();
        assert!(String::from_utf8(output.unwrap().stderr).unwrap().contains("required"), "{incomplete}");
    }
    assert!(!session.folder().join("lab/hatbindings").exists());
    assert_golden!("wear-cannot-run", session);
}

#[test]
fn a_timeout_in_the_warmup_starts_no_cooldown() {
    let mut session = with(&[hat("slow", json!({"throttles": {"warmupSeconds": 180, "cooldownSeconds": 300}}))]);
    let line = "wear slow --cluster lab --timeout 1m --as-service-account farm/ci -- true";
    let mut child = command(&session, line, &[]).spawn().unwrap();
    let mut err = BufReader::new(child.stderr.take().unwrap());
    read_until(&mut err, "slow is in warmup");
    session.advance("1m");
    read_until(&mut err, "timed out waiting for slow");
    assert_eq!(ended(child).0, 1);
    let again = command(&session, "wear slow --cluster lab --as-service-account farm/ci", &[]).spawn().unwrap();
    let (_, out, _) = ended(again);
    assert!(out.contains("Warmup"), "{out}");
}

#[test]
fn wear_says_if_nobody_gets_the_authority() {
    let mut session = with(&[hat("plain", json!({}))]);
    session.set("USER", "ada");
    for (rest, is_said) in [("", true), ("-- true", true), ("--as-service-account farm/ci", false)] {
        let (code, _, err) =
            ended(command(&session, &format!("wear plain --cluster lab {rest}"), &[]).spawn().unwrap());
        let has_remedy = err.lines().any(|line| line.starts_with("note: ") && line.contains("grantAuthority"));
        assert_eq!((code, has_remedy), (0, is_said), "{rest}: {err}");
    }
}

#[test]
fn a_forecast_assumes_that_heartbeats_go_on() {
    let session = Session::new();
    let mut request = society::binding("ide", "plain", "ada", json!({}));
    request["spec"]["heartbeat"] = json!({"graceSeconds": 120});
    let objects = [policy(), hat("plain", json!({})), request];
    society::write(&session.folder().join("lab"), &objects);
    let plan = String::from_utf8(session.command("plan --cluster lab -o json").output().unwrap().stdout).unwrap();
    assert!(plan.contains("Admitted") && !plan.contains("SwapOff"), "{plan}");
}
