//! `hatrack probe`. It runs beside the agent and never in the operator, which would let the author of a URL reach the control plane's network.

mod model;
mod question;

use std::time::Duration;

use hatrack_api::agent::{HealthReport, ProbeState};
use hatrack_api::hat_binding::ServiceAccountRef;
use hatrack_service::untrusted::clean;
use hatrack_society::health::{History, Outcome};
use hatrack_society::status_message;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use tokio::time::{Instant, sleep, sleep_until};

use self::model::{Failure, Model};
use self::question::Question;
use crate::args::Probe;
use crate::clock;
use crate::cluster::kubernetes::Kubernetes;
use crate::errors;
use crate::exit::{Exit, until_terminated};
use crate::output::{Printer, lines};

/// Time until a request that cost no tokens is repeated: a report that failed, or a question that reached no server.
const RETRY: Duration = Duration::from_secs(10);

pub async fn run(options: &Probe, printer: &Printer) -> anyhow::Result<Exit> {
    let mut prober = Prober { options, model: Model::new(options)?, history: History::default(), printer };
    if let Some(every) = options.every {
        return until_terminated(prober.repeat(every)).await;
    }
    let (report, _) = prober.ask().await?;
    Ok(if report.state == ProbeState::Unresponsive { Exit::No } else { Exit::Success })
}

struct Prober<'a> {
    options: &'a Probe,
    model: Model<'a>,
    history: History,
    printer: &'a Printer,
}

impl Prober<'_> {
    /// No failure of model or cluster ends this: each restart would cost a question.
    async fn repeat(&mut self, every: Duration) -> anyhow::Result<Exit> {
        let reported = match &self.options.report {
            Some(agent) => Some((Kubernetes::connect(self.options.context.as_deref()).await?, agent)),
            None => None,
        };
        loop {
            let began = Instant::now();
            let (report, was_sent) = self.ask().await?;
            let next = began + if was_sent { every } else { every.min(RETRY) };
            if let Some((kubernetes, agent)) = &reported {
                self.report(kubernetes, agent, &report, next).await;
            }
            sleep_until(next).await;
        }
    }

    async fn report(&self, kubernetes: &Kubernetes, agent: &ServiceAccountRef, report: &HealthReport, until: Instant) {
        let mut is_first = true;
        while let Err(error) = kubernetes.report_health(&agent.namespace, &agent.name, report).await {
            if std::mem::take(&mut is_first) {
                errors::report(&error.into(), self.printer);
            }
            if Instant::now() + RETRY >= until {
                return;
            }
            sleep(RETRY).await;
        }
    }

    /// Asks one question and prints the result. Also returns whether the question was sent.
    async fn ask(&mut self) -> anyhow::Result<(HealthReport, bool)> {
        let Probe { slow, timeout, every, .. } = *self.options;
        let (question, began) = (Question::random(), Instant::now());
        let reply = self.model.ask(&question.text).await;
        let (latency, was_sent) = (began.elapsed(), !matches!(reply, Err(Failure::NotSent(_))));
        let (outcome, message) = match reply.and_then(|reply| question.check(&reply).map_err(Failure::Miss)) {
            Ok(()) if latency <= slow => (Outcome::Right, String::new()),
            Ok(()) => (Outcome::Late, format!("the answer took longer than {slow:?}")),
            Err(Failure::Busy(message)) => (Outcome::Busy, message),
            Err(Failure::Miss(message) | Failure::NotSent(message)) => (Outcome::Miss, message),
        };
        let report = HealthReport {
            state: self.history.add(outcome),
            checked_at: Time(clock::now()),
            // A question that takes longer than the interval delays the next report.
            period_seconds: every.unwrap_or_default().max(timeout).as_secs().cast_signed(),
            latency_millis: i64::try_from(latency.min(timeout).as_millis())?,
            message: status_message(&clean(&message)),
        };
        let line = format!("{}  {} ms  {}", report.state, report.latency_millis, report.message);
        self.printer.data(&lines([line.trim_end()]))?;
        Ok((report, was_sent))
    }
}
