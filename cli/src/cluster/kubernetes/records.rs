//! The records of transitions, of which a cluster can have a million.

use std::cmp::Reverse;

use futures::{StreamExt, TryStreamExt, stream};
use hatrack_api::hat_policy::SwapsOfHat;
use hatrack_api::{HatSwap, SYSTEM_NAMESPACE};
use hatrack_client::Decoded;
use hatrack_hats::lifecycle::Cause;
use kube::Api;
use kube::api::ListParams;

use super::pages::pages;
use super::{Error, Kubernetes};
use crate::clock;
use crate::cluster::kind::Kind;
use crate::cluster::snapshot::{Records, Snapshot};

/// Limit of concurrent requests for single records.
const MAX_REQUESTS: usize = 8;

/// As many as `top` shows.
const MAX_COPIED: usize = 200;

impl Kubernetes {
    fn records_api(&self) -> Api<Decoded<HatSwap>> {
        Api::namespaced(self.client.clone(), SYSTEM_NAMESPACE)
    }

    /// Reads all records, and keeps only what `select` makes of them.
    pub async fn records<T>(&self, select: impl Fn(HatSwap) -> Option<T>) -> Result<Vec<T>, Error> {
        let convert = |page| self.flaws.shown(page).into_iter().filter_map(&select).collect::<Vec<T>>().into_iter();

        pages(&self.records_api(), ListParams::default(), HatSwap::LIST, convert).await
    }

    /// The records that complete a snapshot. If there are many, the operator keeps an index of those that matter.
    pub(super) async fn records_for(&self, snapshot: &Snapshot, wanted: Records<'_>) -> Result<Vec<HatSwap>, Error> {
        let index = snapshot.policies.first().and_then(|policy| policy.status.as_ref()?.swap_index.as_ref());
        let Some(index) = index else { return self.keep(self.records(Some).await) };

        let is_in_use = |hat: &String| {
            let mut bindings = snapshot.bindings.iter().filter(|binding| binding.spec.hat == *hat);
            bindings.any(|binding| binding.status.as_ref().is_none_or(|status| !status.phase.is_ended()))
        };
        let is_succession = |record: &HatSwap| record.spec.reason.as_deref() == Some(Cause::Succeeded.as_str());

        let found = match wanted {
            Records::ForDecisions => self.indexed(index, is_in_use).await,
            Records::NewestOf(hats) => self.indexed(index, |hat| hats.contains(hat)).await,
            Records::AllOf(hat) => self.records(|record| (record.spec.hat == hat).then_some(record)).await,
            Records::Successions => self.records(|record| Some(record).filter(is_succession)).await,
        };

        match found {
            // A role may allow only `list`.
            Err(error) if error.is_forbidden() => self.keep(self.records(Some).await),
            found => found.inspect(|records| self.add_to_copy(records)),
        }
    }

    /// Keeps the newest of the records that were seen, for the time when the API server is away.
    fn add_to_copy(&self, records: &[HatSwap]) {
        self.copies.change(clock::now(), |copy: &mut Vec<HatSwap>| {
            copy.extend_from_slice(records);
            copy.sort_by_cached_key(|record| Reverse((record.spec.occurred_at.0, record.metadata.name.clone())));
            copy.dedup_by(|one, other| one.metadata.name == other.metadata.name);
            copy.truncate(MAX_COPIED);
        });
    }

    async fn indexed(&self, index: &[SwapsOfHat], is_wanted: impl Fn(&String) -> bool) -> Result<Vec<HatSwap>, Error> {
        let api = self.records_api();
        let names = index.iter().filter(|entry| is_wanted(&entry.hat)).flat_map(|entry| &entry.names);
        let requests: Vec<_> = names.map(|name| self.get_of(&api, name)).collect();

        let found: Vec<Option<HatSwap>> = stream::iter(requests).buffered(MAX_REQUESTS).try_collect().await?;
        Ok(found.into_iter().flatten().collect())
    }
}
