//! `hatrack-entrypoint [OPTION]... -- COMMAND`: the first process in the container of a run.
//!
//! | module | job |
//! |---|---|
//! | [`command`] | starts the command |
//! | [`log`] | copies its output to the log |
//! | [`supervisor`] | decides when it has to stop, and says why |
//! | [`processes`] | signals its processes |

#![allow(clippy::print_stderr, reason = "it has no other log")]

mod command;
mod log;
mod processes;
mod supervisor;

use std::ffi::OsString;
use std::process::ExitCode;

use hatrack_entrypoint::{Options, PROGRAM};

/// The kubelet copies this file into the status of the pod.
const TERMINATION_MESSAGE: &str = "/dev/termination-log";

fn main() -> ExitCode {
    // It signals every process that it can see.
    if std::process::id() != 1 {
        eprintln!("error: {PROGRAM} runs only as the first process of a container\nhint: `hatrack run` starts it");
        return ExitCode::from(2);
    }

    let mut arguments = std::env::args_os().skip(1);
    let options = arguments.by_ref().take_while(|word| word != "--").filter_map(|word| word.into_string().ok());
    let options = Options::parse(options);
    let command: Vec<OsString> = arguments.collect();

    let report = supervisor::run(options, &command);
    if let Err(error) = std::fs::write(TERMINATION_MESSAGE, report.to_string()) {
        eprintln!("{PROGRAM}: failed to write {TERMINATION_MESSAGE}: {error}");
    }
    ExitCode::from(report.exit_code().try_into().unwrap_or(u8::MAX))
}
