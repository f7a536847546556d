//! Starts the command, with what common programs expect of their environment.

use std::env;
use std::ffi::OsString;
use std::io::{self, PipeReader};
use std::process::Command;

use hatrack_entrypoint::folder;
use nix::unistd::{AccessFlags, Pid, access};

/// Returns the process, and its stdout and stderr unless it has a terminal. `ranks` has the addresses of a multi-node job.
pub fn start(words: &[OsString], terminal: bool, ranks: Option<&str>) -> io::Result<(Pid, Option<PipeReader>)> {
    let (program, arguments) = words.split_first().ok_or(io::ErrorKind::InvalidInput)?;
    let mut command = Command::new(program);
    command.args(arguments);

    // The user of an image often has no entry in /etc/passwd. pip then cannot write its cache, and PyTorch fails to find a name.
    if env::var_os("HOME").is_none_or(|home| access(home.as_os_str(), AccessFlags::W_OK).is_err()) {
        command.env("HOME", folder::HOME);
        command.env("USER", env::var_os("USER").unwrap_or_else(|| "hatrack".into()));
    }

    if let Some((all, first)) = ranks.and_then(|all| Some((all, all.split(' ').next()?))) {
        command.envs([("HATRACK_RANK_ADDRESSES", all), ("MASTER_ADDR", first), ("PET_MASTER_ADDR", first)]);
    }

    let mut output = None;
    if !terminal {
        let (reader, writer) = io::pipe()?;
        command.stdout(writer.try_clone()?).stderr(writer);
        output = Some(reader);
    }

    let child = command.spawn()?;
    Ok((Pid::from_raw(child.id().cast_signed()), output))
}
