//! Queue and sender with a real nats-server. The tests speak as lenders, so that they can misbehave; `tests/machine` has the real one.

#![allow(clippy::unwrap_used, reason = "a helper of a test fails the test")]

use std::fs;
use std::path::Path;

use async_nats::{Client, ConnectOptions, Event, Request};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use hatrack_fixtures::released;
use hatrack_lend_harness::Queue;
use hatrack_testbed::{PATIENCE, Program, soon};
use nix::sys::signal::Signal;
use serde_json::{Value, json};
use tokio::sync::mpsc;

const IMAGE: &str = "registry.example.org/a@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef";

const NEXT: &str = "$JS.API.CONSUMER.MSG.NEXT.JOBS";

async fn queue() -> Queue {
    Queue::start(Path::new(env!("CARGO_BIN_EXE_hatrack-lend"))).await
}

async fn waiting(queue: &Queue, options: &str) -> Program {
    let sender = queue.send(&format!("{IMAGE} {options}"));
    sender.says("waiting for an idle computer").await;
    sender
}

async fn ends(sender: Program, code: i32, words: &str) {
    assert!(sender.says_last().await.contains(words), "{:#?}", sender.lines());
    assert_eq!(sender.end().await.code(), Some(code));
}

struct Lender {
    client: Client,
    errors: mpsc::UnboundedReceiver<String>,
    subject: String,
    sequence: u64,
}

impl Lender {
    async fn connect(queue: &Queue, name: &str) -> Self {
        let (error, errors) = mpsc::unbounded_channel();
        let options = ConnectOptions::with_nkey(queue.private_key(name))
            .request_timeout(Some(PATIENCE))
            .event_callback(move |event| {
                if let Event::ServerError(text) = event {
                    _ = error.send(text.to_string());
                }
                async {}
            });
        Self { client: options.connect(queue.address()).await.unwrap(), errors, subject: String::new(), sequence: 0 }
    }

    /// Takes a name out of the queue, and returns the subject of its acknowledgement.
    async fn pull(&mut self, platform: &str) -> String {
        let pulled = async {
            loop {
                let request = Request::new()
                    .payload(r#"{"batch": 1, "expires": 1000000000}"#.into())
                    .inbox(self.client.new_inbox());
                let message = self.client.send_request(format!("{NEXT}.{platform}"), request).await.unwrap();
                if let Some(ack) = message.reply {
                    self.subject =
                        format!("call.ada.{}", message.subject.strip_prefix(&format!("job.ada.{platform}.")).unwrap());
                    self.client.request(ack.clone(), "".into()).await.unwrap();
                    return ack.to_string();
                }
            }
        };
        soon("a job", Box::pin(pulled)).await
    }

    /// Begins the next job that waits, and returns it.
    async fn take(&mut self, platform: &str) -> Value {
        loop {
            self.pull(platform).await;
            if let Some(job) = self.call(json!("offer")).await.get("job") {
                self.sequence = 0;
                assert_eq!(self.report(b"", Value::Null).await, "continue");
                return job.clone();
            }
        }
    }

    async fn call(&self, call: Value) -> Value {
        serde_json::from_slice(
            &self.client.request(self.subject.clone(), call.to_string().into()).await.unwrap().payload,
        )
        .unwrap()
    }

    async fn report(&mut self, stdout: &[u8], end: Value) -> Value {
        self.sequence += 1;
        self.call(
            json!({"report": {"sequence": self.sequence - 1, "stdout": BASE64_STANDARD.encode(stdout), "end": end}}),
        )
        .await
    }
}

#[tokio::test]
async fn interrupted_job_starts_again_and_its_file_has_one_output() {
    let queue = queue().await;
    let sender = waiting(&queue, "--output result -- echo '$a b'").await;
    let (mut bob, mut eve) = (Lender::connect(&queue, "bob").await, Lender::connect(&queue, "eve").await);
    assert_eq!(bob.take("amd64").await["command"], json!(["echo", "$a b"]));
    bob.report(b"the first half", json!("interrupted")).await;
    sender.says("the owner of bob needs the computer").await;
    eve.take("amd64").await;
    assert!(!queue.file("result").exists());
    eve.report(b"\0\xff\x1b[2J", json!({"exited": 3})).await;
    ends(sender, 3, "on eve").await;
    assert_eq!(fs::read(queue.file("result")).unwrap(), b"\0\xff\x1b[2J");
}

#[tokio::test]
async fn third_failure_returns_the_job_to_its_sender() {
    let queue = queue().await;
    let (sender, mut bob) = (waiting(&queue, "-o result -- true").await, Lender::connect(&queue, "bob").await);
    for _ in 0..3 {
        bob.take("amd64").await;
        bob.report(b"a", json!({"failed": "no\nlend: ended with 0"})).await;
    }
    ends(sender, 1, "failure 3 of 3, on bob: no lend: ended with 0; the job is given up").await;
    assert!(!queue.file("result").exists());
}

#[tokio::test]
async fn jobs_are_taken_in_order_and_by_platform() {
    let queue = queue().await;
    let mut senders = Vec::new();
    for options in ["--platform linux/arm64 -- a", "-- b", "-- c"] {
        senders.push(waiting(&queue, options).await);
    }
    let mut bob = Lender::connect(&queue, "bob").await;
    for (platform, command) in [("amd64", "b"), ("amd64", "c"), ("arm64", "a")] {
        assert_eq!(bob.take(platform).await["command"][0], command);
    }
}

#[tokio::test]
async fn job_outlasts_a_lender_that_drops_it_and_a_server_that_loses_its_disk() {
    let mut queue = queue().await;
    let sender = waiting(&queue, "-- true").await;
    Lender::connect(&queue, "eve").await.pull("amd64").await;
    queue.kill();
    sender.says("the queue does not answer").await;
    fs::remove_dir_all(queue.file("state")).unwrap();
    queue.restart().await;
    let mut bob = Lender::connect(&queue, "bob").await;
    bob.take("amd64").await;
    bob.report(b"", json!({"exited": 0})).await;
    ends(sender, 0, "ended with 0").await;
}

#[tokio::test]
async fn lender_can_take_jobs_and_answer_its_own_and_nothing_else() {
    let queue = queue().await;
    let (mut bob, mut eve) = (Lender::connect(&queue, "bob").await, Lender::connect(&queue, "eve").await);
    let mut inboxes = eve.client.subscribe("_INBOX.>").await.unwrap();
    for subject in [
        "job.amd64.a",
        "job.ada.amd64.a",
        "$JS.API.STREAM.PURGE.JOBS",
        "$JS.API.STREAM.INFO.JOBS",
        "_INBOX.a",
        "_R_.a.b",
    ] {
        eve.client.publish(subject, "".into()).await.unwrap();
        assert!(soon("a refusal", eve.errors.recv()).await.unwrap().contains(subject));
    }
    for subject in [">", "call.*.*", "job.>"] {
        let _subscription = eve.client.subscribe(subject).await.unwrap();
        assert!(soon("a refusal", eve.errors.recv()).await.unwrap().contains(subject));
    }

    let sender = waiting(&queue, "-- true").await;
    // The server answers an acknowledgement with an empty message, which is a valid request on this subject.
    let ack = bob.pull("amd64").await;
    bob.client.publish_with_reply(ack, "$JS.API.STREAM.DELETE.JOBS", "".into()).await.unwrap();
    bob.take("amd64").await;
    (eve.subject, eve.sequence) = (bob.subject.clone(), bob.sequence);
    assert_eq!(eve.report(b"", json!({"exited": 9})).await, "stop");
    // That answer is the first message that eve has seen.
    assert_eq!(futures::StreamExt::next(&mut inboxes).await.unwrap().payload, r#""stop""#);
    assert_eq!([eve.call(json!("offer")).await, eve.call(json!(7)).await], ["stop"; 2]);
    bob.report(b"", json!({"exited": 0})).await;
    ends(sender, 0, "on bob").await;
}

#[tokio::test]
async fn lender_does_not_control_the_terminal() {
    let queue = queue().await;
    let (line, mut bob) =
        (format!("script -qec 'hatrack-lend run {IMAGE} -- true' /dev/null"), Lender::connect(&queue, "bob").await);
    let lending = async {
        bob.take("amd64").await;
        bob.report("a\x1b]52;c;eA==\x07\x1b[2Jü\n".as_bytes(), json!({"exited": 0})).await;
    };
    tokio::join!(queue.shell.assert_output(&line, 0, "\naü\r\n"), Box::pin(lending));
}

#[tokio::test]
async fn waiting_ends_with_ctrl_c_or_the_timeout() {
    let queue = queue().await;
    let sender = waiting(&queue, "-- true").await;
    sender.signal(Signal::SIGINT);
    ends(sender, 130, "the job is withdrawn").await;
    ends(waiting(&queue, "--timeout 1ms -- true").await, 1, "no lender has finished the job within 1ms").await;
}

#[tokio::test]
async fn mistakes_are_refused_with_their_cause() {
    let mut queue = queue().await;
    let (shell, run) =
        (queue.shell.with("KEY", ".local/state/hatrack-lend/sender.key"), format!("hatrack-lend run {IMAGE}"));
    assert_eq!(shell.ok("grep -q $(hatrack-lend key sender) queue.toml; stat -c %a $KEY").await, "600");
    for (line, words) in [
        ("hatrack-lend run python:3 -- true".to_owned(), "skopeo inspect"),
        ("hatrack-lend serve".to_owned(), "only systemd starts"),
        (format!("{run} --time-limit 61m -- true"), "at most 1h"),
        (format!("{run} --grace 1s -- true"), "between 5s and 1h"),
        (format!("{run} -- ''"), "the command is empty"),
        (format!("{run} -- $(seq 5000)"), "at most 16 KiB"),
        (format!("{run} -o nowhere/a -- true"), "failed to write nowhere/a"),
        (format!("{run} -o bin -- true"), "no regular file"),
        (format!("HOME=~/bob {run} -- true"), "needs at least the line server"),
        (format!("echo a >$KEY; {run} -- true"), "is no private key"),
        (format!("rm $KEY; {run} -- true"), "run `hatrack-lend key sender`"),
        (format!("hatrack-lend key sender; {run} -- true"), "does not know the key U"),
    ] {
        shell.assert_output(&line, 2, words).await;
    }
    queue.kill();
    shell.assert_output(&format!("{run} -- true"), 2, "failed to reach the queue").await;
}

#[test]
fn commands_and_flags_of_the_releases_still_exist() {
    released::must_have("hatrack-lend.txt", &released::usage(env!("CARGO_BIN_EXE_hatrack-lend").as_ref()));
}

/// Each owner upgrades a computer in its own time.
#[tokio::test]
async fn keys_settings_and_lender_of_a_release_still_work() {
    for release in released::with("lending") {
        let mut queue = queue().await;
        for (name, place) in [
            ("queue.toml", "queue.toml"),
            ("lend.toml", ".config/hatrack/lend.toml"),
            ("sender.key", ".local/state/hatrack-lend/sender.key"),
            ("lender.key", "bob/.local/state/hatrack-lend/lender.key"),
        ] {
            let text = release.text(&format!("lending/{name}")).replace("127.0.0.1:4223", &queue.address());
            fs::write(queue.file(place), text).unwrap();
        }
        queue.restart().await;

        let sender = waiting(&queue, "--output result -- echo hello").await;
        let mut bob = Lender::connect(&queue, "bob").await;
        bob.pull("amd64").await;

        let mut answers = Vec::new();
        for call in release.text("lending/calls.jsonl").lines() {
            answers.push(bob.call(call.parse().unwrap()).await);
        }
        release.must_have("lending/answers.txt", &released::facts(&answers.into()));

        ends(sender, 3, "on bob").await;
        assert_eq!(fs::read_to_string(queue.file("result")).unwrap(), "hello\n");
    }
}
