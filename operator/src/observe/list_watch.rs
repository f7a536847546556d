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
                () = &mut *end => None,
                event = events.next() => event,
            };
            match event {
                Some(Ok(event)) => {
                    // A list that takes longer than the period would otherwise never end.
                    if matches!(event, Event::InitApply(_) | Event::InitDone) {
                        end.set(sleep(jittered(self.resync)));
                    }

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

#[cfg(test)]
mod tests {
    use std::convert::Infallible;
    use std::future::pending;

    use hatrack_hats::Periods;
    use k8s_openapi::api::core::v1::ConfigMap;
    use kube::Client;
    use kube::client::Body;
    use serde_json::json;

    use super::*;

    const RESYNC: Duration = Duration::from_mins(10);

    /// Has five pages of one object, each of which takes a third of the period, and a watch without events.
    async fn slow_server(request: http::Request<Body>) -> Result<http::Response<Body>, Infallible> {
        let query = request.uri().query().unwrap_or_default();
        if query.contains("watch=true") {
            pending::<()>().await;
        }

        let page = (1..5).find(|page| query.contains(&format!("continue={page}"))).unwrap_or(0);
        let next = (page < 4).then(|| (page + 1).to_string());
        let list =
            json!({"metadata": {"resourceVersion": "1", "continue": next}, "items": [{"metadata": {"name": "a"}}]});

        sleep(RESYNC / 3).await;
        Ok(http::Response::new(Body::from(list.to_string().into_bytes())))
    }

    #[tokio::test(start_paused = true)]
    async fn the_period_begins_at_the_end_of_a_long_list() {
        let api = Api::<Decoded<ConfigMap>>::all(Client::new(tower::service_fn(slow_server), "default"));
        let events = list_and_watch(&Cache::new(Periods::default()), api, watcher::Config::default(), RESYNC);

        let events: Vec<_> = events.take(8).map(Result::unwrap).collect().await;

        assert!(matches!(events[..], [Event::Init, .., Event::InitDone, Event::Init]), "{events:?}");
    }
}
