//! Reads the log that a store keeps. After a lost connection it goes on at the byte where it was.

use hatrack_store::client::Error;
use hatrack_store::record::Record;
use hatrack_store::wire::{LogHead, Request, Start};

use super::Kept;
use crate::output::OutputError;

/// How many of the last bytes are compared to tell that a log is still the one that was read.
const COMPARED: usize = 4096;

pub struct Cursor {
    first: Start,
    next: Start,
    /// The bytes before `next`.
    last: Vec<u8>,
    /// Whether the last request was answered in full while the command ran.
    is_connected: bool,
}

impl Cursor {
    pub fn new(tail: Option<u32>) -> Self {
        let first = tail.map_or(Start::Offset(0), |lines| Start::Tail(lines.into()));

        Self { first, next: first, last: Vec::new(), is_connected: false }
    }

    pub fn has_advanced(&self) -> bool {
        matches!(self.next, Start::Offset(1..))
    }

    /// Goes back to where it began if the log has lost bytes that were passed on, and returns whether it has. A machine that crashes loses
    /// what has not reached its disk, and the next attempt writes in that place.
    pub async fn rewind_if_cut(&mut self, kept: &Kept, record: &Record) -> Result<bool, Error> {
        let Start::Offset(end) = self.next else { return Ok(false) };
        if self.is_connected || record.requeue == 0 || self.last.is_empty() {
            return Ok(false);
        }

        let request = Request::Log { start: Start::Offset(end - self.last.len() as u64), wait: false };
        let mut answer = kept.client.ask(&kept.route, &request).await?;
        let head: LogHead = answer.line().await.map_err(Error::unreachable)?;

        let mut found = Vec::new();
        while found.len() < self.last.len() {
            match answer.chunk().await.map_err(Error::unreachable)? {
                chunk if chunk.is_empty() => break,
                chunk => found.extend_from_slice(&chunk),
            }
        }

        // Between two attempts, the log may be on its way to another machine.
        let may_follow = self.last.starts_with(&found) && !head.is_running && !record.state.is_ended();
        let is_cut = !found.starts_with(&self.last) && !may_follow;
        if is_cut {
            self.next = self.first;
            self.last.clear();
        }
        Ok(is_cut)
    }

    /// Passes on what is new, and returns whether the command still runs. With `wait`, it first waits some seconds for news. The inner error
    /// is that of the store.
    pub async fn show(
        &mut self,
        kept: &Kept,
        wait: bool,
        relay: impl AsyncFn(&[u8]) -> Result<(), OutputError>,
    ) -> Result<Result<bool, Error>, OutputError> {
        self.is_connected = false;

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
                Ok(chunk) if chunk.is_empty() => {
                    self.is_connected = is_running;
                    return Ok(Ok(is_running));
                }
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
