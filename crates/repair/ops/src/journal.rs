//! The journal of a machine, and the state that follows from it.

use std::collections::HashMap;

use jiff::Timestamp;

use crate::line::{self, CorruptLine, Decision, Entry, Event, Line, Outcome};
use crate::protocol::{HeldRequest, Progress};
use crate::validated::{Action, Id};

/// Failures in a row after which keepers are shut out.
const FAILURES: usize = 2;

/// What the caller reads from the machine at one moment. The state version is no part of it: that follows from the journal.
#[derive(Debug, Clone)]
pub struct MachineState {
    /// Its wall clock.
    pub time: Timestamp,
    /// Whether that clock is known not to be synchronized.
    pub clock_is_adrift: bool,
    /// The kernel's id of this boot.
    pub boot: String,
    /// Seconds since the boot.
    pub uptime: u64,
    pub nonce: String,
    /// Whether `hatrack op stop` is in force.
    pub stopped: bool,
}

/// An operation that has started.
#[derive(Debug, Clone)]
pub struct Run {
    pub order: Decision,
    /// Whether the next boot is its success.
    pub reboots: bool,
    /// Running time of the machine at its start.
    pub since: u64,
    /// `None` while it runs.
    pub outcome: Option<Outcome>,
}

/// The last `Up`.
#[derive(Debug, Clone)]
struct Boot {
    id: String,
    uptime: u64,
    running: u64,
}

/// All lines of a machine.
#[derive(Debug, Clone, Default)]
pub struct Journal {
    entries: Vec<Entry>,
    requests: HashMap<Id, (Action, Progress)>,
    runs: Vec<Run>,
    held: Vec<HeldRequest>,
    boot: Option<Boot>,
    /// Index of the line whose hash is the state version.
    state_index: usize,
    stopped: bool,
    failures: usize,
}

impl Journal {
    /// Reads a file, and returns the length of its complete lines too. A last line without a line break was cut off by a crash: nothing
    /// was done on its strength.
    pub fn read(bytes: &[u8]) -> Result<(Self, usize), CorruptLine> {
        let length = bytes.iter().rposition(|byte| *byte == b'\n').map_or(0, |last| last + 1);
        let entries = line::chain(&bytes[..length])?;
        if entries.first().is_some_and(|first| first.line.prev.is_some()) {
            return Err(CorruptLine { number: 1, why: "the lines before it were removed".to_owned() });
        }
        let mut journal = Self::default();
        for entry in entries {
            journal.push(entry);
        }
        Ok((journal, length))
    }

    /// Adds the next line to a copy of a journal.
    pub fn append(&mut self, entry: Entry) -> Result<(), CorruptLine> {
        if entry.line.prev.as_ref() != self.entries.last().map(|last| &last.hash) {
            let why = "it does not follow the line before it".to_owned();
            return Err(CorruptLine { number: self.entries.len() + 1, why });
        }
        self.push(entry);
        Ok(())
    }

    pub(crate) fn push(&mut self, entry: Entry) {
        let Line { time, running, .. } = entry.line;
        let index = self.entries.len();
        match &entry.line.event {
            Event::Up { boot, uptime, .. } => {
                self.boot = Some(Boot { id: boot.clone(), uptime: *uptime, running });
                self.state_index = index;
            }
            Event::Held(hold) => {
                let Decision { id, scope, why, note, .. } = hold.clone();
                let held = HeldRequest {
                    id,
                    scope,
                    asker: hold.requester().to_owned(),
                    why,
                    note,
                    since: time,
                    line: index + 1,
                };
                self.advance(&hold.id, &hold.scope, Progress::Held(held.clone()));
                self.held.push(held);
            }
            Event::Dismissed(dismissal) => self.advance(&dismissal.id, &dismissal.scope, Progress::Dismissed),
            Event::Expired { id, scope } => self.advance(id, scope, Progress::Expired),
            Event::Started { order, reboots } => {
                self.advance(&order.id, &order.scope, Progress::Running);
                self.runs.push(Run { order: order.clone(), reboots: *reboots, since: running, outcome: None });
                self.state_index = index;
            }
            Event::Ended { id, scope, end } => {
                if let Some(run) = self.runs.last_mut() {
                    run.outcome = Some(end.outcome);
                    let (signer, rule) = (run.order.signer().to_owned(), run.order.rule.clone());
                    let seconds = running.saturating_sub(run.since);
                    self.advance(id, scope, Progress::Ended { end: end.clone(), seconds, signer, rule });
                }
                match end.outcome {
                    Outcome::Done => self.failures = 0,
                    Outcome::Failed | Outcome::Interrupted => self.failures += 1,
                    Outcome::Skipped => {}
                }
            }
            Event::Stopped => self.stopped = true,
            Event::Resumed => (self.stopped, self.state_index) = (false, index),
            Event::Refused { .. } | Event::Other => {}
        }
        self.entries.push(entry);
    }

    fn advance(&mut self, id: &Id, action: &Action, progress: Progress) {
        self.held.retain(|held| held.id != *id);
        self.requests.insert(id.clone(), (action.clone(), progress));
    }

    pub fn entries(&self) -> &[Entry] {
        &self.entries
    }

    /// The last `Up`, `Started` or `Resumed`.
    pub(crate) fn state_entry(&self) -> Option<&Entry> {
        self.entries.get(self.state_index)
    }

    /// The hash of the last `Up`, `Started` or `Resumed`. An order fits one version, and its start makes the next. Unlike a counter, a
    /// hash does not come again on a machine that was reinstalled or copied.
    pub fn state_version(&self) -> &str {
        self.state_entry().map_or("", |entry| &entry.hash)
    }

    /// How far a request has come.
    pub fn progress(&self, id: &Id) -> Progress {
        self.request(id).map_or(Progress::Unknown, |(_, progress)| progress.clone())
    }

    pub(crate) fn request(&self, id: &Id) -> Option<&(Action, Progress)> {
        self.requests.get(id)
    }

    /// All operations, the oldest first.
    pub fn runs(&self) -> &[Run] {
        &self.runs
    }

    /// The operation without an outcome.
    pub fn open_run(&self) -> Option<&Run> {
        self.runs.last().filter(|run| run.outcome.is_none())
    }

    /// What waits for a person, the oldest first.
    pub fn held(&self) -> &[HeldRequest] {
        &self.held
    }

    /// Whether failures in a row have shut out the keepers, until an operation succeeds.
    pub fn is_circuit_open(&self) -> bool {
        self.failures >= FAILURES
    }

    /// Whether the last `Stopped` has no `Resumed` yet.
    pub fn is_stopped(&self) -> bool {
        self.stopped
    }

    pub(crate) fn knows_boot(&self, state: &MachineState) -> bool {
        self.boot.as_ref().is_some_and(|boot| boot.id == state.boot)
    }

    /// Seconds that the machine is known to have run. No wall clock is in it: the time between the last line of one boot and the first
    /// of the next does not count.
    pub(crate) fn running_time(&self, state: &MachineState) -> u64 {
        match &self.boot {
            Some(boot) if boot.id == state.boot => {
                boot.running.saturating_add(state.uptime.saturating_sub(boot.uptime))
            }
            _ => self.entries.last().map_or(0, |last| last.line.running),
        }
    }

    /// Seconds since a running time.
    pub(crate) fn age(&self, then: u64, state: &MachineState) -> u64 {
        self.running_time(state).saturating_sub(then)
    }
}

/// The former name of [`MachineState`].
#[deprecated(note = "renamed to `MachineState`")]
pub type Now = MachineState;
