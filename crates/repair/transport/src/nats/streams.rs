//! The streams of a workspace in JetStream.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use async_nats::HeaderMap;
use async_nats::header::NATS_EXPECTED_LAST_SUBJECT_SEQUENCE;
use async_nats::jetstream::Message;
use async_nats::jetstream::consumer::pull;
use async_nats::jetstream::stream::{self, LastRawMessageErrorKind, RetentionPolicy};
use futures::{StreamExt, TryStreamExt};
use hatrack_ops::line::Entry;
use hatrack_ops::token::LIFETIME;
use hatrack_ops::validated::Name;

use super::Nats;

/// Time after which a message without an acknowledgement comes again, and an idle consumer is looked for.
const ACK_WAIT: Duration = Duration::from_secs(5);

/// A stream. Its subjects are `ops.TOKEN.WORKSPACE.*`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stream {
    /// `pending`: a queue of signed requests for each machine.
    Requests,
    /// `cmd`: a queue of orders for each machine.
    Orders,
    /// `audit`: the lines of each machine's journal.
    Audit,
    /// `turn`: the last disruptive order of any keeper.
    Turn,
}

impl Stream {
    const ALL: [Self; 4] = [Self::Requests, Self::Orders, Self::Audit, Self::Turn];

    fn subject_token(self) -> &'static str {
        match self {
            Self::Requests => "pending",
            Self::Orders => "cmd",
            Self::Audit => "audit",
            Self::Turn => "turn",
        }
    }
}

impl Nats {
    fn name(&self, stream: Stream) -> String {
        format!("ops-{}-{}", stream.subject_token(), self.workspace)
    }

    fn subject(&self, stream: Stream, last: &str) -> String {
        format!("ops.{}.{}.{last}", stream.subject_token(), self.workspace)
    }

    fn settings(&self, stream: Stream) -> stream::Config {
        let (retention, max_age, max_messages_per_subject) = match stream {
            Stream::Requests | Stream::Orders => {
                (RetentionPolicy::WorkQueue, Duration::from_secs(LIFETIME.unsigned_abs()), 1000)
            }
            Stream::Audit => (RetentionPolicy::Limits, Duration::from_hours(90 * 24), -1),
            Stream::Turn => (RetentionPolicy::Limits, Duration::ZERO, 1),
        };
        stream::Config {
            name: self.name(stream),
            subjects: vec![self.subject(stream, "*")],
            retention,
            max_age,
            max_messages_per_subject,
            max_message_size: 64 << 10,
            ..stream::Config::default()
        }
    }

    pub(super) async fn create_streams(&self) -> Result<()> {
        for stream in Stream::ALL {
            let created =
                self.explained(async { Ok(self.jetstream.get_or_create_stream(self.settings(stream)).await?) });
            created
                .await
                .with_context(|| format!("failed to create the stream {}, which needs JetStream", self.name(stream)))?;
        }
        self.check_streams().await
    }

    /// Compares the streams with what the programs rely on. The retention of a stream cannot be changed later.
    pub async fn check_streams(&self) -> Result<()> {
        for stream in Stream::ALL {
            let stream::Config { name, retention, subjects, .. } = self.settings(stream);
            let found = self.explained(async { Ok(self.jetstream.get_stream(&name).await?) }).await;
            let found = found.with_context(|| format!("failed to read the stream {name}"))?;
            let found = &found.cached_info().config;
            ensure!(
                found.retention == retention && found.subjects == subjects,
                "the stream {name} must have the retention {retention:?} and the subject {}: delete it, and hatrack creates it again",
                subjects.concat()
            );
        }
        Ok(())
    }

    /// Returns the sequence number of the message.
    pub(super) async fn store(&self, stream: Stream, last: &str, headers: HeaderMap, text: &str) -> Result<u64> {
        let stored = self.jetstream.publish_with_headers(self.subject(stream, last), headers, text.to_owned().into());
        self.explained(async { Ok(stored.await?.await?.sequence) }).await
    }

    /// Sequence number and content of the last message whose subject ends in `last`.
    pub async fn last(&self, stream: Stream, last: &str) -> Result<Option<(u64, Vec<u8>)>> {
        let found = self.jetstream.get_stream_no_info(self.name(stream)).await?;
        let read = async {
            match found.get_last_raw_message_by_subject(&self.subject(stream, last)).await {
                Ok(message) => Ok(Some((message.sequence, message.payload.to_vec()))),
                Err(error) if error.kind() == LastRawMessageErrorKind::NoMessageFound => Ok(None),
                Err(error) => Err(error.into()),
            }
        };
        self.explained(read).await
    }

    /// Stores a message if the last of its subject still has the number `after`, which is 0 for none. Returns its own number.
    pub async fn replace(&self, stream: Stream, last: &str, after: u64, text: &str) -> Result<u64> {
        let mut headers = HeaderMap::new();
        headers.insert(NATS_EXPECTED_LAST_SUBJECT_SEQUENCE, after.to_string().as_str());
        self.store(stream, last, headers, text).await
    }

    pub async fn publish_line(&self, machine: &Name, entry: &Entry) -> Result<()> {
        self.store(Stream::Audit, machine.as_str(), HeaderMap::new(), &entry.text).await.map(drop)
    }

    /// The lines of a machine in the stream, the oldest first, up to about `limit` bytes. Other messages are left out.
    pub async fn audited_lines(&self, machine: &Name, limit: usize) -> Result<Vec<Entry>> {
        let (name, subject) = (self.name(Stream::Audit), self.subject(Stream::Audit, machine.as_str()));
        let read = async {
            let stream = self.jetstream.get_stream_no_info(&name).await?;
            let (mut lines, mut size, mut next) = (Vec::new(), 0, 1);
            while size < limit {
                let message = match stream.get_first_raw_message_by_subject(&subject, next).await {
                    Err(error) if error.kind() == LastRawMessageErrorKind::NoMessageFound => break,
                    message => message?,
                };
                (size, next) = (size + message.payload.len() + 1, message.sequence.saturating_add(1));
                lines.extend(Entry::parse(&message.payload));
            }
            Ok(lines)
        };
        self.explained(read).await.with_context(|| format!("failed to read the stream {name}"))
    }

    /// The machines of which the stream has lines, in the order of their names.
    pub async fn audited_machines(&self) -> Result<Vec<Name>> {
        let subjects = async {
            let stream = self.jetstream.get_stream_no_info(self.name(Stream::Audit)).await?;
            Ok(stream.info_with_subjects(self.subject(Stream::Audit, "*")).await?.try_collect().await?)
        };
        let subjects: BTreeMap<String, usize> = self
            .explained(subjects)
            .await
            .with_context(|| format!("failed to read the stream {}", self.name(Stream::Audit)))?;
        Ok(subjects.keys().filter_map(|subject| subject.rsplit('.').next()?.parse().ok()).collect())
    }

    /// Hands over all lines that the stream has and gets, each with the machine of its subject. A line comes again if `take` returns `false`.
    pub async fn follow_audit(&self, take: impl AsyncFn(&str, &[u8]) -> bool) -> Result<Infallible> {
        let take = async |message: &Message| {
            Ok(take(message.subject.rsplit('.').next().unwrap_or_default(), &message.payload).await)
        };
        self.consume(Stream::Audit, None, take).await
    }

    /// Reads the queue of a machine, or a whole stream from its start. `take` says whether it is done with a message.
    pub(super) async fn consume(
        &self,
        stream: Stream,
        machine: Option<&Name>,
        take: impl AsyncFn(&Message) -> Result<bool>,
    ) -> Result<Infallible> {
        let settings = pull::Config {
            durable_name: machine.map(ToString::to_string),
            filter_subject: machine.map(|machine| self.subject(stream, machine.as_str())).unwrap_or_default(),
            ack_wait: ACK_WAIT,
            max_ack_pending: -1,
            inactive_threshold: if machine.is_some() { Duration::ZERO } else { Duration::from_mins(5) },
            ..pull::Config::default()
        };
        let created = async { Ok(self.jetstream.create_consumer_on_stream(settings, self.name(stream)).await?) };
        let mut consumer = self.explained(created).await?;
        tracing::info!(stream = self.name(stream), "reading from NATS");
        loop {
            match consumer.batch().max_messages(1).expires(ACK_WAIT).messages().await?.next().await {
                Some(message) => {
                    let message = message.map_err(|error| anyhow!(error))?;
                    if take(&message).await? {
                        message.ack().await.map_err(|error| anyhow!(error))?;
                    }
                }
                // Fails if somebody has deleted the stream.
                None => _ = consumer.info().await?,
            }
        }
    }
}
