//! One disruptive operation at a time among all keepers of a workspace, so that they do not reboot all servers at once.
//!
//! A message in NATS has the last such request. Whoever finds that it is over replaces the message, by compare-and-set.

use anyhow::{Context, Result, ensure};
use hatrack_ops::protocol::{Call, Progress, Query};
use hatrack_ops::token::Claims;
use hatrack_transport::nats::{Nats, Stream};
use jiff::Timestamp;

const SUBJECT: &str = "last";

pub struct DisruptionLock {
    nats: Nats,
    /// Number of the message; `None` if an earlier delivery of the request has acquired the lock.
    number: Option<u64>,
}

impl DisruptionLock {
    /// The error says what is in the way.
    pub async fn acquire(nats: Nats, request: &Claims) -> Result<Self> {
        ensure!(request.is_valid_at(Timestamp::now()), "the request is not valid by the keeper's clock");
        let (number, last) =
            nats.last(Stream::Turn, SUBJECT).await.context("NATS does not answer")?.unwrap_or_default();
        if !last.is_empty() {
            let last: Claims = serde_json::from_slice(&last).context("the last turn cannot be read")?;
            if last == *request {
                return Ok(Self { nats, number: None });
            }
            let unfinished = format!("{} on {} has no outcome yet", last.scope, last.sub);
            ensure!(is_over(&nats, &last).await.context(unfinished.clone())?, unfinished);
        }
        let number = nats.replace(Stream::Turn, SUBJECT, number, &serde_json::to_string(request)?).await;
        Ok(Self { nats, number: Some(number.context("another keeper may have been faster")?) })
    }

    /// For an order that started nothing. If this fails, the lock is free when the order expires.
    pub async fn release(self) {
        if let Some(number) = self.number {
            _ = self.nats.replace(Stream::Turn, SUBJECT, number, "").await;
        }
    }
}

async fn is_over(nats: &Nats, last: &Claims) -> Result<bool> {
    Ok(match nats.call(&last.sub, &Call::Query(Query::Progress(last.jti.clone()))).await?.progress()? {
        Progress::Ended { .. } | Progress::Dismissed | Progress::Expired => true,
        Progress::Running => false,
        // The order may be on its way.
        Progress::Unknown | Progress::Held(_) => !last.is_valid_at(Timestamp::now()),
    })
}
