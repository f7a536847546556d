//! Reads the log that a store keeps. After a lost connection it goes on at the byte where it was.

use hatrack_store::client::{Error, Stream};
use hatrack_store::record::Record;
use hatrack_store::wire::{LogHead, Request, Start};

use super::Kept;
use crate::output::OutputError;

/// How many of the last bytes are compared to tell that a log is still the one that was read.
const COMPARED: usize = 4096;

/// An answer up to this size is read to its end, also if it is not needed, because that keeps the connection open.
const DRAINED: usize = 1 << 20;

pub struct Cursor {
    next: Start,
    /// The bytes before `next`.
    last: Vec<u8>,
    /// Whether the log has lines before the tail that was asked for.
    has_skipped: bool,
}

pub enum Reading {
    Continued {
        is_running: bool,
    },
    /// The log no longer has the bytes that were read. A machine that crashes loses what has not reached its disk, and the next attempt
    /// writes in that place.
    Cut,
}

#[derive(Debug, PartialEq, Eq)]
enum Integrity {
    Whole,
    Cut,
    /// The log is shorter between two attempts. The next one, or the end of the run, shows whether that is for good.
    Unknown,
}

impl Cursor {
    pub fn new(tail: Option<u32>) -> Self {
        let next = tail.map_or(Start::Offset(0), |lines| Start::Tail(lines.into()));

        Self { next, last: Vec::new(), has_skipped: false }
    }

    pub const fn has_skipped(&self) -> bool {
        self.has_skipped
    }

    pub fn has_advanced(&self) -> bool {
        matches!(self.next, Start::Offset(1..))
    }

    pub fn is_within_a_line(&self) -> bool {
        self.last.last().is_some_and(|byte| *byte != b'\n')
    }

    /// Passes on what is new, and returns whether the command still runs. With `wait`, it first waits some seconds for news. The inner error
    /// is that of the store.
    pub async fn show(
        &mut self,
        kept: &Kept,
        wait: bool,
        relay: impl AsyncFn(&[u8]) -> Result<(), OutputError>,
    ) -> Result<Result<bool, Error>, OutputError> {
        let (answer, head) = match open(kept, self.next, wait).await {
            Ok(opened) => opened,
            Err(error) => return Ok(Err(error)),
        };

        self.has_skipped |= matches!(self.next, Start::Tail(_)) && head.offset > 0;
        Ok(self.pass_on(head.offset, Vec::new(), answer, relay).await?.map(|()| head.is_running))
    }

    /// Like [`show`](Self::show). If the run can have another attempt, it asks for the last bytes that were read along with the news, and
    /// passes on nothing if they have changed. One answer has both, so that no crash can come between them.
    pub async fn show_unless_cut(
        &mut self,
        kept: &Kept,
        record: &Record,
        wait: bool,
        relay: impl AsyncFn(&[u8]) -> Result<(), OutputError>,
    ) -> Result<Result<Reading, Error>, OutputError> {
        let end = match self.next {
            Start::Offset(end @ 1..) if record.requeue > 0 => end,
            _ => return Ok(self.show(kept, wait, relay).await?.map(|is_running| Reading::Continued { is_running })),
        };

        let overlap = self.overlap();
        let reread = async {
            if wait {
                let (mut news, _) = open(kept, self.next, true).await?;
                read_at_least(&mut news, DRAINED).await?;
            }

            let (mut answer, head) = open(kept, Start::Offset(end - overlap as u64), false).await?;
            let found = read_at_least(&mut answer, overlap).await?;
            Ok((answer, head.is_running, found))
        };
        let (answer, is_running, mut found) = match reread.await {
            Ok(reread) => reread,
            Err(error) => return Ok(Err(error)),
        };

        match self.integrity(&found, !is_running && !record.state.is_ended()) {
            Integrity::Whole => {
                let news = found.split_off(overlap);
                self.last = found;

                Ok(self.pass_on(end, news, answer, relay).await?.map(|()| Reading::Continued { is_running }))
            }
            Integrity::Cut => Ok(Ok(Reading::Cut)),
            Integrity::Unknown => Ok(Ok(Reading::Continued { is_running })),
        }
    }

    /// How many bytes before `next` are read again. After `--tail 0` none is known yet, but the log must still reach that far.
    fn overlap(&self) -> usize {
        match self.next {
            Start::Offset(end) if self.last.is_empty() => usize::try_from(end).unwrap_or(COMPARED).min(COMPARED),
            _ => self.last.len(),
        }
    }

    /// `found` is what the log has from the start of the overlap on.
    fn integrity(&self, found: &[u8], is_between_attempts: bool) -> Integrity {
        let agrees = self.last.iter().zip(found).all(|(read, found)| read == found);

        if agrees && found.len() >= self.overlap() {
            Integrity::Whole
        } else if agrees && is_between_attempts {
            Integrity::Unknown
        } else {
            Integrity::Cut
        }
    }

    /// Relays `chunk`, which begins at `offset`, and the rest of the answer.
    async fn pass_on(
        &mut self,
        mut offset: u64,
        mut chunk: Vec<u8>,
        mut answer: Stream,
        relay: impl AsyncFn(&[u8]) -> Result<(), OutputError>,
    ) -> Result<Result<(), Error>, OutputError> {
        loop {
            if !chunk.is_empty() {
                relay(&chunk).await?;
            }

            offset += chunk.len() as u64;
            self.next = Start::Offset(offset);
            self.last.extend_from_slice(&chunk[chunk.len().saturating_sub(COMPARED)..]);
            self.last.drain(..self.last.len().saturating_sub(COMPARED));

            chunk = match answer.chunk().await {
                Ok(next) if next.is_empty() => return Ok(Ok(())),
                Ok(next) => next.into(),
                Err(error) => return Ok(Err(Error::unreachable(error))),
            };
        }
    }
}

async fn open(kept: &Kept, start: Start, wait: bool) -> Result<(Stream, LogHead), Error> {
    let mut answer = kept.client.ask(&kept.route, &Request::Log { start, wait }).await?;
    let head = answer.line().await.map_err(Error::unreachable)?;

    Ok((answer, head))
}

/// Fewer bytes mean that the answer has ended.
async fn read_at_least(answer: &mut Stream, length: usize) -> Result<Vec<u8>, Error> {
    let mut found = Vec::new();

    while found.len() < length {
        match answer.chunk().await.map_err(Error::unreachable)? {
            chunk if chunk.is_empty() => break,
            chunk => found.extend_from_slice(&chunk),
        }
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_is_cut_if_it_has_other_bytes_or_is_shorter_for_good() {
        let cursor = Cursor { next: Start::Offset(9000), last: b"abc".to_vec(), ..Cursor::new(None) };

        assert_eq!(cursor.integrity(b"abc", false), Integrity::Whole);
        assert_eq!(cursor.integrity(b"abcd", true), Integrity::Whole);
        assert_eq!(cursor.integrity(b"ab", true), Integrity::Unknown);
        assert_eq!(cursor.integrity(b"ab", false), Integrity::Cut);
        assert_eq!(cursor.integrity(b"ax", true), Integrity::Cut);
        assert_eq!(cursor.integrity(b"abxd", false), Integrity::Cut);
    }

    #[test]
    fn a_log_of_which_nothing_was_read_must_still_reach_the_cursor() {
        let at = |end| Cursor { next: Start::Offset(end), ..Cursor::new(Some(0)) };

        assert_eq!(at(3).integrity(b"abc", false), Integrity::Whole);
        assert_eq!(at(3).integrity(b"ab", false), Integrity::Cut);
        assert_eq!(at(9000).overlap(), COMPARED);
    }
}
