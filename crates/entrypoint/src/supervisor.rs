//! Waits for the command, and stops it when it has to end.
//!
//! SIGTERM goes to all processes, and all are waited for. A shell ends at once, while the program that it has started still saves its work.

use std::ffi::OsString;
use std::fs::{self, File};
use std::io;
use std::os::fd::AsFd;
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant, SystemTime};

use hatrack_entrypoint::{Ending, Options, Report, STOP_SECONDS, Space, file, folder};
use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, poll};
use nix::sys::signal::{SigSet, Signal, kill};
use nix::sys::signalfd::{SfdFlags, SignalFd};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::Pid;

use crate::processes::{self, ALL};
use crate::{command, log};

/// Milliseconds between two looks at the disk. A fast writer fills less than a gigabyte in that time.
const PERIOD: u8 = 100;

/// The exit code of a command that has not started, as with containerd. A shell adds the number of a signal to it.
const NOT_STARTED: i32 = 128;

pub fn run(options: Options, words: &[OsString]) -> Report {
    let not_started = |ending, detail| Report { ending, code: NOT_STARTED, lost: 0, at: None, detail };

    if Path::new(folder::NOTICES).join(file::SHARE_USED).exists() {
        return not_started(Ending::ShareUsed, String::new());
    }
    if is_disk_full() {
        return not_started(Ending::DiskFull, String::new());
    }

    let ranks = match options.is_rank.then(|| await_ranks(options)).transpose() {
        Ok(ranks) => ranks,
        Err(ending) => {
            return not_started(ending, "the command had not begun, and was waiting for the other ranks".to_owned());
        }
    };
    supervise(options, words, ranks.as_deref()).unwrap_or_else(|reason| not_started(Ending::NotStarted, reason))
}

/// Returns the addresses of all ranks once each is ready to start, or why this one has to end before that. Its term limits the wait.
fn await_ranks(options: Options) -> Result<String, Ending> {
    let signals = listen().map_err(|_| Ending::NotStarted)?;

    loop {
        if is_signalled(&signals) {
            return Err(Ending::Signalled);
        }
        if let Some(ending) = asked_ending(options) {
            return Err(ending);
        }

        let addresses = fs::read_to_string(Path::new(folder::JOB).join(file::ADDRESSES)).unwrap_or_default();
        if !addresses.is_empty() {
            return SigSet::all().thread_unblock().map(|()| addresses).map_err(|_| Ending::NotStarted);
        }
        _ = poll(&mut [PollFd::new(signals.as_fd(), PollFlags::POLLIN)], PERIOD);
    }
}

fn supervise(options: Options, words: &[OsString], ranks: Option<&str>) -> Result<Report, String> {
    // They tell the store that the folders are in use.
    let _running = File::open(folder::OUT).inspect(|folder| _ = folder.lock());
    let _cache = File::open(folder::CACHE).inspect(|folder| _ = folder.lock_shared());

    let log = File::options().append(true).create(true).open(Path::new(folder::OUT).join(file::LOG));
    let log = log.map_err(|error| format!("its log cannot be written: {error}"))?;

    // The command would inherit blocked signals, and the thread has to.
    let program = words.first().cloned().unwrap_or_default();
    let (child, output) =
        command::start(words, options.terminal, ranks).map_err(|error| format!("{}: {error}", program.display()))?;
    let signals = listen().map_err(|error| format!("signals cannot be received: {error}"))?;
    let copier = output.map(|output| thread::spawn(move || log::copy(output, log, io::stdout())));

    let mut supervisor =
        Supervisor { options, child, signals, code: None, ending: None, kill_at: None, spares_workers: false };
    supervisor.wait();
    let at = SystemTime::UNIX_EPOCH.elapsed().ok().and_then(|time| time.as_millis().try_into().ok());
    _ = kill(ALL, Signal::SIGKILL);

    Ok(Report {
        ending: supervisor.ending.unwrap_or(Ending::Exited),
        code: supervisor.code.unwrap_or(u8::MAX.into()),
        lost: copier.and_then(|copier| copier.join().ok()).unwrap_or(0),
        at,
        detail: String::new(),
    })
}

fn listen() -> nix::Result<SignalFd> {
    let signals = SigSet::from_iter([Signal::SIGTERM, Signal::SIGCHLD]);

    signals.thread_block()?;
    SignalFd::with_flags(&signals, SfdFlags::SFD_NONBLOCK | SfdFlags::SFD_CLOEXEC)
}

/// Whether SIGTERM has come from outside the container. A script's `kill 0` reaches this process too.
fn is_signalled(signals: &SignalFd) -> bool {
    let received = std::iter::from_fn(|| signals.read_signal().ok()?);

    received.filter(|signal| signal.ssi_signo == Signal::SIGTERM as u32 && signal.ssi_pid == 0).count() > 0
}

/// The end that the store has asked for, or else that of the term.
fn asked_ending(options: Options) -> Option<Ending> {
    let asked = fs::read_to_string(Path::new(folder::CONTROL).join(file::STOP));
    let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();

    asked
        .ok()
        .and_then(|name| Ending::named(&name))
        .or(options.stop_at.filter(|time| *time <= now).map(|_| Ending::Term))
}

fn is_disk_full() -> bool {
    Space::at(Path::new(folder::OUT)).is_ok_and(|space| space.is_below(Space::CRITICAL))
}

struct Supervisor {
    options: Options,
    child: Pid,
    signals: SignalFd,
    /// The exit code of the command.
    code: Option<i32>,
    /// Why it is being stopped.
    ending: Option<Ending>,
    kill_at: Option<Instant>,
    /// Whether some processes have yet to get SIGTERM.
    spares_workers: bool,
}

impl Supervisor {
    /// Waits for the command, or for all processes once it is being stopped.
    fn wait(&mut self) {
        loop {
            let is_any_left = self.reap();
            if self.code.is_some() && self.ending.is_none() {
                self.check_for_shutdown();
            }
            if !is_any_left || (self.code.is_some() && self.ending.is_none()) {
                return;
            }

            self.check();
            _ = poll(&mut [PollFd::new(self.signals.as_fd(), PollFlags::POLLIN)], PERIOD);
        }
    }

    /// A machine that shuts down signals all processes, one after the other, so the command can end before this one has its signal.
    fn check_for_shutdown(&mut self) {
        if self.code == Some(NOT_STARTED + Signal::SIGTERM as i32) {
            thread::sleep(Duration::from_millis(PERIOD.into()));
        }
        if is_signalled(&self.signals) {
            self.stop(Ending::Signalled, None);
        }
    }

    /// Returns whether any process is left.
    fn reap(&mut self) -> bool {
        loop {
            match waitpid(ALL, Some(WaitPidFlag::WNOHANG)) {
                Ok(WaitStatus::StillAlive) => return true,
                Err(Errno::ECHILD) => return false,
                Ok(WaitStatus::Exited(process, code)) if process == self.child => self.code = Some(code),
                Ok(WaitStatus::Signaled(process, signal, _)) if process == self.child => {
                    self.code = Some(NOT_STARTED + signal as i32);
                }
                _ => {}
            }
        }
    }

    fn check(&mut self) {
        if is_signalled(&self.signals) {
            self.stop(Ending::Signalled, None);
        }
        if is_disk_full() {
            self.ending = Some(Ending::DiskFull);
            self.kill_at = Some(Instant::now());
        }

        match asked_ending(self.options) {
            Some(Ending::Term) => self.stop(Ending::Term, None),
            Some(Ending::Released) => self.stop(Ending::Released, self.options.stop_seconds.or(Some(STOP_SECONDS))),
            Some(ending) => self.stop(ending, Some(STOP_SECONDS)),
            None => {}
        }

        if self.spares_workers && processes::terminate_abandoned_workers() {
            self.spares_workers = false;
        }
        if self.kill_at.is_some_and(|time| time <= Instant::now()) {
            _ = kill(ALL, Signal::SIGKILL);
        }
    }

    /// Sends SIGTERM once: a second one could interrupt the saving. Without `seconds`, SIGKILL comes from the machine.
    fn stop(&mut self, ending: Ending, seconds: Option<u64>) {
        if self.ending.is_none() {
            self.ending = Some(ending);
            self.kill_at = seconds.map(|seconds| Instant::now() + Duration::from_secs(seconds));
            self.spares_workers = processes::terminate();
        }
    }
}
