//! The work queue of a [`World`](super::World): what the next decision has to look at, because it changed or because it is due.
//!
//! Each change adds everything that it could affect. A decision works on a copy of the world, takes items off the queue of that copy, and sets timers
//! for what time alone will make due. [`World::conclude`](super::World::conclude) applies the result to the original when the whole plan was carried
//! out. Until then everything stays queued, so that an interrupted plan loses nothing.
//!
//! Items that are not queued need no action. The simulation checks this by comparing each decision with one for which everything is queued.

use std::ops::Bound;
use std::sync::Arc;
use std::time::Duration;

use imbl::{OrdMap, OrdSet};
use jiff::Timestamp;

use super::id::{Id, Name};
use crate::moment::Moment;

/// Position of a binding in the queue: by creation time, then by UID.
pub(crate) type QueueKey = (Timestamp, Id);

/// Grows with each addition to the queue.
type Revision = u64;

/// The steps of a decision for each binding that has not ended, in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Step {
    /// Complete the status from records that are ahead of it.
    Complete,
    /// End it if it was deleted.
    End,
    /// Make transitions that need no admission.
    Transition,
    /// Admit it, or say what holds it.
    Admit,
}

/// Tasks for a node, a hat or a wearer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum NameTask {
    /// Fence a node if it has been silent for too long.
    Fence,
    /// Update `status.hats` of a node.
    Assign,
    HatStatus,
    /// Consider all requests of a wearer.
    RequestsOfWearer,
    /// Consider all requests for a hat.
    RequestsOfHat,
}

/// Tasks for the UID of a binding, which may have ended or be gone.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum UidTask {
    /// Withdraw grants that it should not have.
    Withdraw,
    /// Give grants that it lacks.
    Grant,
    /// Remove it if it has ended.
    Remove,
}

/// Anything that can become due.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum WorkItem {
    Step(QueueKey, Step),
    Uid(Id, UidTask),
    Name(Name, NameTask),
    /// Every decision updates it, so it is never queued, and only has a deadline.
    PolicyStatus,
}

/// When an item is due, on either clock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Deadline {
    wall: Option<Timestamp>,
    steady: Option<Duration>,
}

#[derive(Clone, Debug, Default, PartialEq)]
struct Timers {
    deadlines: OrdMap<WorkItem, Deadline>,
    by_wall: OrdSet<(Timestamp, WorkItem)>,
    by_steady: OrdSet<(Duration, WorkItem)>,
}

/// When each step of a binding was last added.
#[derive(Clone, Copy, Debug, Default)]
struct StepRevisions([Revision; 4]);

/// One step, for one binding after the other.
#[derive(Clone, Debug)]
struct Sweep {
    step: Step,
    /// Bindings that were added after this revision are processed.
    since: Revision,
    /// The current binding.
    at: Option<QueueKey>,
    /// Bindings that were added during the sweep and are still ahead.
    added: OrdSet<QueueKey>,
    /// The binding that was current when a node last changed.
    node_changed_at: Option<QueueKey>,
}

/// Which unschedulable requests to try again. Any change of a node affects all of them, and there may be many, so they are queued as a range.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
enum Retry {
    #[default]
    None,
    /// Those up to this position.
    UpTo(QueueKey),
    All,
}

/// Queued items, and timers for later ones.
#[derive(Clone, Debug, Default)]
pub(crate) struct WorkQueue {
    /// Shared by all copies of a world, and by no other world.
    origin: Arc<()>,
    everything: Option<Revision>,
    bindings: OrdMap<QueueKey, StepRevisions>,
    /// When each step was last begun. Earlier additions are done.
    begun: [Revision; 4],
    sweep: Option<Sweep>,
    /// The current item outside of a sweep.
    current: Option<WorkItem>,
    uids: [OrdMap<Id, Revision>; 3],
    names: [OrdMap<Name, Revision>; 5],
    unschedulable: Retry,
    unschedulable_since: Revision,
    timers: Timers,
    /// Time of the last decision whose plan was carried out.
    concluded: Option<Moment>,
    revision: Revision,
}

/// The work that a decision has done, and its timers, for [`World::conclude`](super::World::conclude).
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Outlook {
    origin: Arc<()>,
    /// Items up to this revision are done.
    revision: Revision,
    timers: Timers,
    at: Option<Moment>,
}

impl WorkQueue {
    pub fn add_everything(&mut self) {
        self.revision += 1;
        self.everything = Some(self.revision);
    }

    /// Adds steps of a binding. If a sweep of such a step has not yet passed the binding, it is processed in that sweep.
    pub fn add_steps(&mut self, key: QueueKey, steps: &[Step]) {
        self.revision += 1;
        if let Some(sweep) =
            self.sweep.as_mut().filter(|sweep| steps.contains(&sweep.step) && sweep.at.as_ref() < Some(&key))
        {
            let is_expected = self.bindings.get(&key).is_some_and(|known| known.0[sweep.step as usize] > sweep.since);
            if !is_expected {
                sweep.added.insert(key.clone());
            }
        }
        let added = |mut revisions: StepRevisions| {
            for step in steps {
                revisions.0[*step as usize] = self.revision;
            }
            revisions
        };
        match self.bindings.get_mut(&key) {
            Some(known) => *known = added(*known),
            None => _ = self.bindings.insert(key, added(StepRevisions::default())),
        }
    }

    /// Adds a task for a node or a hat.
    pub fn add_name(&mut self, task: NameTask, name: &str) {
        self.revision += 1;
        let queued = &mut self.names[task as usize];
        match queued.get_mut(name) {
            Some(known) => *known = self.revision,
            None => _ = queued.insert(name.into(), self.revision),
        }
    }

    pub fn has_name(&self, task: NameTask, name: &str) -> bool {
        self.names[task as usize].contains_key(name)
    }

    /// Whether a sweep of [`Step::Admit`] is running.
    pub fn is_admitting(&self) -> bool {
        self.sweep.as_ref().is_some_and(|sweep| sweep.step == Step::Admit)
    }

    /// The bindings that the next sweep of [`Step::Admit`] would visit. Some may come twice. `unschedulable` are all unschedulable requests.
    pub fn to_admit<'a>(&'a self, unschedulable: &'a OrdSet<QueueKey>) -> impl Iterator<Item = &'a QueueKey> {
        let step = Step::Admit as usize;
        let queued = self.bindings.iter().filter(move |(_, revisions)| revisions.0[step] > self.begun[step]);
        let retried = unschedulable.iter().take_while(|key| self.unschedulable.has(key));

        queued.map(|(key, _)| key).chain(retried)
    }

    /// Adds a task for a UID.
    pub fn add_uid(&mut self, task: UidTask, id: &Id) {
        self.revision += 1;
        self.uids[task as usize].insert(id.clone(), self.revision);
    }

    /// Adds all unschedulable requests, because a node has changed.
    pub fn add_unschedulable(&mut self) {
        self.revision += 1;
        self.unschedulable = Retry::All;
        self.unschedulable_since = self.revision;
        if let Some(sweep) = &mut self.sweep {
            sweep.node_changed_at.clone_from(&sweep.at);
        }
    }

    /// Whether everything is queued. That is also so after a clock was set back: what was due then may not be due any more.
    pub fn take_everything(&mut self, now: Moment) -> bool {
        let was_set_back = self.concluded.is_none_or(|last| now.wall < last.wall || now.steady < last.steady);
        self.everything.take().is_some() || was_set_back
    }

    /// Time of the last decision whose plan was carried out.
    pub fn concluded(&self) -> Option<Moment> {
        self.concluded
    }

    /// Adds the items whose timers have expired. For a binding that means all steps, since time can affect any of them.
    pub fn add_due(&mut self, now: Moment) {
        while let Some(item) = self.timers.first_expired(now) {
            self.timers.clear(&item);
            match item {
                WorkItem::Step(key, _) => self.add_steps(key, &Step::ALL),
                WorkItem::Uid(id, task) => self.add_uid(task, &id),
                WorkItem::Name(name, task) => self.add_name(task, &name),
                WorkItem::PolicyStatus => {}
            }
        }
    }

    /// Begins the sweep of a step, and returns its bindings in order. Bindings that are added from now on come from [`WorkQueue::next_added`] if they
    /// are still ahead, else with the next sweep of this step.
    pub fn begin_sweep(&mut self, step: Step) -> Vec<QueueKey> {
        let since = std::mem::replace(&mut self.begun[step as usize], self.revision);
        let queued = self.bindings.iter().filter(|(_, revisions)| revisions.0[step as usize] > since);
        let keys = queued.map(|(key, _)| key.clone()).collect();
        self.sweep = Some(Sweep { step, since, at: None, added: OrdSet::new(), node_changed_at: None });
        keys
    }

    /// The next binding that was added during the sweep, or that is to be retried. `unschedulable` are all unschedulable requests.
    pub fn next_added<'a>(&'a self, unschedulable: &'a OrdSet<QueueKey>) -> Option<&'a QueueKey> {
        let sweep = self.sweep.as_ref()?;
        let ahead = (sweep.at.as_ref().map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded);
        let added = if sweep.added.is_empty() { None } else { sweep.added.range::<_, QueueKey>(ahead).next() };
        if sweep.step != Step::Admit || self.unschedulable == Retry::None {
            return added;
        }
        let retried = unschedulable.range::<_, QueueKey>(ahead).next().filter(|key| self.unschedulable.has(key));
        added.into_iter().chain(retried).min()
    }

    /// Moves the sweep to a binding, and clears the timer of its step.
    pub fn go_to(&mut self, key: &QueueKey) {
        if let Some(sweep) = &mut self.sweep {
            self.timers.clear(&WorkItem::Step(key.clone(), sweep.step));
            sweep.at = Some(key.clone());
        }
    }

    /// Ends the sweep. Unschedulable requests that were tried before a node changed stay queued.
    pub fn end_sweep(&mut self) {
        if let Some(sweep) = self.sweep.take().filter(|sweep| sweep.step == Step::Admit) {
            self.unschedulable = sweep.node_changed_at.map_or(Retry::None, Retry::UpTo);
        }
    }

    /// Takes the nodes or hats with a task, in order.
    pub fn take_names(&mut self, task: NameTask) -> impl Iterator<Item = Name> + use<> {
        std::mem::take(&mut self.names[task as usize]).into_iter().map(|(name, _)| name)
    }

    /// Takes the UIDs with a task, in order.
    pub fn take_uids(&mut self, task: UidTask) -> impl Iterator<Item = Id> + use<> {
        std::mem::take(&mut self.uids[task as usize]).into_iter().map(|(id, _)| id)
    }

    /// Makes an item the current one, and clears its timer.
    pub fn start(&mut self, item: WorkItem) {
        self.timers.clear(&item);
        self.current = Some(item);
    }

    /// Queues the current item again at a time of the wall clock.
    pub fn requeue_at_wall(&mut self, wall: Timestamp) {
        self.requeue(Deadline { wall: Some(wall), steady: None });
    }

    /// Queues the current item again at a time of the steady clock.
    pub fn requeue_at_steady(&mut self, steady: Duration) {
        self.requeue(Deadline { wall: None, steady: Some(steady) });
    }

    fn requeue(&mut self, deadline: Deadline) {
        let step = self.sweep.as_ref().and_then(|sweep| Some(WorkItem::Step(sweep.at.clone()?, sweep.step)));
        if let Some(item) = step.or_else(|| self.current.clone()) {
            self.timers.set(item, deadline);
        }
    }

    /// How long until the first timer expires.
    pub fn next_due(&self, now: Moment) -> Option<Duration> {
        let wall = self.timers.by_wall.get_min().map(|(wall, _)| now.until(*wall));
        let steady = self.timers.by_steady.get_min().map(|(steady, _)| steady.saturating_sub(now.steady));
        wall.into_iter().chain(steady).min()
    }

    /// The outcome of a decision on a copy of this queue. `after` is that copy when the decision was made.
    pub fn outlook(&self, after: Self, at: Moment) -> Outlook {
        Outlook { origin: Arc::clone(&self.origin), revision: self.revision, timers: after.timers, at: Some(at) }
    }

    /// Removes what a decision has done, except what was added again since. An outlook of another world is ignored.
    pub fn conclude(&mut self, outlook: Outlook) {
        if !Arc::ptr_eq(&self.origin, &outlook.origin) {
            return;
        }
        let is_new = |revision: Revision| revision > outlook.revision;
        self.everything = self.everything.filter(|revision| is_new(*revision));
        let bindings = self.bindings.iter().filter(|(_, revisions)| revisions.0.iter().any(|at| is_new(*at)));
        self.bindings = bindings.map(|(key, revisions)| (key.clone(), *revisions)).collect();
        for queued in &mut self.names {
            *queued = queued.iter().filter(|(_, at)| is_new(**at)).map(|(name, at)| (name.clone(), *at)).collect();
        }
        for queued in &mut self.uids {
            *queued = queued.iter().filter(|(_, at)| is_new(**at)).map(|(id, at)| (id.clone(), *at)).collect();
        }
        if !is_new(self.unschedulable_since) {
            self.unschedulable = Retry::None;
        }
        self.timers = outlook.timers;
        self.concluded = outlook.at;
    }
}

impl Retry {
    fn has(&self, key: &QueueKey) -> bool {
        match self {
            Self::None => false,
            Self::UpTo(last) => key <= last,
            Self::All => true,
        }
    }
}

impl Step {
    pub const ALL: [Self; 4] = [Self::Complete, Self::End, Self::Transition, Self::Admit];
}

impl Timers {
    /// Sets a timer. If the item has one already, the earlier time counts.
    fn set(&mut self, item: WorkItem, deadline: Deadline) {
        let known = self.clear(&item);
        let wall = known.wall.into_iter().chain(deadline.wall).min();
        let steady = known.steady.into_iter().chain(deadline.steady).min();
        wall.map(|wall| self.by_wall.insert((wall, item.clone())));
        steady.map(|steady| self.by_steady.insert((steady, item.clone())));
        self.deadlines.insert(item, Deadline { wall, steady });
    }

    fn clear(&mut self, item: &WorkItem) -> Deadline {
        // Most items have no timer, and `get` is cheaper than `remove`.
        let Some(known) = self.deadlines.get(item).copied() else { return Deadline::default() };
        self.deadlines.remove(item);
        known.wall.map(|wall| self.by_wall.remove(&(wall, item.clone())));
        known.steady.map(|steady| self.by_steady.remove(&(steady, item.clone())));
        known
    }

    fn first_expired(&self, now: Moment) -> Option<WorkItem> {
        let wall = self.by_wall.get_min().filter(|(wall, _)| *wall <= now.wall).map(|(_, item)| item);
        let steady = self.by_steady.get_min().filter(|(steady, _)| *steady <= now.steady).map(|(_, item)| item);
        wall.or(steady).cloned()
    }
}
