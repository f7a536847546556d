//! `hatrack peer add`.

use hatrack_api::Hat;
use hatrack_ops::key::PublicKey;
use hatrack_peers::account::Peer;
use hatrack_service::error::refusal;

use super::remove;
use crate::args::AddPeer;
use crate::cluster::NotFound;
use crate::cluster::kubernetes::Kubernetes;
use crate::exit::Exit;
use crate::hints::apply_manifests;
use crate::output::{Printer, lines};

pub async fn run(options: &AddPeer, cluster: &Kubernetes, printer: &Printer) -> anyhow::Result<Exit> {
    let lenders = cluster.lenders().await?.ok_or_else(|| {
        let hint = format!("set `hatrack.peers.enable` on a control plane, or run `{}`", apply_manifests("peers"));
        refusal("this cluster lacks the component for peers", hint)
    })?;
    let peers = cluster.peers().await?;
    let mut old =
        peers.iter().find(|peer| peer.name == options.name).cloned().unwrap_or_else(|| Peer::named(&options.name));
    let mut peer = changed(old.clone(), options, &peers)?;
    for hat in &options.hats {
        must_have_a_port(cluster, hat).await?;
    }
    if peer.key != old.key {
        // No key is valid meanwhile, so the new one cannot take up a term of the old one, also if this is interrupted.
        if old.key.take().is_some() {
            cluster.put_peer(&mut old).await?;
            peer.version = old.version;
        }
        remove::release(cluster, &peer, |_| true, printer).await?;
    }
    cluster.put_peer(&mut peer).await?;
    for hat in &options.hats {
        if !cluster.honours_peer(&peer, hat).await? {
            printer.note(&format!("the API server does not know the permission for {hat} yet"));
        }
    }
    let done = format!("{} may borrow {}", peer.name, Vec::from_iter(peer.hats).join(", "));
    let commands = lines(lenders.iter().filter_map(|invitation| command(invitation)));
    if commands.is_empty() {
        printer.ok(&done);
        printer.note("no `hatrack peer serve` has run yet: start it, and run this again to get the peer's command");
    } else {
        printer.ok(&format!("{done}; send it this command:"));
        printer.data(&commands)?;
    }
    Ok(Exit::Success)
}

fn changed(mut peer: Peer, options: &AddPeer, all: &[Peer]) -> anyhow::Result<Peer> {
    peer.key = options.key.or(peer.key);
    peer.hats.extend(options.hats.iter().cloned());
    peer.profile = options.profile.map(|profile| profile.as_str().to_owned()).or(peer.profile);
    let name = &peer.name;
    if name == "default" {
        return Err(refusal("Kubernetes keeps the account `default` for itself", "choose another name"));
    }
    if peer.key.is_none() {
        return Err(refusal(format!("{name} has no key"), "ask it for its public Ed25519 key, and add `--key`"));
    }
    if peer.hats.is_empty() {
        return Err(refusal(format!("{name} could borrow nothing"), "add `--hat`"));
    }
    match all.iter().find(|other| other.key == peer.key && other.name != *name) {
        Some(other) => Err(refusal(format!("{} has this key already", other.name), "each peer needs a key of its own")),
        None => Ok(peer),
    }
}

async fn must_have_a_port(cluster: &Kubernetes, name: &str) -> anyhow::Result<()> {
    let hat = cluster.get::<Hat>(name).await?.ok_or(NotFound { noun: "hat", name: name.to_owned(), folder: None })?;
    hat.spec.port.map(drop).ok_or_else(|| {
        let hint =
            format!("set `spec.port` to the port of its service; an older cluster needs `{}`", apply_manifests("crds"));
        refusal(format!("the hat {name} has no port, so a peer would get nothing"), hint)
    })
}

/// Somebody will paste this into a shell.
fn command(invitation: &str) -> Option<String> {
    let (destination, key) = invitation.split_once(' ')?;
    let is_plain = destination.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"@:/._-[]".contains(&byte));
    let key = key.parse::<PublicKey>().ok().filter(|_| is_plain && destination.starts_with("ssh://"))?;
    Some(format!("hatrack borrow --from '{destination}' --host-key '{key}'"))
}

#[cfg(test)]
mod tests {
    use hatrack_ops::key::PrivateKey;

    use super::*;

    #[test]
    fn a_published_address_cannot_add_words_to_the_command() {
        let key = PrivateKey::from_seed(&[1; 32]).unwrap().public();
        let expected = format!("hatrack borrow --from 'ssh://a@[::1]:2' --host-key '{key}'");
        assert_eq!(command(&format!("ssh://a@[::1]:2 {key} '; more")), Some(expected));
        for destination in ["ssh://a';b'", "-x", "ssh://a\n"] {
            assert_eq!(command(&format!("{destination} {key}")), None);
        }
    }
}
