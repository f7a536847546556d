//! Forwards and reverses at the adb server itself, as a unit of the hat makes them. Those of a tunnel end with it.

use std::collections::BTreeSet;

use hatrack_adb::reverse::{Entry, Reverses, entries};
use hatrack_adb::wire;
use serde::{Deserialize, Serialize};

use crate::phone::{Error, Phone};

/// Each socket that listens, with its target.
type Listeners = BTreeSet<(String, String)>;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sockets {
    forwards: Listeners,
    reverses: Listeners,
}

/// The server lists the forwards of all phones by serial number. A phone that has no number of its own gets none, because they could be another's.
pub async fn all(phone: &Phone) -> Result<Sockets, Error> {
    let listener = |entry: Entry<'_>| (entry.from.to_owned(), entry.to.to_owned());
    let of_server = phone.server.query("host:list-forward").await?;
    let of_phone = reverses(phone).list().await?;

    Ok(Sockets {
        forwards: entries(&of_server).filter(|entry| entry.transport == phone.name).map(listener).collect(),
        reverses: entries(&of_phone).map(listener).collect(),
    })
}

pub async fn remove_new(phone: &Phone, before: &Sockets) -> Result<(), Error> {
    let now = all(phone).await?;

    for (socket, _) in now.forwards.difference(&before.forwards) {
        let mut answer = phone.server.ask(&format!("host-serial:{}:killforward:{socket}", phone.name)).await?;
        wire::read_status(&mut answer).await?;
    }
    for (socket, _) in now.reverses.difference(&before.reverses) {
        reverses(phone).remove(socket).await?;
    }
    Ok(())
}

fn reverses(phone: &Phone) -> Reverses {
    Reverses { server: phone.server, selection: phone.selection() }
}
