//! Accepts TCP connections, and passes their bytes on.

use std::io;
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt, BufReader, copy, copy_buf, sink};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

/// Pause after a connection could not be accepted, as when this process has too many files.
const PAUSE: Duration = Duration::from_millis(100);

/// As large as a pipe.
const BUFFER: usize = 64 << 10;

/// How long a client may go on sending after the end of its answer.
const LINGER: Duration = Duration::from_secs(10);

/// Serves each connection in a task of its own. Runs until it is dropped, which ends the tasks.
pub async fn accept<F: Future<Output = ()> + Send + 'static>(listener: TcpListener, serve: impl Fn(TcpStream) -> F) {
    let mut connections = JoinSet::new();
    loop {
        let Ok((client, _)) = listener.accept().await else {
            sleep(PAUSE).await;
            continue;
        };
        _ = client.set_nodelay(true);
        while connections.try_join_next().is_some() {}
        connections.spawn(serve(client));
    }
}

/// Copies both ways until the server has ended. What a client sent before it closed still arrives. An error is one of the way to the client.
pub async fn splice(
    (from_client, mut to_client): (impl AsyncRead + Unpin, impl AsyncWrite + Unpin),
    (from_server, mut to_server): (impl AsyncRead + Unpin, impl AsyncWrite + Unpin),
) -> io::Result<()> {
    let up = async move {
        _ = copy_buf(&mut BufReader::with_capacity(BUFFER, from_client), &mut to_server).await;
        _ = to_server.shutdown().await;
        // A pipe ends only when it is closed.
        drop(to_server);
        std::future::pending::<()>().await;
    };
    let mut from_server = BufReader::with_capacity(BUFFER, from_server);
    tokio::select! {
        () = up => Ok(()),
        copied = copy_buf(&mut from_server, &mut to_client) => copied.map(drop),
    }
}

/// [`splice`], then [`close`].
pub(crate) async fn splice_and_close(
    client: &mut TcpStream,
    server: (impl AsyncRead + Unpin, impl AsyncWrite + Unpin),
) {
    _ = splice(client.split(), server).await;
    close(client).await;
}

/// Ends a connection. If input were still unread at that time, the kernel would discard the end of the output.
pub async fn close(client: &mut TcpStream) {
    _ = client.shutdown().await;
    _ = timeout(LINGER, copy(client, &mut sink())).await;
}
