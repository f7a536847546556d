//! Shows the log that the kubelet has of a run's command. After a lost connection it goes on where it was, by the times of the lines.

use std::time::Duration;

use futures::AsyncBufReadExt;
use hatrack_api::run::container;
use jiff::{SignedDuration, Timestamp};
use tokio::time::{Instant, sleep, timeout};

use super::job::{Job, State};
use crate::errors::{self, CommandError};

/// A stream that is silent for so long is opened again, because it may have died without an error.
const SILENCE: Duration = Duration::from_secs(30);

/// Limits of the pause before the log is opened again.
const RETRY: (Duration, Duration) = (Duration::from_millis(50), Duration::from_secs(2));

/// How long to try for the rest of the log of a command that has ended.
const LAST_ATTEMPTS: Duration = Duration::from_secs(20);

/// Longer than any time at the start of a line.
const MAX_TIME: usize = 40;

/// Takes the times off the lines, and drops what was shown before. It keeps no line, which can have any length.
#[derive(Default)]
pub struct Cursor {
    /// The last line that was shown: its time, how many lines had that time, and its bytes so far.
    last: Option<(Timestamp, usize, usize)>,
    /// The lines of stdout and stderr can be slightly out of order.
    newest: Option<Timestamp>,
    /// How many lines with the time of the last have still to pass in this stream.
    repeated: usize,
    /// The time so far, at the start of a line.
    time: Option<Vec<u8>>,
    /// How many bytes of this line were shown.
    shown: usize,
    has_gap: bool,
    /// Whether a line had no time, which makes it an error of the kubelet.
    has_error: bool,
    /// Where the first stream begins.
    tail: Option<u32>,
}

impl Cursor {
    pub fn new(tail: Option<u32>) -> Self {
        Self { tail, ..Self::default() }
    }

    /// Prepares for a new stream, and returns the time from which that has to begin. The API takes whole seconds.
    fn rewind(&mut self) -> Option<Timestamp> {
        (self.time, self.repeated) = (Some(Vec::new()), self.last.map_or(0, |(_, count, _)| count));
        self.last.and_then(|(time, ..)| time.checked_sub(SignedDuration::from_secs(1)).ok())
    }

    /// The new output in a chunk of the stream.
    fn feed(&mut self, chunk: &[u8]) -> Vec<u8> {
        let mut output = Vec::with_capacity(chunk.len());
        for mut part in chunk.split_inclusive(|byte| *byte == b'\n') {
            if let Some(mut time) = self.time.take() {
                let end = part.iter().position(|byte| b" \n".contains(byte));
                time.extend(part[..end.unwrap_or(part.len())].iter().take(MAX_TIME));
                let Some(end) = end else {
                    time.truncate(MAX_TIME);
                    self.time = Some(time);
                    continue;
                };
                self.begin_line(str::from_utf8(&time).ok().and_then(|time| time.parse().ok()));
                part = &part[end + usize::from(part[end] == b' ')..];
            }
            let skipped = self.shown.min(part.len());
            self.shown -= skipped;
            output.extend(&part[skipped..]);
            if let Some((.., bytes)) = &mut self.last {
                *bytes += part.len() - skipped;
            }
            if part.ends_with(b"\n") {
                self.time = Some(Vec::new());
            }
        }
        output
    }

    fn begin_line(&mut self, time: Option<Timestamp>) {
        self.shown = usize::MAX;
        self.has_error |= time.is_none();
        let Some(time) = time else { return };
        let same = self.last.filter(|(last, ..)| *last == time);
        if self.repeated > 0 && Some(time) <= self.newest {
            self.repeated -= usize::from(same.is_some());
            if let Some((.., bytes)) = same.filter(|_| self.repeated == 0) {
                self.shown = bytes;
            }
            return;
        }
        // The node has rotated the log, and serves only its newest part.
        self.has_gap |= std::mem::take(&mut self.repeated) > 0;
        self.last = Some((time, same.map_or(1, |(_, count, _)| count + 1), 0));
        (self.newest, self.shown) = (self.newest.max(Some(time)), 0);
    }
}

/// Shows what is new in the log. With `follow`, it goes on until the command or the connection ends. The inner error is that of the connection.
pub async fn show(job: &Job<'_>, pod: &str, cursor: &mut Cursor, follow: bool) -> anyhow::Result<anyhow::Result<()>> {
    let silent = || Ok(Err(CommandError::failed("failed to read the output: the node does not answer").into()));
    let since = cursor.rewind();
    let tail = cursor.tail.filter(|_| since.is_none());
    let mut stream = match timeout(SILENCE, job.kubernetes.log(job.kind, pod, since, tail, follow)).await {
        Ok(Ok(stream)) => Box::pin(stream),
        Ok(Err(error)) => return Ok(Err(error.into())),
        Err(_) => return silent(),
    };
    loop {
        let (output, length) = match timeout(SILENCE, stream.fill_buf()).await {
            Ok(Ok([])) if std::mem::take(&mut cursor.has_error) => {
                return Ok(Err(CommandError::failed("failed to read the output: the node cannot open the log").into()));
            }
            Ok(Ok([])) => return Ok(Ok(())),
            Ok(Ok(chunk)) => (cursor.feed(chunk), chunk.len()),
            Ok(Err(error)) => return Ok(Err(anyhow::Error::new(error).context("failed to read the output"))),
            Err(_) if follow => return Ok(Ok(())),
            Err(_) => return silent(),
        };
        stream.consume_unpin(length);
        if std::mem::take(&mut cursor.has_gap) {
            job.printer.note("lines may be missing here: the node keeps only the newest part of the output");
        }
        job.relay(&output).await?;
    }
}

/// Shows the log until the command has ended, or a machine that is cut off leaves that open. Returns the last state.
pub async fn follow(job: &Job<'_>, mut state: State, tail: Option<u32>) -> anyhow::Result<State> {
    let (pod, mut cursor, mut pause) = (state.pod_name(), Cursor::new(tail), RETRY.0);
    let (mut give_up, mut is_reported) = (None, false);
    while state.has_started(container::COMMAND) {
        let (is_over, began) = (state.is_over(), Instant::now());
        let shown = show(job, &pod, &mut cursor, !is_over).await?;
        if is_over && shown.is_ok() {
            break;
        }
        if shown.is_err() {
            state = job.until(|_| true).await?;
        } else {
            // The pod tells of the end a moment after the log.
            state = match timeout(RETRY.1, job.until(State::is_over)).await {
                Ok(over) => over?,
                Err(_) => job.until(|_| true).await?,
            };
        }
        if state.is_over() || state.cause.is_some() {
            give_up.get_or_insert_with(|| Instant::now() + LAST_ATTEMPTS);
        }
        let is_late = give_up.is_some_and(|time| time < Instant::now());
        if let Err(error) = &shown {
            pause = if began.elapsed() > SILENCE { RETRY.0 } else { (pause * 2).min(RETRY.1) };
            if (is_late || pause == RETRY.1) && !std::mem::replace(&mut is_reported, true) {
                errors::report(error, job.printer);
            }
            if is_late {
                break;
            }
            sleep(pause).await;
        } else if is_late && !state.is_over() {
            break;
        }
    }
    Ok(state)
}

#[cfg(test)]
mod tests {
    use super::*;

    const LOG: &str = "2026-01-01T00:00:01.000000002Z one\n2026-01-01T00:00:01.000000001Z early error\n\
        2026-01-01T00:00:01.000000003Z same\n2026-01-01T00:00:01.000000003Z same\n2026-01-01T00:00:02.000000000Z \n\
        2026-01-01T00:00:02.500000000Z no end";

    #[test]
    fn wherever_a_stream_is_cut_each_byte_is_shown_once() {
        for first in 0..=LOG.len() {
            let (mut cursor, mut shown) = (Cursor::default(), Vec::new());
            for length in [first, first / 2, LOG.len(), LOG.len()] {
                cursor.rewind();
                shown.extend(LOG.as_bytes()[..length].chunks(7).flat_map(|chunk| cursor.feed(chunk)));
            }
            assert_eq!(String::from_utf8(shown).unwrap(), "one\nearly error\nsame\nsame\n\nno end", "{first}");
            assert!(!cursor.has_gap);
        }
    }

    #[test]
    fn a_log_without_the_last_line_has_a_gap() {
        let mut cursor = Cursor::default();
        cursor.rewind();
        cursor.feed(LOG.as_bytes());
        cursor.rewind();
        assert_eq!(cursor.feed(b"failed to open the log\n2026-01-01T00:01:00.000000000Z later\n"), b"later\n");
        assert!(cursor.has_gap && cursor.has_error);
    }
}
