//! The lender's side of the protocol.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use async_nats::{Client, Request, StatusCode};
use hatrack_service::clock::since_boot;
use serde_json::json;
use tokio::time::{sleep, timeout};

use super::progress::Progress;
use crate::account::TIMEOUT;
use crate::protocol::{Answer, Call, HEARTBEAT, Job, Platform, Report, STREAM};

/// Time for the answer to an offer. With an old NATS, each job that was withdrawn costs this much.
const OFFER_TIME: Duration = Duration::from_secs(2);

/// The sender of a job, for one attempt.
pub struct Sender<'a> {
    client: &'a Client,
    name: String,
    subject: String,
    grace: Duration,
    attempt: u32,
    sequence: u64,
}

/// Waits for a job whose sender still wants it.
pub async fn next_job(client: &Client) -> Result<(Sender<'_>, Job)> {
    let next = format!("$JS.API.CONSUMER.MSG.NEXT.{STREAM}.{}", Platform::OWN.name());
    loop {
        let request = Request::new().payload(json!({"batch": 1, "expires": TIMEOUT.as_nanos()}).to_string().into());
        let request = request.inbox(client.new_inbox()).timeout(Some(2 * TIMEOUT));
        let message = client.send_request(next.clone(), request).await.context("the queue does not answer")?;
        let (Some(ack), [_, name, _, id]) = (message.reply, &message.subject.split('.').collect::<Vec<_>>()[..]) else {
            let why = message.description.unwrap_or_default();
            ensure!(message.status == Some(StatusCode::TIMEOUT), "the queue refuses: {why}");
            continue;
        };
        client.publish(ack, "".into()).await?;
        let (name, subject) = ((*name).to_owned(), format!("call.{name}.{id}"));
        if let Some(Answer::Job(job)) = call(client, &subject, &Call::Offer, OFFER_TIME).await
            && job.check().is_ok()
        {
            let (grace, attempt) = (job.grace.get(), fastrand::u32(..));
            return Ok((Sender { client, name, subject, grace, attempt, sequence: 0 }, job));
        }
    }
}

async fn call(client: &Client, subject: &str, call: &Call, limit: Duration) -> Option<Answer> {
    let answer = timeout(limit, client.request(subject.to_owned(), serde_json::to_vec(call).ok()?.into())).await;
    serde_json::from_slice(&answer.ok()?.ok()?.payload).ok()
}

/// An error says why the job must end.
impl Sender<'_> {
    pub fn name(&self) -> &str {
        &self.name
    }

    pub async fn begin(&mut self) -> Result<(), &'static str> {
        self.send(Report::default(), 3 * TIMEOUT).await
    }

    /// Reports until the sender has the end.
    pub async fn report(&mut self, progress: &Progress) -> Result<(), &'static str> {
        loop {
            let report = progress.next().await;
            let is_last = report.end.is_some();
            self.send(report, self.grace).await?;
            if is_last {
                return Ok(());
            }
        }
    }

    async fn send(&mut self, report: Report, patience: Duration) -> Result<(), &'static str> {
        let report = Call::Report(Report { attempt: self.attempt, sequence: self.sequence, ..report });
        self.sequence += 1;
        let deadline = since_boot() + patience;
        while since_boot() < deadline {
            match call(self.client, &self.subject, &report, TIMEOUT).await {
                Some(Answer::Continue) => return Ok(()),
                Some(_) => return Err("the sender no longer wants it"),
                None => sleep(HEARTBEAT).await,
            }
        }
        Err("the sender does not answer")
    }
}
