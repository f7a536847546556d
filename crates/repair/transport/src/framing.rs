//! Messages on a stream of bytes: one line of JSON each.

use anyhow::{Context, Result, ensure};
use hatrack_ops::protocol::{Call, Reply};
use hatrack_service::untrusted::clean;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::io::{AsyncBufRead, AsyncBufReadExt, AsyncReadExt, AsyncWrite, AsyncWriteExt};

/// Largest call, in bytes.
pub const MAX_CALL: u64 = 32 << 10;

/// Largest reply, in bytes.
const MAX_REPLY: u64 = 1 << 20;

pub async fn write(stream: &mut (impl AsyncWrite + Unpin), message: &impl Serialize) -> Result<()> {
    let mut line = serde_json::to_vec(message)?;
    line.push(b'\n');
    stream.write_all(&line).await?;
    Ok(stream.flush().await?)
}

/// Reads a message of at most `limit` bytes. `None` at the end of the stream.
pub async fn read<T: DeserializeOwned>(stream: &mut (impl AsyncBufRead + Unpin), limit: u64) -> Result<Option<T>> {
    let (mut line, mut limited) = (Vec::new(), stream.take(limit + 1));
    limited.read_until(b'\n', &mut line).await?;
    ensure!(limited.limit() > 0, "the message has more than {limit} bytes");
    (!line.is_empty()).then(|| parse(&line)).transpose()
}

/// Parses a message. The error quotes the sender, so it is cleaned.
pub(crate) fn parse<T: DeserializeOwned>(bytes: &[u8]) -> Result<T> {
    let message = serde_json::from_slice(bytes);
    message.map_err(|error| anyhow::anyhow!("failed to parse the message: {}", clean(&error.to_string())))
}

/// Writes a call and reads its reply.
pub async fn exchange(stream: &mut (impl AsyncBufRead + AsyncWrite + Unpin), call: &Call) -> Result<Reply> {
    round_trip(stream, call).await
}

pub(crate) async fn round_trip<R: DeserializeOwned>(
    stream: &mut (impl AsyncBufRead + AsyncWrite + Unpin),
    call: &impl Serialize,
) -> Result<R> {
    write(stream, call).await?;
    read(stream, MAX_REPLY).await?.context("the connection ended before the reply")
}
