//! A list and its watch, started again after errors, after the resync period, and when the cache asks for it.

use std::fmt::Debug;
use std::pin::Pin;
use std::time::Duration;

use futures::stream::BoxStream;
use futures::{StreamExt, stream};
use hatrack_client::Decoded;
use hatrack_service::backoff::jittered;
use kube::runtime::watcher::{self, Event, watcher};
use kube::{Api, Resource};
use serde::de::DeserializeOwned;
use tokio::sync::watch;
use tokio::time::{Sleep, sleep};

use super::cache::Cache;
use super::flaws::Reporter;

/// Events of a list and its watch. An error is followed by a new list.
pub type Events<K> = BoxStream<'static, watcher::Result<Event<Decoded<K>>>>;

/// Lists and watches a kind forever, and reports the objects that cannot be read.
pub fn list_and_watch<K>(cache: &Cache, api: Api<Decoded<K>>, config: watcher::Config, resync: Duration) -> Events<K>
where
    K: Resource<DynamicType = ()> + DeserializeOwned + Clone + Debug + Send + 'static,
{
    let (relists, reporter) = (cache.relists(), Reporter::new(cache.flaws()));
    let state = ListAndWatch { cache: cache.clone(), relists, api, config, resync, reporter, current: None };
    stream::unfold(state, async |mut state| Some((state.next().await, state))).boxed()
}

struct ListAndWatch<K: Resource> {
    cache: Cache,
    relists: watch::Receiver<u64>,
    api: Api<Decoded<K>>,
    config: watcher::Config,
    resync: Duration,
    reporter: Reporter,
    current: Option<(Events<K>, Pin<Box<Sleep>>)>,
}

impl<K> ListAndWatch<K>
where
    K: Resource<DynamicType = ()> + DeserializeOwned + Clone + Debug + Send + 'static,
{
    async fn next(&mut self) -> watcher::Result<Event<Decoded<K>>> {
        loop {
            let (events, end) = self.current.get_or_insert_with(|| {
                self.relists = self.cache.relists();
                let events = watcher(self.api.clone(), self.config.clone()).boxed();
                (events, Box::pin(sleep(jittered(self.resync))))
            });
            let event = tokio::select! {
                biased;
                _ = self.relists.changed() => None,
                () = end => None,
                event = events.next() => event,
            };
            match event {
                Some(Ok(event)) => {
                    self.reporter.apply(&event);
                    return Ok(event);
                }
                Some(Err(error)) => {
                    self.current = None;
                    return Err(error);
                }
                None => self.current = None,
            }
        }
    }
}
