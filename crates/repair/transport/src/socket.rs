//! Calls on a Unix socket, one for each connection. The kernel tells the server who calls.

use std::collections::HashMap;
use std::convert::Infallible;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use hatrack_ops::protocol::{Call, Reply};
use hatrack_ops::refusal::{Reason, Refusal};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::io::BufReader;
use tokio::net::{UnixListener, UnixStream};
use tokio::time::{sleep, timeout};

use crate::framing::{self, MAX_CALL};

/// Further connections of a user are closed, so that no user can crowd out another.
const CONNECTIONS_OF_A_USER: usize = 16;

/// Time for a caller to send its call, and to take the reply.
const CALLER_TIME: Duration = Duration::from_secs(30);

/// Time for a reply. A machine that needs repair may be slow.
const REPLY_TIME: Duration = Duration::from_mins(2);

pub async fn call(path: &Path, call: &Call) -> Result<Reply> {
    call_within(REPLY_TIME, path, call).await
}

/// [`call`] for other messages, with a time of their own.
pub async fn call_within<R: DeserializeOwned>(time: Duration, path: &Path, call: &impl Serialize) -> Result<R> {
    let exchange = async { framing::round_trip(&mut BufReader::new(UnixStream::connect(path).await?), call).await };
    let reply = timeout(time, exchange).await.unwrap_or_else(|late| Err(late.into()));
    reply.with_context(|| format!("no answer on `{}`", path.display()))
}

/// Listens for the user and the group of this process, in place of a socket that was left behind.
pub async fn listen(path: &Path) -> Result<UnixListener> {
    ensure!(UnixStream::connect(path).await.is_err(), "another process listens on `{}`", path.display());
    _ = fs::remove_file(path);
    UnixListener::bind(path)
        .and_then(|listener| fs::set_permissions(path, Permissions::from_mode(0o660)).map(|()| listener))
        .with_context(|| format!("failed to listen on `{}`", path.display()))
}

/// Answers calls. `answer` gets the caller's user id, and runs to its end even if the caller goes away.
pub async fn serve(listener: UnixListener, answer: impl AsyncFn(Call, u32) -> Reply) -> Infallible {
    serve_with(listener, Reply::Refused, answer).await
}

/// [`serve`] for other messages. `refuse` makes the reply to one that cannot be read.
pub async fn serve_with<C: DeserializeOwned, R: Serialize>(
    listener: UnixListener,
    refuse: fn(Refusal) -> R,
    answer: impl AsyncFn(C, u32) -> R,
) -> Infallible {
    let mut connections = FuturesUnordered::new();
    let mut open: HashMap<u32, usize> = HashMap::new();
    loop {
        tokio::select! {
            Some(user) = connections.next() => {
                open.entry(user).and_modify(|count| *count -= 1);
            }
            accepted = listener.accept() => match accepted.and_then(|(stream, _)| Ok((stream.peer_cred()?.uid(), stream))) {
                Ok((user, stream)) => {
                    let count = open.entry(user).or_default();
                    if *count < CONNECTIONS_OF_A_USER {
                        *count += 1;
                        connections.push(handle_connection(stream, user, refuse, &answer));
                    }
                }
                Err(error) => {
                    tracing::debug!(%error, "failed to accept a connection");
                    sleep(Duration::from_millis(100)).await;
                }
            },
        }
    }
}

/// Returns `user` when the connection has ended.
async fn handle_connection<C: DeserializeOwned, R: Serialize>(
    stream: UnixStream,
    user: u32,
    refuse: fn(Refusal) -> R,
    answer: &impl AsyncFn(C, u32) -> R,
) -> u32 {
    let mut stream = BufReader::new(stream);
    let reply = match timeout(CALLER_TIME, framing::read(&mut stream, MAX_CALL)).await {
        Ok(Ok(Some(call))) => answer(call, user).await,
        Ok(Err(error)) => refuse(Reason::Malformed.refusal(error.to_string(), "use the `hatrack` of this machine")),
        Ok(Ok(None)) | Err(_) => return user,
    };
    _ = timeout(CALLER_TIME, framing::write(&mut stream, &reply)).await;
    user
}
