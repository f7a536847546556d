//! Times requests for a GPU, in the same way for hatrack and for its peer.

use std::collections::HashSet;
use std::fmt::Debug;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt, stream};
use hatrack_testbed::unique;
use kube::runtime::watcher::{self, Event};
use kube::{Api, Resource, ResourceExt};
use serde::de::DeserializeOwned;
use tokio::time::{sleep, timeout};

use crate::sample::{Sample, per_second};

/// Writes of the bench itself at a time.
pub(crate) const AT_A_TIME: usize = 16;

/// Between single requests, so that each finds the cluster at rest.
const PAUSE: Duration = Duration::from_millis(30);

/// After so long without news, the remaining requests are given up.
const SILENCE: Duration = Duration::from_mins(3);

/// A kind of request for one GPU.
pub(crate) trait Workload {
    type Request: Resource + Clone + DeserializeOwned + Debug + Send + 'static;

    fn api(&self) -> Api<Self::Request>;

    /// Creates what a request refers to. This is not timed.
    async fn prepare(&self, _name: &str) -> Result<()> {
        Ok(())
    }

    async fn create(&self, name: &str) -> Result<()>;

    fn is_placed(request: &Self::Request) -> bool;
}

/// Requests one after the other: from before each is created until a watch shows its place.
pub(crate) async fn singles<W: Workload>(workload: &W, count: usize) -> Result<Sample> {
    let (names, mut watch) = (prepare(workload, count).await?, Watch::open(workload).await?);
    let mut times = Vec::new();
    for name in names.chunks(1) {
        sleep(PAUSE).await;
        times.push(place(workload, name, &mut watch).await?);
    }
    Ok(Sample::from_times(times))
}

/// Many requests at once: how many are created and placed in a second.
pub(crate) async fn burst<W: Workload>(workload: &W, count: usize) -> Result<f64> {
    let (names, mut watch) = (prepare(workload, count).await?, Watch::open(workload).await?);
    Ok(per_second(count, place(workload, &names, &mut watch).await?))
}

/// Runs writes, [`AT_A_TIME`] side by side.
pub(crate) async fn write_all(writes: impl Iterator<Item: Future<Output = Result<()>>>) -> Result<()> {
    stream::iter(writes).buffer_unordered(AT_A_TIME).try_collect().await
}

async fn prepare(workload: &impl Workload, count: usize) -> Result<Vec<String>> {
    let names: Vec<String> = (0..count).map(|_| unique("ask")).collect();
    write_all(names.iter().map(|name| workload.prepare(name))).await?;
    Ok(names)
}

async fn place<W: Workload>(workload: &W, names: &[String], watch: &mut Watch<W>) -> Result<Duration> {
    let began = Instant::now();
    tokio::try_join!(write_all(names.iter().map(|name| workload.create(name))), watch.placed(names))?;
    Ok(began.elapsed())
}

struct Watch<W: Workload>(BoxStream<'static, watcher::Result<Event<W::Request>>>);

impl<W: Workload> Watch<W> {
    /// Returns after the first list.
    async fn open(workload: &W) -> Result<Self> {
        let mut watch = Self(watcher::watcher(workload.api(), watcher::Config::default()).boxed());
        while !matches!(watch.next().await?, Event::InitDone) {}
        Ok(watch)
    }

    async fn placed(&mut self, names: &[String]) -> Result<()> {
        let mut waiting: HashSet<&String> = names.iter().collect();
        while !waiting.is_empty() {
            let event = self.next().await.with_context(|| format!("{} requests were not placed", waiting.len()))?;
            if let Event::Apply(request) | Event::InitApply(request) = event
                && W::is_placed(&request)
            {
                waiting.remove(&request.name_any());
            }
        }
        Ok(())
    }

    async fn next(&mut self) -> Result<Event<W::Request>> {
        loop {
            match timeout(SILENCE, self.0.next()).await?.context("the watch has ended")? {
                // The watch has fallen behind, and lists again.
                Err(watcher::Error::WatchError(status)) if status.code == 410 => {}
                event => return Ok(event?),
            }
        }
    }
}
