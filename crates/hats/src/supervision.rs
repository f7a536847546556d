//! Supervision: the graph of supervising hats, and the verdicts of supervisors on a wearer.
//!
//! `supervises` is not transitive, and may name hats that do not exist yet. A hat in a cycle cannot be put on.
//!
//! A verdict takes effect at its `at`, which may be in the future. `Revoke` is final. Otherwise the latest verdict counts; of equal times, the last
//! in the list. A wearer's verdicts on itself are ignored. Admission policies check that `by` is the writer and may `supervise`.
//!
//! Whether a wearer is on [probation](crate::probation) also depends on its other bindings.

use std::collections::BTreeSet;

use hatrack_api::HatBinding;
use hatrack_api::hat_binding::{Verdict, VerdictAction};
use jiff::Timestamp;

use crate::request::Request;
use crate::types::{Held, Rule};
use crate::world::World;

/// A defect of a hat in the supervision graph.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Flaw {
    /// The hat is in a cycle: its path back to itself.
    Cycle(Vec<String>),
    /// The hat supervises hats that do not exist, such as `ann or bob`. It can still be worn.
    Unknown(String),
}

impl std::fmt::Display for Flaw {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Cycle(hats) => write!(f, "hats supervise each other in a cycle: {}", hats.join(" -> ")),
            Self::Unknown(hats) => write!(f, "there is no hat {hats}, which it supervises"),
        }
    }
}

/// The defect of a hat in the supervision graph, if any. A cycle takes precedence.
pub fn flaw(world: &World, hat: &str) -> Option<Flaw> {
    let supervised = &world.hat(hat)?.spec.supervises;
    let unknown = || {
        let unknown: Vec<&str> =
            supervised.iter().filter(|name| world.hat(name).is_none()).map(String::as_str).collect();
        (!unknown.is_empty()).then(|| Flaw::Unknown(unknown.join(" or ")))
    };
    cycle(world, hat).or_else(unknown)
}

fn cycle(world: &World, hat: &str) -> Option<Flaw> {
    let mut visited = BTreeSet::new();
    let mut paths: Vec<Vec<String>> = vec![vec![hat.to_owned()]];
    while let Some(path) = paths.pop() {
        let last = path.last().and_then(|name| world.hat(name));
        for next in last.into_iter().flat_map(|hat| &hat.spec.supervises) {
            let longer = || path.iter().chain([next]).cloned().collect();
            if next == hat {
                return Some(Flaw::Cycle(longer()));
            }
            if visited.insert(next.clone()) {
                paths.push(longer());
            }
        }
    }
    None
}

pub(crate) fn no_cycle(request: &Request<'_>) -> Result<(), Held> {
    match cycle(request.world, &request.binding.spec.hat) {
        Some(flaw) => Err(Held::new(Rule::SupervisorCycle, flaw.to_string())),
        None => Ok(()),
    }
}

/// The verdict in effect on a binding.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct CurrentVerdict<'a> {
    /// `None` if there is no verdict yet.
    pub verdict: Option<&'a Verdict>,
    /// When the next verdict takes effect.
    pub next: Option<Timestamp>,
}

impl<'a> CurrentVerdict<'a> {
    /// The verdict in effect, if it has this action.
    pub fn with(&self, action: VerdictAction) -> Option<&'a Verdict> {
        self.verdict.filter(|verdict| verdict.action == action)
    }

    /// Old name of [`with`](Self::with).
    #[deprecated(note = "use `with`")]
    pub fn says(&self, action: VerdictAction) -> Option<&'a Verdict> {
        self.with(action)
    }
}

/// Old name of [`CurrentVerdict`].
#[deprecated(note = "use `CurrentVerdict`")]
pub type Standing<'a> = CurrentVerdict<'a>;

/// The verdict in effect at a time, of those that were given on this binding.
pub fn current_verdict(binding: &HatBinding, now: Timestamp) -> CurrentVerdict<'_> {
    let others = binding.spec.verdicts.iter().filter(|verdict| verdict.by != binding.spec.wearer.spiffe_id);
    let (past, future): (Vec<&Verdict>, Vec<&Verdict>) = others.partition(|verdict| verdict.at.0 <= now);
    let revoked =
        past.iter().filter(|verdict| verdict.action == VerdictAction::Revoke).min_by_key(|verdict| verdict.at.0);
    // `max_by_key` returns the last of equals.
    let verdict = revoked.or_else(|| past.iter().max_by_key(|verdict| verdict.at.0)).copied();
    CurrentVerdict { verdict, next: future.iter().map(|verdict| verdict.at.0).min() }
}

/// Old name of [`current_verdict`].
#[deprecated(note = "use `current_verdict`")]
pub fn standing(binding: &HatBinding, now: Timestamp) -> CurrentVerdict<'_> {
    current_verdict(binding, now)
}
