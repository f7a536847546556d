//! A connection to the adb server, for one request or a stream of lists.

use std::net::SocketAddr;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout, timeout_at};

use super::wire::{self, WireError};

/// Longer output of a phone is truncated.
pub(super) const MAX_OUTPUT: u64 = 64 << 10;

/// An adb server and its timeout.
#[derive(Debug, Clone, Copy)]
pub(super) struct Server {
    pub(super) address: SocketAddr,
    pub(super) deadline: Duration,
}

impl Server {
    /// Opens a connection to a service.
    pub(super) async fn open(self, service: &str) -> Result<Connection, WireError> {
        self.in_time(self.opened(service)).await
    }

    /// Calls a service that returns one text.
    pub(super) async fn call(self, service: &str) -> Result<String, WireError> {
        self.in_time(async { self.opened(service).await?.next(wire::take_block).await }).await
    }

    /// Runs a shell command on a phone and returns its output.
    pub(super) async fn shell(self, transport: &str, command: &str) -> Result<String, WireError> {
        let run = async {
            let mut connection = self.opened(transport).await?;
            connection.ask(&format!("shell:{command}")).await?;
            connection.rest().await
        };
        self.in_time(run).await
    }

    async fn opened(self, service: &str) -> Result<Connection, WireError> {
        let stream = TcpStream::connect(self.address).await.map_err(WireError::Io)?;
        stream.set_nodelay(true).map_err(WireError::Io)?;
        let mut connection = Connection { stream, input: Vec::new(), begun: None, deadline: self.deadline };
        connection.ask(service).await?;
        Ok(connection)
    }

    async fn in_time<T>(self, work: impl Future<Output = Result<T, WireError>>) -> Result<T, WireError> {
        timeout(self.deadline, work).await.unwrap_or(Err(WireError::Late(self.deadline)))
    }
}

/// A connection with a buffer, so that reading is cancel-safe.
#[derive(Debug)]
pub(super) struct Connection {
    stream: TcpStream,
    input: Vec<u8>,
    /// When the first byte of an incomplete response arrived.
    begun: Option<Instant>,
    deadline: Duration,
}

impl Connection {
    /// Waits for the next list without a limit. Once it has begun, it must be complete within the deadline.
    pub(super) async fn next_list(&mut self) -> Result<String, WireError> {
        self.next(wire::take_block).await
    }

    async fn ask(&mut self, service: &str) -> Result<(), WireError> {
        self.stream.write_all(&wire::request(service)).await.map_err(WireError::Io)?;
        self.next(wire::take_status).await
    }

    async fn next<T>(&mut self, take: impl Fn(&mut Vec<u8>) -> Result<Option<T>, WireError>) -> Result<T, WireError> {
        loop {
            if let Some(taken) = take(&mut self.input)? {
                self.begun = None;
                return Ok(taken);
            }
            if self.read().await? == 0 {
                return Err(WireError::Cut);
            }
        }
    }

    async fn read(&mut self) -> Result<usize, WireError> {
        if !self.input.is_empty() && self.begun.is_none() {
            self.begun = Some(Instant::now());
        }
        let read = self.stream.read_buf(&mut self.input);
        match self.begun {
            None => read.await.map_err(WireError::Io),
            Some(begun) => match timeout_at(begun + self.deadline, read).await {
                Ok(read) => read.map_err(WireError::Io),
                Err(_) => Err(WireError::Late(self.deadline)),
            },
        }
    }

    /// Reads everything until the end or the limit.
    async fn rest(mut self) -> Result<String, WireError> {
        (&mut self.stream).take(MAX_OUTPUT).read_to_end(&mut self.input).await.map_err(WireError::Io)?;
        Ok(String::from_utf8_lossy(&self.input).into_owned())
    }
}
