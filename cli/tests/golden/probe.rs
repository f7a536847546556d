//! `hatrack probe` against a scripted model.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::process::Stdio;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, channel};

use rcgen::{BasicConstraints, CertificateParams, IsCa, KeyPair};
use rustls::pki_types::PrivateKeyDer;
use rustls::{ServerConfig, ServerConnection, StreamOwned};
use serde_json::{Value, json};

use crate::golden::transcript::Session;

/// Starts a model that gives these HTTP responses in turn, and is silent afterwards. `SUM` stands for the right answer. Returns the command,
/// and the head and body of each request.
fn model(responses: Vec<String>) -> (String, Receiver<(String, Value)>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let line = format!("probe --model m --url http://{}/v1/", listener.local_addr().unwrap());
    let (sender, requests) = channel();
    std::thread::spawn(move || {
        for response in responses {
            let (mut stream, _) = listener.accept().unwrap();
            let (head, body) = request(&mut stream);
            let response = with_sum(&response, &body);
            _ = sender.send((head, body));
            _ = stream.write_all(response.as_bytes());
        }
        _ = listener.accept().unwrap().0.read_to_end(&mut Vec::new());
    });
    (line, requests)
}

fn with_sum(response: &str, request: &Value) -> String {
    let question = request["messages"][0]["content"].as_str().unwrap();
    let sum: u32 = question.split([' ', '?']).filter_map(|word| word.parse::<u32>().ok()).sum();
    response.replace("SUM", &sum.to_string())
}

/// Starts a model behind TLS that answers correctly, also as a proxy. Returns its address and its self-signed certificate.
fn model_with_tls(is_ca: IsCa) -> (String, String) {
    let (key, mut parameters) = (KeyPair::generate().unwrap(), CertificateParams::new(["127.0.0.1".into()]).unwrap());
    parameters.is_ca = is_ca;
    let certificate = parameters.self_signed(&key).unwrap();
    let config = ServerConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()));
    let config = config.with_safe_default_protocol_versions().unwrap().with_no_client_auth();
    let key = PrivateKeyDer::Pkcs8(key.serialize_der().into());
    let config = Arc::new(config.with_single_cert(vec![certificate.der().clone()], key).unwrap());
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    std::thread::spawn(move || {
        for mut socket in listener.incoming().flatten() {
            let mut connection = ServerConnection::new(Arc::clone(&config)).unwrap();
            if connection.complete_io(&mut socket).is_ok() {
                let mut stream = StreamOwned::new(connection, socket);
                let (_, body) = request(&mut stream);
                _ = stream.write_all(with_sum(&says("SUM"), &body).as_bytes());
            }
        }
    });
    (address, certificate.pem())
}

fn request(stream: &mut impl Read) -> (String, Value) {
    let (mut reader, mut head) = (BufReader::new(stream), String::new());
    while reader.read_line(&mut head).unwrap() > 2 {}
    let mut body =
        vec![0; head.lines().find_map(|line| line.strip_prefix("content-length: ")).unwrap().parse().unwrap()];
    reader.read_exact(&mut body).unwrap();
    (head, serde_json::from_slice(&body).unwrap())
}

fn response(status: u16, body: Value) -> String {
    format!("HTTP/1.1 {status} X\r\ncontent-length: {}\r\n\r\n{body}", body.to_string().len())
}

fn says(content: impl Into<Value>) -> String {
    response(
        200,
        json!({"choices": [{"message": {"content": content.into(), "reasoning_content": "SUM"}, "finish_reason": "stop"}]}),
    )
}

fn refuses(status: u16, message: &str) -> String {
    response(status, json!({"error": {"message": message, "code": message}}))
}

#[track_caller]
fn check(session: &Session, line: &str, state: &str, words: &str) {
    let output = session.command(line).output().unwrap();
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(text.starts_with(state) && text.contains(words), "expected {state} and {words:?}: {output:?}");
    assert_eq!(output.status.code(), Some(i32::from(state == "Unresponsive")));
}

#[test]
fn each_response_has_its_state() {
    let session = Session::new();
    for (response, state, words) in [
        (says("SUM"), "Ok", ""),
        (says("<think>1 + 2, carry 1</think>\n3 and 4 make **SUM**."), "Ok", ""),
        (says(json!([{"type": "text", "text": "SUM"}, {"type": "thinking", "text": "1"}])), "Ok", ""),
        (says("7"), "Unresponsive", "wrong: 7 instead of"),
        (says("SUM or 1SUM"), "Unresponsive", "wrong"),
        (says("HEALTHY"), "Unresponsive", "no number"),
        (says(""), "Unresponsive", "empty"),
        (says(Value::Null), "Unresponsive", "empty"),
        (says("<think>SUM</think>"), "Unresponsive", "empty"),
        (
            says("SUM").replace(r#""stop""#, r#""length""#).replace("content-length", "x"),
            "Unresponsive",
            "limit of 1024 tokens",
        ),
        (says("SUM").replace("}]}", ""), "Unresponsive", "broke off"),
        (says(" ".repeat(2 << 20)), "Unresponsive", "larger than 1 MiB"),
        (response(200, json!("SUM")), "Unresponsive", "not a chat completion"),
        (refuses(400, "no such\u{1b}model"), "Unresponsive", r"400 Bad Request: no such\u{1b}model"),
        (response(400, json!([{"error": {"code": 400, "message": "no key"}}])), "Unresponsive", "Request: no key"),
        (refuses(200, "no provider"), "Unresponsive", "200 OK with an error: no provider"),
        (response(200, json!({"error": "no model"})), "Unresponsive", "with an error: no model"),
        (response(200, json!({"choices": [{"error": {"code": 429, "message": "later"}}]})), "Slow", "error: later"),
        (response(200, json!({"error": null, "choices": [{"message": {"content": "SUM"}}]})), "Ok", ""),
        (refuses(429, "later"), "Slow", "429"),
        (refuses(429, "insufficient_quota"), "Unresponsive", "429"),
        (refuses(500, "SUM"), "Unresponsive", "500"),
        ("HTTP/1.1 307 X\r\nlocation: /other\r\n\r\n".to_owned(), "Unresponsive", "307"),
    ] {
        check(&session, &format!("{} --slow 1h", model(vec![response]).0), state, words);
    }
    check(&session, &format!("{} --slow 1ns", model(vec![says("SUM")]).0), "Slow", "longer than");
    check(&session, &format!("{} --timeout 1s", model(vec![]).0), "Unresponsive", "no answer within 1s");
}

#[test]
fn questions_differ_and_limit_the_tokens_and_one_miss_is_forgiven() {
    let (line, requests) = model(vec![refuses(400, "use max_completion_tokens"), says("SUM"), says("7"), says("7")]);
    let session = Session::new();
    let mut probe = session.command(&format!("{line} --every 1s --slow 1h")).stdout(Stdio::piped()).spawn().unwrap();
    let lines = BufReader::new(probe.stdout.take().unwrap()).lines().take(3);
    let states: Vec<_> = lines.map(|line| line.unwrap().split(' ').next().unwrap().to_owned()).collect();
    probe.kill().unwrap();
    probe.wait().unwrap();
    assert_eq!(states, ["Ok", "Slow", "Unresponsive"]);
    let bodies: Vec<Value> = requests.try_iter().map(|(_, body)| body).collect();
    assert_eq!(bodies[0]["max_tokens"], 1024);
    assert!(bodies[1..].iter().all(|body| body["max_completion_tokens"] == 1024 && body["max_tokens"].is_null()));
    assert_ne!(bodies[2]["messages"], bodies[3]["messages"]);
}

#[test]
fn key_is_sent_and_never_shown() {
    let (line, requests) = model(vec![refuses(401, "sesame is wrong"), refuses(200, "sesame is wrong")]);
    let (line, mut session) = (format!("{line} --key-file key"), Session::new());
    for unusable in ["", "two words"] {
        assert_eq!(session.file("key", unusable).command(&line).output().unwrap().status.code(), Some(2));
    }
    check(session.file("key", "\u{feff}sesame\r\n"), &line, "Unresponsive", ": [key] is wrong");
    check(&session, &line, "Unresponsive", ": [key] is wrong");
    let (head, _) = requests.recv().unwrap();
    assert!(head.starts_with("POST /v1/chat/completions ") && head.contains("Bearer sesame\r\n"), "{head}");
}

#[test]
fn limit_of_tokens_can_be_set() {
    let (line, requests) = model(vec![response(200, json!({"choices": [{"message": {}, "finish_reason": "length"}]}))]);
    let session = Session::new();
    assert_eq!(session.command(&format!("{line} --max-tokens 0")).output().unwrap().status.code(), Some(2));
    check(&session, &format!("{line} --max-tokens 8192"), "Unresponsive", "limit of 8192 tokens: raise --max-tokens");
    assert_eq!(requests.recv().unwrap().1["max_tokens"], 8192);
}

#[test]
fn certificate_file_counts_for_server_and_proxy_and_a_wrong_one_has_a_remedy() {
    let (address, certificate) = model_with_tls(IsCa::NoCa);
    let (address_of_ca, ca) = model_with_tls(IsCa::Ca(BasicConstraints::Unconstrained));
    let probe = |url: String| format!("probe --model m --slow 1h --url {url}");
    let mut session = Session::new();
    session.set("SSL_CERT_FILE", "ca.crt").file("ca.crt", "");
    check(&session, &format!("{} --slow 1h", model(vec![says("SUM")]).0), "Ok", "");
    check(session.file("ca.crt", &ca), &probe(format!("https://{address_of_ca}")), "Unresponsive", "CA:FALSE");
    let mut stranger = CertificateParams::default();
    stranger.distinguished_name.push(rcgen::DnType::CommonName, "another CA");
    session.file("ca.crt", &stranger.self_signed(&KeyPair::generate().unwrap()).unwrap().pem());
    check(&session, &probe(format!("https://{address}")), "Unresponsive", "CA in SSL_CERT_FILE");
    check(session.file("ca.crt", &certificate), &probe(format!("https://{address}")), "Ok", "");
    check(session.set("HTTP_PROXY", &format!("https://{address}")), &probe(format!("http://{address}")), "Ok", "");
}
