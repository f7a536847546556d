//! `hatrack run-files`: the two containers beside the command of a run.

use std::io::{self, BufReader, BufWriter, Read, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::path::Path;

use anyhow::Context;
use hatrack_api::run::RESULTS_PORT;

use crate::archive::{Digested, Target, pack, select, unpack};
use crate::args::RunFiles;
use crate::exit::Exit;

/// The first line of an answer, if an archive follows. Any other says why none does.
pub const FOLLOWS: &str = "ok";

const BUFFER: usize = 1 << 16;

pub fn run(verb: &RunFiles) -> anyhow::Result<Exit> {
    match verb {
        RunFiles::Receive { sha256, bytes } => receive(io::stdin().take(*bytes), sha256, Path::new("."))?,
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
fn receive(archive: impl Read, sha256: &str, folder: &Path) -> anyhow::Result<()> {
    let mut archive = Digested::new(BufReader::with_capacity(BUFFER, archive));
    unpack(&mut archive, folder, Target::Pod).map_err(|error| anyhow::anyhow!("{error:#}"))?;
    anyhow::ensure!(archive.finish()? == sha256, "they are not those of the request");
    Ok(())
}

fn send(mut stream: &TcpStream, folder: &Path) -> anyhow::Result<()> {
    let paths =
        if folder.is_dir() { select::all(folder) } else { Err(anyhow::anyhow!("the command has made no such folder")) };
    match paths {
        Ok(paths) => {
            writeln!(stream, "{FOLLOWS}")?;
            pack(folder, &paths, BufWriter::with_capacity(BUFFER, stream))?;
        }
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
        receive(&empty[..], &digest, folder.path()).unwrap();
        assert!(receive(&[0; 1536][..], &digest, folder.path()).unwrap_err().to_string().contains("not those"));
    }
}
