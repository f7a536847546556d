//! hatrack-apply: takes orders from its socket and from NATS.

mod audit;
mod journal_file;
mod machine;
mod metrics;

use std::convert::Infallible;
use std::sync::Arc;

use anyhow::Result;
use hatrack_ops::applier::Delivery;
use hatrack_ops::config::Config;
use hatrack_ops::protocol::{Call, Reply};
use hatrack_ops::refusal::Reason;
use hatrack_service::{endpoints, systemd};
use hatrack_transport::nats::{Nats, Stream};
use hatrack_transport::socket;

use self::machine::Machine;

pub async fn run(config: Config) -> Result<Infallible> {
    let machine = Arc::new(Machine::open(config)?);
    let config = &machine.config;
    let listener = socket::listen(&config.apply.socket).await?;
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
        never = Nats::stay_connected(config, async |nats| session(&machine, nats).await) => never,
    })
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
