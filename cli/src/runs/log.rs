//! Reads the log that a store keeps. After a lost connection it goes on at the byte where it was.

use hatrack_store::client::Error;
use hatrack_store::record::Record;
use hatrack_store::wire::{LogHead, Request, Start};

use super::Kept;
use crate::output::OutputError;

/// How many of the last bytes are compared to tell that a log is still the one that was read.
const COMPARED: usize = 4096;

/// An answer up to this size is read to its end, also if only its start is needed, because that keeps the connection open.
const DRAINED: usize = 1 << 20;

pub struct Cursor {
    next: Start,
    /// The bytes before `next`.
    last: Vec<u8>,
}

/// Whether a log still has the bytes that were read.
pub enum Integrity {
    Whole,
    /// A machine that crashes loses what has not reached its disk, and the next attempt writes in that place.
    Cut,
    /// It is shorter, but between two attempts it may be on its way to another machine. There is nothing new to read.
    Unknown,
}

impl Cursor {
    pub fn new(tail: Option<u32>) -> Self {
        Self { next: tail.map_or(Start::Offset(0), |lines| Start::Tail(lines.into())), last: Vec::new() }
    }

    pub fn has_advanced(&self) -> bool {
        matches!(self.next, Start::Offset(1..))
    }

    /// Compares the last bytes that were read with the log, if the run can have another attempt.
    pub async fn check(&self, kept: &Kept, record: &Record) -> Result<Integrity, Error> {
        let end = match self.next {
            Start::Offset(end) if record.requeue > 0 && !self.last.is_empty() => end,
            _ => return Ok(Integrity::Whole),
        };

        let request = Request::Log { start: Start::Offset(end - self.last.len() as u64), wait: false };
        let mut answer = kept.client.ask(&kept.route, &request).await?;
        let head: LogHead = answer.line().await.map_err(Error::unreachable)?;

        let mut found = Vec::new();
        while found.len() < DRAINED {
            match answer.chunk().await.map_err(Error::unreachable)? {
                chunk if chunk.is_empty() => break,
                chunk => found.extend_from_slice(&chunk),
            }
        }

        Ok(if found.starts_with(&self.last) {
            Integrity::Whole
        } else if self.last.starts_with(&found) && !head.is_running && !record.state.is_ended() {
            Integrity::Unknown
        } else {
            Integrity::Cut
        })
    }

    /// Passes on what is new, and returns whether the command still runs. With `wait`, it first waits some seconds for news. The inner error
    /// is that of the store.
    pub async fn show(
        &mut self,
        kept: &Kept,
        wait: bool,
        relay: impl AsyncFn(&[u8]) -> Result<(), OutputError>,
    ) -> Result<Result<bool, Error>, OutputError> {
        let opened = async {
            let mut answer = kept.client.ask(&kept.route, &Request::Log { start: self.next, wait }).await?;
            let head: LogHead = answer.line().await.map_err(Error::unreachable)?;
            Ok((answer, head))
        };
        let (mut answer, LogHead { mut offset, is_running }) = match opened.await {
            Ok(opened) => opened,
            Err(error) => return Ok(Err(error)),
        };

        loop {
            self.next = Start::Offset(offset);
            match answer.chunk().await {
                Ok(chunk) if chunk.is_empty() => return Ok(Ok(is_running)),
                Ok(chunk) => {
                    relay(&chunk).await?;
                    offset += chunk.len() as u64;

                    self.last.extend_from_slice(&chunk[chunk.len().saturating_sub(COMPARED)..]);
                    self.last.drain(..self.last.len().saturating_sub(COMPARED));
                }
                Err(error) => return Ok(Err(Error::unreachable(error))),
            }
        }
    }
}
