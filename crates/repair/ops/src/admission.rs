//! The guards between a decision and the journal.

use std::num::NonZeroUsize;

use hatrack_service::Period;

use crate::config::{Config, Limit, Operation, Signer};
use crate::journal::{Journal, MachineState};
use crate::line::{Decision, Event, Outcome};
use crate::protocol::Progress;
use crate::refusal::{self, Reason, Refusal};
use crate::token::Claims;
use crate::validated::{any_matches, list};

/// Skipped runs change nothing, so they count against this limit and not that of their operation.
const SKIPS: Limit = Limit { count: NonZeroUsize::MIN.saturating_add(9), per: Period::from_secs(3600) };

const MAX_HELD: usize = 64;
const MAX_HELD_OF_ONE_REQUESTER: usize = 8;

/// A decision whose sender is known.
pub struct Admission<'a> {
    pub config: &'a Config,
    pub journal: &'a Journal,
    pub state: &'a MachineState,
    pub claims: &'a Claims,
    pub decision: &'a Decision,
    /// `None` for root.
    pub signer: Option<&'a Signer>,
}

impl Admission<'_> {
    pub fn order(&self) -> Result<&Operation, Refusal> {
        self.not_stopped()?;
        self.in_time()?;
        let operation = self.enabled()?;
        self.in_scope()?;
        self.same_state()?;
        self.idle()?;
        // Root could start the unit itself, and that would be in no journal.
        if let Some(signer) = self.signer {
            self.trusted(signer)?;
            self.within(operation.limit, false)?;
            self.within(SKIPS, true)?;
        }
        Ok(operation)
    }

    pub fn hold(&self) -> Result<(), Refusal> {
        if !self.signer.is_some_and(|signer| signer.keeper) {
            let hint =
                format!("if {} is one, set `keeper = true` for it in hatrack.ops.signers", self.decision.signer());
            return Err(Reason::OutOfScope.refusal("only a keeper holds requests", hint));
        }
        self.not_stopped()?;
        self.in_time()?;
        self.enabled()?;
        let held = self.journal.held();
        let own = held.iter().filter(|held| held.asker == self.decision.requester()).count();
        if held.len() >= MAX_HELD || own >= MAX_HELD_OF_ONE_REQUESTER {
            return Err(Reason::Limit.refusal(
                format!("too many requests are held: at most {MAX_HELD}, and {MAX_HELD_OF_ONE_REQUESTER} of one asker"),
                "a person has to sign or refuse some: `hatrack op held` lists them",
            ));
        }
        Ok(())
    }

    pub fn dismissal(&self) -> Result<(), Refusal> {
        if self.signer.is_some_and(|signer| signer.keeper) {
            return Err(Reason::OutOfScope.refusal("only a person refuses a held request", "use the key of a person"));
        }
        self.in_time()?;
        self.in_scope()?;
        let id = &self.claims.jti;
        match self.journal.progress(id) {
            Progress::Held(_) => Ok(()),
            _ => Err(Reason::NotHeld.refusal(format!("{id} is not held"), "`hatrack op held` lists what is")),
        }
    }

    fn not_stopped(&self) -> Result<(), Refusal> {
        if self.state.stopped {
            return Err(refusal::stopped(&self.config.machine));
        }
        Ok(())
    }

    fn in_time(&self) -> Result<(), Refusal> {
        if self.signer.is_none() || self.state.clock_is_adrift || self.claims.is_valid_at(self.state.time) {
            return Ok(());
        }
        Err(Reason::OutOfTime.refusal(
            format!("the token is not valid at {:.0}, the time on {}", self.state.time, self.config.machine),
            "ask again, because a token lasts 10 minutes; if it is new, correct the clock of the asker or of the machine",
        ))
    }

    fn enabled(&self) -> Result<&Operation, Refusal> {
        let (scope, Config { machine, operations, .. }) = (&self.claims.scope, self.config);
        let name = scope.operation();
        match operations.get(name) {
            Some(operation) if any_matches(&operation.arguments, scope.argument()) => Ok(operation),
            Some(operation) => Err(Reason::NotEnabled.refusal(
                format!("{scope} is not enabled on {machine}; {name} takes: {}", list(&operation.arguments)),
                format!("choose one of these, or add it to hatrack.ops.operations.{name}.arguments"),
            )),
            None => Err(Reason::NotEnabled.refusal(
                format!("{name} is not enabled on {machine}; its operations are: {}", list(operations.keys())),
                format!("choose one of these, or set hatrack.ops.operations.{name}.enable"),
            )),
        }
    }

    fn in_scope(&self) -> Result<(), Refusal> {
        let (scope, name) = (&self.claims.scope, self.decision.signer());
        let Some(signer) = self.signer.filter(|signer| !signer.may_order(scope)) else { return Ok(()) };
        Err(Reason::OutOfScope.refusal(
            format!("{name} may not decide {scope}; its scopes are: {}", list(&signer.scopes)),
            format!("ask another signer, use `--as-root`, or add it to hatrack.ops.signers.{name}.scopes"),
        ))
    }

    fn same_state(&self) -> Result<(), Refusal> {
        if self.claims.expected_state_version == self.journal.state_version() {
            return Ok(());
        }
        let last = match self.journal.state_entry().map(|entry| &entry.line.event) {
            Some(Event::Started { order, .. }) => format!("{} was started for {}", order.scope, order.requester()),
            Some(Event::Resumed) => "operations were stopped and allowed again".to_owned(),
            _ => "it has booted".to_owned(),
        };
        Err(Reason::StateMoved.refusal(
            format!("{} is no longer in the state that the asker saw: {last}", self.config.machine),
            "read `hatrack op log`, look at the machine again, and ask again if that is still needed",
        ))
    }

    fn idle(&self) -> Result<(), Refusal> {
        let Some(run) = self.journal.open_run() else { return Ok(()) };
        let message = format!("{} still runs, and a machine runs one operation at a time", run.order.scope);
        Err(Reason::Busy.refusal(message, "wait until `hatrack op log` shows its outcome, then look again"))
    }

    fn trusted(&self, signer: &Signer) -> Result<(), Refusal> {
        if signer.keeper && self.journal.is_circuit_open() {
            return Err(Reason::PersonsOnly.refusal(
                "the last two operations did not succeed, so only persons may order",
                "find the cause with `hatrack op log`; keepers count again once an operation has succeeded",
            ));
        }
        Ok(())
    }

    fn within(&self, Limit { count, per }: Limit, skipped: bool) -> Result<(), Refusal> {
        let (name, window) = (self.claims.scope.operation(), per.get().as_secs());
        let aged = self.journal.runs().iter().rev().map(|run| (run, self.journal.age(run.since, self.state)));
        let mut counted = aged.take_while(|(_, age)| *age < window).filter(|(run, _)| {
            run.order.scope.operation() == name && (run.outcome == Some(Outcome::Skipped)) == skipped
        });
        let Some((_, age)) = counted.nth(count.get() - 1) else { return Ok(()) };
        let what = if skipped { "skipped runs" } else { "runs" };
        Err(Reason::Limit.refusal(
            format!("{name} has reached its limit of {what}: {count} in {per}"),
            format!(
                "ask again in {}; root is not limited: `hatrack op ask --as-root`",
                Period::from_secs(window - age)
            ),
        ))
    }
}
