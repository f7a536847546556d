//! Withdraws the grants that have [lapsed](hatrack_hats::lapses) and that the decider has not withdrawn.
//!
//! The decider writes record and status first, and one failure drops the rest of its plan. This task needs nothing but the deletion of a
//! role binding. It is idle while the decider is on time.

use std::collections::BTreeMap;
use std::time::Duration;

use hatrack_hats::lapses::{Lapse, lapses, next_lapse};
use hatrack_service::clock::since_boot;
use hatrack_service::log::FailureLog;
use jiff::Timestamp;
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::act::Actor;
use crate::api_error::ApiError;
use crate::context::Context;
use crate::leader::Leadership;
use crate::metrics::Decisions;
use crate::observe::Cache;

const PERIOD: Duration = Duration::from_millis(500);

/// Time for the decider to end or renew a term, and for a new leader to list the bindings again.
const GRACE: Duration = Duration::from_secs(2);

/// Time between two tries for one grant.
const RETRY: Duration = Duration::from_secs(5);

/// Limit of concurrent withdrawals, and of new ones in a period.
const MAX_REQUESTS: usize = 64;

pub struct Backstop {
    cache: Cache,
    actor: Actor,
    leadership: Leadership,
    decisions: Decisions,
    /// When to withdraw each grant, as time since boot.
    due: BTreeMap<Lapse, Duration>,
    /// A request that hangs delays no other.
    requests: JoinSet<(Lapse, Result<bool, ApiError>)>,
    failures: FailureLog,
}

impl Backstop {
    pub fn new(context: &Context) -> Self {
        Self {
            cache: context.cache.clone(),
            actor: Actor::new(context),
            leadership: context.leadership.clone(),
            decisions: context.metrics.decisions.clone(),
            due: BTreeMap::new(),
            requests: JoinSet::new(),
            failures: FailureLog::default(),
        }
    }

    /// Runs until it is aborted.
    pub async fn run(mut self) {
        let (mut changes, mut next) = (self.cache.subscribe(), Some(Timestamp::MIN));
        while let Ok(has_changed) = changes.has_changed() {
            let now = Timestamp::now();
            if has_changed || !self.due.is_empty() || next.is_some_and(|next| next <= now) {
                let (world, listed) = {
                    let state = changes.borrow_and_update();
                    (state.world.clone(), state.listed_kinds())
                };
                next = next_lapse(&world, now);
                self.start(lapses(&world, now, listed));
            }
            sleep(PERIOD).await;
            while let Some(Ok((lapse, result))) = self.requests.try_join_next() {
                self.finish(lapse, &result);
            }
        }
    }

    fn start(&mut self, lapses: Vec<Lapse>) {
        let (before, now) = (std::mem::take(&mut self.due), since_boot());
        for lapse in lapses {
            let mut due = before.get(&lapse).copied().unwrap_or(now + GRACE);
            if due <= now && self.requests.len() < MAX_REQUESTS && self.leadership.is_leader() {
                due = now + RETRY;
                let (actor, lapse) = (self.actor.clone(), lapse.clone());
                self.requests.spawn(async move {
                    let result = actor.delete_grant(&lapse.hat, &lapse.binding, &lapse.scope).await;
                    (lapse, result)
                });
            }
            self.due.insert(lapse, due);
        }
    }

    fn finish(&mut self, lapse: Lapse, result: &Result<bool, ApiError>) {
        match result {
            Ok(existed) => {
                self.failures.log_end("withdrawing lapsed grants again");
                if *existed {
                    let Lapse { binding, hat, scope, .. } = &lapse;
                    tracing::warn!(binding, hat, ?scope, "withdrew a grant before the end of its binding was written");
                    self.decisions.acted("lapse", "done");
                }
                // The term may have been renewed meanwhile.
                self.cache.update(|_| true);
                if !lapse.is_observed {
                    self.due.insert(lapse, Duration::MAX);
                }
            }
            Err(failure) => {
                self.decisions.acted("lapse", "failed");
                self.failures.log("failed to withdraw a lapsed grant", failure, failure.hint());
            }
        }
    }
}
