//! Lines whose predecessors have left the stream. Their machine has those, but it may be off, so each machine is asked in a task of its own.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::convert::Infallible;

use anyhow::{Result, bail};
use futures::StreamExt;
use futures::channel::mpsc;
use hatrack_ops::line::Entry;
use hatrack_ops::validated::Name;
use hatrack_transport::nats::Nats;
use hatrack_transport::read_journal;

use super::retry;

/// Lines that are fetched of another machine to close a gap.
const MAX_FETCHED: usize = 100_000;

/// Passes the lines of all machines to `add`, which returns `false` if the line before one is missing. Such lines wait in memory: the next
/// connection reads the stream from its start.
pub async fn follow(nats: &Nats, add: impl Fn(&Name, Entry) -> bool) -> Result<Infallible> {
    let waiting: RefCell<BTreeMap<Name, Vec<Entry>>> = RefCell::default();
    let (ask, to_ask) = mpsc::unbounded();
    let hear = async |machine: &str, line: &[u8]| {
        let (Ok(machine), Ok(entry)) = (machine.parse::<Name>(), Entry::parse(line)) else {
            tracing::warn!(machine, "dropped a message that is no line of a journal");
            return true;
        };
        if !add(&machine, entry.clone()) {
            let mut waiting = waiting.borrow_mut();
            waiting
                .entry(machine)
                .or_insert_with_key(|machine| {
                    _ = ask.unbounded_send(machine.clone());
                    Vec::new()
                })
                .push(entry);
        }
        true
    };
    let close_gap = async |machine: Name| {
        let fetch = async || read_journal(0..MAX_FETCHED, async |call| nats.call(&machine, call).await).await;
        let journal = retry("lines of a machine wait for its earlier ones", fetch).await;
        let later = waiting.borrow_mut().remove(&machine).unwrap_or_default();
        let dropped = journal.into_iter().chain(later).filter(|entry| !add(&machine, entry.clone())).count();
        if dropped > 0 {
            tracing::warn!(%machine, dropped, "dropped a line that follows no line of its machine");
        }
    };
    tokio::select! {
        ended = nats.follow_audit(hear) => ended,
        () = to_ask.for_each_concurrent(None, close_gap) => bail!("the stream has ended"),
    }
}
