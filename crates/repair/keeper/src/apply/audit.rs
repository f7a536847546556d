//! Publishes the lines of the journal that the stream lacks. The stream is the only cursor, so a server that was wiped gets them all again.

use std::convert::Infallible;

use anyhow::Result;
use hatrack_transport::nats::{Nats, Stream};

use super::machine::Machine;

/// Time after which an idle machine looks whether the stream still has its lines.
const RECHECK_INTERVAL: std::time::Duration = std::time::Duration::from_secs(30);

pub async fn publish(machine: &Machine, nats: &Nats) -> Result<Infallible> {
    let name = &machine.config.machine;
    let (mut lines, mut published) = (machine.lines.subscribe(), 0);
    loop {
        published = match nats.last(Stream::Audit, name.as_str()).await? {
            None => 0,
            // The line may be that of a copy of this machine. If each answered the other with its whole journal, they would never end.
            Some((_, last)) => machine
                .with(|applier, _| applier.journal().entries().iter().rposition(|entry| entry.text.as_bytes() == last))
                .map_or(published, |index| index + 1),
        };
        while let Some(entry) = machine.with(|applier, _| applier.journal().entries().get(published).cloned()) {
            nats.publish_line(name, &entry).await?;
            published += 1;
        }
        _ = tokio::time::timeout(RECHECK_INTERVAL, lines.changed()).await;
    }
}
