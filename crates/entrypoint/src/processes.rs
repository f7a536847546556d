//! Signals the other processes of the container.
//!
//! The workers of a PyTorch `DataLoader` get SIGTERM last. They die of it, and the training then raises an error before it has saved its state.

use std::fs;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

/// All other processes.
pub const ALL: Pid = Pid::from_raw(-1);

/// The name that PyTorch gives those workers.
const DATA_WORKER: &str = "pt_data_worker";

/// Sends SIGTERM to all but the workers. Returns whether there are any.
pub fn terminate() -> bool {
    let (workers, others) = list();

    // One call reaches a process that is just being started, too.
    for process in if workers.is_empty() { vec![ALL] } else { others } {
        _ = kill(process, Signal::SIGTERM);
    }
    !workers.is_empty()
}

/// Sends SIGTERM to the workers if nothing else is left. Returns whether it did.
pub fn terminate_abandoned_workers() -> bool {
    let (_, others) = list();

    others.is_empty() && kill(ALL, Signal::SIGTERM).is_ok()
}

/// The workers, and the others.
fn list() -> (Vec<Pid>, Vec<Pid>) {
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    let numbers = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    let is_worker = |process: &Pid| {
        fs::read_to_string(format!("/proc/{process}/comm")).is_ok_and(|name| name.trim_end() == DATA_WORKER)
    };

    numbers.map(Pid::from_raw).filter(|process| *process != Pid::this()).partition(is_worker)
}
