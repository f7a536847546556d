//! Carries calls and replies between `hatrack op`, the keeper, hatrack-apply and the ledger. It decides nothing: an order has its proof in it.

pub mod framing;
pub mod nats;
pub mod socket;

use std::ops::Range;

use anyhow::Result;
use hatrack_ops::line::Entry;
use hatrack_ops::protocol::{Call, Query, Reply};

/// Reads lines of a journal page by page, as far as it has them. The first line has the index 0.
pub async fn read_journal(
    range: Range<usize>,
    mut call: impl AsyncFnMut(&Call) -> Result<Reply>,
) -> Result<Vec<Entry>> {
    let mut entries = Vec::new();
    while entries.len() < range.len() {
        let page = call(&Call::Query(Query::Lines(range.start + entries.len()))).await?.lines()?;
        if page.is_empty() {
            break;
        }
        entries.extend(page);
    }
    entries.truncate(range.len());
    Ok(entries)
}
