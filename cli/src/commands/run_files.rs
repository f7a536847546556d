//! `hatrack run-files`: the containers beside the command of a run, and the store.

mod phones;
mod prepare;
#[cfg(target_os = "linux")]
mod store;

use std::io::{self, BufReader, BufWriter, Read, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::path::Path;

use anyhow::Context;
use hatrack_api::run::RESULTS_PORT;

use crate::archive::{Digested, Target, pack, select, unpack};
use crate::args::RunFiles;
use crate::exit::Exit;

/// First lines of an answer. After the first two, an archive follows. Any other line is an error.
pub const FOLDER: &str = "folder";
pub const FILE: &str = "file";
pub const ABSENT: &str = "absent";

const BUFFER: usize = 1 << 16;

pub async fn run(verb: RunFiles) -> anyhow::Result<Exit> {
    match &verb {
        RunFiles::Prepare { preparation } => prepare::run(preparation).await?,
        #[cfg(target_os = "linux")]
        RunFiles::Store(options) => return crate::exit::until_terminated(store::run(options)).await,
        RunFiles::Phones => return Box::pin(phones::run()).await,
        RunFiles::Receive { sha256, bytes, keep_modes } => {
            let target = if *keep_modes { Target::Runner } else { Target::Pod };
            receive(io::stdin().take(*bytes), sha256, Path::new("."), target)?;
        }
        RunFiles::Serve { folder } => {
            let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, RESULTS_PORT)).context("failed to listen")?;
            // A connection that has died must not keep the next one waiting.
            std::thread::scope(|scope| {
                for stream in listener.incoming().flatten() {
                    scope.spawn(move || send(&stream, folder));
                }
            });
        }
    }
    Ok(Exit::Success)
}

/// After an error the command does not start, so nothing reads what was unpacked until then.
fn receive(archive: impl Read, sha256: &str, folder: &Path, target: Target) -> anyhow::Result<()> {
    let mut archive = Digested::new(BufReader::with_capacity(BUFFER, archive));
    unpack(&mut archive, folder, target).map_err(|error| anyhow::anyhow!("{error:#}"))?;
    anyhow::ensure!(archive.finish()? == sha256, "they are not those of the request");
    Ok(())
}

fn send(mut stream: &TcpStream, path: &Path) -> anyhow::Result<()> {
    let (root, paths) = match path.metadata() {
        Ok(found) if found.is_dir() => (path, select::all(path)),
        Ok(_) => (path.parent().unwrap_or(path), Ok(path.file_name().into_iter().map(Into::into).collect())),
        Err(error) => (path, Err(error.into())),
    };
    match paths {
        Ok(paths) => {
            writeln!(stream, "{}", if root == path { FOLDER } else { FILE })?;
            pack(root, &paths, BufWriter::with_capacity(BUFFER, stream))?;
        }
        Err(_) if path.try_exists().is_ok_and(|exists| !exists) => writeln!(stream, "{ABSENT}")?,
        Err(error) => writeln!(stream, "{error:#}")?,
    }
    // A forwarded connection drops what is still on its way when this end closes.
    io::copy(&mut stream, &mut io::sink())?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_archive_of_the_request_is_accepted() {
        let (folder, empty) = (tempfile::tempdir().unwrap(), [0; 1024]);
        let digest = Digested::new(&empty[..]).finish().unwrap();
        receive(&empty[..], &digest, folder.path(), Target::Pod).unwrap();
        assert!(
            receive(&[0; 1536][..], &digest, folder.path(), Target::Pod).unwrap_err().to_string().contains("not those")
        );
    }
}
