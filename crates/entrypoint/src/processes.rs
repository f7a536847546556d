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

/// In the command line of Python's fork server.
const FORK_SERVER: &str = "from multiprocessing.forkserver import main";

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

/// The workers with the servers that have forked them, and the others.
fn list() -> (Vec<Pid>, Vec<Pid>) {
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    let numbers = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    let all: Vec<Pid> = numbers.map(Pid::from_raw).filter(|process| *process != Pid::this()).collect();

    let is_worker = |process: &Pid| read(*process, "comm").trim_end() == DATA_WORKER;
    let parents = all.iter().copied().filter(is_worker).filter_map(parent);
    let servers: Vec<Pid> = parents.filter(|process| is_fork_server(*process)).collect();

    all.into_iter().partition(|process| is_worker(process) || servers.contains(process))
}

/// Since Python 3.14, that is the parent of the workers, and they end with it. A training that it has forked has the same command line.
fn is_fork_server(process: Pid) -> bool {
    let has_its_command = |process| read(process, "cmdline").contains(FORK_SERVER);

    has_its_command(process) && !parent(process).is_some_and(has_its_command)
}

fn parent(process: Pid) -> Option<Pid> {
    let status = read(process, "status");

    status.lines().find_map(|line| line.strip_prefix("PPid:")?.trim().parse().ok()).map(Pid::from_raw)
}

/// Empty if the process has ended.
fn read(process: Pid, file: &str) -> String {
    String::from_utf8_lossy(&fs::read(format!("/proc/{process}/{file}")).unwrap_or_default()).into_owned()
}
