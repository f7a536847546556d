//! The records that a channel has yet to announce. If it has fallen behind those in the cache, they are read from the API server.

use std::collections::BTreeMap;
use std::sync::Arc;

use hatrack_api::HatSwap;
use jiff::Timestamp;

use crate::api_error::ApiError;
use crate::observe::{Cache, version};
use crate::record_pages::RecordPages;

/// How many records are kept of one reading.
const MAX_READ: usize = 2000;

pub struct Backlog {
    cache: Cache,
    pages: RecordPages,
    /// The next records by `resourceVersion`.
    read: BTreeMap<u64, Arc<HatSwap>>,
    /// The version up to which the API server has no others.
    read_until: u64,
}

impl Backlog {
    pub fn new(cache: Cache, pages: RecordPages) -> Self {
        Self { cache, pages, read: BTreeMap::new(), read_until: 0 }
    }

    /// The first record after a position, with its version. `newest` is the version up to which the watch has brought all.
    pub async fn after(&mut self, position: u64, newest: u64) -> Result<Option<(u64, Arc<HatSwap>)>, ApiError> {
        self.read = self.read.split_off(&position.saturating_add(1));

        loop {
            if let Some((version, swap)) = self.read.first_key_value() {
                return Ok(Some((*version, Arc::clone(swap))));
            }

            let world = self.cache.world();
            let evicted = world.evicted_swaps().map_or(0, |evicted| evicted.version).min(newest);
            if evicted <= position.max(self.read_until) {
                let next = world.swaps_stored_after(position).next().filter(|(version, _)| *version <= newest);
                return Ok(next.map(|(version, swap)| (version, Arc::clone(swap))));
            }

            self.read = first(self.pages.clone(), |version, _| position < version && version <= newest).await?;
            let last = self.read.keys().next_back().filter(|_| self.read.len() == MAX_READ);
            self.read_until = last.copied().unwrap_or(newest);
        }
    }
}

/// The version of the first record since a time.
pub async fn first_since(pages: RecordPages, since: Timestamp) -> Result<Option<u64>, ApiError> {
    Ok(first(pages, |_, swap| swap.spec.occurred_at.0 >= since).await?.into_keys().next())
}

/// Those of the wanted records that have the lowest versions.
async fn first(
    mut pages: RecordPages,
    is_wanted: impl Fn(u64, &HatSwap) -> bool,
) -> Result<BTreeMap<u64, Arc<HatSwap>>, ApiError> {
    let mut found = BTreeMap::new();

    while let Some(page) = pages.next().await? {
        let versioned = page.into_iter().filter_map(|swap| Some((version(&swap)?, Arc::new(swap))));
        found.extend(versioned.filter(|(version, swap)| is_wanted(*version, swap)));

        while found.len() > MAX_READ {
            found.pop_last();
        }
    }
    Ok(found)
}
