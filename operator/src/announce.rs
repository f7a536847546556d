//! Announces each record as an Event of its binding, as a log line and on NATS.
//!
//! Records are announced in the order in which the API server stored them. Each channel has its own position, so that a NATS server which is
//! down delays no other channel and receives the missed records later. The positions are saved in the cluster ([`checkpoint`]), where the next
//! leader continues.
//!
//! A leader that is killed may not have saved its last announcements. The next leader repeats them:
//!
//! | channel | a record is announced |
//! |---|---|
//! | Event | once, because the Event has the name of the record |
//! | NATS with a stream for the subject | once, because the message has the name of the record as its id |
//! | NATS without a stream | at least once, to the current subscribers |
//! | log | at least once |

mod backlog;
mod channel;
mod checkpoint;
mod event;
mod log;
pub mod nats;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use hatrack_api::HatSwap;
use hatrack_hats::World;
use hatrack_hats::ticks::targets;
use hatrack_service::backoff::ExponentialBackoff;
use hatrack_service::log::FailureLog;
use jiff::{SignedDuration, Timestamp};
use kube::Client;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::sleep;

use self::backlog::Backlog;
use self::channel::{BoxError, Channel};
use self::checkpoint::Checkpoint;
use crate::config::Config;
use crate::context::Context;
use crate::metrics::Announcements;
use crate::observe::{Cache, ClusterState};
use crate::record_pages::RecordPages;

/// Starts a worker for each channel.
pub struct Announcer {
    config: Arc<Config>,
    client: Client,
    cache: Cache,
    announcements: Announcements,
    /// The position of each channel in the checkpoint.
    saved: BTreeMap<String, u64>,
    workers: JoinSet<()>,
    positions: BTreeMap<&'static str, watch::Receiver<u64>>,
}

impl Announcer {
    pub fn new(context: &Context) -> Self {
        Self {
            config: Arc::clone(&context.config),
            client: context.client.clone(),
            cache: context.cache.clone(),
            announcements: context.metrics.announcements.clone(),
            saved: BTreeMap::new(),
            workers: JoinSet::new(),
            positions: BTreeMap::new(),
        }
    }

    /// Runs until it is aborted. Starts again from the checkpoint after a restore of the API server.
    pub async fn run(mut self) {
        let mut restores = self.cache.restores();
        loop {
            restores.mark_unchanged();
            if self.cache.subscribe().wait_for(ClusterState::is_synced).await.is_err() {
                return;
            }
            let checkpoint = Checkpoint::new(&self.config, &self.client);
            self.saved = checkpoint.load().await;
            self.start(log::Log).await;
            self.start(event::Events::new(&self.config, &self.client)).await;
            if let Some(nats) = nats::Nats::new(&self.config) {
                self.start(nats).await;
            }
            tokio::select! {
                () = checkpoint.save_changes(&self.positions) => return,
                // Workers run forever and retry what fails.
                _ = self.workers.join_next() => return,
                _ = restores.changed() => {}
            }
            self.workers.shutdown().await;
            self.positions.clear();
        }
    }

    async fn start<C: Channel + 'static>(&mut self, channel: C) {
        let records = self.cache.records();
        let saved = self.saved.get(C::NAME).copied();
        let replay = self.config.announce.replay.get();
        let newest = *records.borrow();
        let world = self.cache.world();
        let pages = RecordPages::new(&self.client, self.config.api.request_timeout.get());
        let mut start = start_position(&world, saved, newest, replay);

        // The replay is a courtesy, so the records in the cache will do if the others cannot be read.
        if saved != Some(start)
            && world.evicted_swaps().is_some_and(|evicted| evicted.newest >= ago(replay))
            && let Ok(Some(first)) = backlog::first_since(pages.clone(), ago(replay)).await
        {
            start = start.min(first.saturating_sub(1));
        }

        let backlog = Backlog::new(self.cache.clone(), pages);
        let (position, changes) = watch::channel(start);
        self.positions.insert(C::NAME, changes);
        let (cache, announcements) = (self.cache.clone(), self.announcements.clone());
        let backoff = self.config.backoff.start();
        self.workers.spawn(Worker { channel, cache, backlog, records, position, backoff, announcements }.run());
    }
}

/// Records with a newer version than this are announced. Without a checkpoint, these are the records within the replay time. A checkpoint with a
/// version that this cluster has not reached is from another cluster, whose objects were restored here.
fn start_position(world: &World, saved: Option<u64>, newest: u64, replay: Duration) -> u64 {
    if let Some(saved) = saved.filter(|saved| *saved <= newest) {
        return saved;
    }
    let since = ago(replay);
    let mut recent = world.swaps_stored_after(0).filter(|(_, swap)| swap.spec.occurred_at.0 >= since);
    recent.next().map_or(newest, |(version, _)| version.saturating_sub(1).min(newest))
}

fn ago(time: Duration) -> Timestamp {
    let time = SignedDuration::try_from(time).unwrap_or(SignedDuration::MAX);

    Timestamp::now().saturating_sub(time).unwrap_or(Timestamp::MIN)
}

/// Announces the records on one channel in order.
struct Worker<C> {
    channel: C,
    cache: Cache,
    backlog: Backlog,
    /// The version up to which all records are known.
    records: watch::Receiver<u64>,
    /// The version up to which all records are announced.
    position: watch::Sender<u64>,
    backoff: ExponentialBackoff,
    announcements: Announcements,
}

impl<C: Channel> Worker<C> {
    async fn run(mut self) {
        let mut failures = FailureLog::default();
        loop {
            match self.announce_next().await {
                Ok(None) => {
                    if self.records.changed().await.is_err() {
                        return;
                    }
                }
                Ok(Some(version)) => {
                    self.position.send_replace(version);
                    failures.log_end(&format!("announcing records again: {}", C::NAME));
                    self.backoff.reset();
                }
                Err(error) => {
                    self.announcements.count(C::NAME, "failed");
                    failures.log(&format!("failed to announce records: {}", C::NAME), &*error, None);
                    sleep(self.backoff.next_delay()).await;
                }
            }
        }
    }

    /// Announces the oldest record that was not announced, and returns its version.
    async fn announce_next(&mut self) -> Result<Option<u64>, BoxError> {
        let newest = *self.records.borrow_and_update();
        let position = *self.position.borrow();
        let Some((version, swap)) = self.backlog.after(position, newest).await? else { return Ok(None) };

        self.announce(&swap).await?;
        Ok(Some(version))
    }

    async fn announce(&mut self, swap: &HatSwap) -> Result<(), BoxError> {
        let targets = targets(self.cache.world().policy().map(|policy| &policy.spec));
        if self.channel.is_enabled(&targets) {
            let outcome = self.channel.announce(swap, &targets).await?;
            self.announcements.count(C::NAME, outcome.as_str());
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn world(records: &[(&str, SignedDuration)]) -> World {
        let mut world = World::default();
        for (version, age) in records {
            let at = Timestamp::now().checked_sub(*age).unwrap();
            let spec = serde_json::json!({
                "hat": "executor", "wearer": {"spiffeID": "spiffe://cluster.local/ns/a/sa/b"}, "event": "SwapOn", "occurredAt": at.to_string()
            });
            let mut swap = HatSwap::new(&format!("record-{version}"), serde_json::from_value(spec).unwrap());
            swap.metadata.resource_version = Some((*version).to_owned());
            world.observe_swap(swap);
        }
        world
    }

    #[test]
    fn announcing_starts_at_the_checkpoint_or_with_recent_records() {
        let minutes = SignedDuration::from_mins;
        let world = world(&[("100", minutes(60)), ("9", minutes(90)), ("300", minutes(1)), ("200", minutes(5))]);
        let replay = Duration::from_mins(10);
        let after = |version: u64| world.swaps_stored_after(version).map(|(version, _)| version).collect::<Vec<_>>();
        assert_eq!(after(0), [9, 100, 200, 300], "sorted as numbers");
        assert_eq!(start_position(&world, Some(9), 300, replay), 9, "the checkpoint counts at any age");
        assert_eq!(after(start_position(&world, None, 300, replay)), [200, 300]);
        assert_eq!(after(start_position(&world, None, 300, Duration::from_secs(1))), [] as [u64; 0]);
        assert_eq!(
            after(start_position(&world, Some(5000), 300, replay)),
            [200, 300],
            "the checkpoint of another cluster"
        );
    }
}
