//! Writes what the user gets, on a thread of its own: a full pipe must not keep the sender from answering its lender.

use std::fs::{self, Permissions};
use std::io::{self, IsTerminal, Seek, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use anstream::StripStream;
use anyhow::{Context, Result, ensure};
use tempfile::NamedTempFile;
use tokio::sync::mpsc;
use tokio::task::{JoinHandle, spawn_blocking};

use super::attempts::Event;

pub struct Output {
    events: mpsc::UnboundedSender<Event>,
    writer: JoinHandle<io::Result<()>>,
}

impl Output {
    /// With a path, stdout replaces that file when it is whole.
    pub fn open(path: Option<&Path>) -> Result<Self> {
        let file = path.map(|path| beside(path).with_context(|| format!("failed to write {}", path.display())));
        let (file, (events, received)) = (file.transpose()?, mpsc::unbounded_channel());
        Ok(Self { events, writer: spawn_blocking(|| write(received, file)) })
    }

    pub fn show(&self, event: Event) {
        _ = self.events.send(event);
    }

    pub async fn failed(&self) {
        self.events.closed().await;
    }

    pub async fn close(self) -> Result<()> {
        drop(self.events);
        self.writer.await?.context("failed to write the output")
    }
}

fn beside(path: &Path) -> Result<(NamedTempFile, PathBuf)> {
    ensure!(fs::symlink_metadata(path).ok().is_none_or(|found| found.is_file()), "it is no regular file");
    let folder = path.parent().context("it has no name")?;
    Ok((tempfile::Builder::new().permissions(Permissions::from_mode(0o666)).tempfile_in(folder)?, path.to_owned()))
}

/// A lender must not control the sender's terminal.
fn guarded(stream: impl Write + IsTerminal + 'static) -> Box<dyn Write> {
    let (is_terminal, stream) = (stream.is_terminal(), Box::new(stream) as Box<dyn Write>);
    if is_terminal { Box::new(StripStream::new(stream)) } else { stream }
}

fn write(mut events: mpsc::UnboundedReceiver<Event>, mut file: Option<(NamedTempFile, PathBuf)>) -> io::Result<()> {
    let (mut stdout, mut stderr, mut has_printed) = (guarded(io::stdout()), guarded(io::stderr()), false);
    let note = |text: &str| writeln!(io::stderr(), "lend: {text}");
    while let Some(event) = events.blocking_recv() {
        match (event, &mut file) {
            (Event::Note(text), _) => note(&text)?,
            (Event::Stderr(bytes), _) => stderr.write_all(&bytes)?,
            (Event::Stdout(bytes), Some((file, _))) => file.write_all(&bytes)?,
            (Event::Stdout(bytes), None) => {
                has_printed = true;
                stdout.write_all(&bytes).and_then(|()| stdout.flush())?;
            }
            (Event::Restart, Some((file, _))) => file.as_file().set_len(0).and_then(|()| file.rewind())?,
            (Event::Restart, None) => {
                if std::mem::take(&mut has_printed) && !io::stdout().is_terminal() {
                    note("stdout has the output of that attempt too; `--output FILE` keeps only the last")?;
                }
            }
            (Event::Complete, file) => _ = file.take().map(|(file, path)| file.persist(path)).transpose()?,
        }
    }
    Ok(())
}
