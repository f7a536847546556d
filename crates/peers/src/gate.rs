//! Serves one session of sshd. It decides nothing: it asks the lender, and keeps a connection only while that says so again and again.

use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, anyhow, bail};
use hatrack_ops::key::PublicKey;
use hatrack_transport::framing;
use hatrack_tunnel::{forced_command, relay};
use tokio::io::{AsyncReadExt, BufReader, Interest};
use tokio::net::{TcpStream, UnixStream};
use tokio::sync::Notify;
use tokio::time::{Instant, timeout};

use super::protocol::{Call, MAX_REPLY, Question, Reply, SILENCE, START_LIMIT};

/// How long one address of a node has to answer.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

const AWAY: &str = "the lender's service is not running";

type Lender = BufReader<UnixStream>;

/// The peer reads an error, so none names a path or an address.
pub async fn serve(socket: &Path, key: PublicKey) -> anyhow::Result<()> {
    let call = std::env::var("SSH_ORIGINAL_COMMAND").ok().as_deref().and_then(Call::parse);
    let call = call.context("this login has no shell: it answers only `hatrack borrow`")?;
    let mut lender = BufReader::new(UnixStream::connect(socket).await.map_err(|_| anyhow!(AWAY))?);
    framing::write(&mut lender, &Question { key, call: call.clone() }).await?;
    let (mut input, mut output) = forced_command::streams()?;
    if let Call::Connect(_) = call {
        return tokio::select! {
            carried = carry(&mut lender) => carried,
            // sshd has closed the session. A quiet service would keep the connection otherwise.
            _ = output.ready(Interest::ERROR) => Ok(()),
        };
    }
    let replies = async {
        while let Some(reply) = next(&mut lender, SILENCE).await? {
            timeout(SILENCE, framing::write(&mut output, &reply)).await??;
        }
        Ok(())
    };
    tokio::select! {
        passed = replies => passed,
        // The borrower sends nothing. Its input ends with its process.
        _ = input.read_u8(), if matches!(call, Call::Wear(_) | Call::Follow(_)) => Ok(()),
    }
}

async fn next(lender: &mut Lender, limit: Duration) -> anyhow::Result<Option<Reply>> {
    let reply = timeout(limit, framing::read(lender, MAX_REPLY)).await;
    reply.map_err(|_| anyhow!("the term is over, or the lender's cluster does not answer"))?
}

async fn permission(lender: &mut Lender, limit: Duration) -> anyhow::Result<(Vec<SocketAddr>, Duration)> {
    match next(lender, limit).await? {
        Some(Reply::Open { addresses, lasts }) => Ok((addresses, lasts)),
        Some(Reply::Ended { why } | Reply::Unavailable { why }) => bail!(why),
        _ => bail!(AWAY),
    }
}

async fn carry(lender: &mut Lender) -> anyhow::Result<()> {
    let ((addresses, mut lasts), renewed) = (permission(lender, SILENCE).await?, Notify::new());
    let withdrawn = async {
        loop {
            (_, lasts) = permission(lender, lasts).await?;
            renewed.notify_waiters();
        }
    };
    let carried = async {
        let mut service = connect(&addresses, &renewed).await?;
        // The service must take no cut request for a whole one.
        service.set_zero_linger().and(service.set_nodelay(true))?;
        match relay::splice(forced_command::streams()?, service.split()).await {
            Err(error) if error.kind() != io::ErrorKind::BrokenPipe => bail!("the service broke it ({})", error.kind()),
            _ => Ok(()),
        }
    };
    tokio::select! {
        biased;
        ended = withdrawn => ended,
        ended = carried => ended,
    }
}

/// A service may listen only after it has loaded its model. Each attempt has a new permission, because the hat may have passed on since.
async fn connect(addresses: &[SocketAddr], renewed: &Notify) -> anyhow::Result<TcpStream> {
    let (deadline, mut cause) = (Instant::now() + START_LIMIT, io::ErrorKind::TimedOut);
    for address in addresses.iter().cycle().take_while(|_| Instant::now() < deadline) {
        match timeout(CONNECT_TIMEOUT, TcpStream::connect(address)).await {
            Ok(Ok(stream)) => return Ok(stream),
            Ok(Err(error)) => cause = error.kind(),
            Err(_) => {}
        }
        renewed.notified().await;
    }
    bail!("the hat's service has taken no connection for {} s ({cause}): tell the lender", START_LIMIT.as_secs())
}
