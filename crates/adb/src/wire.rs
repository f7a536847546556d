//! Frames of the adb server's protocol on a stream (AOSP `packages/modules/adb/OVERVIEW.TXT`).
//!
//! Nothing here reads ahead, so the rest of a stream can be handed on after any frame.

use std::io;

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

pub const OKAY: &[u8; 4] = b"OKAY";
const FAIL: &[u8; 4] = b"FAIL";

/// The length of a status, and of the digits before a text.
pub const HEADER: usize = 4;

/// The text of a `FAIL`, which adb shows to its user.
#[derive(Debug, PartialEq, Eq)]
pub struct Refusal(pub String);

impl Refusal {
    const OWN: &str = "hatrack: ";

    /// In hatrack's own words, as opposed to adb's.
    pub fn own(reason: &str) -> Self {
        Self(format!("{}{reason}", Self::OWN))
    }

    /// The text for a message of hatrack itself.
    pub fn reason(&self) -> &str {
        self.0.strip_prefix(Self::OWN).unwrap_or(&self.0)
    }
}

impl From<io::Error> for Refusal {
    fn from(error: io::Error) -> Self {
        Self::own(&format!("the connection to the phones broke: {error}"))
    }
}

/// A text after its length in four hex digits. The format ends at 65,535 bytes.
pub fn block(text: impl AsRef<[u8]>) -> Vec<u8> {
    let text = text.as_ref();
    let text = text.get(..u16::MAX.into()).unwrap_or(text);
    [format!("{:04x}", text.len()).as_bytes(), text].concat()
}

pub async fn read_block(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<Vec<u8>> {
    let mut digits = [0; HEADER];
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
    read_status(stream).await
}

pub async fn read_status(stream: &mut (impl AsyncRead + Unpin)) -> Result<(), Refusal> {
    let mut status = [0; HEADER];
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

fn not_adb() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, "the other side does not speak adb")
}
