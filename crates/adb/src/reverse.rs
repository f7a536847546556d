//! The sockets of a phone that lead back to the adb server (`handle_forward_request` in AOSP's `adb.cpp`).
//!
//! The server reads these requests on their way to the phone, and aborts at one that it does not know. So no other is ever sent.

use tokio::io::AsyncReadExt;

use crate::Server;
use crate::server::from_phone;
use crate::wire::{self, Refusal};

/// The request for the list.
pub const LIST: &str = "reverse:list-forward";

/// A line of `adb reverse --list` or `adb forward --list`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Entry<'a> {
    /// The name of the connection to the phone.
    pub transport: &'a str,
    /// The socket that listens.
    pub from: &'a str,
    pub to: &'a str,
}

/// The lines of a list. The name of a connection may have spaces.
pub fn entries(list: &str) -> impl Iterator<Item = Entry<'_>> {
    list.lines().filter_map(|line| {
        let (rest, to) = line.rsplit_once(' ')?;
        let (transport, from) = rest.rsplit_once(' ')?;

        Some(Entry { transport, from, to })
    })
}

/// The reverses of one phone.
#[derive(Debug, Clone)]
pub struct Reverses {
    pub server: Server,
    /// The request that selects the phone.
    pub selection: String,
}

impl Reverses {
    pub async fn list(&self) -> Result<String, Refusal> {
        let mut stream = self.server.open(&self.selection, LIST.as_bytes()).await?;

        from_phone(async { Ok(wire::read_text(&mut stream).await?) }).await
    }

    /// Returns the port on which the phone has begun to listen, if it names one.
    pub async fn add(&self, from: &str, to: &str) -> Result<Option<u16>, Refusal> {
        let answer = self.change(&format!("reverse:forward:norebind:{from};{to}")).await?;

        Ok(answer.get(wire::HEADER..).and_then(|port| port.parse().ok()))
    }

    /// Lets the phone connect to a target for as long as the server has its connection. The server notes the request, and the phone refuses it.
    pub async fn pin(&self, to: &str) -> Result<(), Refusal> {
        self.server.open(&self.selection, format!("reverse:forward:pin:{to};{to}").as_bytes()).await.map(drop)
    }

    pub async fn remove(&self, from: &str) -> Result<(), Refusal> {
        self.change(&format!("reverse:killforward:{from}")).await.map(drop)
    }

    /// Returns what follows the status.
    async fn change(&self, request: &str) -> Result<String, Refusal> {
        const MAX_ANSWER: u64 = 16;

        let mut stream = self.server.open(&self.selection, request.as_bytes()).await?;
        let answer = async {
            wire::read_status(&mut stream).await?;

            let mut rest = String::new();
            stream.take(MAX_ANSWER).read_to_string(&mut rest).await?;
            Ok(rest)
        };

        from_phone(answer).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_is_read_from_the_right() {
        let found: Vec<_> = entries("adb-A (2) tcp:1 jdwp:2\nnonsense\n").collect();

        assert_eq!(found, [Entry { transport: "adb-A (2)", from: "tcp:1", to: "jdwp:2" }]);
    }
}
