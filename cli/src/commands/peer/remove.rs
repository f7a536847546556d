//! `hatrack peer remove`. No step needs an object that an earlier one deletes, so a second run completes an interrupted one.

use std::time::Duration;

use hatrack_peers::account::Peer;
use hatrack_service::error::refusal;
use kube::Resource;
use tokio::time::{Instant, sleep};

use crate::args::RemovePeer;
use crate::cluster::kubernetes::Kubernetes;
use crate::exit::Exit;
use crate::output::Printer;

/// How long the operator has to record the end of a binding.
const OPERATOR_LIMIT: Duration = Duration::from_secs(10);
const PAUSE: Duration = Duration::from_millis(100);

const HINT: &str = "run `hatrack peers` to list the peers and their hats";

pub async fn run(options: &RemovePeer, cluster: &Kubernetes, printer: &Printer) -> anyhow::Result<Exit> {
    let RemovePeer { name, hats, .. } = options;
    let unknown = || refusal(format!("there is no peer `{name}`"), HINT);
    if hats.is_empty() {
        let peer = Peer::named(name);
        let existed = cluster.delete_peer(&peer).await?;
        if !release(cluster, &peer, |_| true, printer).await? && !existed {
            return Err(unknown());
        }
        printer.ok(&format!("{name} is no peer any more"));
        return Ok(Exit::Success);
    }
    let mut peer = cluster.peers().await?.into_iter().find(|peer| peer.name == *name).ok_or_else(unknown)?;
    let not_lent = hats.iter().find(|hat| !peer.hats.contains(*hat));
    peer.hats.retain(|hat| !hats.contains(hat));
    cluster.put_peer(&mut peer).await?;
    release(cluster, &peer, |hat| !peer.hats.contains(hat), printer).await?;
    if let Some(hat) = not_lent {
        return Err(refusal(format!("{hat} was not lent to {name}"), HINT));
    }
    printer.ok(&format!("{name} may not borrow {} any more", hats.join(", ")));
    Ok(Exit::Success)
}

/// Deletes the peer's bindings of some hats until none is left. Returns whether there was one.
pub async fn release(
    cluster: &Kubernetes,
    peer: &Peer,
    is_meant: impl Fn(&str) -> bool,
    printer: &Printer,
) -> anyhow::Result<bool> {
    let (deadline, mut existed) = (Instant::now() + OPERATOR_LIMIT, false);
    loop {
        let mut bindings = cluster.bindings_of_peers().await?;
        bindings.retain(|binding| peer.hat_of(binding.meta()).is_some_and(&is_meant));
        if bindings.is_empty() {
            return Ok(existed);
        }
        for binding in bindings.iter().filter(|binding| binding.meta().deletion_timestamp.is_none()) {
            cluster.release(binding).await?;
        }
        if Instant::now() >= deadline {
            printer
                .note("its connections are closed; the operator removes its bindings when it has recorded their end");
            return Ok(true);
        }
        existed = true;
        sleep(PAUSE).await;
    }
}
