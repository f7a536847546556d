//! Reads the log that a store keeps. After a lost connection it goes on at the byte where it was.

use hatrack_store::client::Error;
use hatrack_store::wire::{LogHead, Request, Start};

use super::Kept;
use crate::output::OutputError;

pub struct Cursor(Start);

impl Cursor {
    pub fn new(tail: Option<u32>) -> Self {
        Self(tail.map_or(Start::Offset(0), |lines| Start::Tail(lines.into())))
    }

    pub fn has_advanced(&self) -> bool {
        matches!(self.0, Start::Offset(1..))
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
            let mut answer = kept.client.ask(&kept.route, &Request::Log { start: self.0, wait }).await?;
            let head: LogHead = answer.line().await.map_err(Error::unreachable)?;
            Ok((answer, head))
        };
        let (mut answer, LogHead { mut offset, is_running }) = match opened.await {
            Ok(opened) => opened,
            Err(error) => return Ok(Err(error)),
        };

        loop {
            self.0 = Start::Offset(offset);
            match answer.chunk().await {
                Ok(chunk) if chunk.is_empty() => return Ok(Ok(is_running)),
                Ok(chunk) => {
                    relay(&chunk).await?;
                    offset += chunk.len() as u64;
                }
                Err(error) => return Ok(Err(Error::unreachable(error))),
            }
        }
    }
}
