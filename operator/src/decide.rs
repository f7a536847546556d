//! Decides about hats and carries out the decisions.
//!
//! * Input: the world, the time, and whether the fence works.
//! * Output: writes to the API server; [`Progress`].
//!
//! The rules are asked when the cache has changed, when something is due, and when the wall clock was set. The resulting actions are carried out
//! in order, and side by side if they are independent ([`batches`]). If one fails, the rest of the plan is dropped and the rules are asked
//! again. After a conflict, the object is read first.
//!
//! **While a kind cannot be listed**, the rules are asked each second for what has ended, and for nothing else ([`decide_endings`]).
//!
//! **Rejected writes** do not stop the operator. If the API server rejects a write permanently, fails on it each time, or the object changes
//! each time before it can be written, the operator skips the object for a while (`requests.set-aside`) and continues with the rest:
//!
//! * A binding stays as it is. Its grants still end on time ([`Backstop`]).
//! * A node keeps its hats and gets no new ones.
//! * A grant, the status of a hat or policy, and the deletion of a record are tried again later. Only the removal of a binding with a
//!   verdict waits for that.

mod act;
mod backstop;
mod counts;
mod streaks;

use std::collections::BTreeMap;
use std::num::NonZeroUsize;
use std::time::Duration;

use futures::{StreamExt, stream};
use hatrack_hats::batches::{Lane, batches};
use hatrack_hats::throttles::Rules;
use hatrack_hats::{Action, Listed, Moment, Plan, World, decide_at_most, decide_endings};
use hatrack_service::backoff::ExponentialBackoff;
use hatrack_service::clock::since_boot;
use hatrack_service::log::{FailureLog, chain};
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};

use self::act::{ActionError, Actor, Done};
pub use self::backstop::Backstop;
use self::counts::Counts;
use self::streaks::{MAX_CONFLICTS, Streaks};
use crate::api_error::{ApiError, Reason};
use crate::canary::FenceStatus;
use crate::clock::{Alarm, now};
use crate::config::Config;
use crate::context::{Context, Progress};
use crate::leader::Leadership;
use crate::metrics::Decisions;
use crate::observe::{Cache, ClusterState};

/// Time between two decisions while a kind cannot be listed.
const UNSYNCED_PERIOD: Duration = Duration::from_secs(1);

/// Decides and acts while this operator leads.
pub struct Decider {
    cache: Cache,
    changes: watch::Receiver<ClusterState>,
    leadership: Leadership,
    fence: watch::Receiver<FenceStatus>,
    progress: watch::Sender<Progress>,
    decisions: Decisions,
    actor: Actor,
    alarm: Alarm,
    backoff: ExponentialBackoff,
    /// Objects that are skipped, each until a time since boot.
    skipped: BTreeMap<Subject, Duration>,
    /// Conflicts and server errors of each object since the last plan that was carried out.
    conflicts: Streaks<Subject>,
    skip_time: Duration,
    counts: Counts,
    failures: FailureLog,
}

/// The object of an action, if it can be skipped without affecting others.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Subject {
    Binding(String),
    Node(String),
    Grant(String, hatrack_hats::authority::Scope),
    Hat(String),
    Policy,
    Record(String),
}

/// Limit of concurrent requests. The API server stores simultaneous writes together. Its default priority level has 49 seats, which the
/// operator shares with people.
const MAX_REQUESTS: usize = 32;

/// Limit of requests that one plan answers. Their nodes and roles, and each hat that ends meanwhile, wait for all of them.
const MAX_ANSWERS: NonZeroUsize = NonZeroUsize::new(1000).unwrap();

/// The result of a lane.
#[derive(Default)]
struct LaneResult {
    /// Number of actions that were carried out.
    done: usize,
    /// The objects of those actions.
    written: Vec<Subject>,
    /// Actions that were not carried out.
    left_out: Lane,
    stop: Option<LaneStop>,
}

/// Why a lane was stopped.
enum LaneStop {
    NotLeading,
    /// The object has changed.
    Conflict(Option<Subject>),
    /// The API server would reject the write again.
    Rejected(Subject, ApiError),
    Failed(Option<Subject>, ApiError),
}

/// The result of a plan.
enum PassOutcome {
    /// All possible actions were carried out: their number, and when something is due.
    Done(usize, Option<Moment>),
    /// The world has changed: decide again.
    Conflict,
    NotLeading,
}

impl Decider {
    /// Fails if the timer cannot be created.
    pub fn new(context: &Context) -> std::io::Result<Self> {
        let config: &Config = &context.config;
        Ok(Self {
            cache: context.cache.clone(),
            changes: context.cache.subscribe(),
            leadership: context.leadership.clone(),
            fence: context.fence.clone(),
            progress: context.progress.clone(),
            decisions: context.metrics.decisions.clone(),
            actor: Actor::new(context),
            alarm: Alarm::new()?,
            backoff: config.backoff.start(),
            skipped: BTreeMap::new(),
            conflicts: Streaks::new(),
            skip_time: config.requests.set_aside.get(),
            counts: Counts::default(),
            failures: FailureLog::default(),
        })
    }

    /// Runs until it is aborted.
    pub async fn run(mut self) {
        let mut conflicts = 0;
        self.cache.update_own(|state| {
            state.world.retry_all();
            state.world.restart_heartbeats(since_boot());
        });
        loop {
            if let Ok(Err(_)) = timeout(UNSYNCED_PERIOD, self.changes.wait_for(ClusterState::is_synced)).await {
                return;
            }
            self.retry_skipped();
            self.fence.mark_unchanged();
            let (decided, world, partial) = {
                let state = self.changes.borrow_and_update();
                (state.revision, state.world.clone(), (!state.is_synced()).then(|| state.listed_kinds()))
            };
            match self.decide_and_act(world, partial).await {
                Ok(PassOutcome::Done(acted, wake_at)) => {
                    conflicts = 0;
                    self.succeeded();
                    if acted == 0 && partial.is_none() {
                        self.wait(decided, wake_at).await;
                    }
                }
                Ok(PassOutcome::Conflict) if conflicts < MAX_CONFLICTS => conflicts += 1,
                // The task is aborted in a moment, unless the Lease is renewed after all.
                Ok(PassOutcome::Conflict | PassOutcome::NotLeading) => sleep(self.backoff.next_delay()).await,
                Err(failure) => {
                    self.failures.log("failed to carry out a decision", &*failure, None);
                    self.progress.send_replace(Progress { failure: Some(chain(&*failure)) });
                    sleep(self.backoff.next_delay()).await;
                }
            }
        }
    }

    fn succeeded(&mut self) {
        self.backoff.reset();
        self.conflicts = Streaks::new();
        self.failures.log_end("carrying out decisions again");
        self.progress.send_if_modified(|progress| progress.failure.take().is_some());
    }

    /// Ends the skipping of objects whose time is over.
    fn retry_skipped(&mut self) {
        let now = since_boot();
        for (subject, _) in self.skipped.extract_if(.., |_, until| *until <= now) {
            match subject {
                Subject::Binding(uid) => self.cache.update_own(|state| state.world.retry(&uid)),
                Subject::Node(name) => self.cache.update_own(|state| state.world.retry_node(&name)),
                // Actions that were left out remain open.
                Subject::Grant(..) | Subject::Hat(_) | Subject::Policy | Subject::Record(_) => {}
            }
        }
    }

    /// `partial` says what is known, if that is not everything.
    async fn decide_and_act(
        &mut self,
        world: World,
        partial: Option<Listed>,
    ) -> Result<PassOutcome, Box<dyn std::error::Error + Send + Sync>> {
        let now = now();
        let actor = self.actor.for_world(world.clone());
        let began = since_boot();
        let decide = move |world: &World| match partial {
            Some(listed) => decide_endings(world, now, listed),
            None => decide_at_most(world, now, Rules::default(), MAX_ANSWERS),
        };
        let (plan, world) = spawn_blocking(move || (decide(&world), world)).await?;
        let Plan { mut actions, wake_at, questions, outlook } = plan;
        self.decisions.decided(since_boot().saturating_sub(began), questions);
        let (mut acted, mut left_out) = (0, self.counts.defer(&mut actions, &world, since_boot()));
        drop(world);
        for batch in batches(actions) {
            let lanes = stream::iter(batch).map(|lane| self.run_lane(&actor, lane)).buffer_unordered(MAX_REQUESTS);
            let mut stops = vec![];
            for result in lanes.collect::<Vec<LaneResult>>().await {
                acted += result.done;
                for subject in &result.written {
                    self.conflicts.succeed(subject);
                }
                left_out.extend(result.left_out);
                stops.extend(result.stop);
            }
            if let Some(outcome) = self.handle_stops(stops)? {
                return Ok(outcome);
            }
        }
        self.cache.update_own(|state| {
            state.world.conclude(outlook);
            for action in &left_out {
                state.world.leave_open(action);
            }
        });
        Ok(PassOutcome::Done(acted, wake_at))
    }

    /// Carries out the actions of a lane in order.
    async fn run_lane(&self, actor: &Actor, lane: Lane) -> LaneResult {
        let mut result = LaneResult::default();
        let mut actions = lane.into_iter();
        while let Some(action) = actions.next() {
            let subject = subject(&action);
            if subject.as_ref().is_some_and(|subject| self.skipped.contains_key(subject)) {
                result.left_out.push(action);
                continue;
            }
            if !self.leadership.is_leader() {
                return LaneResult { stop: Some(LaneStop::NotLeading), ..result };
            }
            let done = actor.act(&action).await;
            self.decisions.acted(act::name(&action), outcome(&done));
            let stop = match (done, subject) {
                (Ok(Done::Done), subject) => {
                    result.done += 1;
                    result.written.extend(subject);
                    continue;
                }
                (Ok(Done::Withheld), _) => {
                    result.left_out.push(action);
                    continue;
                }
                (Err(ActionError::Conflict), subject) => LaneStop::Conflict(subject),
                (Err(ActionError::Rejected(failure)), Some(subject)) => LaneStop::Rejected(subject, failure),
                (Err(ActionError::Rejected(failure) | ActionError::Failed(failure)), subject) => {
                    LaneStop::Failed(subject, failure)
                }
            };
            result.left_out.push(action);
            result.left_out.extend(actions);
            return LaneResult { stop: Some(stop), ..result };
        }
        result
    }

    /// Returns what the stopped lanes mean for the plan; `None` if it continues.
    fn handle_stops(&mut self, stops: Vec<LaneStop>) -> Result<Option<PassOutcome>, ApiError> {
        let mut outcome = None;
        let mut failed = None;
        for stop in stops {
            match stop {
                LaneStop::NotLeading => return Ok(Some(PassOutcome::NotLeading)),
                LaneStop::Conflict(subject) => {
                    outcome = Some(PassOutcome::Conflict);
                    if let Some(subject) = subject {
                        self.count_failure(subject, "the object changed before each write");
                    }
                }
                LaneStop::Failed(subject, failure) => {
                    let why = "the API server failed on each write of the object";
                    let subject = subject.filter(|_| failure.reason() == Reason::Server);
                    if subject.is_some_and(|subject| self.count_failure(subject, why)) {
                        outcome = Some(PassOutcome::Conflict);
                    } else {
                        failed = Some(failure);
                    }
                }
                LaneStop::Rejected(subject, failure) => {
                    tracing::warn!(
                        error = chain(&failure),
                        ?subject,
                        hint = failure.hint(),
                        "the API server rejects a write: skipping the object for a while"
                    );
                    if self.skip(subject) {
                        outcome = Some(PassOutcome::Conflict);
                    }
                }
            }
        }
        failed.map_or(Ok(outcome), Err)
    }

    /// Skips an object that others change faster than the operator can write it, or on which the API server keeps failing.
    /// Returns whether it is skipped now.
    fn count_failure(&mut self, subject: Subject, why: &str) -> bool {
        let is_too_often = self.conflicts.fail(subject.clone());
        if is_too_often {
            tracing::warn!(?subject, "{why}: skipping it for a while");
            self.skip(subject);
        }
        is_too_often
    }

    /// Skips an object for a while. Returns whether the rules have to decide again without it.
    fn skip(&mut self, subject: Subject) -> bool {
        let affects_rules = match &subject {
            Subject::Binding(uid) => {
                self.cache.update_own(|state| state.world.set_aside(uid));
                true
            }
            Subject::Node(name) => {
                self.cache.update_own(|state| state.world.set_aside_node(name));
                true
            }
            Subject::Grant(..) | Subject::Hat(_) | Subject::Policy | Subject::Record(_) => false,
        };
        self.skipped.insert(subject, since_boot().saturating_add(self.skip_time));
        affects_rules
    }

    /// Waits until there is something to decide.
    async fn wait(&mut self, decided: u64, wake_at: Option<Moment>) {
        let due = self.skipped.values().copied().chain(self.counts.due()).min();
        let retry = async {
            match due {
                Some(due) => sleep(due.saturating_sub(since_boot())).await,
                None => std::future::pending().await,
            }
        };
        let changed = async { drop(self.changes.wait_for(|state| state.revision != decided).await) };
        tokio::select! {
            () = changed => {}
            _ = self.fence.changed() => {}
            rang = self.alarm.ring(wake_at.map(|moment| moment.wall)) => {
                if let Err(error) = rang {
                    tracing::warn!(%error, "the timer for the wall clock failed");
                    sleep(self.backoff.next_delay()).await;
                }
            }
            () = retry => {}
        }
    }
}

/// The object of an action; `None` if it is unknown, so that it cannot be skipped.
fn subject(action: &Action) -> Option<Subject> {
    match action {
        Action::Finalize { binding }
        | Action::SetStatus { binding, .. }
        | Action::Unfinalize { binding }
        | Action::Delete { binding }
        // Skipping the binding keeps its finalizer, so that the authority is removed later.
        | Action::Withdraw { binding, .. } => Some(Subject::Binding(binding.clone())),
        Action::Record(swap) => swap.spec.binding_ref.as_ref().map(|binding| Subject::Binding(binding.uid.clone())),
        Action::Grant(grant) => Some(Subject::Grant(grant.binding.clone(), grant.scope.clone())),
        Action::SetHatStatus { hat, .. } => Some(Subject::Hat(hat.clone())),
        Action::SetPolicyStatus { .. } => Some(Subject::Policy),
        Action::Collect { swap } => Some(Subject::Record(swap.clone())),
        // The node may still wear a hat that cannot be removed from its list, so its devices are not given to others.
        Action::Fence { node, .. } | Action::Assign { node, .. } => Some(Subject::Node(node.clone())),
    }
}

fn outcome(done: &Result<Done, ActionError>) -> &'static str {
    match done {
        Ok(Done::Done) => "done",
        Ok(Done::Withheld) => "withheld",
        Err(ActionError::Conflict) => "overtaken",
        Err(ActionError::Rejected(_)) => "refused",
        Err(ActionError::Failed(_)) => "failed",
    }
}
