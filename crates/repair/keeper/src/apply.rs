//! hatrack-apply: takes orders from its socket, from NATS and from a bridge.

mod audit;
mod journal_file;
mod machine;
mod metrics;
mod poll;

use std::convert::Infallible;
use std::path::Path;
use std::sync::Arc;

use anyhow::Result;
use hatrack_ops::applier::Delivery;
use hatrack_ops::config::Config;
use hatrack_ops::protocol::{Call, Reply};
use hatrack_ops::refusal::Reason;
use hatrack_service::{endpoints, systemd};
use hatrack_transport::nats::{Nats, Stream};
use hatrack_transport::socket;
use tokio::net::UnixListener;

use self::machine::Machine;
use crate::mesh;

pub async fn run(config: Config, mesh_socket: Option<&Path>) -> Result<Infallible> {
    let machine = Arc::new(Machine::open(config)?);
    let config = &machine.config;
    let listener = socket::listen(&config.apply.socket).await?;
    let mesh_listener = match mesh_socket {
        Some(path) => Some(socket::listen(path).await?),
        None => None,
    };
    // Whoever takes the port must not prevent a repair.
    match endpoints::listen(config.apply.listen).await {
        Ok(listener) => _ = tokio::spawn(endpoints::serve(listener, Arc::clone(&machine))),
        Err(error) => tracing::warn!(%error, address = %config.apply.listen, "failed to serve /metrics"),
    }
    tokio::spawn(systemd::report(String::new));
    tracing::info!("taking orders");
    Ok(tokio::select! {
        never = machine.watch() => never,
        never = socket::serve(listener, async |call, user| answer(&machine, call, user == 0).await) => never,
        never = serve_bridge(&machine, mesh_listener) => never,
        never = Nats::stay_connected(config, async |nats| session(&machine, nats).await) => never,
    })
}

async fn serve_bridge(machine: &Arc<Machine>, listener: Option<UnixListener>) -> Infallible {
    let Some(listener) = listener else { return std::future::pending().await };
    let answer = async |call, _| match call {
        mesh::Call::Poll(cursor) => mesh::Reply::Update(Box::new(poll::answer(machine, &cursor).await)),
        mesh::Call::Deliver(token) => match answer(machine, Call::Deliver(token), false).await {
            Reply::Refused(refusal) => mesh::Reply::Refused(refusal),
            reply => {
                reply.progress().map_or_else(|why| mesh::Reply::Unanswered(why.to_string()), mesh::Reply::Progress)
            }
        },
    };
    socket::serve_with(listener, mesh::Reply::Refused, answer).await
}

async fn session(machine: &Arc<Machine>, nats: &Nats) -> Result<Infallible> {
    let name = &machine.config.machine;
    tokio::select! {
        ended = nats.serve_queries(name, async |query| machine.answer(query, false).await) => ended,
        ended = nats.serve_queue(Stream::Orders, name, async |token| answer(machine, Call::Deliver(token), false).await) => ended,
        ended = audit::publish(machine, nats) => ended,
    }
}

async fn answer(machine: &Arc<Machine>, call: Call, root: bool) -> Reply {
    let delivery =
        match call {
            Call::Query(query) => return machine.answer(query, root).await,
            Call::Deliver(token) => Delivery::signed(&machine.config, &token),
            Call::Unsigned(kind, claims) if root => Ok(Delivery::of_root(kind, *claims)),
            Call::Unsigned(..) => Err(Reason::UnknownSender
                .refusal("only root decides without a signature", "add a signer's key to ssh-agent")),
            Call::Ask(_) | Call::Request(_) | Call::Forward(..) => {
                Err(Reason::Malformed.refusal("hatrack-apply takes no requests", "send it to the keeper"))
            }
        };
    // A task of its own, so that a connection that breaks does not come between the line and the start of the unit.
    let machine = Arc::clone(machine);
    let delivered = tokio::spawn(async move {
        let result = async { machine.deliver(&delivery?).await }.await;
        result.inspect_err(|refusal| machine.count(refusal))
    });
    delivered.await.map_or_else(|error| Reply::Unanswered(error.to_string()), Reply::from)
}
