//! Carries connections between the control plane, which is on the host's loopback, and the network namespace of a node. No interface,
//! route or filter of the host is needed.

use std::fs::File;
use std::io;
use std::net::SocketAddr;
use std::os::fd::AsRawFd as _;
use std::path::Path;
use std::sync::Arc;

use nix::errno::Errno;
use nix::libc;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, copy_bidirectional};
use tokio::net::{TcpSocket, TcpStream, UnixListener, UnixStream};
use tokio::runtime::{self, Handle, Runtime};

use crate::error::{Error, Result};

/// It has a runtime of its own, so that a test that blocks does not cut its node off.
pub(super) struct Relay {
    network: Arc<File>,
    handle: Handle,
    runtime: Option<Runtime>,
}

impl Relay {
    /// For the network namespace in this file.
    pub(super) fn new(network: &Path) -> Result<Self> {
        let network = Arc::new(File::open(network).map_err(Error::file("open", network))?);
        let runtime = runtime::Builder::new_multi_thread().worker_threads(1).enable_io().build();
        let runtime = runtime.map_err(Error::socket("start the relay of the node"))?;
        Ok(Self { network, handle: runtime.handle().clone(), runtime: Some(runtime) })
    }

    /// Forwards an address of the node to one of the host.
    pub(super) fn forward(&self, on_node: SocketAddr, on_host: SocketAddr) -> Result<()> {
        let _runtime = self.handle.enter();
        let listener =
            socket_in(&self.network).and_then(|socket| socket.bind(on_node).and_then(|()| socket.listen(1024)));
        let listener = listener.map_err(Error::socket("listen on the node"))?;
        self.handle.spawn(async move {
            while let Ok((mut client, _)) = listener.accept().await {
                tokio::spawn(async move {
                    let mut server = TcpStream::connect(on_host).await?;
                    client.set_nodelay(true).and_then(|()| server.set_nodelay(true))?;
                    copy_bidirectional(&mut client, &mut server).await
                });
            }
        });
        Ok(())
    }

    /// Serves HTTP CONNECT on a Unix socket, through which the API server reaches the kubelet and the pods.
    pub(super) fn serve_egress(&self, socket: &Path) -> Result<()> {
        let _runtime = self.handle.enter();
        let listener = UnixListener::bind(socket).map_err(Error::file("listen on", socket))?;
        let network = self.network.clone();
        self.handle.spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                tokio::spawn(tunnel(client, network.clone()));
            }
        });
        Ok(())
    }
}

impl Drop for Relay {
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

async fn tunnel(client: UnixStream, network: Arc<File>) -> io::Result<()> {
    let mut client = BufReader::new(client);
    let mut request = String::new();
    while !request.ends_with("\r\n\r\n") && client.read_line(&mut request).await? > 0 {}
    let connected = async {
        let address = request.split(' ').nth(1).and_then(|address| address.parse().ok());
        socket_in(&network)?.connect(address.ok_or(io::ErrorKind::InvalidInput)?).await
    };
    match connected.await {
        Ok(mut server) => {
            server.set_nodelay(true)?;
            client.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await?;
            copy_bidirectional(&mut client, &mut server).await.map(drop)
        }
        Err(error) => client.write_all(format!("HTTP/1.1 502 {error}\r\nContent-Length: 0\r\n\r\n").as_bytes()).await,
    }
}

/// A socket stays in the namespace of the thread that has created it.
#[expect(unsafe_code, reason = "nix wraps setns only with a feature that would change the build of every program")]
pub(crate) fn socket_in(network: &File) -> io::Result<TcpSocket> {
    let create = || {
        // SAFETY: the call takes no pointer, the descriptor is open, and only this short-lived thread changes its namespace.
        Errno::result(unsafe { libc::setns(network.as_raw_fd(), libc::CLONE_NEWNET) })?;
        TcpSocket::new_v4()
    };
    std::thread::scope(|scope| scope.spawn(create).join()).unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}
