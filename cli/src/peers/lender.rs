//! `hatrack peer serve`: runs sshd with the keys of the peers, and answers its gates.

mod access;
mod calls;
mod limits;
mod sshd;
mod state;

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use hatrack_service::error::WithHint;
use nix::unistd::gethostname;
use tokio::net::UnixListener;
use tokio::task::JoinSet;
use tokio::time::sleep;

use self::calls::Lender;
use self::sshd::Sshd;
use self::state::Reader;
use crate::args::ServePeers;
use crate::cluster::kubernetes::Kubernetes;
use crate::hints::apply_manifests;

/// Pause after a gate could not be accepted, as when this process has too many files.
const PAUSE: Duration = Duration::from_millis(100);

pub async fn serve(options: &ServePeers, cluster: Kubernetes) -> anyhow::Result<Infallible> {
    let sshd = Sshd::prepare(options).await?;
    let hint = format!("it needs the API server, a kubeconfig of society:lender, and `{}`", apply_manifests("peers"));
    let reader = Reader::start(cluster).await.hint(&hint)?;
    let host = gethostname().context("failed to get the name of this machine")?;
    let published = reader.cluster.publish_lender(&host.to_string_lossy(), &sshd.invitation).await;
    published.map_err(anyhow::Error::new).hint(&hint)?;
    let gates = sshd.listen_to_gates()?;
    let lender = Arc::new(Lender::new(reader, options));
    tokio::select! {
        // The keys are written before sshd starts.
        biased;
        failed = keep_keys(&lender.reader, &sshd) => failed,
        failed = sshd.run() => failed,
        never = lender.reader.follow() => Ok(never),
        never = answer(&gates, &lender) => Ok(never),
    }
}

async fn keep_keys(reader: &Reader, sshd: &Sshd) -> anyhow::Result<Infallible> {
    let (mut states, mut known) = (reader.subscribe(), None);
    loop {
        let peers = states.borrow_and_update().peers.clone();
        if known.as_ref() != Some(&peers) {
            sshd.authorize(peers.iter().filter_map(|peer| peer.key))?;
            for peer in peers.iter().filter(|peer| !known.iter().flatten().any(|old| old == *peer)) {
                let name = &peer.name;
                if let Some(key) = peer.key {
                    tracing::info!(key = key.fingerprint(), hats = ?peer.hats, "{name} may log in");
                } else {
                    tracing::warn!("{name} is skipped: its key is invalid; run `hatrack peer add {name} --key KEY`");
                }
            }
            known = Some(peers);
        }
        states.changed().await?;
    }
}

async fn answer(gates: &UnixListener, lender: &Arc<Lender>) -> Infallible {
    let mut calls = JoinSet::new();
    loop {
        match gates.accept().await {
            Ok((gate, _)) => _ = calls.spawn(Arc::clone(lender).answer(gate)),
            Err(_) => sleep(PAUSE).await,
        }
        while calls.try_join_next().is_some() {}
    }
}
