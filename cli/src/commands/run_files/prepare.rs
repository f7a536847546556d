//! Fills the working folder of a kept run: with that of its last attempt, or with the files of `--from` and then its own archive.

use std::fs::{self, File, Permissions};
use std::io::{self, Read};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::{Context, anyhow, bail};
use hatrack_api::run::{Files, WORK};
use hatrack_entrypoint::{file, folder};
use hatrack_store::client::{Client, Error};
use hatrack_store::download::{Destination, Download, Summary};
use hatrack_store::id::Id;
use hatrack_store::names::{PORT, PREPARED};
use hatrack_store::preparation::{self, Origin, Preparation};
use hatrack_store::wire::{Listing, LogHead, Request, Route, Start, Status, read_line};
use tokio::runtime::Handle;
use tokio::signal::unix::{SignalKind, signal};
use tokio::task::spawn_blocking;

use super::receive;
use crate::archive::Target;

const PAUSE: Duration = Duration::from_secs(2);

/// The error is one line, because that becomes the cause of the run's end.
pub async fn run(preparation: &str) -> anyhow::Result<()> {
    let plan =
        serde_json::from_str(preparation).context("the image on this node is older than the controller of runs")?;
    let variable = |name| std::env::var(name).unwrap_or_default();
    let preparer = Preparer {
        plan,
        key: variable(preparation::KEY_VARIABLE),
        node: variable(preparation::NODE_VARIABLE),
        received: Arc::default(),
    };

    // The first process of a container ignores the signal unless it has a handler.
    let mut terminated = signal(SignalKind::terminate())?;
    tokio::select! {
        prepared = spawn_blocking(move || preparer.prepare()) => prepared?.map_err(|error| anyhow!("{error:#}")),
        _ = terminated.recv() => bail!("the run has ended meanwhile"),
    }
}

struct Preparer {
    plan: Preparation,
    key: String,
    node: String,
    received: Arc<AtomicU64>,
}

impl Preparer {
    fn prepare(&self) -> anyhow::Result<()> {
        // A volume that refuses this may be writable all the same.
        for folder in &self.plan.writable {
            _ = fs::set_permissions(folder, Permissions::from_mode(0o777));
        }

        let is_resumed = self.plan.resume.as_ref().map_or(Ok(false), |last| self.resume(last))?;
        if !is_resumed {
            fill(|| {
                self.plan.from.as_ref().map(|from| self.copy_from(from)).transpose()?;
                self.plan.archive.as_ref().map_or(Ok(()), |files| self.unpack(files))
            })?;
        }

        // The node that has had the files deletes them now.
        #[cfg(target_os = "linux")]
        if is_resumed {
            nix::unistd::syncfs(File::open(WORK)?).context("failed to write the files to the disk")?;
        }
        fs::write(Path::new(folder::CONTROL).join(PREPARED), self.plan.attempt.to_string())
            .context("failed to mark the files as complete")
    }

    /// Returns whether an earlier attempt has left files.
    fn resume(&self, last: &Origin) -> anyhow::Result<bool> {
        let holder = self.patiently(|| self.holder(last, self.plan.attempt.checked_sub(1)))?;

        match (holder, last.node.as_ref().or(last.earlier_node.as_ref())) {
            (None, None) => return Ok(false),
            (None, Some(node)) => bail!("{node} no longer has those of its last attempt"),
            // What has stopped the last attempt does not stop this one.
            (Some(node), _) if node == self.node => _ = fs::remove_file(Path::new(folder::CONTROL).join(file::STOP)),
            (Some(node), _) => {
                fill(|| {
                    self.patiently(|| self.download(last, &node, Listing::Exact).and_then(|()| self.copy_log(&node)))
                })?;
            }
        }
        Ok(true)
    }

    fn copy_from(&self, from: &Origin) -> anyhow::Result<()> {
        let node = self
            .patiently(|| self.holder(from, None))?
            .with_context(|| format!("no store has those of {}", from.name))?;

        // A link in one part of a folder often leads to another.
        let listing = if from.path.is_root() { Listing::Exact } else { Listing::Resolved };
        self.patiently(|| self.download(from, &node, listing))
            .with_context(|| format!("failed to copy those of {}", from.name))
    }

    fn unpack(&self, files: &Files) -> anyhow::Result<()> {
        let bytes = files.bytes.unsigned_abs();
        if self.plan.by_stdin {
            return receive(io::stdin().take(bytes), &files.sha256, Path::new(WORK), Target::Pod);
        }

        self.patiently(|| {
            let mut failure = Error::Failed(anyhow!("no store has them"));
            for (_, store) in self.stores() {
                let asked = store.and_then(|store| block_on(store.ask(&self.route(&self.plan.run), &Request::Archive)));
                match asked {
                    Ok(archive) => {
                        let archive = Counted { reader: archive.take(bytes), count: &self.received };
                        return receive(archive, &files.sha256, Path::new(WORK), Target::Pod).map_err(judged);
                    }
                    Err(error) if error.is_absent() => {}
                    Err(error) => failure = error,
                }
            }
            Err(failure)
        })
    }

    /// Repeats a step while it advances, and for the hat's `startSeconds` while it does not.
    fn patiently<T>(&self, step: impl Fn() -> Result<T, Error>) -> anyhow::Result<T> {
        let mut advanced_at = Instant::now();

        loop {
            let before = self.received.load(Ordering::Relaxed);
            let error = match step() {
                Ok(done) => return Ok(done),
                Err(error) => error,
            };

            if self.received.load(Ordering::Relaxed) > before {
                advanced_at = Instant::now();
            }
            if !error.is_transient() || advanced_at.elapsed().as_secs() >= self.plan.patience {
                return Err(error.into());
            }
            sleep(PAUSE);
        }
    }

    /// The stores as the controller has last named them, that of this node first.
    fn stores(&self) -> Vec<(String, Result<Client, Error>)> {
        let text =
            fs::read_to_string(Path::new(preparation::POD_FOLDER).join(preparation::STORES_FILE)).unwrap_or_default();
        let store = |(node, address): (&str, Option<std::net::IpAddr>)| {
            let client = address.map(|address| Client::at(self.key.clone(), (address, PORT).into()));
            (node.to_owned(), client.ok_or_else(|| is_down(node)))
        };

        let mut stores: Vec<_> = preparation::parse_addresses(&text).map(store).collect();
        if stores.iter().all(|(node, _)| *node != self.node) {
            stores.push((self.node.clone(), Err(is_down(&self.node))));
        }
        stores.sort_by_key(|(node, _)| *node != self.node);
        stores
    }

    fn store(&self, node: &str) -> Result<Client, Error> {
        self.stores()
            .into_iter()
            .find(|(other, _)| other == node)
            .map_or_else(|| Err(is_down(node)), |(_, store)| store)
    }

    fn route(&self, run: &Id) -> Route {
        Route { owner: self.plan.owner.clone(), run: run.clone() }
    }

    /// The node with the newest files of a run. All stores have to answer, unless one has those of the `last` attempt.
    fn holder(&self, origin: &Origin, last: Option<u32>) -> Result<Option<String>, Error> {
        let mut stores = if origin.node.is_some() { vec![] } else { self.stores() };
        let required = origin.node.as_ref().or(origin.earlier_node.as_ref());
        if let Some(node) = required.filter(|node| stores.iter().all(|(other, _)| other != *node)) {
            stores.push((node.clone(), self.store(node)));
        }

        let mut found = Vec::new();
        let mut failure = None;

        for (node, store) in stores {
            match store.and_then(|store| block_on(store.query::<Status>(&self.route(&origin.run), &Request::Status))) {
                Ok(status) if status.is_running => {
                    return Err(Error::unreachable(format!("the command still runs on {node}")));
                }
                Ok(status) if status.attempt.is_some() || (status.exists && last.is_none()) => {
                    found.push((status.attempt, node));
                }
                Ok(_) => {}
                Err(error) => failure = Some(error),
            }
        }

        let newest = found.into_iter().max();
        match failure.filter(|_| newest.as_ref().is_none_or(|(attempt, _)| last.is_none() || *attempt < last)) {
            Some(error) => Err(error),
            None => Ok(newest.map(|(_, node)| node)),
        }
    }

    fn download(&self, origin: &Origin, node: &str, listing: Listing) -> Result<(), Error> {
        let download = Download {
            client: self.store(node)?,
            route: self.route(&origin.run),
            path: origin.path.clone(),
            listing,
            destination: Destination::pod(WORK.into()),
            received: Arc::clone(&self.received),
        };

        download.run(&mut Summary::default())
    }

    /// The log of a run goes on through all attempts.
    fn copy_log(&self, node: &str) -> Result<(), Error> {
        let request = Request::Log { start: Start::Offset(0), wait: false };
        let mut answer = block_on(self.store(node)?.ask(&self.route(&self.plan.run), &request))?;
        read_line::<LogHead>(&mut answer).map_err(Error::unreachable)?;

        let copied = File::create(Path::new(folder::OUT).join(file::LOG)).and_then(|mut log| {
            log.set_permissions(Permissions::from_mode(0o666))?;
            io::copy(&mut answer, &mut log)
        });
        copied.map(drop).map_err(|error| judged(error.into()))
    }
}

fn block_on<T>(future: impl Future<Output = T>) -> T {
    Handle::current().block_on(future)
}

fn is_down(node: &str) -> Error {
    Error::unreachable(format!("that of {node} is not running"))
}

/// Only a stream that was cut is worth another attempt.
fn judged(error: anyhow::Error) -> Error {
    let text = format!("{error:#}");
    let is_cut = ["cut off", "it is silent", "from connection"].iter().any(|words| text.contains(words));

    if is_cut { Error::unreachable(text) } else { Error::Failed(error) }
}

/// Copies into empty folders. A copy that fails gives its room back.
fn fill(copy: impl FnOnce() -> anyhow::Result<()>) -> anyhow::Result<()> {
    clear()?;
    copy().inspect_err(|_| _ = clear())
}

/// Deletes what an earlier attempt has left on this node. The mark goes first, so that a part never passes for the whole.
fn clear() -> anyhow::Result<()> {
    for folder in [folder::CONTROL, WORK, folder::OUT] {
        for entry in fs::read_dir(folder)? {
            let entry = entry?;
            let removed = if entry.file_type()?.is_dir() {
                fs::remove_dir_all(entry.path())
            } else {
                fs::remove_file(entry.path())
            };
            removed.with_context(|| format!("failed to delete {}", entry.path().display()))?;
        }
    }
    Ok(())
}

struct Counted<'a, R> {
    reader: R,
    count: &'a AtomicU64,
}

impl<R: Read> Read for Counted<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.reader.read(buffer).inspect(|length| _ = self.count.fetch_add(*length as u64, Ordering::Relaxed))
    }
}
