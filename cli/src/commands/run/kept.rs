//! Shows the log that the store of a run's node keeps. Unlike that of the kubelet, it is whole.

use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use super::job::{Job, State};
use super::log;
use crate::errors;
use crate::runs::Kept;
use crate::runs::log::Cursor;

/// The pause after an error, and the longest wait for the pod to tell of the end.
const PAUSE: Duration = Duration::from_secs(1);

/// How long to try for the rest of the log of a command that has ended.
const LAST_ATTEMPTS: Duration = Duration::from_secs(20);

/// Shows the log until the command has ended, or a machine that is cut off leaves that open. Returns the last state.
pub async fn follow(job: &Job<'_>, kept: &Kept, mut state: State) -> anyhow::Result<State> {
    let mut cursor = Cursor::new(None);
    let mut give_up = None;
    let mut failures = 0;

    loop {
        let is_over = state.is_over();
        let error = match cursor.show(kept, !is_over, async |output| job.relay(output).await).await? {
            Ok(_) if is_over => return Ok(state),
            Ok(is_running) => {
                failures = 0;
                if !is_running && let Ok(over) = timeout(PAUSE, job.until(State::is_over)).await {
                    state = over?;
                }
                continue;
            }
            Err(_) if !cursor.has_advanced() => return log::follow(job, state, None).await,
            Err(error) => anyhow::Error::new(error).context("failed to read the output"),
        };

        state = job.until(|_| true).await?;
        if state.is_over() || state.cause.is_some() {
            give_up.get_or_insert_with(|| Instant::now() + LAST_ATTEMPTS);
        }

        failures += 1;
        if failures == 3 {
            errors::report(&error, job.printer);
        }
        if give_up.is_some_and(|time| time < Instant::now()) {
            job.printer.note(&format!(
                "the end of the output is missing here: `hatrack logs` shows it when {} answers",
                kept.node
            ));
            return Ok(state);
        }
        sleep(PAUSE).await;
    }
}
