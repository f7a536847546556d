//! `adb reverse`: sockets of a phone that lead to ports of this computer.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use hatrack_adb::reverse::{LIST, entries};
use hatrack_adb::wire::{self, Refusal};
use tokio::io::{AsyncReadExt, copy, sink};
use tokio::net::TcpStream;
use tokio::sync::{Mutex, oneshot, watch};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::relay::splice_and_close;
use crate::reverse::{LISTEN, Listening, NO_REBIND, TAKE};
use crate::ssh::{Session, Ssh};

/// Time between two attempts to let a phone listen again.
const RETRY: Duration = Duration::from_secs(2);

/// How long the gate may take to remove a listener.
const REMOVE_TIMEOUT: Duration = Duration::from_secs(10);

/// By the name of the phone, and its socket.
#[derive(Default)]
pub struct Reverses {
    all: Mutex<BTreeMap<(String, String), Reverse>>,
    /// As with adb, they outlast the removal of their reverse.
    connections: Arc<Mutex<JoinSet<()>>>,
}

struct Reverse {
    /// Where it leads, as the wearer has written it.
    local: String,
    /// What the phone's list shows in its place.
    target: watch::Receiver<String>,
    /// Dropping it removes the listener.
    stop: oneshot::Sender<()>,
    task: JoinSet<()>,
}

impl Reverses {
    /// Returns the port if it is new, and the phone names it.
    pub async fn add(
        &self,
        ssh: &Arc<Ssh>,
        phone: String,
        socket: String,
        local: String,
        may_replace: bool,
    ) -> Result<Option<u16>, Refusal> {
        let destination = Destination::parse(&local)?;
        let option = if may_replace { "" } else { NO_REBIND };
        let (session, listening) = listen(ssh, &phone, &format!("{option}{socket}")).await?;

        let port = listening.port;
        let socket = port.map_or(socket, |port| format!("tcp:{port}"));
        let (stop, stopped) = oneshot::channel();
        let listener = Listener {
            ssh: Arc::clone(ssh),
            phone: phone.clone(),
            socket: socket.clone(),
            destination,
            target: watch::Sender::new(listening.target.clone()),
            connections: Arc::clone(&self.connections),
        };

        let mut reverse = Reverse { local, target: listener.target.subscribe(), stop, task: JoinSet::new() };
        reverse.task.spawn(listener.run(session, listening, stopped));

        let replaced = self.all.lock().await.insert((phone, socket), reverse);
        let Some(replaced) = replaced else { return Ok(port) };

        replaced.remove().await;
        Ok(None)
    }

    /// The phone no longer listens when this returns.
    pub async fn remove(&self, phone: String, socket: String) -> Result<(), Refusal> {
        let not_found = Refusal(format!("listener '{socket}' not found"));
        let reverse = self.all.lock().await.remove(&(phone, socket));

        reverse.ok_or(not_found)?.remove().await;
        Ok(())
    }

    pub async fn remove_all(&self, phone: &str) {
        let own: Vec<_> = self.all.lock().await.extract_if(.., |(name, _), _| name == phone).collect();

        for (_, reverse) in own {
            reverse.remove().await;
        }
    }

    /// The text of `adb reverse --list`: those of this computer that the phone has now.
    pub async fn list(&self, ssh: &Ssh, phone: &str) -> Result<String, Refusal> {
        let listed = wire::read_text(&mut ssh.open(phone, LIST).await?.stream).await?;
        let all = self.all.lock().await;

        let mut text = String::new();
        for entry in entries(&listed) {
            if let Some(own) = all.values().find(|own| *own.target.borrow() == entry.to) {
                _ = writeln!(text, "{} {} {}", entry.transport, entry.from, own.local);
            }
        }
        Ok(text)
    }
}

impl Reverse {
    async fn remove(mut self) {
        drop(self.stop);
        _ = timeout(REMOVE_TIMEOUT, self.task.join_next()).await;
    }
}

async fn listen(ssh: &Ssh, phone: &str, socket: &str) -> Result<(Session, Listening), Refusal> {
    let mut session = ssh.open(phone, &format!("{LISTEN}{socket}")).await?;
    let answer = wire::read_block(&mut session.stream).await?;

    Ok((session, serde_json::from_slice(&answer).map_err(io::Error::from)?))
}

struct Listener {
    ssh: Arc<Ssh>,
    phone: String,
    socket: String,
    destination: Destination,
    target: watch::Sender<String>,
    connections: Arc<Mutex<JoinSet<()>>>,
}

impl Listener {
    /// Unlike adb's own, a reverse comes back after a phone has reconnected, as a forward does.
    async fn run(self, mut session: Session, mut listening: Listening, mut stopped: oneshot::Receiver<()>) {
        loop {
            tokio::select! {
                _ = &mut stopped => break,
                () = self.accept(&mut session, &listening.ticket) => {}
            }
            tokio::select! {
                _ = &mut stopped => return,
                again = self.listen_again() => (session, listening) = again,
            }
            self.target.send_replace(listening.target.clone());
        }

        // The gate ends when it has removed the listener.
        let (mut output, input) = session.stream.into_inner();
        drop(input);
        _ = copy(&mut output, &mut sink()).await;
    }

    async fn accept(&self, session: &mut Session, ticket: &str) {
        while session.stream.read_u8().await.is_ok() {
            let connection = connect(Arc::clone(&self.ssh), format!("{TAKE}{ticket}"), self.destination.clone());
            let mut connections = self.connections.lock().await;

            while connections.try_join_next().is_some() {}
            // As with adb, the phone only sees that its connection is closed.
            connections.spawn(async { _ = connection.await });
        }
    }

    async fn listen_again(&self) -> (Session, Listening) {
        loop {
            sleep(RETRY).await;
            if let Ok(again) = listen(&self.ssh, &self.phone, &self.socket).await {
                return again;
            }
        }
    }
}

async fn connect(ssh: Arc<Ssh>, request: String, destination: Destination) -> Result<(), Refusal> {
    let mut session = ssh.session().await?;
    wire::ask(&mut session.stream, request).await?;

    let mut server = destination.connect().await?;
    server.set_nodelay(true)?;
    splice_and_close(&mut server, session.stream.into_inner()).await;
    Ok(())
}

/// Where a reverse leads. Without a host, that is this computer.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Destination {
    host: Option<String>,
    port: u16,
}

impl Destination {
    fn parse(socket: &str) -> Result<Self, Refusal> {
        let parsed = socket.strip_prefix("tcp:").and_then(|address| {
            let (host, port) = address.rsplit_once(':').unwrap_or(("localhost", address));
            let host = (host != "localhost").then(|| host.trim_matches(['[', ']']).to_owned());

            Some(Self { host, port: port.parse().ok().filter(|port| *port != 0)? })
        });

        parsed.ok_or_else(|| Refusal::own(&format!("`{socket}` must have the form tcp:PORT or tcp:HOST:PORT")))
    }

    /// A development server may listen on only one of the two addresses of `localhost`.
    async fn connect(&self) -> io::Result<TcpStream> {
        let loopback: [SocketAddr; 2] =
            [(Ipv4Addr::LOCALHOST, self.port).into(), (Ipv6Addr::LOCALHOST, self.port).into()];

        match &self.host {
            Some(host) => TcpStream::connect((host.as_str(), self.port)).await,
            None => TcpStream::connect(loopback.as_slice()).await,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reverse_leads_to_a_port() {
        let parsed = |text| Destination::parse(text).ok().map(|it| (it.host, it.port));

        assert_eq!(parsed("tcp:8081"), Some((None, 8081)));
        assert_eq!(parsed("tcp:[::1]:80"), Some((Some("::1".to_owned()), 80)));
        for wrong in ["tcp:0", "tcp:", "tcp:65536", "localabstract:a", "8081"] {
            assert_eq!(parsed(wrong), None, "{wrong}");
        }
    }
}
