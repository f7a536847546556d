//! Sessions at the gate of a machine, which share one ssh connection.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context, anyhow};
use hatrack_adb::wire::{self, Refusal};
use hatrack_api::cluster_node::Tunnel;
use hatrack_service::error::{CommandError, reason};
use tokio::io::{Join, join};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};
use tokio::sync::{Mutex, OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, sleep, timeout};

use crate::access::NOT_WORN;
use crate::client::{self, Client};
use crate::key::{self, Key};
use crate::request::STAY;

const DENIED: &str = "Permission denied";

const LOGIN_TIMEOUT: Duration = Duration::from_mins(1);

/// How long a failed login is the answer to further connections. sshd bars an address that fails more often than once in 5 s.
const LOGIN_PAUSE: Duration = Duration::from_secs(10);

/// Below `MaxSessions` of the tunnel's sshd, which learns of the end of a session a moment later.
const SHARED_SESSIONS: usize = 240;

/// How long a further session waits for one of those to end, before it logs in by itself.
const SESSION_WAIT: Duration = Duration::from_secs(20);

/// Time between two such logins. sshd drops connections while more than ten are logging in.
const LOGIN_PACE: Duration = Duration::from_millis(200);

/// The gates of a hat that has ended close one after the other, within this time.
const LAST_GATE: Duration = Duration::from_millis(500);

/// The gate of one binding.
pub struct Ssh {
    client: Client,
    _key: Key,
    machine: Tunnel,
    /// As [`Access::open`](crate::access::Access::open) takes it.
    binding: String,
    connection: Mutex<Connection>,
    has_lost_connection: AtomicBool,
    places: Arc<Semaphore>,
    pace: Mutex<()>,
}

enum Connection {
    None,
    /// Its session reads a pipe of this process, so it ends with this process, however that ends.
    Open(Box<Session>),
    Failed {
        at: Instant,
        reason: String,
    },
}

/// A connection to the gate.
pub(crate) struct Session {
    pub stream: Join<ChildStdout, ChildStdin>,
    pub process: Child,
    _place: Option<OwnedSemaphorePermit>,
}

impl Ssh {
    /// Only the host key of `machine` is accepted.
    pub fn new(key: Key, machine: Tunnel, hat: &str, uid: &str) -> anyhow::Result<Self> {
        let host_key = key::public(&machine.host_key).context("the host key of the node is no Ed25519 key")?;
        let client = Client::new(key.folder(), Some(&host_key))?;
        Ok(Self {
            client,
            _key: key,
            machine,
            binding: format!("{hat} {uid}"),
            connection: Mutex::new(Connection::None),
            has_lost_connection: AtomicBool::new(false),
            places: Arc::new(Semaphore::new(SHARED_SESSIONS)),
            pace: Mutex::new(()),
        })
    }

    /// Logs in now, to learn whether that works. Sessions log in by themselves.
    pub async fn connect(&self) -> anyhow::Result<()> {
        *self.connection.lock().await = Connection::Open(Box::new(self.log_in().await?));
        Ok(())
    }

    /// Whether a connection has ended since the first login, with all its sessions. The end of the hat ends it too.
    pub async fn was_interrupted(&self) -> bool {
        let ends = async {
            if let Connection::Open(first) = &mut *self.connection.lock().await {
                _ = first.process.wait().await;
            }
        };

        timeout(LAST_GATE, ends).await.is_ok() || self.has_lost_connection.load(Ordering::Relaxed)
    }

    /// A new session. If the connection has ended, it is made again.
    pub(crate) async fn session(&self) -> Result<Session, Refusal> {
        let place = timeout(SESSION_WAIT, Arc::clone(&self.places).acquire_owned()).await.ok().and_then(Result::ok);
        if place.is_none() {
            let _turn = self.pace.lock().await;
            sleep(LOGIN_PACE).await;
        }

        let mut connection = self.connection.lock().await;
        let is_current = match &mut *connection {
            Connection::None => false,
            Connection::Open(first) => matches!(first.process.try_wait(), Ok(None)),
            Connection::Failed { at, .. } => at.elapsed() < LOGIN_PAUSE,
        };
        if !is_current {
            self.has_lost_connection.fetch_or(matches!(*connection, Connection::Open(_)), Ordering::Relaxed);
            *connection = match self.log_in().await {
                Ok(first) => Connection::Open(Box::new(first)),
                // The first login has worked.
                Err(error) if reason(&error).contains(DENIED) => {
                    Connection::Failed { at: Instant::now(), reason: NOT_WORN.to_owned() }
                }
                Err(error) => Connection::Failed { at: Instant::now(), reason: reason(&error) },
            };
        }
        if let Connection::Failed { reason, .. } = &*connection {
            return Err(Refusal::own(reason));
        }
        self.start(self.client.further(), place).map_err(|error| Refusal::own(&reason(&error)))
    }

    /// A session in which a phone has accepted a request.
    pub(crate) async fn open(&self, phone: &str, request: &str) -> Result<Session, Refusal> {
        let mut session = self.session().await?;

        wire::ask(&mut session.stream, format!("host:transport:{phone}")).await?;
        wire::ask(&mut session.stream, request).await?;
        Ok(session)
    }

    async fn log_in(&self) -> anyhow::Result<Session> {
        let mut first = self.start(self.client.first()?, None)?;
        let refusal = match timeout(LOGIN_TIMEOUT, wire::ask(&mut first.stream, STAY)).await {
            Ok(Ok(())) => return Ok(first),
            Ok(Err(Refusal(reason))) => reason,
            Err(_) => format!("no answer within {} s", LOGIN_TIMEOUT.as_secs()),
        };
        drop(first.stream);
        let said = self.client.last_words(&mut first.process).await.unwrap_or(refusal);
        let Tunnel { address, port, .. } = &self.machine;
        let error = CommandError::failed(format!("failed to open the tunnel to {address}, port {port}"));
        Err(error.with_hint(hint(&said)).caused_by(anyhow!("{said}")).into())
    }

    fn start(&self, mut ssh: Command, place: Option<OwnedSemaphorePermit>) -> anyhow::Result<Session> {
        ssh.args(["-i", key::FILE, "-l", crate::USER, "-p", &self.machine.port.to_string()]);
        let mut process = client::spawn(ssh.args(["--", &self.machine.address, &self.binding]))?;
        let (output, input) = process.stdout.take().zip(process.stdin.take()).context("ssh has no pipes")?;
        Ok(Session { stream: join(output, input), process, _place: place })
    }
}

/// The remedy for the last lines of ssh.
fn hint(said: &str) -> &'static str {
    if said.contains("bad configuration option") {
        "correct that file"
    } else if said.contains("kex_exchange_identification") {
        "if ~/.ssh/config names a jump host, log in to it once, and make sure that it asks nothing"
    } else if said.contains("Host key verification failed") {
        "another machine answers at this address, or sshd has another key than `tunnel.host-key` of the agent"
    } else if said.contains(NOT_WORN) {
        "see the log of the machine's agent for why the hat has not started"
    } else if said.contains(DENIED) {
        "sshd of the machine does not take the keys of hats: see its log, and docs/phones.md for its configuration"
    } else {
        "make sure that ssh reaches the machine from here, and that ~/.ssh/config lets it run a command there"
    }
}
