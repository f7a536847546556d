//! Waits until a hat is worn, and until it ends.

use std::time::Duration;

use futures::FutureExt;
use futures::future::{Fuse, FusedFuture, LocalBoxFuture};
use hatrack_api::HatBinding;
use hatrack_api::hat_binding::{Phase, Reservation, condition};
use hatrack_api::health::{self, Reason};
use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt;
use tokio::time::{sleep, timeout};

use super::process::Signals;
use super::{node, start};
use crate::clock;
use crate::cluster::Cluster;
use crate::cluster::kind::Kind;
use crate::cluster::watch::{Change, Watch};
use crate::errors;
use crate::forecast::start::{Effort, Start};
use crate::output::{Printer, style};
use crate::view::{age, bindings};

/// Time that the operator has to renew a term after its end, because it starts to act only then.
const RENEWAL_TIMEOUT: Duration = Duration::from_secs(5);

/// Timeout of the final query whether a term was renewed.
const QUERY_TIMEOUT: Duration = Duration::from_secs(2);

const RETRY: Duration = Duration::from_secs(5);

/// Time between two forecasts. Each reads the whole cluster.
const FORECAST_PERIOD: Duration = Duration::from_mins(15);

type Forecast<'a> = Fuse<LocalBoxFuture<'a, Option<Start>>>;

pub enum WaitResult {
    /// The hat is worn with full authority.
    Active(Box<HatBinding>),
    /// The hat was not granted, for this reason.
    NotGranted(String),
    /// A signal with this exit code has interrupted the wait.
    Interrupted(u8),
}

/// Watches a single binding. In a folder it also runs the scheduler, because there is no operator.
pub struct BindingWatch<'a> {
    cluster: &'a Cluster,
    printer: &'a Printer,
    watch: Watch<HatBinding>,
    key: String,
    name: String,
    known: HatBinding,
    last_progress: String,
    is_unreachable: bool,
    label: &'static str,
}

impl<'a> BindingWatch<'a> {
    pub fn open(cluster: &'a Cluster, binding: &HatBinding, printer: &'a Printer) -> anyhow::Result<Self> {
        let name = binding.name_any();
        let watch = cluster.watch_bindings(binding.namespace().as_deref(), Some(&name))?;
        let (key, known) = (binding.key(), binding.clone());
        Ok(Self {
            cluster,
            printer,
            watch,
            key,
            name,
            known,
            last_progress: String::new(),
            is_unreachable: false,
            label: "wear:",
        })
    }

    /// For the lines of another command.
    pub fn labelled(self, label: &'static str) -> Self {
        Self { label, ..self }
    }

    /// Waits until the hat is Active.
    pub async fn until_active(
        &mut self,
        timeout: Option<Duration>,
        signals: &mut Signals,
    ) -> anyhow::Result<WaitResult> {
        let end = timeout.and_then(|timeout| clock::now().checked_add(timeout).ok());
        let timeout = clock::sleep_until(end.unwrap_or(Timestamp::MAX));
        tokio::pin!(timeout);
        let mut forecast: Forecast<'_> = Fuse::terminated();
        let mut reservation: Option<Reservation> = None;
        let mut told: Option<String> = None;
        loop {
            let next = tokio::select! {
                next = self.next() => next?,
                start = &mut forecast => {
                    let sentence = start.as_ref().map(|start| start::sentence(&self.known.spec.hat, start)).unwrap_or_default();
                    // Nobody plugs in a larger machine while a run waits. What is missing later may come back.
                    if told.is_none() && self.known.spec.run.is_some() && matches!(start, Some(Start::Never(_))) {
                        return Ok(WaitResult::NotGranted(sentence));
                    }
                    if told.replace(sentence.clone()).as_ref() != Some(&sentence) && !sentence.is_empty() {
                        self.print(&sentence);
                    }
                    forecast = self.forecast_after(FORECAST_PERIOD);
                    continue;
                }
                () = &mut timeout => {
                    let why = bindings::why(&self.known, clock::now());
                    return Ok(WaitResult::NotGranted(format!("timed out waiting for {}: {why}", self.known.spec.hat)));
                }
                code = signals.next() => return Ok(WaitResult::Interrupted(code)),
            };
            // The finalizer keeps a deleted binding for as long as no operator runs.
            let Some(binding) = next.filter(|binding| binding.metadata.deletion_timestamp.is_none()) else {
                return Ok(WaitResult::NotGranted(format!("the binding {} was deleted", self.name)));
            };
            node::must_be_as_requested(&binding)?;
            match bindings::phase(&binding) {
                Phase::Active => {
                    self.print(&format!("{} is worn", binding.spec.hat));
                    return Ok(WaitResult::Active(binding.into()));
                }
                phase if phase.is_ended() => {
                    let reason = format!("the request for {} has ended: {phase}", binding.spec.hat);
                    return Ok(WaitResult::NotGranted(reason));
                }
                _ => self.print_progress(&binding),
            }

            let is_held = bindings::find(&binding, condition::ADMITTED).is_some_and(|found| found.status == "False");
            let promised = binding.status.and_then(|status| status.reservation);
            if !is_held {
                forecast = Fuse::terminated();
            } else if forecast.is_terminated() || promised != reservation {
                forecast = self.forecast_after(Duration::ZERO);
            }
            reservation = promised;
        }
    }

    fn forecast_after(&self, pause: Duration) -> Forecast<'a> {
        let (cluster, binding) = (self.cluster, self.known.clone());

        async move {
            sleep(pause).await;
            start::expected(cluster, &binding, Effort::Thorough).await
        }
        .boxed_local()
        .fuse()
    }

    /// Waits until the hat ends, either in the cluster or by the local clock, and returns the reason.
    pub async fn until_ended(&mut self) -> String {
        let mut noted = None;
        loop {
            let Some(next) = self.next_in_term().await else {
                return self.term_ended();
            };
            match next {
                Ok(Some(binding)) if binding.metadata.deletion_timestamp.is_some() => {
                    return format!("{} was released", binding.spec.hat);
                }
                Ok(Some(binding)) if bindings::phase(&binding) == Phase::Expired => return self.term_ended(),
                Ok(Some(binding)) if !bindings::phase(&binding).is_worn() => {
                    // The status of a binding that waits again does not say what it has lost.
                    if let Some(trouble) = noted.filter(|_| bindings::phase(&binding) == Phase::Pending) {
                        return format!("{} is no longer worn ({trouble})", binding.spec.hat);
                    }
                    let why = bindings::why(&binding, clock::now());
                    let why = if why.is_empty() { why } else { format!(" ({why})") };
                    return format!("{} is no longer worn: {}{why}", binding.spec.hat, bindings::phase(&binding));
                }
                Ok(Some(binding)) => {
                    let (hat, trouble) = (&binding.spec.hat, trouble(&binding));
                    if trouble != noted {
                        self.printer.note(&format!("{hat}: {}", trouble.as_deref().unwrap_or("it works again")));
                        noted = trouble;
                    }
                }
                Ok(None) => return format!("the binding {} was deleted", self.name),
                // The hat stays worn until its end, even if the cluster is unreachable.
                Err(error) => {
                    errors::report(&error, self.printer);
                    sleep(RETRY).await;
                }
            }
        }
    }

    fn term_ended(&self) -> String {
        format!("the term of {} has ended", self.known.spec.hat)
    }

    /// The binding after the next change. `None` if the term has ended and was not renewed.
    async fn next_in_term(&mut self) -> Option<anyhow::Result<Option<HatBinding>>> {
        let Some(end) = term_end(&self.known) else { return Some(self.next().await) };
        if let Some(next) = clock::timeout_at(end, self.next()).await {
            return Some(next);
        }
        // An unreachable cluster renews nothing.
        if !self.cluster.is_folder()
            && !self.is_unreachable
            && let Some(next) = clock::timeout_at(end + RENEWAL_TIMEOUT, self.next()).await
        {
            return Some(next);
        }
        // In a folder, this runs the scheduler. In Kubernetes, the watch may have died without an error.
        let renewed = timeout(QUERY_TIMEOUT, self.renewed(end)).await.ok()??;
        Some(Ok(Some(renewed)))
    }

    /// The binding, if its term now ends later than at `end`.
    async fn renewed(&mut self, end: Timestamp) -> Option<HatBinding> {
        self.cluster.schedule().ok()?;
        let binding = self.cluster.binding(&self.known.namespace()?, &self.name).await.ok()??;
        let renewed = bindings::phase(&binding).is_worn() && term_end(&binding).is_none_or(|new| new > end);
        renewed.then(|| {
            self.known = binding.clone();
            binding
        })
    }

    /// The binding after the next change. `None` if it was deleted.
    async fn next(&mut self) -> anyhow::Result<Option<HatBinding>> {
        loop {
            let change = match self.cluster.schedule()?.due {
                None => self.watch.next().await?,
                Some(due) => match clock::timeout_at(due, self.watch.next()).await {
                    Some(change) => change?,
                    None => continue,
                },
            };
            let found = match change {
                Change::All(bindings) => bindings.into_iter().find(|binding| binding.key() == self.key),
                Change::Applied(binding) if binding.key() == self.key => Some(*binding),
                Change::Deleted(key) if key == self.key => None,
                Change::Applied(_) | Change::Deleted(_) => continue,
                Change::Error(error) => {
                    if !std::mem::replace(&mut self.is_unreachable, true) {
                        errors::report(&error, self.printer);
                    }
                    continue;
                }
            };
            self.is_unreachable = false;
            let found = found.filter(|binding| binding.uid() == self.known.uid());
            if let Some(binding) = &found {
                self.known = binding.clone();
            }
            return Ok(found);
        }
    }

    /// Prints why the request waits, if that has changed.
    fn print_progress(&mut self, binding: &HatBinding) {
        let now = clock::now();
        let status = binding.status.clone().unwrap_or_default();
        let hat = &binding.spec.hat;
        let text = match (status.phase, &status.warmup_ends_at) {
            (Phase::Warmup, Some(end)) => {
                format!("{hat} is in warmup for another {}", age::between(now, end.0.max(now)))
            }
            _ => format!("waiting for {hat}: {}", bindings::why(binding, now)),
        };
        // The remaining warmup differs each time.
        let progress = if status.phase == Phase::Warmup { status.phase.to_string() } else { text.clone() };
        if std::mem::replace(&mut self.last_progress, progress.clone()) != progress {
            // A request that waits in silence would look like a program that hangs.
            self.printer.always(style::HINT, self.label, &text);
        }
    }

    fn print(&self, text: &str) {
        self.printer.labelled(style::HINT, self.label, text);
    }
}

fn term_end(binding: &HatBinding) -> Option<Timestamp> {
    binding.status.as_ref()?.expires_at.as_ref().map(|end| end.0)
}

/// What a command would notice of a worn hat: a probation, or devices that are gone.
fn trouble(binding: &HatBinding) -> Option<String> {
    if bindings::phase(binding) == Phase::Probation {
        return Some(bindings::phase_reason(binding, clock::now()));
    }
    let healthy = bindings::find(binding, health::CONDITION)?;
    (healthy.reason == Reason::Degraded.as_str()).then(|| healthy.message.clone())
}
