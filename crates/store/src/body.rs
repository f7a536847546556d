//! Connects the bodies of HTTP to threads that read and write files. Every wait has a limit.

use std::io::{self, BufRead, Read, Write};
use std::time::Duration;

use bytes::{Buf, Bytes};
use futures::stream;
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt, Full, StreamBody};
use hyper::body::{Frame, Incoming};
use tokio::runtime::Handle;
use tokio::sync::mpsc;
use tokio::time::timeout;

/// A peer that sends nothing for so long counts as gone. A store that waits for news in a log answers sooner.
pub const SILENCE: Duration = Duration::from_secs(30);

/// A peer that takes nothing for so long counts as gone. It can be a pager at which somebody reads.
const STALL: Duration = Duration::from_mins(5);

const CHUNK: usize = 128 << 10;

pub type Body = UnsyncBoxBody<Bytes, io::Error>;

pub fn whole(bytes: impl Into<Bytes>) -> Body {
    Full::new(bytes.into()).map_err(|never| match never {}).boxed_unsync()
}

/// A body that a thread writes. After an error it breaks off, so that it does not pass for a whole one.
pub fn written_by(write: impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'static) -> Body {
    let (sender, mut receiver) = mpsc::channel(2);
    let mut pipe = Pipe { sender, runtime: Handle::current(), chunk: Vec::new() };

    tokio::task::spawn_blocking(move || {
        if let Err(error) = write(&mut pipe).and_then(|()| pipe.flush()) {
            _ = pipe.send(Err(error));
        }
    });
    StreamBody::new(stream::poll_fn(move |context| receiver.poll_recv(context))).boxed_unsync()
}

struct Pipe {
    sender: mpsc::Sender<io::Result<Frame<Bytes>>>,
    runtime: Handle,
    chunk: Vec<u8>,
}

impl Pipe {
    fn send(&self, frame: io::Result<Frame<Bytes>>) -> io::Result<()> {
        let sent = self.runtime.block_on(async { timeout(STALL, self.sender.send(frame)).await })?;

        sent.map_err(|_| io::ErrorKind::BrokenPipe.into())
    }
}

impl Write for Pipe {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.chunk.extend_from_slice(bytes);
        if self.chunk.len() >= CHUNK {
            self.flush()?;
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        let chunk = std::mem::take(&mut self.chunk);

        if chunk.is_empty() { Ok(()) } else { self.send(Ok(Frame::data(chunk.into()))) }
    }
}

/// A body that arrives. Only a thread that may block uses it as a reader.
pub struct Stream {
    body: Incoming,
    runtime: Handle,
    rest: Bytes,
}

impl Stream {
    pub(crate) fn new(body: Incoming) -> Self {
        Self { body, runtime: Handle::current(), rest: Bytes::new() }
    }

    /// The next bytes. They are empty at the end.
    pub async fn chunk(&mut self) -> io::Result<Bytes> {
        while self.rest.is_empty() {
            let frame = timeout(SILENCE, self.body.frame()).await;
            let Some(frame) = frame.map_err(|_| io::Error::new(io::ErrorKind::TimedOut, "it is silent"))? else {
                break;
            };
            self.rest = frame.map_err(io::Error::other)?.into_data().unwrap_or_default();
        }
        Ok(std::mem::take(&mut self.rest))
    }

    /// The next line, for a task.
    pub async fn line<T: serde::de::DeserializeOwned>(&mut self) -> io::Result<T> {
        let mut start = self.chunk().await?;
        while !start.contains(&b'\n') && start.len() < CHUNK {
            let chunk = self.chunk().await?;
            if chunk.is_empty() {
                break;
            }
            start = [start, chunk].concat().into();
        }

        let mut rest = &start[..];
        let value = crate::wire::read_line(&mut rest)?;
        self.rest = start.slice_ref(rest);
        Ok(value)
    }
}

impl BufRead for Stream {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        if self.rest.is_empty() {
            self.rest = self.runtime.clone().block_on(self.chunk())?;
        }
        Ok(&self.rest)
    }

    fn consume(&mut self, length: usize) {
        self.rest.advance(length);
    }
}

impl Read for Stream {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.fill_buf()?.read(buffer)?;

        self.consume(length);
        Ok(length)
    }
}
