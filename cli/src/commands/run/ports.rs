//! Forwards ports on this computer's loopback to the pod of a run.

use std::convert::Infallible;
use std::net::Ipv4Addr;
use std::time::Duration;

use anyhow::Context;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use tokio::io::{AsyncRead, AsyncWrite, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{sleep, timeout};

use super::job::Job;
use crate::args::Forward;
use crate::cluster::kubernetes::Forwarding;
use crate::errors::CommandError;
use crate::output::{Printer, style};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Default)]
pub struct Ports(Vec<(TcpListener, u16)>);

impl Ports {
    /// A connection waits until the command has started.
    pub async fn open(forwards: &[Forward], printer: &Printer) -> anyhow::Result<Self> {
        let mut listeners = Vec::new();
        for &Forward { local, remote } in forwards {
            let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, local)).await.map_err(|error| {
                let hint = format!("`--port 0:{remote}` takes a free port");
                CommandError::failed(format!("failed to listen at port {local}")).caused_by(error).with_hint(hint)
            })?;
            printer.labelled(
                style::HINT,
                "run:",
                &format!("{} leads to port {remote} of the command", listener.local_addr()?),
            );
            listeners.push((listener, remote));
        }
        Ok(Self(listeners))
    }

    pub async fn serve(&self, job: &Job<'_>, pod: &str) -> Infallible {
        futures::future::join_all(self.0.iter().map(|(listener, port)| serve(job, pod, listener, *port))).await;
        std::future::pending().await
    }
}

async fn serve(job: &Job<'_>, pod: &str, listener: &TcpListener, port: u16) {
    let mut connections = FuturesUnordered::new();
    loop {
        tokio::select! {
            accepted = listener.accept() => match accepted {
                Ok((stream, _)) => connections.push(forward(job, pod, port, stream)),
                // Out of file descriptors.
                Err(_) => sleep(Duration::from_millis(100)).await,
            },
            Some(Err(error)) = connections.next() => job.printer.note(&format!("port {port}: {error:#}")),
        }
    }
}

async fn forward(job: &Job<'_>, pod: &str, port: u16, mut local: TcpStream) -> anyhow::Result<()> {
    let (mut connection, mut remote) = connect(job, pod, port).await?;
    let refusal = connection.0.take_error(port).context("the connection has no such port")?;
    _ = local.set_nodelay(true);
    tokio::select! {
        biased;
        Some(refusal) = refusal => anyhow::ensure!(!refusal.contains("refused"), "the command does not listen there"),
        _ = copy_bidirectional(&mut local, &mut remote) => {}
    }
    Ok(())
}

/// Connects to a port of the pod.
pub async fn connect(
    job: &Job<'_>,
    pod: &str,
    port: u16,
) -> anyhow::Result<(Forwarding, impl AsyncRead + AsyncWrite + Unpin + Send + use<>)> {
    let mut forwarder =
        timeout(CONNECT_TIMEOUT, job.kubernetes.forward(pod, port)).await.context("the node does not answer")??;
    let stream = forwarder.take_stream(port).context("the connection has no such port")?;
    Ok((Forwarding(forwarder), stream))
}
