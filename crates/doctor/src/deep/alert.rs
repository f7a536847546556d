//! A test alert. It ends by itself, so nothing is left if the examination is interrupted.

use std::time::Duration;

use hatrack_checks::facts::{Declared, Monitoring};
use hatrack_checks::layers::alerts::log_of;
use hatrack_checks::object::Object;
use hatrack_checks::{Gap, Known, Verdict, broken, not_applicable};
use http::header::CONTENT_TYPE;
use jiff::Timestamp;
use serde_json::json;
use tokio::time::{Instant, sleep};

use super::sandbox::{PAUSE, suffix};
use crate::collect::alerting;
use crate::options::Options;

/// How long a receiver may take.
const SEND_TIME: Duration = Duration::from_mins(1);

/// The counters include other messages, such as the heartbeat. They are therefore read only this long before the alert is due.
const LEAD: Duration = Duration::from_secs(1);

/// The attempts of Alertmanager to send a message.
#[derive(Debug, Clone, Copy, PartialEq)]
struct Attempts {
    /// Messages that it has begun to send.
    begun: f64,
    ended: f64,
    failed: f64,
}

impl Attempts {
    fn of(metrics: &str) -> Self {
        let sum = |name: &str| {
            let samples =
                metrics.lines().filter(|line| line.strip_prefix(name).is_some_and(|rest| rest.starts_with('{')));
            samples.filter_map(|line| line.rsplit(' ').next()?.parse::<f64>().ok()).sum()
        };

        Self {
            begun: sum("alertmanager_notifications_total"),
            ended: sum("alertmanager_notification_requests_total"),
            failed: sum("alertmanager_notification_requests_failed_total"),
        }
    }

    async fn read(servers: &Monitoring, limit: Duration) -> Known<Self> {
        let answer = alerting::get(&format!("http://{}/metrics", servers.alertmanager), limit).await;

        answer.body().map(Self::of).map_err(|why| Gap::Unknown(format!("alertmanager does not answer: {why}")))
    }
}

pub async fn send(options: &Options) -> Verdict {
    let declared = Declared::read(&options.root)?;
    let servers = alerting::monitoring(&declared)?;
    if servers.receivers == 0 {
        return not_applicable("hatrack.monitoring.notify has no receiver");
    }

    let group_wait = Duration::from_secs(servers.group_wait_seconds);
    let before = Attempts::read(servers, options.timeout).await?;
    let name = post(servers, group_wait + SEND_TIME, options.timeout).await?;
    let held = format!(
        "http://{}/api/v2/alerts?active=false&unprocessed=false&filter=alertname%3D{name}",
        servers.alertmanager
    );
    if !alerting::get(&held, options.timeout).await.json()?.items("").is_empty() {
        return broken(
            "a silence keeps the test alert back, and so others too",
            "`amtool silence` there lists the silences",
        );
    }

    let read = async || Attempts::read(servers, options.timeout).await;

    delivery(read, before, group_wait, servers.receivers).await
}

/// Follows the counters until the test alert, which is due after `group_wait`, has reached all receivers.
async fn delivery(
    read: impl AsyncFn() -> Known<Attempts>,
    mut before: Attempts,
    group_wait: Duration,
    receivers: u32,
) -> Verdict {
    if group_wait > LEAD {
        sleep(group_wait.saturating_sub(LEAD)).await;
        before = read().await?;
    }

    let deadline = Instant::now() + SEND_TIME;
    loop {
        sleep(PAUSE).await;
        let now = read().await?;

        if now.failed > before.failed {
            return broken(
                "a receiver has refused a message",
                format!("{}, and the same for hatrack-notify", log_of("alertmanager")),
            );
        } else if now.ended - before.ended >= f64::from(receivers).max(now.begun - before.begun) {
            return Ok(format!("{receivers} have accepted it; see that it has reached you"));
        } else if Instant::now() >= deadline {
            return broken("a receiver has not answered within a minute", log_of("alertmanager"));
        }
    }
}

/// Alerts of one name share their messages, so a second test would wait for minutes if it had the name of the first.
async fn post(servers: &Monitoring, lasts: Duration, limit: Duration) -> Known<String> {
    let name = format!("Test_{}", suffix());
    let alerts = json!([{
        "labels": {"alertname": name},
        "annotations": {"summary": "This is a test of `hatrack doctor --deep`. Nothing is wrong.", "command": "hatrack doctor"},
        "endsAt": Timestamp::now() + lasts,
    }]);
    let url = format!("http://{}/api/v2/alerts", servers.alertmanager);

    let answer = alerting::send(
        |client| client.post(url).header(CONTENT_TYPE, "application/json").body(alerts.to_string()),
        limit,
    )
    .await;
    answer.body().map(|_| name).map_err(|why| Gap::Unknown(format!("alertmanager does not take the alert: {why}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_heartbeat_does_not_pass_for_the_test_alert() {
        let after = async |messages: &[u64]| {
            let start = Instant::now();
            let read = async || {
                let sent = messages.iter().filter(|second| **second <= start.elapsed().as_secs()).map(|_| 1.0).sum();
                Ok(Attempts { begun: sent, ended: sent, failed: 0.0 })
            };

            delivery(read, read().await.unwrap(), Duration::from_secs(30), 1).await
        };

        assert!(after(&[10, 30]).await.is_ok());
        assert!(after(&[10]).await.is_err());
    }
}
