//! Reads the log of each run whose page is open, from the store of its node.

use std::collections::HashMap;
use std::convert::Infallible;
use std::sync::Mutex;
use std::time::Duration;

use anyhow::Context;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use hatrack_store::id::Id;
use hatrack_store::record::Record;
use hatrack_web::model::Log;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep};

use crate::cluster::Cluster;
use crate::errors;
use crate::live::lock;
use crate::runs::Stores;
use crate::runs::log::{Cursor, Reading};
use crate::view::cluster_view::ClusterView;
use crate::view::web::log::{LINES, Tail};

/// Most logs that are read at once. A store serves only so many requests of one wearer, and `hatrack fetch` needs some too.
const MAX_LOGS: usize = 8;

/// How long after the last request of its page a log is forgotten.
const UNREAD: Duration = Duration::from_secs(5);

/// Time between two attempts while a command does not run, or its store does not answer.
const PAUSE: Duration = Duration::from_secs(1);

#[derive(Default)]
pub struct Logs {
    open: Mutex<HashMap<Id, Open>>,
    is_wanted: Notify,
}

struct Open {
    tail: Tail,
    /// Whether the log has lines before those that were read.
    has_skipped: bool,
    /// The result of the last request to the store. `None` until the first answer has ended.
    outcome: Option<Result<(), String>>,
    asked_at: Instant,
    is_followed: bool,
}

impl Open {
    /// Forgets what was read, so that the log is read again.
    fn start_over(&mut self) {
        self.tail = Tail::default();
        self.outcome = None;
    }
}

impl Logs {
    /// What is known of a log. The first call starts to read it.
    pub fn read(&self, run: &Id) -> Log {
        let mut all = lock(&self.open);
        if all.len() >= MAX_LOGS && !all.contains_key(run) {
            let note = format!("At most {MAX_LOGS} logs are shown at once: close the page of another run.");
            return Log { notes: vec![note.into()], ..Log::default() };
        }

        let new = || Open {
            tail: Tail::default(),
            has_skipped: false,
            outcome: None,
            asked_at: Instant::now(),
            is_followed: false,
        };
        let open = all.entry(run.clone()).or_insert_with(new);
        open.asked_at = Instant::now();
        self.is_wanted.notify_one();

        let lines = open.tail.lines();
        let note = match &open.outcome {
            None => Some("Reading the log…".to_owned()),
            Some(Err(error)) => Some(error.clone()),
            _ if open.has_skipped || open.tail.has_dropped_lines() => {
                Some(format!("These are the last {} lines.", lines.len().min(LINES as usize)))
            }
            _ if !lines.is_empty() => None,
            Some(Ok(())) => Some("The log is empty.".to_owned()),
        };
        Log { notes: note.into_iter().map(Into::into).collect(), lines }
    }

    pub async fn follow(&self, cluster: &Cluster, view: &Mutex<ClusterView>) -> Infallible {
        let Cluster::Kubernetes(kubernetes) = cluster else { return std::future::pending().await };
        let mut readers = FuturesUnordered::new();

        loop {
            tokio::select! {
                () = self.is_wanted.notified() => {}
                Some(run) = readers.next() => drop(lock(&self.open).remove(&run)),
            }

            for (run, open) in lock(&self.open).iter_mut().filter(|(_, open)| !open.is_followed) {
                open.is_followed = true;
                readers.push(self.follow_one(run.clone(), Stores::new(kubernetes), view));
            }
        }
    }

    /// Returns the run when nobody reads its log any more.
    async fn follow_one(&self, run: Id, stores: Stores<'_>, view: &Mutex<ClusterView>) -> Id {
        let is_read = || lock(&self.open).get(&run).is_some_and(|open| open.asked_at.elapsed() < UNREAD);
        let unread = async {
            while is_read() {
                sleep(PAUSE).await;
            }
        };

        tokio::select! {
            () = unread => {}
            never = self.keep_reading(&run, &stores, view) => match never {},
        }
        run
    }

    /// It follows the run through its attempts, from node to node.
    async fn keep_reading(&self, run: &Id, stores: &Stores<'_>, view: &Mutex<ClusterView>) -> Infallible {
        let mut cursor = Cursor::new(Some(LINES));
        let mut waits = false;

        loop {
            let record = lock(view).run(run).cloned();
            let Some(record) = record else {
                sleep(PAUSE).await;
                continue;
            };

            let read = self.read_news(&record, stores, &mut cursor, waits).await;
            self.change(run, |open| {
                open.outcome = Some(read.as_ref().map(drop).map_err(errors::text));
                open.has_skipped = cursor.has_skipped();
            });

            waits = matches!(read, Ok(true));
            match read {
                Ok(_) if record.state.is_ended() => return std::future::pending().await,
                Ok(true) => {}
                Ok(false) | Err(_) => sleep(PAUSE).await,
            }
        }
    }

    /// Returns whether the command still runs.
    async fn read_news(
        &self,
        record: &Record,
        stores: &Stores<'_>,
        cursor: &mut Cursor,
        waits: bool,
    ) -> anyhow::Result<bool> {
        let kept = stores.holder(record).await?;
        let failed = || format!("failed to read the log on {}", kept.node);

        let add = async |output: &[u8]| {
            self.change(&record.id, |open| open.tail.add(output));
            Ok(())
        };

        match cursor.show_unless_cut(&kept, record, waits, add).await?.with_context(failed)? {
            Reading::Continued { is_running } => Ok(is_running),
            Reading::Cut => {
                *cursor = Cursor::new(Some(LINES));
                self.change(&record.id, Open::start_over);

                cursor.show(&kept, false, add).await?.with_context(failed)
            }
        }
    }

    fn change(&self, run: &Id, change: impl FnOnce(&mut Open)) {
        if let Some(open) = lock(&self.open).get_mut(run) {
            change(open);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_beyond_the_limit_is_refused_and_the_open_ones_go_on() {
        let logs = Logs::default();
        let is_refused = |run: usize| format!("{:?}", logs.read(&Id::of(&run.to_string())).notes).contains("At most 8");

        assert!(!(0..MAX_LOGS).any(is_refused));
        assert!(is_refused(MAX_LOGS));
        assert!(!is_refused(0));
    }

    #[test]
    fn lines_do_not_pass_for_the_end_of_the_log_while_the_first_answer_still_arrives() {
        let logs = Logs::default();
        let run = Id::of("a");
        logs.read(&run);

        logs.change(&run, |open| open.tail.add(b"10%"));
        assert!(format!("{:?}", logs.read(&run).notes).contains("Reading the log"));

        logs.change(&run, |open| open.outcome = Some(Ok(())));
        assert!(logs.read(&run).notes.is_empty());

        logs.change(&run, Open::start_over);
        let log = logs.read(&run);
        assert!(log.lines.is_empty() && format!("{:?}", log.notes).contains("Reading the log"));
    }
}
