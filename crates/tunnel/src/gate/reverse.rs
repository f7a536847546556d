//! A listener of a phone, which leads to a socket of this gate and to nothing else on the machine.
//!
//! adb 34 aborts if a phone connects to a target that is not in its own table of reverses (`IsReverseConfigured`). It takes a target out of that
//! table before the phone has stopped listening, and when `tcp:0` is asked for twice. A wearer could so end the server of all others. The target
//! is therefore pinned in that table first, and stays there. It leads nowhere once this gate has ended.

use std::hash::{BuildHasher, RandomState};
use std::time::Duration;

use hatrack_adb::reverse::{Reverses, entries};
use hatrack_adb::wire::Refusal;
use tokio::io::{AsyncWrite, AsyncWriteExt};
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};

use super::handover::{self, Socket};
use crate::reverse::{Listening, NO_REBIND};

/// The kinds of socket on which a phone may listen. That of a pin is not among them.
const KINDS: [&str; 4] = ["tcp:", "localabstract:", "localfilesystem:", "localreserved:"];

/// Longer than the name of any Unix socket.
const MAX_SOCKET: usize = 128;

/// `tcp:0` takes a port from here up, and tries so many others if that is in use.
const FIRST_FREE_PORT: u16 = 1 << 15;
const PORT_ATTEMPTS: usize = 8;

/// What the name of each gate's socket begins with.
const TARGET: &str = "hatrack-reverse-";

/// The most connections that wait for the proxy. Further ones are closed: the adb server would stand still while its `connect` waits.
const MAX_WAITING: usize = 512;

/// How long the proxy may take to ask for a connection.
const TAKE_TIMEOUT: Duration = Duration::from_mins(1);

/// Time between two looks at whether the phone still listens. It stops without a word when its connection is lost.
const CHECK: Duration = Duration::from_secs(2);

/// How long a phone may keep a hat from ending.
const REMOVE_TIMEOUT: Duration = Duration::from_secs(5);

pub struct Reverse {
    phone: Reverses,
    /// The adb server connects to it.
    target: Socket,
    tickets: Socket,
}

impl Reverse {
    pub fn new(phone: Reverses) -> Result<Self, Refusal> {
        Ok(Self { phone, target: Socket::open(TARGET)?, tickets: Socket::open(handover::TICKET)? })
    }

    fn target(&self) -> String {
        format!("localabstract:{}", self.target.name)
    }

    /// `request` is the socket of the phone, as the wearer has written it.
    pub async fn listen(&self, request: &[u8]) -> Result<Listening, Refusal> {
        let request = String::from_utf8_lossy(request);
        let kept = request.strip_prefix(NO_REBIND);
        let socket = checked(kept.unwrap_or(&request))?;

        self.phone.pin(&self.target()).await?;
        self.make_room(socket, kept.is_none()).await?;

        let port = self.add(socket).await?;
        Ok(Listening { port, target: self.target(), ticket: self.tickets.name.clone() })
    }

    /// Removes the listener of an earlier gate. One that a unit has made is not pinned, so its removal could end the server.
    async fn make_room(&self, socket: &str, may_replace: bool) -> Result<(), Refusal> {
        let list = self.phone.list().await?;
        let Some(earlier) = entries(&list).find(|entry| entry.from == socket) else { return Ok(()) };

        if !earlier.to.starts_with(&format!("localabstract:{TARGET}")) {
            return Err(Refusal::own(&format!("the machine has a reverse of its own at {socket}: use another socket")));
        }
        if may_replace {
            // Its own gate may be faster.
            _ = self.phone.remove(socket).await;
            return Ok(());
        }
        Err(Refusal("cannot rebind existing socket".to_owned()))
    }

    async fn add(&self, socket: &str) -> Result<Option<u16>, Refusal> {
        match socket.strip_prefix("tcp:").map(str::parse) {
            None => self.phone.add(socket, &self.target()).await,
            Some(Err(_)) => Err(wrong_socket()),
            Some(Ok(0)) => self.add_free_port().await.map(Some),
            Some(Ok(port)) => self.add_port(port).await,
        }
    }

    /// adbd chooses no port together with a host.
    async fn add_free_port(&self) -> Result<u16, Refusal> {
        let mut attempt = 0;
        loop {
            let random = RandomState::new().hash_one(()).to_le_bytes();
            let port = u16::from_le_bytes([random[0], random[1]]) | FIRST_FREE_PORT;

            match self.add_port(port).await {
                Err(_) if attempt < PORT_ATTEMPTS => attempt += 1,
                added => return added.map(|_| port),
            }
        }
    }

    /// Without a host, adbd would listen on all its addresses, and so let the phones of other wearers reach this wearer's computer.
    async fn add_port(&self, port: u16) -> Result<Option<u16>, Refusal> {
        let target = self.target();
        if self.phone.add(&format!("tcp:localhost:{port}"), &target).await? == Some(port) {
            return Ok(Some(port));
        }

        // Before Android 8, adbd reads the host as port 0. It listens only on loopback anyway.
        if let Some(stray) = self.socket().await? {
            self.phone.remove(checked(&stray)?).await?;
        }
        self.phone.add(&format!("tcp:{port}"), &target).await
    }

    /// Reports each connection of the phone with a byte, and hands it over. Ends when the phone no longer listens.
    pub async fn serve(&self, output: &mut (impl AsyncWrite + Unpin)) {
        let (accepted, mut waiting) = mpsc::channel(MAX_WAITING);
        let accept = async {
            while let Ok((connection, _)) = self.target.listener.accept().await {
                if accepted.try_send(connection).is_ok() && output.write_u8(0).await.is_err() {
                    break;
                }
            }
        };
        let hand_over = async {
            while let Some(connection) = waiting.recv().await {
                _ = timeout(TAKE_TIMEOUT, handover::give(&self.tickets, &connection)).await;
            }
        };
        let lost = async {
            sleep(CHECK).await;
            while matches!(self.socket().await, Ok(Some(_))) {
                sleep(CHECK).await;
            }
        };

        tokio::select! {
            () = accept => {}
            () = hand_over => {}
            () = lost => {}
        }
    }

    /// The socket of the phone that leads here. A later request may have replaced it.
    async fn socket(&self) -> Result<Option<String>, Refusal> {
        let list = self.phone.list().await?;

        Ok(entries(&list).find(|entry| entry.to == self.target()).map(|entry| entry.from.to_owned()))
    }

    /// If the phone does not answer, its listener stays and leads nowhere.
    pub async fn remove(self) {
        let removed = async {
            let Some(socket) = self.socket().await? else { return Ok(()) };
            self.phone.remove(checked(&socket)?).await
        };

        _ = timeout(REMOVE_TIMEOUT, removed).await;
    }
}

fn checked(socket: &str) -> Result<&str, Refusal> {
    let is_word = socket.len() <= MAX_SOCKET && socket.bytes().all(|byte| byte.is_ascii_graphic() && byte != b';');

    if is_word && KINDS.iter().any(|kind| socket.starts_with(kind)) { Ok(socket) } else { Err(wrong_socket()) }
}

fn wrong_socket() -> Refusal {
    Refusal::own("the socket on the phone must have the form tcp:PORT, localabstract:NAME or localfilesystem:PATH")
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use hatrack_adb::wire::{self, OKAY};
    use tokio::net::TcpListener;

    use super::*;

    /// An adb server with one phone of Android 7, whose adbd reads a port with `atoi`, and chooses one for 0 without naming it.
    async fn serve_old_phone(listener: TcpListener) {
        let mut listeners: BTreeMap<String, String> = BTreeMap::new();

        while let Ok((mut client, _)) = listener.accept().await {
            wire::read_block(&mut client).await.unwrap();
            client.write_all(OKAY).await.unwrap();

            let request = wire::read_text(&mut client).await.unwrap();
            let answer = if let Some(added) = request.strip_prefix("reverse:forward:norebind:") {
                let (from, to) = added.split_once(';').unwrap();
                listeners.insert(from.to_owned(), to.to_owned());
                OKAY.to_vec()
            } else if let Some(from) = request.strip_prefix("reverse:killforward:") {
                listeners.remove(from).unwrap();
                OKAY.to_vec()
            } else {
                wire::block(
                    listeners.iter().map(|(from, to)| format!("host {from} {to}\n")).collect::<Vec<_>>().concat(),
                )
            };
            _ = client.write_all(&[OKAY.as_slice(), &answer].concat()).await;
        }
    }

    #[tokio::test]
    async fn a_phone_that_takes_no_host_listens_only_on_the_port_that_was_asked_for() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let phone = Reverses {
            server: hatrack_adb::Server(listener.local_addr().unwrap()),
            selection: "host:transport-any".to_owned(),
        };
        tokio::spawn(serve_old_phone(listener));

        let reverse = Reverse::new(phone.clone()).unwrap();
        reverse.listen(b"tcp:8081").await.unwrap();
        assert_eq!(phone.list().await.unwrap(), format!("host tcp:8081 {}\n", reverse.target()));
    }

    #[test]
    fn a_socket_cannot_name_a_target_or_a_pin() {
        for socket in ["tcp:0", "localabstract:screen-sharing-agent-41"] {
            assert_eq!(checked(socket), Ok(socket));
        }
        for socket in ["tcp:1;tcp:22", "pin:a", "norebind:pin:a", "tcp:1\0", "tcp:1 x", "", &"tcp:".repeat(33)] {
            assert!(checked(socket).is_err(), "{socket}");
        }
    }

    #[tokio::test]
    async fn connections_that_nobody_takes_never_hold_the_adb_server_up() {
        let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let phone = Reverses { server: hatrack_adb::Server(silent.local_addr().unwrap()), selection: String::new() };
        let reverse = Reverse::new(phone).unwrap();

        // More than the kernel lets wait.
        let connect = async {
            for _ in 0..10_000 {
                tokio::net::UnixStream::connect(format!("\0{}", reverse.target.name)).await.unwrap();
                tokio::task::yield_now().await;
            }
        };

        let mut proxy = tokio::io::sink();
        tokio::select! {
            () = connect => {}
            () = reverse.serve(&mut proxy) => unreachable!(),
        }
    }
}
