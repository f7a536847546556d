//! Measures what each wearer keeps, stops a run that has outgrown its size, and deletes what has expired.
//!
//! Results are never deleted early. While a record cannot be read, its folder stays.

use std::collections::{HashMap, HashSet};
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context, anyhow};
use hatrack_entrypoint::{Ending, Space};
use jiff::{SignedDuration, Timestamp};
use kube::api::ListParams;
use tokio::runtime::Handle;

use super::Store;
use super::volume::{RunFolder, ids_in, size_of, write_whole};
use crate::body::SILENCE;
use crate::id::Id;
use crate::names::{self, OWNER_LABEL, RECORD_LABEL};
use crate::record::{Record, State, days};

/// The record of a folder that is not in use is read again after so long.
const RECHECK: SignedDuration = SignedDuration::from_mins(10);

/// A folder without a record stays for so many days, in case etcd was restored from a backup.
const ORPHAN_DAYS: u32 = 7;

/// A file in the folder `control` with the time at which the record was first missed.
const ORPHANED: &str = "orphaned";

/// An archive that no run needs stays for so long. The records of an array are made one after the other.
const ARCHIVE_GRACE: SignedDuration = SignedDuration::from_hours(1);

pub struct Sweeper {
    store: Arc<Store>,
    /// The sizes of the folders that are not in use, and when each was checked.
    resting: HashMap<PathBuf, (u64, Timestamp)>,
}

impl Sweeper {
    pub fn new(store: Arc<Store>) -> Self {
        Self { store, resting: HashMap::new() }
    }

    /// Runs on a thread that may block. A folder that fails stops no other.
    pub fn sweep(&mut self, now: Timestamp) {
        self.resting.retain(|_, (_, checked_at)| now.duration_since(*checked_at).abs() < RECHECK);

        if self.store.volume.space().is_ok_and(|space| space.is_below(Space::LOW)) {
            self.clear_caches();
        }
        for owner in ids_in(&self.store.volume.path("wearers")) {
            let used = self.sweep_wearer(&owner, now);
            report("count the files of a wearer", self.store.count(&owner, |_| used).map_err(Into::into));
        }
        report("empty the trash", self.store.volume.empty_trash().map_err(Into::into));
    }

    /// Returns the bytes that the wearer keeps.
    fn sweep_wearer(&mut self, owner: &Id, now: Timestamp) -> u64 {
        let store = Arc::clone(&self.store);
        let mut used = 0;

        for run in ids_in(&store.volume.path(format!("wearers/{owner}/runs"))) {
            let folder = store.volume.run(owner, &run);
            used +=
                self.measured(&folder.0, folder.is_running(), now, |bytes| check(&store, &run, &folder, bytes, now));
        }

        let archives = store.volume.archives(owner);
        self.measured(&archives, false, now, |_| remove_archives(&store, owner, now));
        used += size_of(&archives);

        // The wearer could not start the run that empties its cache.
        let cache = store.volume.path(names::cache_of_wearer(owner));
        let cached = self.measured(&cache, lock(&cache).is_none(), now, |_| Ok(()));
        let share = store.volume.space().map_or(u64::MAX, |space| store.share_of(space));
        if used + cached > share && self.clear_cache(&cache) { used } else { used + cached }
    }

    /// The size of a folder. If it is in use, or was not checked lately, it is measured and checked.
    fn measured(
        &mut self,
        folder: &Path,
        is_in_use: bool,
        now: Timestamp,
        check: impl FnOnce(u64) -> anyhow::Result<()>,
    ) -> u64 {
        let known = self.resting.remove(folder).filter(|_| !is_in_use);
        let (bytes, checked_at) = known.unwrap_or_else(|| {
            let bytes = size_of(folder);
            report("check a folder", check(bytes).with_context(|| folder.display().to_string()));
            (bytes, now)
        });

        if !folder.exists() {
            return 0;
        }
        if !is_in_use {
            self.resting.insert(folder.to_owned(), (bytes, checked_at));
        }
        bytes
    }

    fn clear_caches(&mut self) {
        for group in ["wearers", "hats"] {
            for entry in fs::read_dir(self.store.volume.path(group)).into_iter().flatten().flatten() {
                self.clear_cache(&entry.path().join("cache"));
            }
        }
    }

    /// Empties a cache unless a run uses it, and returns whether it did. The folder stays, because a pod that starts may have mounted it.
    fn clear_cache(&mut self, cache: &Path) -> bool {
        let Some(_lock) = lock(cache) else { return false };
        let mut entries = fs::read_dir(cache).into_iter().flatten().flatten();

        self.resting.remove(cache);
        report(
            "empty a cache",
            entries.try_for_each(|entry| self.store.volume.discard(&entry.path())).map_err(Into::into),
        );
        true
    }
}

/// `None` if a run uses the folder, or it does not exist.
fn lock(folder: &Path) -> Option<File> {
    File::open(folder).ok().filter(|folder| folder.try_lock().is_ok())
}

fn report(action: &str, result: anyhow::Result<()>) {
    if let Err(error) = result {
        tracing::warn!(error = format!("{error:#}"), "failed to {action}");
    }
}

/// Does what the record of a run asks for.
fn check(store: &Store, run: &Id, folder: &RunFolder, bytes: u64, now: Timestamp) -> anyhow::Result<()> {
    let object = Handle::current().block_on(store.records.of_run(run)).map_err(|refusal| anyhow!(refusal.1))?;
    let is_due = if let Some(object) = object {
        let record = Record::read(&object).context("its record cannot be read")?;
        _ = fs::remove_file(folder.control(ORPHANED));

        if folder.is_running() && record.grant.disk.is_some_and(|most| bytes > most) {
            folder.stop(Ending::TooLarge)?;
        }
        is_superseded(&record, &store.node) || record.expires_at().is_some_and(|time| time <= now)
    } else {
        now.duration_since(orphaned_at(folder, now)?) >= days(ORPHAN_DAYS)
    };

    if is_due && !folder.is_running() {
        tracing::info!(%run, bytes, "deleting the files of a run");
        store.volume.discard(&folder.0)?;
    }
    Ok(())
}

/// Whether a later attempt has taken the files to another node.
fn is_superseded(record: &Record, node: &str) -> bool {
    record.attempt > 0 && record.state >= State::Running && record.node.as_ref().is_some_and(|last| last != node)
}

fn orphaned_at(folder: &RunFolder, now: Timestamp) -> io::Result<Timestamp> {
    let mark = folder.control(ORPHANED);

    match fs::read_to_string(&mark).ok().and_then(|text| text.parse().ok()) {
        Some(since) => Ok(since),
        None => write_whole(&mark, now.to_string().as_bytes(), 0o644).map(|()| now),
    }
}

/// Deletes the archives that no run of the wearer needs any more.
fn remove_archives(store: &Store, owner: &Id, now: Timestamp) -> anyhow::Result<()> {
    let is_old = |path: &Path| {
        let changed_at = path.metadata().and_then(|found| found.modified()).ok().and_then(|time| time.try_into().ok());
        changed_at.is_some_and(|time| now.duration_since(time) > ARCHIVE_GRACE)
    };

    let entries = fs::read_dir(store.volume.archives(owner)).into_iter().flatten().flatten();
    let old: Vec<PathBuf> = entries.map(|entry| entry.path()).filter(|path| is_old(path)).collect();
    if old.is_empty() {
        return Ok(());
    }

    let needed = Handle::current().block_on(needed_archives(store, owner))?;
    for path in old.iter().filter(|path| !needed.iter().any(|digest| path.ends_with(digest)) && is_old(path)) {
        fs::remove_file(path)?;
    }
    Ok(())
}

async fn needed_archives(store: &Store, owner: &Id) -> anyhow::Result<HashSet<String>> {
    let mut params = ListParams::default().labels(&format!("{OWNER_LABEL}={owner},{RECORD_LABEL}")).limit(200);
    let mut needed = HashSet::new();

    loop {
        let page = tokio::time::timeout(SILENCE, store.records.api().list(&params)).await??;
        for object in &page.items {
            let record = Record::read(object).context("a record cannot be read")?;
            needed.extend(record.files.filter(|_| !record.state.is_ended()).map(|files| files.sha256));
        }

        params.continue_token = page.metadata.continue_.filter(|token| !token.is_empty());
        if params.continue_token.is_none() {
            return Ok(needed);
        }
    }
}
