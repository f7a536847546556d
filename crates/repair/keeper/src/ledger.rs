//! Writes the ledger: the journal of this machine from its socket, those of the others from NATS. It keeps no cursor: it reads everything
//! again when it starts, and adds what the last commit lacks.

mod gaps;

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::convert::Infallible;
use std::fs::{self, File};
use std::time::Duration;

use anyhow::{Context, Result};
use hatrack_ops::config::{self, Config};
use hatrack_ops::ledger::{Added, Ledger};
use hatrack_ops::line::Entry;
use hatrack_ops::validated::Name;
use hatrack_service::backoff::ExponentialBackoff;
use hatrack_service::log::FailureLog;
use hatrack_transport::nats::Nats;
use hatrack_transport::{read_journal, socket};
use nix::fcntl::{FcntlArg, FdFlag, fcntl};
use tokio::sync::Notify;
use tokio::time::sleep;

use crate::git::{BRANCH, Repository};

/// Time between two looks at this machine's journal, and the shortest between two commits.
const PAUSE: Duration = Duration::from_secs(1);

struct Writer<'a> {
    config: &'a Config,
    repository: Repository<'a>,
    ledger: RefCell<Ledger>,
    /// The files that have grown since the last commit.
    changed: RefCell<BTreeSet<String>>,
    added: Notify,
    committed: Notify,
}

pub fn settings(config: &Config) -> Result<&config::Ledger> {
    config.ledger.as_ref().context("this machine does not write the ledger: hatrack.ops.ledger.enable is not set")
}

pub async fn run(config: &Config) -> Result<Infallible> {
    let config::Ledger { repository: folder, remote, .. } = settings(config)?;
    let lock = fs::create_dir_all(folder).and_then(|()| File::open(folder));
    let lock = lock.with_context(|| format!("failed to open `{}`", folder.display()))?;
    // git inherits the lock, so that one which outlives this process is done before the next writer reads.
    fcntl(&lock, FcntlArg::F_SETFD(FdFlag::empty()))?;
    retry("another process writes the ledger", async || Ok(lock.try_lock()?)).await;
    // A git that was killed leaves its locks.
    for file in [BRANCH, "HEAD", "config", "packed-refs"] {
        _ = fs::remove_file(folder.join(format!("{file}.lock")));
    }
    tokio::spawn(hatrack_service::systemd::report(String::new));
    let repository = Repository(folder);
    let ledger = RefCell::new(open(&repository, remote.as_deref()).await?);
    let writer = Writer {
        config,
        repository,
        ledger,
        changed: RefCell::default(),
        added: Notify::new(),
        committed: Notify::new(),
    };
    tracing::info!("writing the ledger");
    Ok(tokio::select! {
        never = writer.follow_own_journal() => never,
        never = Nats::stay_connected(config, async |nats| {
            gaps::follow(nats, |machine, entry| writer.add(machine, entry)).await
        }) => never,
        never = writer.commit() => never,
        never = writer.push(remote.as_deref()) => never,
    })
}

/// A new repository continues the history of its remote, and waits until the remote says whether it has one.
async fn open(repository: &Repository<'_>, remote: Option<&str>) -> Result<Ledger> {
    repository.init().await?;
    if let Some(remote) = remote
        && repository.head().await?.is_none()
    {
        let fetch = async || match repository.remote_head(remote).await? {
            Some(_) => repository.fetch(remote).await,
            None => Ok(()),
        };
        retry("failed to fetch the ledger", fetch).await;
    }
    let mut ledger = Ledger::default();
    if let Some(head) = repository.head().await? {
        for (path, bytes) in repository.journals(&head).await? {
            ledger
                .load(&path, &bytes)
                .with_context(|| format!("failed to read {path} of `{}`", repository.0.display()))?;
        }
    }
    Ok(ledger)
}

async fn retry<T>(what: &str, work: impl AsyncFn() -> Result<T>) -> T {
    let (mut backoff, mut failures) = (ExponentialBackoff::new(PAUSE, Duration::from_secs(30)), FailureLog::default());
    loop {
        match work().await {
            Ok(value) => return value,
            Err(error) => failures.log(what, error.as_ref(), Some("nothing is lost: each machine keeps its journal")),
        }
        sleep(backoff.next_delay()).await;
    }
}

impl Writer<'_> {
    /// Returns `false` if the line before it is missing.
    fn add(&self, machine: &Name, entry: Entry) -> bool {
        match self.ledger.borrow_mut().add(machine, entry) {
            Added::To(path) => {
                self.changed.borrow_mut().insert(path);
                self.added.notify_one();
            }
            Added::Forged => tracing::warn!(%machine, "dropped a forged line"),
            Added::Known => {}
            Added::Gap => return false,
        }
        true
    }

    async fn follow_own_journal(&self) -> Infallible {
        // Index and hash of the last line that was read. It is read again, to notice a journal that was replaced.
        let mut last: Option<(usize, String)> = None;
        loop {
            let from = last.as_ref().map_or(0, |(index, _)| *index);
            let read = async || {
                read_journal(from..usize::MAX, async |call| socket::call(&self.config.apply.socket, call).await).await
            };
            let entries = retry("failed to read this machine's journal", read).await;
            if last.take().is_none_or(|(_, hash)| entries.first().is_some_and(|first| first.hash == hash)) {
                for (index, entry) in (from..).zip(entries) {
                    last = Some((index, entry.hash.clone()));
                    self.add(&self.config.machine, entry);
                }
            }
            sleep(PAUSE).await;
        }
    }

    async fn commit(&self) -> Infallible {
        loop {
            self.added.notified().await;
            let changed = self.changed.take();
            if changed.is_empty() {
                continue;
            }
            let files = changed.into_iter().map(|path| (path.clone(), self.ledger.borrow().text(&path))).collect();
            retry("failed to commit", async || self.repository.commit(&self.config.machine, &files).await).await;
            self.committed.notify_one();
            if let Err(error) = self.repository.pack().await {
                tracing::warn!(error = format!("{error:#}"), "failed to pack the ledger");
            }
            sleep(PAUSE).await;
        }
    }

    async fn push(&self, remote: Option<&str>) -> Infallible {
        let push = async || match (remote, self.repository.head().await?) {
            (Some(remote), Some(_)) => self.repository.push(remote).await,
            _ => Ok(()),
        };
        loop {
            retry("failed to push the ledger", &push).await;
            self.committed.notified().await;
        }
    }
}
