//! Frames of the adb server's protocol on a stream (AOSP `packages/modules/adb/OVERVIEW.TXT`).
//!
//! Nothing here reads ahead, so the rest of a stream can be handed on after any frame.

use std::io;
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader, copy, copy_buf, sink};
use tokio::net::TcpStream;
use tokio::time::timeout;

pub const OKAY: &[u8; 4] = b"OKAY";
const FAIL: &[u8; 4] = b"FAIL";

/// As large as a pipe.
const BUFFER: usize = 64 << 10;

/// How long a client may go on sending after the end of its answer.
const LINGER: Duration = Duration::from_secs(10);

/// The text of a `FAIL`, which adb shows to its user.
#[derive(Debug, PartialEq, Eq)]
pub struct Refusal(pub String);

impl From<io::Error> for Refusal {
    fn from(error: io::Error) -> Self {
        Self(format!("hatrack: the connection to the phones broke: {error}"))
    }
}

/// A text after its length in four hex digits. The format ends at 65,535 bytes.
pub fn block(text: impl AsRef<[u8]>) -> Vec<u8> {
    let text = text.as_ref();
    let text = text.get(..u16::MAX.into()).unwrap_or(text);
    [format!("{:04x}", text.len()).as_bytes(), text].concat()
}

pub async fn read_block(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<Vec<u8>> {
    let mut digits = [0; 4];
    stream.read_exact(&mut digits).await?;
    let length = digits.iter().try_fold(0, |length, digit| Some(length * 16 + char::from(*digit).to_digit(16)?));
    let mut text = vec![0; length.ok_or_else(not_adb)? as usize];
    stream.read_exact(&mut text).await?;
    Ok(text)
}

pub async fn read_text(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<String> {
    Ok(String::from_utf8_lossy(&read_block(stream).await?).into_owned())
}

/// Sends a request, and reads its status.
pub async fn ask(stream: &mut (impl AsyncRead + AsyncWrite + Unpin), request: impl AsRef<[u8]>) -> Result<(), Refusal> {
    stream.write_all(&block(request)).await?;
    let mut status = [0; 4];
    stream.read_exact(&mut status).await?;
    match &status {
        OKAY => Ok(()),
        FAIL => Err(Refusal(read_text(stream).await?)),
        _ => Err(not_adb().into()),
    }
}

/// Sends `OKAY` and a text.
pub async fn answer(stream: &mut (impl AsyncWrite + Unpin), text: &str) -> Result<(), Refusal> {
    Ok(stream.write_all(&[OKAY.as_slice(), &block(text)].concat()).await?)
}

/// A client that has gone needs no reason.
pub async fn refuse(stream: &mut (impl AsyncWrite + Unpin), Refusal(reason): &Refusal) {
    _ = stream.write_all(&[FAIL.as_slice(), &block(reason)].concat()).await;
}

/// Copies both ways until the server has ended. What a client sent before it closed still arrives.
pub async fn splice(
    (from_client, mut to_client): (impl AsyncRead + Unpin, impl AsyncWrite + Unpin),
    (from_server, mut to_server): (impl AsyncRead + Unpin, impl AsyncWrite + Unpin),
) {
    let up = async move {
        _ = copy_buf(&mut BufReader::with_capacity(BUFFER, from_client), &mut to_server).await;
        _ = to_server.shutdown().await;
        // A pipe ends only when it is closed.
        drop(to_server);
        std::future::pending::<()>().await;
    };
    let mut from_server = BufReader::with_capacity(BUFFER, from_server);
    tokio::select! {
        () = up => {}
        _ = copy_buf(&mut from_server, &mut to_client) => {}
    }
}

/// As [`splice`], and then closes the client's socket. If input were still unread then, the kernel would discard the end of the output.
pub async fn splice_and_close(client: &mut TcpStream, server: (impl AsyncRead + Unpin, impl AsyncWrite + Unpin)) {
    splice(client.split(), server).await;
    _ = client.shutdown().await;
    _ = timeout(LINGER, copy(client, &mut sink())).await;
}

fn not_adb() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, "the other side does not speak adb")
}
