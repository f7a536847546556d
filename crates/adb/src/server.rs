//! The adb server of a machine. Each request has a connection of its own.

use std::net::SocketAddr;
use std::time::Duration;

use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::wire::{self, Refusal};

/// The size of a message to a phone before Android 7. A request that does not fit makes the adb server abort (`connect_to_remote`).
pub const SMALL_MESSAGE: usize = 4096;

/// How long the server or a phone may take for an answer.
const TIMEOUT: Duration = Duration::from_mins(1);

#[derive(Debug, Clone, Copy)]
pub struct Server(pub SocketAddr);

impl Server {
    /// A connection on which the server has accepted a request.
    pub async fn ask(self, request: &str) -> Result<TcpStream, Refusal> {
        let asked = async {
            let unreachable =
                |error| Refusal::own(&format!("the adb server of the machine cannot be reached: {error}"));
            let mut stream = TcpStream::connect(self.0).await.map_err(unreachable)?;

            stream.set_nodelay(true)?;
            wire::ask(&mut stream, request).await.map(|()| stream)
        };

        timeout(TIMEOUT, asked).await.map_err(|_| silent_server())?
    }

    /// The text with which the server answers a request.
    pub async fn query(self, request: &str) -> Result<String, Refusal> {
        let mut stream = self.ask(request).await?;

        Ok(timeout(TIMEOUT, wire::read_text(&mut stream)).await.map_err(|_| silent_server())??)
    }

    /// A connection to a service of a phone. `selection` is the request that selects the phone.
    pub async fn open(self, selection: &str, service: &[u8]) -> Result<TcpStream, Refusal> {
        if service.len() >= SMALL_MESSAGE {
            return Err(Refusal::own("a command for the phone is too long"));
        }

        let mut stream = self.ask(selection).await?;
        from_phone(wire::ask(&mut stream, service)).await?;
        Ok(stream)
    }
}

/// Limits the wait for an answer of a phone.
pub(crate) async fn from_phone<T>(answer: impl Future<Output = Result<T, Refusal>>) -> Result<T, Refusal> {
    timeout(TIMEOUT, answer).await.map_err(|_| Refusal::own("the phone does not answer"))?
}

fn silent_server() -> Refusal {
    Refusal::own("the adb server of the machine does not answer")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_command_that_could_end_the_server_is_not_sent() {
        let nowhere = Server(SocketAddr::from(([127, 0, 0, 1], 0)));
        let refusal = nowhere.open("host:transport-any", &[b'x'; SMALL_MESSAGE]).await.unwrap_err();

        assert!(refusal.0.contains("too long"), "{refusal:?}");
    }
}
