//! Records as messages on NATS, with the name of the record as the id.
//!
//! Each connection starts by looking for a stream that holds the subject and reading the ids in it. A message whose acknowledgement was lost is
//! therefore not sent twice, even after a long outage: the server itself remembers ids only for its `duplicate_window`.
//!
//! Without a stream, an echo that is sent after the message confirms that the server has received both. Such messages are lost to a stream
//! that comes later, so records wait for a while when a stream has disappeared: changing its retention means deleting and creating it.

use std::collections::HashSet;
use std::time::Duration;

use async_nats::header::NATS_MESSAGE_ID;
use async_nats::jetstream::consumer::{AckPolicy, DeliverPolicy, pull};
use async_nats::jetstream::context::RequestErrorKind;
use async_nats::jetstream::response::Response;
use async_nats::jetstream::stream::{RetentionPolicy, Stream};
use async_nats::jetstream::{self, ErrorCode};
use async_nats::{Client, ConnectOptions, HeaderMap, Subscriber};
use futures::StreamExt;
use hatrack_api::HatSwap;
use hatrack_hats::ticks::{Targets, Tick, message_id};
use jiff::{SignedDuration, Timestamp};
use serde::Deserialize;
use serde_json::json;
use time::OffsetDateTime;
use tokio::time::{Instant, timeout};

use super::channel::{AnnounceOutcome, BoxError, Channel};
use crate::config::{self, Config};

/// Limit of how far the server's clock may be behind ours.
const MAX_CLOCK_SKEW: SignedDuration = SignedDuration::from_hours(1);

/// Number of messages that are read from a stream at once.
const BATCH: usize = 500;

/// Errors of a server without JetStream, or without JetStream for this account.
const NO_JETSTREAM: [ErrorCode; 2] = [ErrorCode::JETSTREAM_NOT_ENABLED, ErrorCode::JETSTREAM_NOT_ENABLED_FOR_ACCOUNT];

/// Sends records to a NATS server.
pub struct Nats {
    config: config::Nats,
    connection: Option<Connection>,
    last_stream: Option<LastStream>,
}

/// The stream that the last connection found.
struct LastStream {
    name: String,
    subject: String,
    missed_since: Option<Instant>,
}

/// Why a record was not announced.
#[derive(Debug, thiserror::Error)]
pub enum NatsError {
    #[error("failed to read the credentials `{0}`")]
    Credentials(std::path::PathBuf, #[source] std::io::Error),
    #[error("failed to read the CA certificate `{0}`")]
    Authority(std::path::PathBuf, #[source] std::io::Error),
    #[error("there is no connection to the NATS server")]
    Connect(#[from] async_nats::ConnectError),
    #[error("failed to find the stream of the subject")]
    Lookup(#[source] async_nats::Error),
    /// Such a stream deletes each message that was read. Its retention cannot be changed later.
    #[error(
        "the stream `{0}` has the retention `workqueue`, which is not supported: delete it and create it again with `--retention limits`"
    )]
    WorkQueue(String),
    #[error("the stream `{0}` is gone: records wait up to {1:?} (`nats.stream-grace`) for a new stream of the subject")]
    StreamGone(String, Duration),
    #[error("failed to read the messages in the stream")]
    ReadBack(#[source] async_nats::Error),
    #[error("failed to send a message to the NATS server")]
    Publish(#[source] async_nats::Error),
    #[error("the NATS server did not answer within {0:?}")]
    Timeout(Duration),
    #[error("failed to write a record as JSON")]
    Payload(#[from] serde_json::Error),
}

impl Nats {
    /// `None` if the configuration names no server.
    pub fn new(config: &Config) -> Option<Self> {
        config.nats.url.as_ref()?;
        Some(Self { config: config.nats.clone(), connection: None, last_stream: None })
    }

    /// Connects and finds the stream of the subject. `first` is the first record that will be sent.
    async fn connect(&mut self, subject: &str, first: &HatSwap) -> Result<Connection, NatsError> {
        let timeout = self.config.timeout.get();
        let client = with_timeout(timeout, connect(&self.config, timeout)).await??;
        let mut context = jetstream::new(client.clone());
        context.set_timeout(timeout);
        let delivery = if let Some(stream) = stream_of(&context, subject).await? {
            let settings = &stream.cached_info().config;
            self.last_stream =
                Some(LastStream { name: settings.name.clone(), subject: subject.to_owned(), missed_since: None });
            if settings.retention == RetentionPolicy::WorkQueue {
                return Err(NatsError::WorkQueue(settings.name.clone()));
            }
            tracing::info!(stream = settings.name, subject, "sending records to a NATS stream");
            let holds = ids_since(&stream, subject, first, timeout).await?;
            Delivery::Stream { context: Box::new(context), holds }
        } else {
            let grace = self.config.stream_grace.get();
            if let Some(last) = self.last_stream.as_mut().filter(|last| last.subject == subject)
                && last.missed_since.get_or_insert_with(Instant::now).elapsed() < grace
            {
                return Err(NatsError::StreamGone(last.name.clone(), grace));
            }
            tracing::info!(
                subject,
                "sending records to NATS: no stream holds the subject, so only current subscribers receive them"
            );
            let inbox = client.new_inbox();
            let echoes = client.subscribe(inbox.clone()).await.map_err(|error| NatsError::Publish(error.into()))?;
            Delivery::Core { inbox, echoes: Box::new(echoes) }
        };
        Ok(Connection { client, subject: subject.to_owned(), timeout, delivery })
    }

    async fn publish(&mut self, swap: &HatSwap, subject: &str) -> Result<AnnounceOutcome, NatsError> {
        // A connection that fails is dropped.
        let mut connection = match self.connection.take().filter(|connection| connection.subject == subject) {
            Some(connection) => connection,
            None => Box::pin(self.connect(subject, swap)).await?,
        };
        let outcome = connection.publish(swap).await?;
        self.connection = Some(connection);
        Ok(outcome)
    }
}

impl Channel for Nats {
    const NAME: &'static str = "nats";

    fn is_enabled(&self, _: &Targets) -> bool {
        true
    }

    async fn announce(&mut self, swap: &HatSwap, targets: &Targets) -> Result<AnnounceOutcome, BoxError> {
        Ok(self.publish(swap, &targets.nats_subject).await?)
    }
}

/// A connection without errors so far.
struct Connection {
    client: Client,
    subject: String,
    timeout: Duration,
    delivery: Delivery,
}

enum Delivery {
    /// A stream holds the subject and has these records.
    Stream { context: Box<jetstream::Context>, holds: HashSet<String> },
    /// No stream holds the subject.
    Core { inbox: String, echoes: Box<Subscriber> },
}

impl Connection {
    async fn publish(&mut self, swap: &HatSwap) -> Result<AnnounceOutcome, NatsError> {
        let id = message_id(swap);
        let mut headers = HeaderMap::new();
        headers.insert(NATS_MESSAGE_ID, id);
        let payload = serde_json::to_vec(&Tick::of(swap))?.into();
        let subject = self.subject.clone();
        match &mut self.delivery {
            Delivery::Stream { holds, .. } if holds.contains(id) => Ok(AnnounceOutcome::Duplicate),
            Delivery::Stream { context, .. } => {
                let sent = async { context.publish_with_headers(subject, headers, payload).await?.await };
                let stored =
                    with_timeout(self.timeout, sent).await?.map_err(|error| NatsError::Publish(error.into()))?;
                Ok(if stored.duplicate { AnnounceOutcome::Duplicate } else { AnnounceOutcome::Announced })
            }
            Delivery::Core { inbox, echoes } => {
                let sent = async {
                    self.client.publish_with_headers(subject, headers, payload).await?;
                    self.client.publish(inbox.clone(), Vec::new().into()).await
                };
                with_timeout(self.timeout, sent).await?.map_err(|error| NatsError::Publish(error.into()))?;
                let echo = with_timeout(self.timeout, echoes.next()).await?;
                echo.map(|_| AnnounceOutcome::Announced).ok_or(NatsError::Timeout(self.timeout))
            }
        }
    }
}

async fn with_timeout<T>(limit: Duration, work: impl Future<Output = T>) -> Result<T, NatsError> {
    timeout(limit, work).await.map_err(|_| NatsError::Timeout(limit))
}

pub async fn connect(config: &config::Nats, timeout: Duration) -> Result<Client, NatsError> {
    let options = match &config.credentials {
        Some(file) => hatrack_service::text::read(file)
            .and_then(|text| ConnectOptions::with_credentials(&text))
            .map_err(|error| NatsError::Credentials(file.clone(), error))?,
        None => ConnectOptions::new(),
    };
    let options = match &config.certificate_authority {
        Some(file) => {
            hatrack_service::file::check_certificates(file)
                .map_err(|error| NatsError::Authority(file.clone(), error))?;
            options.add_root_certificates(file.clone())
        }
        None => options,
    };
    let options = options.name("hatrack-operator").connection_timeout(timeout).request_timeout(Some(timeout));
    Ok(options.connect(config.url.as_deref().unwrap_or_default()).await?)
}

/// The stream that holds a subject; `None` if there is none, or no JetStream.
async fn stream_of(context: &jetstream::Context, subject: &str) -> Result<Option<Stream>, NatsError> {
    #[derive(Deserialize)]
    struct Names {
        streams: Option<Vec<String>>,
    }
    let names: Response<Names> = match context.request("STREAM.NAMES", &json!({"subject": subject})).await {
        Ok(names) => names,
        Err(error) if error.kind() == RequestErrorKind::NoResponders => return Ok(None),
        Err(error) => return Err(NatsError::Lookup(error.into())),
    };
    let name = match names {
        Response::Ok(names) => names.streams.unwrap_or_default().pop(),
        Response::Err { error } if NO_JETSTREAM.contains(&error.error_code()) => None,
        Response::Err { error } => return Err(NatsError::Lookup(error.into())),
    };
    let Some(name) = name else { return Ok(None) };
    context.get_stream(name).await.map(Some).map_err(|error| NatsError::Lookup(error.into()))
}

/// The ids of the messages in a stream that may be as new as `first`.
async fn ids_since(
    stream: &Stream,
    subject: &str,
    first: &HatSwap,
    timeout: Duration,
) -> Result<HashSet<String>, NatsError> {
    let made = first.spec.occurred_at.0.saturating_sub(MAX_CLOCK_SKEW).unwrap_or(Timestamp::MIN);
    let start_time = OffsetDateTime::from_unix_timestamp(made.as_second()).unwrap_or(OffsetDateTime::UNIX_EPOCH);
    let config = pull::Config {
        deliver_policy: DeliverPolicy::ByStartTime { start_time },
        ack_policy: AckPolicy::None,
        filter_subject: subject.to_owned(),
        headers_only: true,
        inactive_threshold: timeout,
        ..pull::Config::default()
    };
    let failed = |error: async_nats::Error| NatsError::ReadBack(error);
    let consumer =
        with_timeout(timeout, stream.create_consumer(config)).await?.map_err(|error| failed(error.into()))?;
    let mut ids = HashSet::new();
    let mut left = consumer.cached_info().num_pending;
    while left > 0 {
        let batch = consumer.fetch().max_messages(BATCH).messages();
        let mut batch = with_timeout(timeout, batch).await?.map_err(|error| failed(error.into()))?;
        let before = left;
        while let Some(message) = with_timeout(timeout, batch.next()).await? {
            let message = message.map_err(failed)?;
            let id = message.headers.as_ref().and_then(|headers| headers.get(NATS_MESSAGE_ID));
            ids.extend(id.map(ToString::to_string));
            left = left.saturating_sub(1);
        }
        // Messages that were deleted or have expired are not delivered.
        if left == before {
            break;
        }
    }
    Ok(ids)
}
