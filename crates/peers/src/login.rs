//! The borrower's sessions at a lender. All that the lender sends has a limit, and is text of others.

use std::os::fd::AsFd;
use std::path::{self, Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use hatrack_ops::key::PublicKey;
use hatrack_service::error::CommandError;
use hatrack_service::untrusted::clean_to;
use hatrack_transport::framing;
use hatrack_tunnel::client::{self, Client};
use hatrack_tunnel::relay;
use nix::sys::socket::{setsockopt, sockopt};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, BufReader};
use tokio::net::TcpStream;
use tokio::process::{Child, ChildStdout, Command};
use tokio::task::JoinHandle;
use tokio::time::timeout;

use super::protocol::{Call, MAX_REPLY, Reply, SILENCE};

/// Bytes of ssh's messages that are read, and characters of a text that are shown.
const MAX_MESSAGES: u64 = 16 << 10;
pub const MAX_TEXT: usize = 400;

/// How often a connection is checked for a reset by its client.
const RESET_PERIOD: Duration = Duration::from_secs(1);

pub const DENIED: &str = "Permission denied (publickey";

pub struct Login {
    client: Client,
    pub destination: String,
    key: Option<PathBuf>,
    _folder: TempDir,
}

/// The replies to one call. Its session ends with this value, or with this process.
pub struct Replies {
    output: BufReader<ChildStdout>,
    messages: Option<JoinHandle<Option<String>>>,
    destination: String,
    _ssh: Child,
}

impl Login {
    /// Nobody else may be able to enter the folder.
    pub fn new(destination: &str, host_key: Option<PublicKey>, key: Option<&Path>, folder: TempDir) -> Result<Self> {
        let client = Client::new(folder.path(), host_key.map(String::from).as_deref())?;
        if let Some(file) = key.filter(|file| file.extension().is_some_and(|end| end == "pub")) {
            bail!(CommandError::failed(format!("`{}` is a public key", file.display())).with_hint("leave out `.pub`"));
        }
        // ssh would go on with other keys.
        let key = key.map(|file| {
            let found = std::fs::File::open(file).and_then(|_| path::absolute(file));
            found.with_context(|| format!("failed to read the key `{}`", file.display()))
        });
        Ok(Self { client, destination: destination.to_owned(), key: key.transpose()?, _folder: folder })
    }

    /// Logs in. Other sessions use this login while the result lasts.
    pub fn first(&self, call: &Call) -> Result<Replies> {
        self.call(self.client.first()?, call)
    }

    /// Logs in only if the first session has ended.
    pub fn further(&self, call: &Call) -> Result<Replies> {
        self.call(self.client.further(), call)
    }

    /// Connects a client to the service. ssh gets the socket itself, so no byte passes through this process.
    pub async fn connect(&self, uid: String, client: TcpStream) -> Result<()> {
        // Unless the service ends the connection, the client gets a reset, so that it takes no cut answer for a whole one.
        client.set_zero_linger()?;
        // Outside of the runtime, which each packet would wake.
        let client = client.into_std()?;
        let (mut ssh, socket) = (self.client.further(), || client.as_fd().try_clone_to_owned());
        // Without the first session, each connection would log in by itself.
        ssh.args(["-o", "ProxyCommand=false"]).stdin(socket()?).stdout(socket()?);
        let (mut ssh, messages) = self.start(ssh, &Call::Connect(uid))?;
        let status = loop {
            match timeout(RESET_PERIOD, ssh.wait()).await {
                Ok(status) => break status?,
                // ssh takes the reset of a client for the end of its input, and would keep the session.
                Err(_) if client.peer_addr().is_err() => return Ok(()),
                Err(_) => {}
            }
        };
        if status.success() {
            setsockopt(&client, sockopt::Linger, &nix::libc::linger { l_onoff: 0, l_linger: 0 })?;
            client.set_nonblocking(true)?;
            relay::close(&mut TcpStream::from_std(client)?).await;
            return Ok(());
        }
        drop(client);
        bail!(last_words(Some(messages)).await)
    }

    fn call(&self, ssh: Command, call: &Call) -> Result<Replies> {
        let (mut ssh, messages) = self.start(ssh, call)?;
        let output = BufReader::new(ssh.stdout.take().context("ssh has no output")?);
        Ok(Replies { output, messages: Some(messages), destination: self.destination.clone(), _ssh: ssh })
    }

    fn start(&self, mut ssh: Command, call: &Call) -> Result<(Child, JoinHandle<Option<String>>)> {
        if let Some(key) = &self.key {
            ssh.arg("-i").arg(key);
        }
        ssh.args(["--", &self.destination, &call.to_string()]).stderr(Stdio::piped());
        let mut ssh = client::spawn(&mut ssh)?;
        let messages = ssh.stderr.take().context("ssh has no messages")?;
        let read = async move {
            let mut text = Vec::new();
            _ = messages.take(MAX_MESSAGES).read_to_end(&mut text).await;
            client::last_lines(&text)
        };
        Ok((ssh, tokio::spawn(read)))
    }
}

impl Replies {
    /// [`Reply::Unavailable`] and the end of the session are errors.
    pub async fn next(&mut self) -> Result<Reply> {
        let said = match timeout(SILENCE, framing::read(&mut self.output, MAX_REPLY)).await {
            Ok(Ok(Some(Reply::Unavailable { why }))) => {
                let error = CommandError::failed(clean_to(&why, MAX_TEXT));
                return Err(error.with_hint("try again later, or tell the lender").into());
            }
            Ok(Ok(Some(reply))) => return Ok(reply),
            Ok(Ok(None)) => last_words(self.messages.take()).await,
            Ok(Err(error)) => clean_to(&error.to_string(), MAX_TEXT),
            Err(_) => format!("no answer within {} s", SILENCE.as_secs()),
        };
        let error = CommandError::failed(format!("failed to ask {}", self.destination));
        Err(error.with_hint(hint(&said)).caused_by(said).into())
    }
}

async fn last_words(messages: Option<JoinHandle<Option<String>>>) -> String {
    let said = async { timeout(Duration::from_secs(2), messages?).await.ok()?.ok()? };
    said.await.map_or_else(|| "the connection to the lender has ended".to_owned(), |said| clean_to(&said, MAX_TEXT))
}

fn hint(said: &str) -> &'static str {
    if said.contains("Host key verification failed") {
        "give `--host-key` as the lender's `hatrack peer add` prints it; if you have, another machine answers there"
    } else if said.contains(DENIED) {
        "send your public key to the lender, and name the private one with `--key`; one with a passphrase needs `ssh-add`"
    } else {
        "make sure that `--from` has the user, host and port of the lender's `hatrack peer add`, and that ssh reaches it"
    }
}
