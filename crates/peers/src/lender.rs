//! `hatrack peer serve`: runs sshd with the keys of the peers, and answers its gates.

mod access;
mod calls;
mod cluster;
mod limits;
mod settings;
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
use self::cluster::Cluster;
pub use self::settings::Settings;
use self::sshd::Sshd;
use self::state::Reader;

/// Pause after a gate could not be accepted, as when this process has too many files.
const PAUSE: Duration = Duration::from_millis(100);

const HINT: &str =
    "it needs the API server, a kubeconfig of society:lender, and `hatrack manifests peers | kubectl apply -f -`";

pub async fn serve(settings: Settings, config: kube::Config) -> anyhow::Result<Infallible> {
    let sshd = Sshd::prepare(&settings).await?;
    let reader = Reader::start(Cluster::connect(config)?).await.hint(HINT)?;

    let host = gethostname().context("failed to get the name of this machine")?;
    reader.cluster.publish(&host.to_string_lossy(), &sshd.invitation).await.hint(HINT)?;

    let gates = sshd.listen_to_gates()?;
    let lender = Arc::new(Lender::new(reader, settings));
    tokio::select! {
        // The keys are written before sshd starts.
        biased;
        failed = keep_keys(&lender.reader, &sshd) => failed,
        failed = sshd.run() => failed,
        never = lender.reader.follow() => Ok(never),
        never = answer(&gates, &lender) => Ok(never),
        never = warn_of_expiry(&lender.reader.cluster) => Ok(never),
    }
}

async fn warn_of_expiry(cluster: &Cluster) -> Infallible {
    loop {
        if let Some(expires) = cluster.access_ends() {
            let hint = "renew it with `hatrack kubeconfig lender FILE`, and restart this service";
            tracing::warn!(%expires, hint, "the lender's certificate is about to expire, and with it all access of peers");
        }

        sleep(Duration::from_hours(24)).await;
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
