//! Answers the requests of a wearer about one of its runs.

use std::fs::{self, File, Metadata};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use hatrack_entrypoint::Ending;
use http::StatusCode;
use serde::Serialize;

use super::tree::{Found, Tree, stamp};
use super::volume::RunFolder;
use super::{Refusal, Store, log};
use crate::names::{self, PREPARED};
use crate::path::{WorkPath, encoded};
use crate::record::Record;
use crate::wire::{Entry, Head, Listing, MAX_ENTRIES, Request, Wanted, write_line};

/// Writes an answer, once nothing speaks against it.
pub(super) type Reply = Box<dyn FnOnce(&mut dyn Write) -> io::Result<()> + Send>;

fn line(value: impl Serialize + Send + 'static) -> Reply {
    Box::new(move |writer| write_line(writer, &value))
}

impl Store {
    pub(super) fn reply(&self, record: &Record, request: Request) -> Result<Reply, Refusal> {
        let folder = self.volume.run(&record.owner(), &record.id);

        match request {
            Request::Status => Ok(line(folder.status()?)),
            Request::List { path, listing } => {
                let tree = self.work_of(record, &folder, [&path])?;
                if !tree.has(&inner(&path))? {
                    return Err(Refusal::new(StatusCode::NOT_FOUND, format!("the command has made no `{path}`")));
                }

                let prepared = fs::metadata(folder.control(PREPARED)).ok().filter(|_| listing == Listing::Changed);
                Ok(Box::new(move |writer| list(&tree, &path, listing, prepared.as_ref(), writer)))
            }
            Request::Read { files } => {
                let tree = self.work_of(record, &folder, files.iter().map(|file| &file.path))?;
                Ok(Box::new(move |writer| files.iter().try_for_each(|wanted| read(&tree, wanted, writer))))
            }
            Request::Log { start, wait } => {
                let tree = self.tree(&folder.0.join(names::OUT))?;
                Ok(Box::new(move |writer| log::send(&folder, &tree, start, wait, writer)))
            }
            Request::Stop => {
                let status = folder.status()?;
                if status.is_running {
                    folder.stop(Ending::Released)?;
                }
                Ok(line(status))
            }
            Request::Remove => self.remove(record, &folder).map(|()| line(())),
            Request::Offer => self.has_archive(record).map(line),
            Request::Archive => {
                let mut archive = self.archive(record)?;
                Ok(Box::new(move |writer| io::copy(&mut archive, writer).map(drop)))
            }
        }
    }

    /// The working folder, if the wearer may fetch these paths of it.
    fn work_of<'a>(
        &self,
        record: &Record,
        folder: &RunFolder,
        paths: impl IntoIterator<Item = &'a WorkPath>,
    ) -> Result<Tree, Refusal> {
        let readable = record.grant.readable.as_ref();
        if !paths.into_iter().all(|path| readable.is_some_and(|readable| path.is_in(readable))) {
            let signed = readable.map_or_else(|| "the log".to_owned(), |path| format!("`{path}` and the log"));
            let reason = format!("the co-signers of the run have signed that only {signed} can be fetched");
            return Err(Refusal::new(StatusCode::FORBIDDEN, reason));
        }

        let work = folder.0.join(names::WORK);
        if folder.0.exists() && !work.exists() {
            return Err(Refusal::new(StatusCode::NOT_FOUND, "the run had no working folder, because it had no files"));
        }
        self.tree(work.parent().unwrap_or(&work))
    }

    fn tree(&self, root: &Path) -> Result<Tree, Refusal> {
        Tree::open(root).map_err(|error| match error.kind() {
            io::ErrorKind::NotFound => {
                Refusal::new(StatusCode::NOT_FOUND, format!("{} does not have the files of the run", self.node))
            }
            _ => error.into(),
        })
    }

    fn remove(&self, record: &Record, folder: &RunFolder) -> Result<(), Refusal> {
        if !record.state.is_ended() || folder.is_running() {
            return Err(Refusal::new(StatusCode::CONFLICT, "the run has not ended"));
        }

        // The wearer may start again at once. The next sweep corrects the figure.
        let bytes = super::volume::size_of(&folder.0);
        self.volume.discard(&folder.0)?;
        Ok(self.count(&record.owner(), |used| used.saturating_sub(bytes))?)
    }
}

/// The path within the tree, whose root stands for that of the container.
fn inner(path: &WorkPath) -> PathBuf {
    Path::new("work").join(path.as_path()).components().collect()
}

/// With `prepared`, the files that the wearer has sent are left out, unless they have changed since that was written.
fn list(
    tree: &Tree,
    path: &WorkPath,
    listing: Listing,
    prepared: Option<&Metadata>,
    writer: &mut dyn Write,
) -> io::Result<()> {
    let changed_at = |file: &Metadata| (file.ctime(), file.ctime_nsec());
    let is_unchanged = |file: &Metadata| {
        prepared.is_some_and(|mark| changed_at(file) <= changed_at(mark)) && stamp(file).may_be_of_sent_file()
    };
    let mut count = 0;

    let mut send = |inner: &Path, found: Found| {
        count += 1;
        if count > MAX_ENTRIES {
            return Err(io::Error::other(format!("it has more than {MAX_ENTRIES} entries: name a smaller part")));
        }

        let path = WorkPath::new(inner.strip_prefix("work").unwrap_or(inner));
        let path = path.map_err(|_| io::Error::other("a path in it is too long"))?;
        let entry = match found {
            Found::Folder => Entry::Folder { path },
            Found::Link(target) => Entry::Link { path, target: encoded(&target) },
            Found::File(file) if is_unchanged(&file) => return Ok(()),
            Found::File(file) => Entry::File { path, stamp: stamp(&file), executable: file.mode() & 0o100 != 0 },
        };
        write_line(writer, &entry)
    };

    let last = match tree.walk(&inner(path), listing != Listing::Exact, &mut send) {
        Ok(()) => Entry::End,
        Err(error) => Entry::Error { message: format!("failed to list `{path}`: {error}") },
    };
    write_line(writer, &last)
}

fn read(tree: &Tree, wanted: &Wanted, writer: &mut dyn Write) -> io::Result<()> {
    let Some(mut file) = tree.file(&inner(&wanted.path))? else {
        return write_line(writer, &Head { stamp: None, offset: 0 });
    };

    let before = stamp(&file.metadata()?);
    let offset = if before == wanted.stamp { wanted.offset.min(before.bytes) } else { 0 };
    write_line(writer, &Head { stamp: Some(before), offset })?;

    file.seek(SeekFrom::Start(offset))?;
    let missing = before.bytes - offset - copy(&file, before.bytes - offset, writer)?;
    io::copy(&mut io::repeat(0).take(missing), writer)?;

    write_line(writer, &(missing == 0 && stamp(&file.metadata()?) == before))
}

/// Copies up to so many bytes, and returns how many there were.
pub(super) fn copy(file: &File, bytes: u64, writer: &mut dyn Write) -> io::Result<u64> {
    let capacity = bytes.min(128 << 10).try_into().unwrap_or(0);

    io::copy(&mut io::BufReader::with_capacity(capacity, file.take(bytes)), writer)
}
