//! A machine behind the radio: when the bridge calls it, and how often it tries.

use std::convert::Infallible;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Result, anyhow, bail};
use hatrack_ops::protocol::{Progress, Query, Reply};
use hatrack_ops::validated::Name;
use hatrack_service::backoff::ExponentialBackoff;
use hatrack_service::log::FailureLog;
use hatrack_service::untrusted::clean_to;
use hatrack_transport::socket;
use jiff::Timestamp;
use tokio::sync::{Mutex, Notify, watch};
use tokio::time::{Instant, sleep, timeout};

use super::journal_copy::JournalCopy;
use super::replica::Replica;
use crate::arguments::Bridge;
use crate::mesh;

/// Time for one call. hatrack-mesh gives up earlier.
const CALL_TIME: Duration = Duration::from_mins(8);

/// The first pause after a failure. It doubles, so that a silent machine soon costs less airtime than one that answers.
const FIRST_PAUSE: Duration = Duration::from_millis(500);

/// Longest pause while a token waits, and the usual one while an operation runs. That grows with the operation, to save airtime.
const BUSY_PERIOD: Duration = Duration::from_mins(1);

/// Most operations have ended by then.
const FIRST_LOOK: Duration = Duration::from_secs(15);

/// Time that [`Query::Outcome`] waits.
const OUTCOME_TIME: Duration = Duration::from_secs(5);

const HINT: &str =
    "see `journalctl -u hatrack-mesh` on both machines; they need the same passphrase, and each other's key";

pub struct Remote<'a> {
    pub name: &'a Name,
    pub period: Duration,
    pub replica: watch::Sender<Replica>,
    workspace: &'a Name,
    socket: PathBuf,
    /// Held for a poll or a delivery, so that a poll which settles the replica has begun after the last token.
    radio: Mutex<()>,
    poll_now: Notify,
}

impl<'a> Remote<'a> {
    pub fn new(workspace: &'a Name, name: &'a Name, options: &Bridge) -> Self {
        let copy = JournalCopy::open(name.clone(), options.state_dir.join(format!("{name}.jsonl")));
        Self {
            name,
            period: options.period.get(),
            replica: watch::Sender::new(Replica::new(copy)),
            workspace,
            socket: options.socket_dir.join(format!("{name}.sock")),
            radio: Mutex::default(),
            poll_now: Notify::new(),
        }
    }

    pub async fn poll_regularly(&self) -> Infallible {
        _ = self.replica.subscribe().wait_for(|replica| !replica.copy.is_lost()).await;
        let (mut backoff, mut failures) = (ExponentialBackoff::new(FIRST_PAUSE, self.period), FailureLog::default());
        let mut busy_since = Instant::now();
        loop {
            let pause = match self.poll(busy_since).await {
                Ok(pause) => {
                    failures.log_end(&format!("{} answers again", self.name));
                    backoff.reset();
                    pause
                }
                Err(error) => {
                    failures.log(&format!("failed to poll {}", self.name), error.as_ref(), Some(HINT));
                    backoff.next_delay()
                }
            };
            if timeout(pause, self.poll_now.notified()).await.is_ok() {
                busy_since = Instant::now();
                backoff.reset();
            }
        }
    }

    /// Returns the time until the next poll.
    async fn poll(&self, busy_since: Instant) -> Result<Duration> {
        let _radio = self.radio.lock().await;
        let cursor = self.replica.borrow().cursor();
        let update = match self.call(&mesh::Call::Poll(cursor)).await? {
            mesh::Reply::Update(update) => *update,
            other => bail!(unexpected(other)),
        };
        let (lines, more, mut updated) = (update.lines.len(), update.more, Ok(()));
        self.replica.send_modify(|replica| updated = replica.update(self.workspace, self.name, update));
        updated?;
        tracing::info!(machine = %self.name, lines, "received a report");
        Ok(match self.replica.borrow().copy.journal().open_run() {
            _ if more => Duration::ZERO,
            Some(_) => {
                let length = busy_since.elapsed();
                self.period.min(if length < FIRST_LOOK { FIRST_LOOK } else { BUSY_PERIOD.max(length / 4) })
            }
            None => self.period,
        })
    }

    pub async fn answer(&self, query: &Query) -> Reply {
        if let Query::Outcome(_) = query {
            let is_over = |replica: &Replica| matches!(replica.answer(query, self.period), Reply::Progress(progress) if progress != Progress::Running);
            _ = timeout(OUTCOME_TIME, self.replica.subscribe().wait_for(is_over)).await;
        }
        self.replica.borrow().answer(query, self.period)
    }

    pub async fn deliver(&self, token: String) -> Reply {
        if let Some(reply) = self.replica.borrow().intercept(&token, Timestamp::now()) {
            return reply;
        }
        let reply = self.send_until_expiry(&token).await;
        // The sender's next question, as after `StateMoved`, should see what the machine has written.
        _ = timeout(BUSY_PERIOD, self.replica.subscribe().wait_for(|replica| replica.is_settled)).await;
        reply
    }

    async fn send_until_expiry(&self, token: &str) -> Reply {
        let _radio = self.radio.lock().await;
        // Now, because this future is dropped if NATS goes away. The poll waits for the lock.
        self.poll_now.notify_one();
        let mut backoff = ExponentialBackoff::new(FIRST_PAUSE, self.period.min(BUSY_PERIOD));
        loop {
            if let Some(reply) = self.replica.borrow().intercept(token, Timestamp::now()) {
                return reply;
            }
            self.replica.send_modify(|replica| replica.is_settled = false);
            let error = match self.call(&mesh::Call::Deliver(token.to_owned())).await {
                Ok(mesh::Reply::Progress(progress)) => return Reply::Progress(progress),
                Ok(mesh::Reply::Refused(refusal)) => return Reply::Refused(refusal),
                Ok(other) => unexpected(other),
                Err(error) => error,
            };
            tracing::warn!(machine = %self.name, error = format!("{error:#}"), "failed to deliver a token");
            sleep(backoff.next_delay()).await;
        }
    }

    async fn call(&self, call: &mesh::Call) -> Result<mesh::Reply> {
        socket::call_within(CALL_TIME, &self.socket, call).await
    }
}

fn unexpected(reply: mesh::Reply) -> anyhow::Error {
    let text = match reply {
        mesh::Reply::Unanswered(why) => why,
        mesh::Reply::Refused(refusal) => refusal.message,
        mesh::Reply::Update(_) | mesh::Reply::Progress(_) => "the reply does not fit the call".to_owned(),
    };
    anyhow!(clean_to(&text, 300))
}
