//! Answers the calls of peers. Errors of the cluster go to the log, and the peer learns only that there was one.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use hatrack_api::hat::Requirements;
use hatrack_api::peer::NAMESPACE;
use hatrack_api::{ClusterNode, Hat, HatPolicy, hat_policy};
use hatrack_client::Decoded;
use hatrack_hats::throttles::spiffe_id;
use hatrack_ops::key::PublicKey;
use hatrack_service::error::reason;
use hatrack_transport::framing;
use jiff::Timestamp;
use kube::{Resource, ResourceExt};
use tokio::io::{AsyncReadExt, BufReader};
use tokio::net::UnixStream;
use tokio::net::unix::OwnedWriteHalf;
use tokio::time::{Instant, sleep, timeout};

use super::access::{self, Access, NO_PEER, Service};
use super::limits::{Limits, MAX_REQUESTS_PER_HOUR, Use};
use super::settings::Settings;
use super::state::{PERIOD, Reader, State};
use crate::account::Peer;
use crate::protocol::{Call, MAX_CONNECTIONS, Offer, Question, Reply, SILENCE, START_LIMIT};

/// Most calls of one peer at a time, beside its connections.
const MAX_CALLS: usize = 16;

/// How long a connection lasts after the cluster was last read.
const OUTAGE: Duration = Duration::from_secs(30);

/// How long the operator has to record the end of the previous binding.
const REMOVAL_LIMIT: Duration = Duration::from_mins(1);

/// Between two looks at a node that has not started the hat.
const PAUSE: Duration = Duration::from_millis(250);

pub struct Lender {
    pub reader: Reader,
    limits: Limits,
    settings: Settings,
}

/// One call of a known peer. Its methods return the last reply.
struct Session<'a> {
    lender: &'a Lender,
    peer: &'a Peer,
    key: PublicKey,
    gate: &'a mut OwnedWriteHalf,
}

impl Lender {
    pub fn new(reader: Reader, settings: Settings) -> Self {
        Self { reader, limits: Limits::default(), settings }
    }

    pub async fn answer(self: Arc<Self>, gate: UnixStream) {
        let (input, mut output) = gate.into_split();
        let mut input = BufReader::new(input);
        let Ok(Ok(Some(question))) = timeout(SILENCE, framing::read(&mut input, framing::MAX_CALL)).await else {
            return;
        };
        let last = tokio::select! {
            last = Box::pin(self.call(&question, &mut output)) => last,
            _ = input.read_u8() => return,
        };
        let last = last.unwrap_or_else(|error| {
            let (key, call) = (question.key.fingerprint(), question.call.to_string());
            tracing::warn!(key, call, error = reason(&error), "a call has failed");
            Reply::unavailable("the lender's cluster has a problem, which is in the log of its `hatrack peer serve`")
        });
        _ = framing::write(&mut output, &last).await;
    }

    async fn call(&self, Question { key, call }: &Question, gate: &mut OwnedWriteHalf) -> Result<Reply> {
        let state = self.reader.fresh().await?;
        let Some(peer) = state.peer(*key) else { return Ok(Reply::ended(NO_PEER)) };
        let (counted, most, noun) = match call {
            Call::Connect(_) => (Use::Connection(peer.name.clone()), MAX_CONNECTIONS, "connections"),
            _ => (Use::Call(peer.name.clone()), MAX_CALLS, "calls"),
        };
        let Some(_counted) = self.limits.take(counted, most) else {
            return Ok(Reply::unavailable(format!("a peer has at most {most} {noun} at a time")));
        };
        let mut session = Session { lender: self, peer, key: *key, gate };
        match call {
            Call::Offers => {
                let hats = peer.hats.iter().filter_map(|name| state.lent(peer, name)).map(offer).collect();
                Ok(Reply::Offers {
                    profile: self.settings.profile.clone(),
                    hats,
                    access_ends: self.reader.cluster.access_ends(),
                })
            }
            Call::Wear(hat) => session.wear(&state, hat).await,
            Call::Follow(uid) => {
                let name = state.binding(peer, uid).map(ResourceExt::name_any);
                let _follower = name.map(|name| self.limits.take(Use::Follower(name), MAX_CALLS));
                session.follow(uid).await
            }
            Call::Connect(uid) => session.connect(&state, uid).await,
            Call::Release(uid) => session.release(&state, uid).await.map(|()| Reply::ended("it was released")),
        }
    }

    /// Where a service is, once it runs for this binding. Otherwise the reason for the peer.
    async fn locate(
        &self,
        state: &State,
        service: &Service,
        uid: &str,
    ) -> Result<Result<Vec<SocketAddr>, &'static str>> {
        let deadline = Instant::now() + START_LIMIT;
        let node = loop {
            let node = self.reader.cluster.get::<ClusterNode>(&service.node).await?;
            match access::is_running(&node, uid, |hat| state.has_port(hat, service.port)) {
                Ok(()) => break node,
                Err(why) if Instant::now() >= deadline => return Ok(Err(why)),
                Err(_) => sleep(PAUSE).await,
            }
        };
        let name = &service.node;
        let addresses =
            self.settings.node_addresses.get(name).map_or_else(|| access::reported_addresses(&node), |one| vec![*one]);
        anyhow::ensure!(!addresses.is_empty(), "{name} reports no usable address: add `--node-address {name}=IP`");
        Ok(Ok(addresses.into_iter().map(|address| (address, service.port).into()).collect()))
    }
}

impl Session<'_> {
    fn access(&self, state: &State, uid: &str) -> Access {
        Access::of(state, self.key, uid, Timestamp::now())
    }

    /// A gate that has gone ends the call by its input.
    async fn send(&mut self, reply: &Reply) {
        _ = framing::write(self.gate, reply).await;
    }

    async fn wear(&mut self, state: &State, hat: &str) -> Result<Reply> {
        let (Lender { limits, reader, .. }, name) = (self.lender, self.peer.binding_name(hat));
        if state.lent(self.peer, hat).is_none() {
            return Ok(Reply::ended("it is not lent to you"));
        }
        // The first of two to end would give the hat back for both.
        let Some(_follower) = limits.take(Use::Follower(name.clone()), 1) else {
            return Ok(Reply::ended("another `hatrack borrow` with your key has it, or had it a minute ago"));
        };
        if let Some(uid) = state.bindings.iter().find(|old| old.name_any() == name).and_then(ResourceExt::uid) {
            if !matches!(self.access(state, &uid), Access::Ended(_)) {
                return self.follow(&uid).await;
            }
            self.release(state, &uid).await?;
            let mut states = reader.subscribe();
            let gone = states.wait_for(|state| state.binding(self.peer, &uid).is_none());
            timeout(REMOVAL_LIMIT, gone).await.context("the operator has not removed the previous binding")??;
        }
        if !limits.admits_request(&self.peer.name, Instant::now()) {
            return Ok(Reply::ended(format!("a peer makes at most {MAX_REQUESTS_PER_HOUR} requests an hour")));
        }
        let uid = self.request(&name, hat).await?;
        self.follow(&uid).await
    }

    async fn request(&self, name: &str, hat: &str) -> Result<String> {
        let Lender { reader, settings, .. } = self.lender;
        let policy = reader.cluster.get::<HatPolicy>(hat_policy::NAME).await?;
        let wearer = spiffe_id(&policy.spec, NAMESPACE, &self.peer.name);

        let uid = reader.cluster.as_peer(self.peer)?.request(name, hat, wearer, settings.grace).await?;
        tracing::info!("{} requests {hat}", self.peer.name);

        reader.fresh().await?;
        Ok(uid)
    }

    /// The request has a heartbeat until it is worn while its borrower follows it. So the operator deletes one whose borrower has vanished, and a term
    /// outlasts a broken connection.
    async fn follow(&mut self, uid: &str) -> Result<Reply> {
        let Lender { reader, settings, .. } = self.lender;
        let (cluster, mut states, mut due) = (reader.cluster.as_peer(self.peer)?, reader.subscribe(), Instant::now());
        loop {
            let state = Arc::clone(&states.borrow_and_update());
            let reply = match self.access(&state, uid) {
                Access::Ended(why) => return Ok(Reply::ended(why)),
                Access::Waiting(why) => Reply::Waiting { uid: uid.to_owned(), why },
                Access::Active { left, .. } => Reply::Active {
                    uid: uid.to_owned(),
                    seconds_left: left.as_secs().try_into().unwrap_or(u32::MAX),
                    access_ends: reader.cluster.access_ends(),
                },
            };
            self.send(&reply).await;
            match state.binding(self.peer, uid) {
                Some(Decoded::Whole(binding))
                    if binding.status.as_ref().is_some_and(|status| status.phase.is_worn()) =>
                {
                    cluster.end_heartbeat(binding).await?;
                }
                Some(Decoded::Whole(binding)) if binding.spec.heartbeat.is_some() && Instant::now() >= due => {
                    cluster.beat(binding).await?;
                    due = Instant::now() + (settings.grace / 6).max(PERIOD / 2);
                }
                _ => {}
            }
            states.changed().await?;
        }
    }

    async fn connect(&mut self, state: &State, uid: &str) -> Result<Reply> {
        let refusal = |access| match access {
            Access::Ended(why) => Reply::ended(why),
            Access::Waiting(why) => Reply::unavailable(why),
            Access::Active { .. } => Reply::unavailable("its service has moved"),
        };
        let service = match self.access(state, uid) {
            Access::Active { service, .. } => service,
            other => return Ok(refusal(other)),
        };
        let (lender, mut addresses) = (self.lender, None);
        let (mut states, mut located) = (lender.reader.subscribe(), Box::pin(lender.locate(state, &service, uid)));
        loop {
            let state = Arc::clone(&states.borrow_and_update());
            let lasts = match self.access(&state, uid) {
                Access::Active { service: now, left } if now == service => {
                    left.min(OUTAGE.saturating_sub(state.at.elapsed()))
                }
                other => return Ok(refusal(other)),
            };
            if let Some(addresses) = addresses.clone() {
                self.send(&Reply::Open { addresses, lasts }).await;
            }
            tokio::select! {
                changed = states.changed() => changed?,
                found = &mut located, if addresses.is_none() => match found? {
                    Ok(found) => addresses = Some(found),
                    Err(why) => return Ok(Reply::unavailable(why)),
                },
            }
        }
    }

    async fn release(&self, state: &State, uid: &str) -> Result<()> {
        let found = state.binding(self.peer, uid).filter(|binding| binding.meta().deletion_timestamp.is_none());
        let (Some(binding), reader) = (found, &self.lender.reader) else { return Ok(()) };
        reader.cluster.as_peer(self.peer)?.release(binding).await?;
        tracing::info!("{} is given back", binding.name_any());
        reader.fresh().await.map(drop)
    }
}

fn offer(hat: &Hat) -> Offer {
    Offer {
        name: hat.name_any(),
        description: hat.spec.description.clone(),
        devices: hat.spec.requirements.as_ref().and_then(Requirements::device_counts),
        term_seconds: hat.spec.term_seconds,
        worn: hat.status.as_ref().is_some_and(|status| !status.current_wearers.is_empty()),
    }
}
