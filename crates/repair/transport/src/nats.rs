//! Calls over NATS. Requests and orders wait in [`Stream`]s; questions go to `ops.query.WORKSPACE.MACHINE` and do not wait.

mod streams;

use std::convert::Infallible;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, bail};
use async_nats::{Client, ConnectOptions, Event, HeaderMap, jetstream};
use futures::{StreamExt, TryStreamExt};
use hatrack_ops::config::Config;
use hatrack_ops::protocol::{Call, Query, Reply};
use hatrack_ops::refusal::Reason;
use hatrack_ops::validated::Name;
use hatrack_service::backoff::ExponentialBackoff;
use hatrack_service::log::FailureLog;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep, timeout};

pub use self::streams::Stream;
use crate::framing::parse;

/// Time for an answer of the server.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Time for the reply to a request or an order.
const REPLY_TIME: Duration = Duration::from_secs(30);

/// A receiver that is still busy with a token, as a bridge is with its radio, says so this often. [`REPLY_TIME`] then begins again.
const INTERIM_INTERVAL: Duration = Duration::from_secs(3);

/// Time for the reply in spite of interim ones. The token has expired by then.
const LAST_REPLY_TIME: Duration = Duration::from_mins(12);

/// Header with the inbox for the reply. JetStream uses a message's own reply subject for its acknowledgement.
const REPLY_TO: &str = "Hatrack-Reply-To";

/// Header with which a sender asks for interim replies. Released programs take the first reply for the last.
const INTERIM: &str = "Hatrack-Interim";

const PERMISSIONS: &str = "docs/orders.md lists the permissions that a user needs";

/// Questions that are answered at the same time.
const QUESTIONS: usize = 32;

#[derive(Debug, Clone)]
pub struct Nats {
    client: Client,
    jetstream: jetstream::Context,
    workspace: Name,
    lost: Arc<Notify>,
    /// The server's last error. It belongs to no request: one that lacks a permission only times out.
    server_error: watch::Receiver<String>,
}

impl Nats {
    pub async fn connect(config: &Config) -> Result<Self> {
        let nats = config.nats.as_ref().context("hatrack.ops.nats.url is not set")?;
        let mut options = ConnectOptions::new();
        if let Some(file) = &nats.credentials {
            let of_service = std::env::var_os("CREDENTIALS_DIRECTORY").map(|folder| PathBuf::from(folder).join("nats"));
            let file = of_service.as_ref().filter(|file| file.exists()).unwrap_or(file);
            let read = hatrack_service::text::read(file).and_then(|text| options.credentials(&text));
            options = read.with_context(|| format!("failed to read the credentials `{}`", file.display()))?;
        }
        if let Some(file) = &nats.certificate_authority {
            hatrack_service::file::check_certificates(file)
                .with_context(|| format!("failed to read the CA certificate `{}`", file.display()))?;
            options = options.add_root_certificates(file.clone());
        }
        let lost = Arc::new(Notify::new());
        let notifier = Arc::clone(&lost);
        let (errors, server_error) = watch::channel(String::new());
        let options = options.name("hatrack-ops").request_timeout(Some(TIMEOUT)).event_callback(move |event| {
            match event {
                Event::Disconnected => notifier.notify_one(),
                Event::ServerError(error) => {
                    let error = error.to_string();
                    if errors.send_replace(error.clone()) != error {
                        tracing::warn!(error, hint = PERMISSIONS, "the NATS server reports an error");
                    }
                }
                _ => {}
            }
            async {}
        });
        let connected = async { anyhow::Ok(timeout(TIMEOUT, Box::pin(options.connect(&nats.url))).await??) };
        let client = connected.await.context("there is no connection to the NATS server")?;
        let mut jetstream = jetstream::new(client.clone());
        jetstream.set_timeout(TIMEOUT);
        Ok(Self { client, jetstream, workspace: config.workspace.clone(), lost, server_error })
    }

    /// Adds to the error of a request what the server has reported meanwhile.
    async fn explained<T>(&self, request: impl Future<Output = Result<T>>) -> Result<T> {
        let mut server_error = self.server_error.clone();
        server_error.mark_unchanged();
        Box::pin(request).await.map_err(|error| match server_error.has_changed() {
            Ok(true) => error.context(format!("the server says {:?} ({PERMISSIONS})", *server_error.borrow())),
            _ => error,
        })
    }

    /// Runs `session` on one connection after another, each with its streams in place. Without a server in the configuration it only waits.
    /// A session is dropped when its connection breaks.
    pub async fn stay_connected(config: &Config, session: impl AsyncFn(&Self) -> Result<Infallible>) -> Infallible {
        if config.nats.is_none() {
            return std::future::pending().await;
        }
        let mut backoff = ExponentialBackoff::new(Duration::from_millis(200), TIMEOUT);
        let mut failures = FailureLog::default();
        loop {
            let began = Instant::now();
            let connection = async {
                let nats = Self::connect(config).await?;
                nats.create_streams().await?;
                failures.log_end("NATS works again");
                tokio::select! {
                    ended = session(&nats) => ended,
                    () = nats.lost.notified() => Err(anyhow!("the connection broke")),
                }
            };
            let Err(error) = Box::pin(connection).await;
            failures.log("failed to use NATS", error.as_ref(), Some("sockets and ssh work without it"));
            if began.elapsed() > backoff.max() {
                backoff.reset();
            }
            sleep(backoff.next_delay()).await;
        }
    }

    /// Makes a call to a machine or its keeper.
    pub async fn call(&self, machine: &Name, call: &Call) -> Result<Reply> {
        let reply = match call {
            Call::Query(query) => self.ask(machine, query).await,
            Call::Deliver(token) => self.enqueue(Stream::Orders, machine, token).await,
            Call::Request(token) => self.enqueue(Stream::Requests, machine, token).await,
            Call::Unsigned(..) | Call::Ask(_) | Call::Forward(..) => Ok(Reply::Refused(Reason::UnknownSender.refusal(
                "what goes by NATS has to be signed",
                "add a signer's key to ssh-agent, use `--key`, or log in as root with `--ssh`",
            ))),
        };
        reply.with_context(|| format!("no answer from {machine} by NATS"))
    }

    fn query_subject(&self, machine: &Name) -> String {
        format!("ops.query.{}.{machine}", self.workspace)
    }

    async fn ask(&self, machine: &Name, query: &Query) -> Result<Reply> {
        let request = self.client.request(self.query_subject(machine), serde_json::to_vec(query)?.into());
        parse(&self.explained(async { Ok(request.await?) }).await?.payload)
    }

    async fn enqueue(&self, stream: Stream, machine: &Name, token: &str) -> Result<Reply> {
        let inbox = self.client.new_inbox();
        let mut replies = self.client.subscribe(inbox.clone()).await?;
        let mut headers = HeaderMap::new();
        headers.insert(REPLY_TO, inbox.as_str());
        headers.insert(INTERIM, "true");
        self.store(stream, machine.as_str(), headers, token).await?;
        let silence = match stream {
            Stream::Requests => {
                "the key is no signer's, and no keeper has answered: the request waits for one, for up to 10 minutes"
            }
            _ => "the token waits in its queue, for up to 10 minutes",
        };
        let began = Instant::now();
        loop {
            let reply = timeout(REPLY_TIME, replies.next()).await.ok().flatten();
            match parse(&reply.context(silence)?.payload)? {
                Reply::Unanswered(_) if began.elapsed() < LAST_REPLY_TIME => {}
                reply => return Ok(reply),
            }
        }
    }

    /// Tells the operator what a machine behind a radio has reported. No stream keeps it.
    pub async fn publish_report(&self, machine: &Name, report: &serde_json::Value) -> Result<()> {
        Ok(self.client.publish(format!("ops.report.{}.{machine}", self.workspace), report.to_string().into()).await?)
    }

    /// Answers the questions for a machine.
    pub async fn serve_queries(&self, machine: &Name, answer: impl AsyncFn(Query) -> Reply) -> Result<Infallible> {
        let questions = self.client.subscribe(self.query_subject(machine)).await?;
        let answer = &answer;
        let answered = questions.map(Ok).try_for_each_concurrent(QUESTIONS, |message| async move {
            let reply = match parse(&message.payload) {
                Ok(query) => answer(query).await,
                Err(error) => Reply::Refused(Reason::Malformed.refusal(error.to_string(), "see docs/orders.md")),
            };
            self.reply(message.reply.as_deref(), &reply).await
        });
        answered.await?;
        bail!("the subscription has ended")
    }

    /// Answers the tokens in a machine's queue. A token leaves the queue only when it has its answer.
    pub async fn serve_queue(
        &self,
        stream: Stream,
        machine: &Name,
        answer: impl AsyncFn(String) -> Reply,
    ) -> Result<Infallible> {
        let take = async |message: &jetstream::Message| {
            let header = |name| message.headers.as_ref()?.get(name).map(async_nats::HeaderValue::as_str);
            let (inbox, interim) = (header(REPLY_TO), header(INTERIM).and(header(REPLY_TO)));
            let mut answering = Box::pin(answer(String::from_utf8_lossy(&message.payload).trim().to_owned()));
            let reply = loop {
                if let Ok(reply) = timeout(INTERIM_INTERVAL, &mut answering).await {
                    break reply;
                }
                // Otherwise NATS would give the token to another receiver too.
                message.ack_with(jetstream::AckKind::Progress).await.map_err(|error| anyhow!(error))?;
                self.reply(interim, &Reply::Unanswered("the token is still on its way".to_owned())).await?;
            };
            if matches!(reply, Reply::Unanswered(_)) {
                // The receiver of an order is there, and gets it again. A keeper says this of a machine that is away.
                return self.reply(interim.filter(|_| matches!(stream, Stream::Orders)), &reply).await.map(|()| false);
            }
            self.reply(inbox, &reply).await.map(|()| true)
        };
        self.consume(stream, Some(machine), take).await
    }

    /// Replies only to inboxes: a sender must not get this program to publish on another subject.
    async fn reply(&self, inbox: Option<&str>, reply: &Reply) -> Result<()> {
        let is_word =
            |word: &str| !word.is_empty() && word.chars().all(|c| c.is_ascii_alphanumeric() || "_-".contains(c));
        let is_inbox = |inbox: &&str| inbox.starts_with("_INBOX") && inbox.len() < 256 && inbox.split('.').all(is_word);
        if let Some(inbox) = inbox.filter(is_inbox) {
            self.client.publish(inbox.to_owned(), serde_json::to_vec(reply)?.into()).await?;
        }
        Ok(())
    }
}
