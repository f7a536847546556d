//! `hatrack peer`.

mod add;
mod remove;

use hatrack_peers::{gate, lender};
use hatrack_service::error::reason;

use super::peers::connect;
use crate::args::{Peer, PeerGate, PeerVerb, ServePeers};
use crate::exit::{Exit, until_terminated};
use crate::output::Printer;

pub async fn run(options: &Peer, printer: &Printer) -> anyhow::Result<Exit> {
    match &options.verb {
        PeerVerb::List(options) => super::peers::run(options, printer).await,
        PeerVerb::Add(options) => add::run(options, &connect(&options.cluster).await?, printer).await,
        PeerVerb::Remove(options) => remove::run(options, &connect(&options.cluster).await?, printer).await,
        PeerVerb::Serve(options) => {
            options.log.init();
            let serving = Box::pin(lender::serve(settings(options), connect(&options.cluster).await?.config));
            until_terminated(async { match serving.await? {} }).await
        }
        // The borrower shows this line within a message of its own.
        PeerVerb::Gate(PeerGate { socket, key }) => match gate::serve(socket, *key).await {
            Ok(()) => Ok(Exit::Success),
            Err(error) => {
                printer.message(&reason(&error));
                Ok(Exit::No)
            }
        },
    }
}

fn settings(options: &ServePeers) -> lender::Settings {
    lender::Settings {
        state: options.state.clone(),
        address: options.address.clone(),
        listen: options.listen.clone(),
        profile: options.profile.map(|profile| profile.as_str().to_owned()),
        node_addresses: options.node_address.iter().cloned().collect(),
        grace: options.grace,
    }
}
