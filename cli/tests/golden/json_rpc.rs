//! `hatrack mcp` with lines that no library would write.

use std::io::Write;
use std::process::Stdio;

use serde_json::{Value, json};

use crate::golden::society;
use crate::golden::transcript::Session;

/// The answers to these lines, after which stdin is closed.
fn answers(lines: &[String]) -> Vec<Value> {
    let session = Session::new();
    society::write(&session.folder().join("lab"), &[society::policy()]);
    let mut command = session.command("mcp --cluster lab --write");
    let mut server = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    server.stdin.take().unwrap().write_all((lines.join("\n") + "\n").as_bytes()).unwrap();
    let output = server.wait_with_output().unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap().lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

fn request(id: u32, method: &str, params: &str) -> String {
    format!(r#"{{"jsonrpc": "2.0", "id": {id}, "method": "{method}", "params": {params}}}"#)
}

fn initialize() -> String {
    let hello =
        json!({"protocolVersion": "2025-03-26", "capabilities": {}, "clientInfo": {"name": "a", "version": "1"}});
    request(0, "initialize", &hello.to_string())
}

fn notification(method: &str, params: &str) -> String {
    format!(r#"{{"jsonrpc": "2.0", "method": "{method}", "params": {params}}}"#)
}

fn propose(id: u32, patch: &str) -> String {
    request(id, "tools/call", &format!(r#"{{"name": "propose", "arguments": {{"patch": {patch}}}}}"#))
}

fn nested() -> String {
    format!("{}1{}", r#"{"a":"#.repeat(200), "}".repeat(200))
}

/// Id and error code of each answer.
fn outcomes(answers: &[Value]) -> Value {
    answers.iter().map(|answer| json!([answer["id"], answer["error"]["code"]])).collect()
}

#[test]
fn each_request_gets_an_answer() {
    let answers = answers(&[
        initialize(),
        propose(1, &nested()),
        format!(r#"{{"method": "tools/call", "params": {}, "jsonrpc": "2.0", "id": "last"}}"#, nested()),
        propose(2, r#"{"a": "\ud83d"}"#),
        propose(3, &format!(r#"{{"a": "{}"}}"#, "a".repeat(16 << 20))),
        "no JSON".to_owned(),
        r#"{"id": 4}"#.to_owned(),
        "[]".to_owned(),
        String::new(),
        notification("notifications/initialized", &nested()),
        request(5, "ping", "{}"),
    ]);
    let expected = json!([
        [0, null],
        [1, -32700],
        ["last", -32700],
        [2, -32700],
        [3, -32600],
        [null, -32700],
        [4, -32600],
        [null, -32600],
        [5, null],
    ]);
    assert_eq!(outcomes(&answers), expected);
}

#[test]
fn batch_gets_its_answers_together() {
    let (ping, initialized) = (|id| request(id, "ping", "{}"), notification("notifications/initialized", "{}"));
    let batch = [initialized.clone(), ping(1), ping(1), propose(2, &nested()), request(3, "tools/list", "{}")];
    let answers = answers(&[initialize(), format!("[{initialized}]"), format!("[{}]", batch.join(","))]);
    let [_, Value::Array(batch)] = answers.as_slice() else { panic!("{answers:?}") };
    let mut batch = batch.clone();
    batch.sort_by_key(|answer| answer["id"].as_u64());
    assert_eq!(outcomes(&batch), json!([[1, -32600], [1, null], [2, -32700], [3, null]]));
}

#[test]
fn batch_does_not_wait_for_a_cancelled_request() {
    let batch = [
        request(1, "ping", "{}"),
        request(2, "ping", "{}"),
        notification("notifications/cancelled", r#"{"requestId": 2}"#),
    ];
    let answers = answers(&[initialize(), format!("[{}]", batch.join(","))]);
    assert!(answers.iter().any(|answer| answer.as_array().is_some_and(|batch| batch.iter().any(|one| one["id"] == 1))));
}

#[test]
fn client_may_leave_after_discovery() {
    let meta = json!({
        "io.modelcontextprotocol/protocolVersion": "2026-07-28",
        "io.modelcontextprotocol/clientInfo": {"name": "a", "version": "1"},
        "io.modelcontextprotocol/clientCapabilities": {},
    });
    let discover = request(1, "server/discover", &json!({"_meta": meta}).to_string());
    assert_eq!(outcomes(&answers(&[discover])), json!([[1, null]]));
}
