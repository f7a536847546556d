//! Reads each device on a thread of its own, because a driver can block a read from sysfs forever.

use std::collections::BTreeMap;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, TryRecvError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use crate::root::Root;

/// How long a caller waits for all its devices.
const DEADLINE: Duration = Duration::from_secs(3);

/// How long a device is read alone before the next one starts. Threads that follow each other share a stack and a heap,
/// which keeps the agent small.
const HEAD_START: Duration = Duration::from_millis(20);

/// The devices of one caller, with their last results.
#[derive(Debug)]
pub(super) struct Readers<T> {
    readers: BTreeMap<String, Reader<T>>,
}

#[derive(Debug)]
struct Reader<T> {
    running: Option<(JoinHandle<()>, Receiver<T>)>,
    /// The last result, and when its read began.
    last: Option<(Instant, T)>,
}

/// What to read of one device.
pub(super) struct Job<F> {
    pub key: String,
    /// For how long the last result is used instead.
    pub rest: Duration,
    /// Gets the root, and the last result with its age.
    pub read: F,
}

impl<T> Default for Readers<T> {
    fn default() -> Self {
        Self { readers: BTreeMap::new() }
    }
}

impl<T: Send + Clone + 'static> Readers<T> {
    /// The results by key. A device that misses the deadline has none. It is neither read nor waited for again until its
    /// read has returned.
    pub(super) fn read<F>(&mut self, root: &Root, now: Instant, jobs: Vec<Job<F>>) -> BTreeMap<String, T>
    where
        F: FnOnce(&Root, Option<(Duration, T)>) -> T + Send + 'static,
    {
        self.readers.retain(|key, reader| reader.hangs() || jobs.iter().any(|job| job.key == *key));
        let until = Instant::now() + DEADLINE;
        let mut started = Vec::new();
        for Job { key, rest, read } in jobs {
            let reader = self.readers.entry(key.clone()).or_insert(Reader { running: None, last: None });
            let rests = reader.last.as_ref().is_some_and(|(at, _)| now.saturating_duration_since(*at) < rest);
            if reader.running.is_none() && !rests {
                reader.start(root, now, read);
                reader.wait(now, until.min(Instant::now() + HEAD_START));
                started.push(key);
            }
        }
        for (key, reader) in self.readers.iter_mut().filter(|(key, _)| started.contains(key)) {
            reader.wait(now, until);
            if reader.running.is_some() {
                tracing::debug!(device = key, "the sensors of a device did not answer within {DEADLINE:?}");
            }
        }
        let result = |(key, reader): (&String, &Reader<T>)| Some((key.clone(), reader.last.as_ref()?.1.clone()));
        self.readers.iter().filter_map(result).collect()
    }
}

impl<T: Send + 'static> Reader<T> {
    /// Whether an earlier read has not returned yet. A late result is dropped, because its age is unknown.
    fn hangs(&mut self) -> bool {
        self.running.take_if(|(_, result)| !matches!(result.try_recv(), Err(TryRecvError::Empty)));
        self.running.is_some()
    }

    fn start(
        &mut self,
        root: &Root,
        now: Instant,
        read: impl FnOnce(&Root, Option<(Duration, T)>) -> T + Send + 'static,
    ) {
        let last = self.last.take().map(|(at, last)| (now.saturating_duration_since(at), last));
        let root = Root::at(root.resolve(""));
        let (sender, result) = mpsc::sync_channel(1);
        match thread::Builder::new().name("sensors".to_owned()).spawn(move || drop(sender.send(read(&root, last)))) {
            Ok(thread) => self.running = Some((thread, result)),
            Err(error) => tracing::warn!(%error, "failed to start a thread that reads sensors"),
        }
    }

    fn wait(&mut self, began: Instant, until: Instant) {
        let Some((thread, result)) = self.running.take() else { return };
        match result.recv_timeout(until.saturating_duration_since(Instant::now())) {
            Err(RecvTimeoutError::Timeout) => self.running = Some((thread, result)),
            ended => {
                // The next thread gets its stack and heap only after it has exited.
                _ = thread.join();
                self.last = ended.ok().map(|result| (began, result));
            }
        }
    }
}
