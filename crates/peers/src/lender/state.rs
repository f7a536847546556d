//! What the lender knows of its cluster. It comes from lists, and watches only say when to list again, so a dead watch keeps nothing open.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use futures::StreamExt;
use hatrack_api::{Hat, HatBinding};
use hatrack_client::Decoded;
use hatrack_ops::key::PublicKey;
use hatrack_service::log::FailureLog;
use kube::{Resource, ResourceExt};
use tokio::sync::{Mutex, watch};
use tokio::time::{Instant, timeout};

use super::cluster::Cluster;
use crate::account::Peer;

/// Time after which the lists are read again without an event.
pub const PERIOD: Duration = Duration::from_secs(3);

const TIMEOUT: Duration = Duration::from_secs(20);

/// Events that lead to one reading.
const BATCH: usize = 1024;

pub struct State {
    /// When the lists were requested.
    pub at: Instant,
    pub peers: Vec<Peer>,
    pub bindings: Vec<Decoded<HatBinding>>,
    /// Those with a port.
    pub hats: Vec<Hat>,
}

impl State {
    async fn read(cluster: &Cluster) -> anyhow::Result<Arc<Self>> {
        let at = Instant::now();
        let (peers, bindings, hats) =
            tokio::try_join!(cluster.peers(), cluster.bindings(), cluster.hats_with_a_port())?;
        Ok(Arc::new(Self { at, peers, bindings, hats }))
    }

    pub fn peer(&self, key: PublicKey) -> Option<&Peer> {
        self.peers.iter().find(|peer| peer.key == Some(key))
    }

    pub fn lent(&self, peer: &Peer, name: &str) -> Option<&Hat> {
        self.hats.iter().find(|hat| hat.name_any() == name && peer.hats.contains(name))
    }

    pub fn has_port(&self, name: &str, port: u16) -> bool {
        self.hats.iter().any(|hat| hat.name_any() == name && hat.spec.port == Some(port.into()))
    }

    pub fn binding(&self, peer: &Peer, uid: &str) -> Option<&Decoded<HatBinding>> {
        let found = self.bindings.iter().find(|binding| binding.meta().uid.as_deref() == Some(uid));
        found.filter(|binding| peer.hat_of(binding.meta()).is_some())
    }
}

pub struct Reader {
    pub cluster: Cluster,
    latest: watch::Sender<Arc<State>>,
    /// Callers share their readings, so peers cause one at a time.
    turn: Mutex<()>,
}

impl Reader {
    pub async fn start(cluster: Cluster) -> anyhow::Result<Self> {
        Ok(Self { latest: watch::Sender::new(State::read(&cluster).await?), cluster, turn: Mutex::default() })
    }

    pub fn subscribe(&self) -> watch::Receiver<Arc<State>> {
        self.latest.subscribe()
    }

    /// A state that has all that was written before this call.
    pub async fn fresh(&self) -> anyhow::Result<Arc<State>> {
        let asked = Instant::now();
        let read = async {
            let _turn = self.turn.lock().await;
            if self.latest.borrow().at <= asked {
                self.latest.send_replace(State::read(&self.cluster).await?);
            }
            Ok(Arc::clone(&self.latest.borrow()))
        };
        timeout(TIMEOUT, read).await.context("the API server does not answer")?
    }

    pub async fn follow(&self) -> Infallible {
        let (mut changes, mut failures) = (self.cluster.changes().ready_chunks(BATCH), FailureLog::default());
        loop {
            _ = timeout(PERIOD, changes.next()).await;
            match self.fresh().await {
                Ok(_) => failures.log_end("the cluster can be read again"),
                Err(error) => failures.log("failed to read the cluster", error.as_ref(), None),
            }
        }
    }
}
