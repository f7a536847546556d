//! Deletes old records in a cluster that has more of them than the cache keeps. In a smaller one, the decider does.

use std::time::Duration;

use futures::{StreamExt, stream};
use hatrack_api::{HatSwap, SYSTEM_NAMESPACE};
use hatrack_hats::retention::{Scan, is_due};
use hatrack_service::log::FailureLog;
use jiff::Timestamp;
use kube::Api;
use kube::api::DeleteParams;
use tokio::time::{sleep, timeout};

use crate::api_error::{ApiError, Reason, with_timeout};
use crate::context::Context;
use crate::observe::ClusterState;
use crate::record_pages::RecordPages;

/// Time between two passes, each of which reads all records. A change of `swapRetentionDays` starts one at once.
const PERIOD: Duration = Duration::from_hours(1);

/// A pass ends when it has found so many records, and takes only the first ones of a hat that was often renewed. After one that may have reached
/// a limit, the next follows at once.
const MAX_NAMES: usize = 50_000;
const MAX_OF_A_BINDING: usize = 5000;

/// Limit of concurrent deletions, which must leave the API server time for decisions.
const MAX_REQUESTS: usize = 4;

/// Runs while this operator leads.
pub struct Collector(Context);

impl Collector {
    pub fn new(context: &Context) -> Self {
        Self(context.clone())
    }

    /// Runs until it is aborted.
    pub async fn run(self) {
        let mut changes = self.0.cache.subscribe();
        let mut failures = FailureLog::default();

        loop {
            // Records also become due without any change.
            let days = match timeout(PERIOD, changes.wait_for(has_work)).await {
                Ok(Ok(state)) => retention_days(&state),
                Ok(Err(_)) => return,
                Err(_) => continue,
            };

            let collected = tokio::select! {
                collected = self.collect() => collected,
                // Somebody may be correcting a mistake.
                _ = changes.wait_for(|state| retention_days(state) != days) => continue,
            };

            match collected {
                Ok(deleted) if deleted >= MAX_OF_A_BINDING / 2 => {}
                Ok(_) => {
                    failures.log_end("deleting old records again");
                    _ = timeout(PERIOD, changes.wait_for(|state| retention_days(state) != days)).await;
                }
                Err(failure) => {
                    failures.log("failed to delete old records", &failure, failure.hint());
                    sleep(self.0.config.api.resync.get()).await;
                }
            }
        }
    }

    /// Returns the number of records that it has deleted.
    async fn collect(&self) -> Result<usize, ApiError> {
        let batches = self.expired().await?;
        let deletions = stream::iter(batches).map(|names| self.delete(names)).buffer_unordered(MAX_REQUESTS);

        deletions.collect::<Vec<_>>().await.into_iter().sum()
    }

    /// The names of the records to delete, in batches that each have all of those of their bindings.
    async fn expired(&self) -> Result<Vec<Vec<String>>, ApiError> {
        let mut scan = Scan::new(self.0.cache.world(), Timestamp::now(), MAX_OF_A_BINDING);
        let mut pages = RecordPages::new(&self.0.client, self.0.config.api.request_timeout.get());
        let mut batches: Vec<Vec<String>> = Vec::new();

        while let Some(page) = pages.next().await? {
            batches.push(scan.page(page));

            if batches.iter().map(Vec::len).sum::<usize>() >= MAX_NAMES {
                return Ok(batches);
            }
        }

        batches.push(scan.finish());
        Ok(batches)
    }

    /// Deletes in order: a record that outlasted the end of its binding would say that the hat is still worn.
    async fn delete(&self, names: Vec<String>) -> Result<usize, ApiError> {
        let api = Api::<HatSwap>::namespaced(self.0.client.clone(), SYSTEM_NAMESPACE);
        let params = DeleteParams::default();

        for name in &names {
            match with_timeout(self.0.config.api.request_timeout.get(), api.delete(name, &params)).await {
                Err(failure) if failure.reason() != Reason::NotFound => return Err(failure),
                Ok(_) | Err(_) => self.0.metrics.decisions.acted("collect", "done"),
            }
        }
        Ok(names.len())
    }
}

fn has_work(state: &ClusterState) -> bool {
    state.is_synced() && state.world.evicted_swaps().is_some() && is_due(&state.world, Timestamp::now())
}

fn retention_days(state: &ClusterState) -> Option<i64> {
    state.world.policy()?.spec.swap_retention_days
}
