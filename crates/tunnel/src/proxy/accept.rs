//! Serves each connection of a listener in a task of its own.

use std::time::Duration;

use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::sleep;

/// Pause after a connection could not be accepted, as when this process has too many files.
const PAUSE: Duration = Duration::from_millis(100);

/// Runs until it is dropped, which ends the tasks.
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
