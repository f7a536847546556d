//! Shows the log of a run that has a record. It follows the run through its attempts, from node to node.

use std::time::Duration;

use anyhow::Context;
use hatrack_api::HatBinding;
use hatrack_store::job;
use hatrack_store::record::{Record, State};
use jiff::Timestamp;
use tokio::time::{Instant, sleep};

use crate::args::Logs;
use crate::clock;
use crate::cluster::Cluster;
use crate::cluster::kubernetes::{self, Kubernetes};
use crate::commands::run::job::Conclusion;
use crate::errors::{self, CommandError};
use crate::exit::Exit;
use crate::output::{self, Printer, style};
use crate::runs::Stores;
use crate::runs::log::{Cursor, Reading};
use crate::view::{bindings, records};

/// Limits of the time between two looks at a run that is not running. It grows with the wait.
const POLL: (Duration, Duration) = (Duration::from_millis(200), Duration::from_secs(5));

/// How long to try for the log of a run that has ended.
const LAST_ATTEMPTS: Duration = Duration::from_secs(20);

/// `None` if no store has the log, although the run has started.
pub async fn show(
    cluster: &Cluster,
    kubernetes: &Kubernetes,
    record: Record,
    options: &Logs,
    printer: &Printer,
) -> anyhow::Result<Option<Exit>> {
    let mut reader = Reader {
        cluster,
        kubernetes,
        stores: Stores::new(kubernetes),
        record,
        cursor: Cursor::new(options.tail),
        printer,
    };

    if options.follow {
        reader.follow().await?;
    } else if reader.has_log() {
        reader.read(false).await??;
    }

    let record = &reader.record;
    if record.started_at.is_some() && !reader.has_log() {
        return Ok(None);
    }
    if let Some(gap) = &record.log_gap {
        printer.note(&format!("the log may have a gap: {gap}"));
    }

    if record.state.is_ended() {
        let details = records::time(record, clock::now()).map(|time| format!(" after {time}")).unwrap_or_default();
        let attempt = records::attempt(record).map(|attempt| format!(" ({attempt})")).unwrap_or_default();
        let conclusion = Conclusion { code: record.exit_code, details, cause: record.cause.as_deref() };

        let exit = conclusion.print(&attempt, false, printer);
        name_other_ranks(record, &options.run.name, printer);
        Ok(Some(if options.follow { exit } else { Exit::Success }))
    } else if reader.has_log() {
        printer.hint("the command has not ended yet: `--follow` shows the rest");
        name_other_ranks(record, &options.run.name, printer);
        Ok(Some(Exit::Success))
    } else {
        printer.no(&format!("{} has not started: {}", record.name, reader.why().await));
        Ok(Some(Exit::No))
    }
}

/// Says where the logs of the other ranks of a job are, above all that of the one which has ended it.
fn name_other_ranks(record: &Record, asked: &str, printer: &Printer) {
    let job = &record.member.name;
    let Some(own) = record.member.index.filter(|_| record.rank.is_some() && record.member.count > Some(1)) else {
        return;
    };

    match record.cause.as_deref().and_then(job::blamed_rank).filter(|blamed| *blamed != own) {
        Some(blamed) => printer
            .hint(&format!("this is the log of rank {own}; `hatrack logs {job}-{blamed}` shows that of rank {blamed}")),
        None if asked == job => {
            printer.hint(&format!("this is the log of rank {own}; `hatrack logs {job}-1` shows that of the next"));
        }
        None => {}
    }
}

struct Reader<'a> {
    cluster: &'a Cluster,
    kubernetes: &'a Kubernetes,
    stores: Stores<'a>,
    record: Record,
    cursor: Cursor,
    printer: &'a Printer,
}

impl Reader<'_> {
    fn has_log(&self) -> bool {
        self.record.is_kept && !self.record.terminal
    }

    /// Returns whether the command still runs. After the inner error, another attempt is possible.
    async fn read(&mut self, wait: bool) -> anyhow::Result<anyhow::Result<bool>> {
        // Until the run has ended, its next attempt can bring the log to another store.
        let can_move = !self.record.state.is_ended();
        let kept = match self.stores.search(&self.record).await {
            Err(error) if error.downcast_ref().is_some_and(kubernetes::Error::is_transient) => return Ok(Err(error)),
            Ok(Err(unfound)) if can_move => return Ok(Err(unfound.into())),
            kept => kept??,
        };
        let relay = async |output: &[u8]| output::relay(tokio::io::stdout(), output).await;
        let failed = || format!("failed to read the log on {}", kept.node);

        let shown = match self.cursor.show_unless_cut(&kept, &self.record, wait, relay).await? {
            Ok(Reading::Continued { is_running }) => Ok(is_running),
            Ok(Reading::Cut) => {
                if self.cursor.is_within_a_line() {
                    relay(b"\n").await?;
                }

                self.printer.note("the machine has lost the last lines above, so the log is shown again as it is now");
                self.cursor = Cursor::new(None);
                self.cursor.show(&kept, wait, relay).await?
            }
            Err(error) => Err(error),
        };
        match shown {
            Err(error) if error.is_transient() || (can_move && error.is_absent()) => {
                Ok(Err(error).with_context(failed))
            }
            shown => shown.with_context(failed).map(Ok),
        }
    }

    /// Until the run has ended, or has started without a store.
    async fn follow(&mut self) -> anyhow::Result<()> {
        let mut told = String::new();
        let mut idle_since = Instant::now();
        let mut give_up = None;

        loop {
            let is_ended = self.record.state.is_ended();
            if !self.has_log() && (is_ended || self.record.started_at.is_some()) {
                return Ok(());
            }

            let news = match if self.has_log() { self.read(!is_ended).await? } else { Ok(false) } {
                Ok(_) if is_ended => return Ok(()),
                Ok(true) => {
                    idle_since = Instant::now();
                    continue;
                }
                Ok(false) if self.record.state == State::Running => String::new(),
                Ok(false) => format!("waiting: {}", self.why().await),
                Err(error) if is_ended && *give_up.get_or_insert(Instant::now() + LAST_ATTEMPTS) < Instant::now() => {
                    return Err(error);
                }
                Err(error) => format!("{}; trying again", errors::text(&error)),
            };
            if !news.is_empty() && news != told {
                self.printer.labelled(style::HINT, "logs:", &news);
                told = news;
            }

            sleep((idle_since.elapsed() / 20).clamp(POLL.0, POLL.1)).await;
            self.refresh().await?;
        }
    }

    async fn refresh(&mut self) -> anyhow::Result<()> {
        match self.kubernetes.run_record(&self.record.id).await {
            Err(error) if error.is_transient() => {}
            found => self.record = found?.ok_or_else(|| CommandError::failed("the run was removed"))?,
        }
        Ok(())
    }

    /// Why the command is not running.
    async fn why(&self) -> String {
        let Record { state, binding, namespace, .. } = &self.record;
        let request = match binding.as_ref().filter(|_| *state == State::Queued) {
            Some(binding) => self.cluster.binding(namespace, &binding.name).await.ok().flatten(),
            None => None,
        };

        why_not_running(&self.record, request.as_ref(), clock::now())
    }
}

/// `request` is that of a queued run, if it could be read.
fn why_not_running(record: &Record, request: Option<&HatBinding>, now: Timestamp) -> String {
    // The record goes on to the next attempt before the request for it is let go.
    let waits = match request.filter(|request| !bindings::is_spare(request)) {
        Some(request) => Some(bindings::why(request, now)),
        None => (record.state == State::Queued).then(|| "it is queued".to_owned()),
    };

    let parts = [record.cause.clone(), waits].into_iter().flatten().filter(|part| !part.is_empty());
    let why = Some(parts.collect::<Vec<_>>().join("; ")).filter(|why| !why.is_empty());
    let why = why.unwrap_or_else(|| "it is about to start".to_owned());

    match records::attempt(record) {
        Some(attempt) => format!("{why} ({attempt})"),
        None => why,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    fn why(state: State, attempt: u32, request: Option<&HatBinding>) -> String {
        let record = json!({"id": "0".repeat(32), "name": "a", "namespace": "a", "hat": "a", "wearer": "a", "keepDays": 7, "state": state,
            "member": {"name": "a", "id": "0"}, "attempt": attempt, "requeue": 2, "submittedAt": Timestamp::UNIX_EPOCH});

        why_not_running(&from_value(record).unwrap(), request, Timestamp::UNIX_EPOCH)
    }

    #[test]
    fn a_queued_run_whose_request_is_gone_is_not_about_to_start() {
        assert_eq!(why(State::Queued, 0, None), "it is queued");
        assert_eq!(why(State::Starting, 0, None), "it is about to start");
    }

    #[test]
    fn a_run_that_is_queued_again_names_its_attempt_and_not_the_hold_of_its_request() {
        let request = |attempt: u32| {
            let run = json!({"image": "a", "size": "a", "batch": {"member": {"name": "a", "id": "0"}, "attempt": attempt, "requeue": 2}});

            from_value(
                json!({"metadata": {}, "spec": {"hat": "a", "wearer": {"spiffeID": "spiffe://x/ada"}, "run": run}}),
            )
            .unwrap()
        };

        assert_eq!(why(State::Queued, 1, Some(&request(1))), "it is queued (attempt 2 of 3)");
        assert_eq!(why(State::Queued, 0, Some(&request(0))), "the scheduler has not decided yet");
    }
}
