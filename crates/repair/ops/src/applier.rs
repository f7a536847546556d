//! Applies each order at most once: its line is on the disk before its unit starts, and nothing starts a unit again.

use std::io;

use crate::admission::Admission;
use crate::config::{Config, Signer};
use crate::journal::{Journal, MachineState};
use crate::line::{self, Decision, End, Entry, Event, Line, Outcome, Proof};
use crate::protocol::{Progress, Status};
use crate::refusal::{Reason, Refusal};
use crate::token::{self, Claims, Kind};

const DAY: u64 = 24 * 3600;

/// Seconds within which an operation that reboots has to do so.
const REBOOT_TIME: u64 = 30 * 60;

/// Refused orders that are recorded within a day, so that a stolen key cannot fill the disk.
const MAX_REFUSALS: usize = 100;

/// Where the journal is kept.
pub trait Store {
    /// Makes sure that there is room for an operation's lines.
    fn reserve(&mut self) -> io::Result<()>;

    /// Adds a line, and returns when it would survive a power cut.
    fn append(&mut self, line: &str) -> io::Result<()>;
}

/// A decision whose sender is known.
#[derive(Debug)]
pub struct Delivery {
    kind: Kind,
    claims: Claims,
    decision: Decision,
    signer: Option<Signer>,
}

impl Delivery {
    /// A token of one of the machine's signers.
    pub fn signed(config: &Config, token: &str) -> Result<Self, Refusal> {
        let keys = config.signers.iter().map(|(name, signer)| (signer.key, (name, signer)));
        let ((name, signer), kind, claims) = token::verify(token, keys)?;
        let proof = Proof { signer: name.clone(), key: signer.key, token: token.to_owned() };
        Ok(Self { kind, decision: Decision::new(&claims, Some(proof)), claims, signer: Some(signer.clone()) })
    }

    /// The word of root on the machine itself.
    pub fn of_root(kind: Kind, claims: Claims) -> Self {
        Self { kind, decision: Decision::new(&claims, None), claims, signer: None }
    }

    pub fn claims(&self) -> &Claims {
        &self.claims
    }
}

/// What follows from a delivery.
#[derive(Debug)]
pub enum Step {
    /// Nothing more.
    Answer(Progress),
    /// Clear what an earlier run left of the unit, call [`Applier::start`], and start the unit if that succeeds.
    Start(Admitted),
}

/// An order that has passed all guards. Nothing else may be written to the journal before it.
#[derive(Debug)]
pub struct Admitted(Box<Event>);

/// The journal of a machine, and everything that writes to it.
#[derive(Debug, Clone)]
pub struct Applier<S> {
    config: Config,
    journal: Journal,
    store: S,
}

impl<S: Store> Applier<S> {
    /// `journal` is what `store` contains.
    pub fn new(config: Config, journal: Journal, store: S) -> Self {
        Self { config, journal, store }
    }

    pub fn journal(&self) -> &Journal {
        &self.journal
    }

    /// The status, for a caller who is root or is not.
    pub fn status(&self, state: &MachineState, root: bool) -> Status {
        let Self { config, journal, .. } = self;
        Status {
            heard_at: None,
            workspace: config.workspace.clone(),
            machine: config.machine.clone(),
            state_version: journal.state_version().to_owned(),
            lines: journal.entries().len(),
            stopped: state.stopped,
            persons_only: journal.is_circuit_open(),
            root,
            running: journal.open_run().map(|run| run.order.scope.clone()),
            operations: config.operations.clone(),
            signers: config.signers.clone(),
            held: journal.held().to_vec(),
        }
    }

    /// Records what has happened without a delivery: a boot, a stop, held requests that have expired.
    pub fn catch_up(&mut self, state: &MachineState) -> Result<(), Refusal> {
        if !self.journal.knows_boot(state) {
            let end = match self.journal.open_run() {
                Some(run) if run.reboots => Outcome::Done.because("the machine has booted"),
                _ => Outcome::Interrupted.because("the machine went down meanwhile"),
            };
            self.end(end, state)?;
            self.write(
                Event::Up { boot: state.boot.clone(), nonce: state.nonce.clone(), uptime: state.uptime },
                state,
            )?;
        }
        if state.stopped != self.journal.is_stopped() {
            self.write(if state.stopped { Event::Stopped } else { Event::Resumed }, state)?;
        }
        while let Some(held) = self.journal.held().first()
            && self.journal.age(self.journal.entries()[held.line - 1].line.running, state) >= DAY
        {
            self.write(Event::Expired { id: held.id.clone(), scope: held.scope.clone() }, state)?;
        }
        Ok(())
    }

    /// Takes a decision. One that comes again is told how far its request has come.
    pub fn deliver(&mut self, delivery: &Delivery, state: &MachineState) -> Result<Step, Refusal> {
        let Delivery { kind, claims, decision, signer } = delivery;
        self.is_addressed(claims)?;
        // Without the `Up` of this boot, the state version could be that of the machine whose disk was copied.
        self.catch_up(state)?;
        if let Some(progress) = self.repeated(delivery)? {
            return Ok(Step::Answer(progress));
        }
        let admission = Admission {
            config: &self.config,
            journal: &self.journal,
            state,
            claims,
            decision,
            signer: signer.as_ref(),
        };
        let event = match kind {
            Kind::Request => return Err(token::malformed("it is a request, which only a keeper takes")),
            Kind::Hold => admission.hold().map(|()| Event::Held(decision.clone()))?,
            Kind::Dismissal => admission.dismissal().map(|()| Event::Dismissed(decision.clone()))?,
            Kind::Order => {
                return match admission.order().map(|operation| operation.reboots) {
                    Ok(reboots) => {
                        Ok(Step::Start(Admitted(Box::new(Event::Started { order: decision.clone(), reboots }))))
                    }
                    Err(refusal) => Err(self.refuse(delivery, refusal, state)),
                };
            }
        };
        self.write_new(event, state)?;
        Ok(Step::Answer(self.journal.progress(&claims.jti)))
    }

    fn is_addressed(&self, Claims { aud, sub, .. }: &Claims) -> Result<(), Refusal> {
        let Config { workspace, machine, .. } = &self.config;
        if aud == workspace && sub == machine {
            return Ok(());
        }
        let message = format!("the token is for {sub} in {aud}, and this is {machine} in {workspace}");
        Err(Reason::WrongMachine.refusal(message, format!("send it there, with `--on {sub}`")))
    }

    /// The answer to a delivery that brings nothing new.
    fn repeated(&self, Delivery { kind, decision, .. }: &Delivery) -> Result<Option<Progress>, Refusal> {
        match self.journal.request(&decision.id) {
            Some((scope, _)) if *scope != decision.scope => {
                let message = format!("the id {} belongs to a request for {scope}", decision.id);
                return Err(Reason::IdTaken.refusal(message, "give each request a random id of its own"));
            }
            Some((_, Progress::Held(_))) if *kind != Kind::Hold => {}
            Some((_, progress)) => return Ok(Some(progress.clone())),
            None => {}
        }
        if *kind == Kind::Hold {
            let same = self
                .journal
                .held()
                .iter()
                .find(|held| held.scope == decision.scope && held.asker == decision.requester());
            return Ok(same.cloned().map(Progress::Held));
        }
        // The journal shows refused tokens, so they must stay refused when their reason has passed.
        let refused = self.journal.entries().iter().rev().find_map(|entry| match &entry.line.event {
            Event::Refused { order, refusal } if order.proof.is_some() && order == decision => Some(refusal.clone()),
            _ => None,
        });
        refused.map_or(Ok(None), Err)
    }

    /// Records the refusal of an order if there is room, and returns it.
    pub fn refuse(&mut self, delivery: &Delivery, refusal: Refusal, state: &MachineState) -> Refusal {
        let today =
            self.journal.entries().iter().rev().take_while(|entry| self.journal.age(entry.line.running, state) < DAY);
        if today.filter(|entry| matches!(entry.line.event, Event::Refused { .. })).count() < MAX_REFUSALS {
            _ = self.write_new(Event::Refused { order: delivery.decision.clone(), refusal: refusal.clone() }, state);
        }
        refusal
    }

    /// Records that the unit of an order is about to start.
    pub fn start(&mut self, admitted: Admitted, state: &MachineState) -> Result<(), Refusal> {
        self.write_new(*admitted.0, state)
    }

    /// Takes the end of the open run's unit. Returns whether that is the outcome: a unit that reboots ends before the machine does.
    pub fn unit_ended(&mut self, mut end: End, state: &MachineState) -> Result<bool, Refusal> {
        self.catch_up(state)?;
        if let Some(run) = self.journal.open_run()
            && run.reboots
            && (end.outcome == Outcome::Done || end.outcome == Outcome::Interrupted && !state.stopped)
        {
            if self.journal.age(run.since, state) < REBOOT_TIME {
                return Ok(false);
            }
            end = End { invocation: end.invocation, ..Outcome::Failed.because("the machine has not rebooted") };
        }
        self.end(end, state).map(|()| true)
    }

    fn end(&mut self, end: End, state: &MachineState) -> Result<(), Refusal> {
        let Some(run) = self.journal.open_run() else { return Ok(()) };
        self.write(Event::Ended { id: run.order.id.clone(), scope: run.order.scope.clone(), end }, state)
    }

    /// Makes sure that the journal has room for an operation.
    pub fn reserve(&mut self) -> Result<(), Refusal> {
        self.store.reserve().map_err(|error| self.unwritable(&error))
    }

    /// Writes a line that must leave the reserved room to outcomes and boots.
    fn write_new(&mut self, event: Event, state: &MachineState) -> Result<(), Refusal> {
        self.reserve()?;
        self.write(event, state)
    }

    fn write(&mut self, event: Event, state: &MachineState) -> Result<(), Refusal> {
        let entry = Entry::from(Line {
            machine: self.config.machine.clone(),
            prev: self.journal.entries().last().map(|last| last.hash.clone()),
            time: state.time,
            running: self.journal.running_time(state),
            event,
        });
        if entry.text.len() > line::MAX_SIZE {
            return Err(token::malformed("its line would be too long to be read again"));
        }
        self.store.append(&entry.text).map_err(|error| self.unwritable(&error))?;
        self.journal.push(entry);
        Ok(())
    }

    fn unwritable(&self, error: &io::Error) -> Refusal {
        Reason::NoJournal.refusal(
            format!("nothing starts, because `{}` cannot be written: {error}", self.config.apply.journal.display()),
            match error.kind() {
                io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => {
                    "make room on its disk as root, for example with `journalctl --vacuum-size=100M`, and ask again"
                }
                _ => "look at the file and its disk as root, then restart hatrack-apply",
            },
        )
    }
}
