//! The state of the cluster, and the effect of each action on it.
//!
//! [`World::observe_hat`] and its siblings take the objects of watches, and [`World::apply`] the actions of a plan. Copies share their data, so a
//! decision tries its actions on a copy.
//!
//! Events can be repeated and late: objects with an older `resourceVersion` are ignored, and a deleted binding does not come back. Do not decide
//! before every kind has been listed once, because a hat that is not listed yet looks like a deleted one. Until then,
//! [`decide_endings`](crate::decide_endings) and [`lapses`](crate::lapses) take authority back.
//!
//! Each observation and each action (`observe`, `effects`) updates the indexes (`indexes`) and queues the work that it causes (`invalidation`,
//! `work_queue`). A decision looks at nothing else.

mod attribution;
mod ceilings;
mod effects;
mod hat_wearers;
pub(crate) mod id;
mod indexes;
mod invalidation;
mod live_bindings;
pub(crate) mod node;
mod node_index;
mod observe;
mod records;
pub(crate) mod room;
mod small_multimap;
mod stop_reports;
mod unreadable;
mod work_queue;

use std::sync::Arc;
use std::time::Duration;

use hatrack_api::hat::VolumeStatus;
use hatrack_api::hat_binding::{HatBinding, HatBindingStatus, Reservation};
use hatrack_api::hat_policy::{Sharing, WearerVerdict};
use hatrack_api::{Hat, HatPolicy, HatSwap, rank};
use imbl::{OrdMap, OrdSet, Vector};
use jiff::Timestamp;

pub use self::attribution::Stay;
use self::ceilings::Ceilings;
pub(crate) use self::hat_wearers::{HatWearers, Holding};
pub(crate) use self::id::{Id, Name};
use self::live_bindings::LiveBindings;
pub use self::node::{GPU_ALLOCATOR_LABEL, LeaseView, NodeView};
use self::node_index::NodeIndex;
pub(crate) use self::records::RecordName;
use self::records::Records;
pub use self::records::{Evicted, Tally};
pub use self::room::STUCK_AFTER;
use self::small_multimap::SmallMultimap;
pub use self::unreadable::ObjectKey;
pub use self::work_queue::Outlook;
pub(crate) use self::work_queue::{NameTask, QueueKey, Step, UidTask, WorkItem, WorkQueue};
use crate::objects::{status_of, uid_of};
use crate::periods::Periods;
use crate::placement::fit::HatRequirements;
use crate::requirements::Evaluator;
use crate::types::{Grant, Rules, Scope};

/// Old name of [`LeaseView`].
#[deprecated(note = "use `LeaseView`")]
pub type Sight = LeaseView;

/// The state of the cluster.
#[derive(Clone, Debug, Default)]
pub struct World {
    pub(crate) hats: OrdMap<Name, Arc<Hat>>,
    /// The hats by creation time.
    pub(crate) hats_by_age: OrdSet<(Timestamp, Name)>,
    pub(crate) bindings: OrdMap<Id, Arc<HatBinding>>,
    pub(crate) nodes: OrdMap<Name, Arc<NodeView>>,
    pub(crate) policy: Option<Arc<HatPolicy>>,
    /// The verdicts in the last status that a policy had. They pass to a policy that replaces it.
    pub(crate) copied_verdicts: Arc<[WearerVerdict]>,
    /// Whether any policy has had a status. Until then, those verdicts are taken from the hats.
    has_seen_policy_status: bool,
    pub(crate) ceilings: Ceilings,
    pub(crate) records: Records,
    pub(crate) grants: OrdMap<(Id, Scope), Arc<Grant>>,
    pub(crate) evaluator: Evaluator,
    pub(crate) work: WorkQueue,
    /// Requirements by hat, for hats that have any.
    requirements: OrdMap<Name, Arc<HatRequirements>>,
    /// Bindings that have not ended, in the order in which they are considered.
    live: OrdSet<QueueKey>,
    /// Those of them that are Pending.
    pub(crate) waiting: OrdSet<QueueKey>,
    /// Those of them that no node could take when they were last considered.
    pub(crate) unschedulable: OrdSet<QueueKey>,
    /// Those of them that have a reservation.
    reserved: OrdSet<Id>,
    /// Bindings that have not ended, by hat.
    pub(crate) live_of_hat: OrdMap<Name, OrdSet<Id>>,
    /// Bindings that have not ended, by wearer.
    pub(crate) live_of_wearer: LiveBindings,
    /// Bindings with verdicts, by wearer.
    judged: SmallMultimap<Id>,
    /// The ranks of multi-node jobs that have not ended, by job.
    ranks: SmallMultimap<Id>,
    /// The wearers of each hat that is worn.
    pub(crate) wearers: OrdMap<Name, HatWearers>,
    pub(crate) node_index: NodeIndex,
    /// Bindings that have ended and still exist.
    pub(crate) ended: OrdSet<Id>,
    /// When the status of a binding was last written, on the steady clock.
    pub(crate) status_written: OrdMap<Id, Duration>,
    /// When the heartbeat of a binding was last seen to change, on the steady clock.
    pub(crate) heard: OrdMap<Id, Duration>,
    /// Bindings whose writes the API server rejects.
    set_aside: OrdSet<Id>,
    /// Objects that cannot be read, each with a message for people.
    unreadable: OrdMap<ObjectKey, Arc<str>>,
    /// Whether the operator's fence is of a version that allows no grants to people.
    pub(crate) is_fence_outdated: bool,
    /// Where the claims of hats can be mounted, as far as that was observed.
    volumes: OrdMap<Name, Arc<VolumeStatus>>,
    /// Whether a node without the condition `StartsPods` is about to get it.
    pub(crate) awaits_pod_conditions: bool,
    pub(crate) periods: Periods,
    /// All, except in a decision for which the simulation has disabled one.
    pub(crate) rules: Rules,
    /// Deleted bindings, as a set and in order.
    gone: (OrdSet<Id>, Vector<Id>),
}

impl World {
    /// An empty world with these timeouts.
    pub fn new(periods: Periods) -> Self {
        Self { periods, ..Self::default() }
    }

    /// This world for a program that writes the condition `StartsPods`. A node gets no run until it has that condition.
    #[must_use]
    pub fn with_pod_conditions(self) -> Self {
        Self { awaits_pod_conditions: true, ..self }
    }

    /// Takes over the outlook of a plan, after each of its actions was carried out or passed to [`leave_open`](Self::leave_open). The work that the
    /// decision did is not repeated until something changes or becomes due.
    pub fn conclude(&mut self, outlook: Outlook) {
        self.work.conclude(outlook);
        if let Some(at) = self.work.concluded() {
            self.records.count_since(at.a_day_ago());
        }
    }

    /// A copy with new indexes and everything in the work queue. Tests use it to prove that indexes and queue do not change decisions.
    #[must_use]
    pub fn rebuilt(&self) -> Self {
        let mut world =
            Self { policy: self.policy.clone(), evaluator: self.evaluator.clone(), ..Self::new(self.periods) };
        for (name, hat) in &self.hats {
            world.put_hat(name.clone(), (**hat).clone());
        }
        for (name, node) in &self.nodes {
            world.put_node(name.clone(), (**node).clone().without_bindings());
        }
        world.records = self.records.rebuilt();
        for (id, binding) in &self.bindings {
            world.put_binding(id, (**binding).clone(), Duration::ZERO);
        }
        world.work.add_everything();
        Self {
            copied_verdicts: Arc::clone(&self.copied_verdicts),
            has_seen_policy_status: self.has_seen_policy_status,
            ceilings: self.ceilings.clone(),
            grants: self.grants.clone(),
            status_written: self.status_written.clone(),
            heard: self.heard.clone(),
            set_aside: self.set_aside.clone(),
            unreadable: self.unreadable.clone(),
            volumes: self.volumes.clone(),
            awaits_pod_conditions: self.awaits_pod_conditions,
            gone: self.gone.clone(),
            is_fence_outdated: self.is_fence_outdated,
            ..world
        }
    }

    pub(crate) fn is_set_aside(&self, id: &Id) -> bool {
        self.set_aside.contains(id)
    }

    /// Whether wearers take turns.
    pub fn is_fair(&self) -> bool {
        self.policy().is_some_and(|policy| policy.sharing() == Sharing::Fair)
    }

    /// The reservations that hold others back. That of a binding which is set aside cannot be used or withdrawn, so it does not.
    pub(crate) fn reservations(&self) -> impl Iterator<Item = (&Id, &HatBinding, &Reservation)> {
        let usable = self.reserved.iter().filter(|id| !self.is_set_aside(id));

        usable.filter_map(|id| {
            let binding = self.bound(id)?;
            Some((id, binding, status_of(binding).reservation.as_ref()?))
        })
    }

    /// The same without those of the binding `id`, and of the other ranks of its job.
    pub(crate) fn reservations_beside<'a>(
        &'a self,
        id: &Id,
    ) -> impl Iterator<Item = (&'a Id, &'a HatBinding, &'a Reservation)> {
        let job = self.bound(id).and_then(rank::job_of);

        self.reservations()
            .filter(move |(other, binding, _)| *other != id && (job.is_none() || rank::job_of(binding) != job))
    }

    /// Where the volume of a hat can be mounted: by the last observation, else by the status of the hat.
    pub(crate) fn volume_of<'a>(&'a self, hat: &'a Hat) -> Option<&'a VolumeStatus> {
        let claim = hat.spec.run.as_ref()?.volume.as_deref()?;
        let written = || hat.status.as_ref()?.volume.as_ref().filter(|volume| volume.claim == claim);

        self.volumes.get(claim).map(AsRef::as_ref).or_else(written)
    }

    /// The same for those of its data sets about which something is known.
    pub(crate) fn datasets_of<'a>(&'a self, hat: &'a Hat) -> impl Iterator<Item = &'a VolumeStatus> {
        hat.spec.run.iter().flat_map(|run| &run.datasets).filter_map(|dataset| {
            let written = || hat.status.as_ref()?.datasets.iter().find(|volume| volume.claim == dataset.claim);

            self.volumes.get(dataset.claim.as_str()).map(AsRef::as_ref).or_else(written)
        })
    }

    /// The requirements of a hat, if it has any.
    pub(crate) fn requirements_of(&self, hat: &str) -> Option<&Arc<HatRequirements>> {
        self.requirements.get(hat)
    }

    /// The status of a binding; that of a new request if none has been written.
    pub(crate) fn status(&self, id: &Id) -> Option<&HatBindingStatus> {
        self.bindings.get(id).map(|binding| status_of(binding))
    }

    pub fn hat(&self, name: &str) -> Option<&Hat> {
        self.hats.get(name).map(AsRef::as_ref)
    }

    pub fn hats(&self) -> impl Iterator<Item = &Hat> {
        self.hats.values().map(AsRef::as_ref)
    }

    pub fn policy(&self) -> Option<&HatPolicy> {
        self.policy.as_deref()
    }

    pub fn binding(&self, uid: &str) -> Option<&HatBinding> {
        self.bound(&Id::from(uid))
    }

    pub(crate) fn bound(&self, id: &Id) -> Option<&HatBinding> {
        self.bindings.get(id).map(AsRef::as_ref)
    }

    /// Every binding with its UID.
    pub fn bindings(&self) -> impl Iterator<Item = (&str, &HatBinding)> {
        self.bindings.values().map(|binding| (uid_of(&binding.metadata), binding.as_ref()))
    }

    /// UIDs of the bindings that were deleted last.
    pub fn gone_bindings(&self) -> impl Iterator<Item = String> {
        self.gone.0.iter().map(Id::to_string)
    }

    /// Records that the API server stored after a `resourceVersion`, in that order, each with its own version.
    pub fn swaps_stored_after(&self, version: u64) -> impl Iterator<Item = (u64, &Arc<HatSwap>)> {
        self.records.stored_after(version)
    }

    /// The records that are in the cluster, but no longer in this world; `None` if it has all. See [`RecordCache`](crate::record_cache::RecordCache).
    pub fn evicted_swaps(&self) -> Option<Evicted> {
        self.records.evicted()
    }

    pub fn swap(&self, name: &str) -> Option<&HatSwap> {
        self.records.get(name)
    }

    pub fn node(&self, name: &str) -> Option<&NodeView> {
        self.nodes.get(name).map(AsRef::as_ref)
    }

    /// Every node by name, including those without a ClusterNode.
    pub fn nodes(&self) -> impl Iterator<Item = (&str, &NodeView)> {
        self.nodes.iter().map(|(name, node)| (name.as_ref(), node.as_ref()))
    }

    /// Every record, by name.
    pub fn swaps(&self) -> impl Iterator<Item = (&str, &HatSwap)> {
        self.records.all()
    }

    pub fn grants(&self) -> impl Iterator<Item = &Grant> {
        self.grants.values().map(AsRef::as_ref)
    }

    /// Number of worn bindings of a hat, without this one.
    pub(crate) fn other_wearers(&self, hat: &str, id: &Id) -> usize {
        let is_one = self.bound(id).is_some_and(|known| known.spec.hat == hat && status_of(known).phase.is_worn());
        self.wearers.get(hat).map_or(0, |wearers| wearers.bindings() - usize::from(is_one))
    }

    /// The grants of a binding that exist.
    pub(crate) fn grants_of<'a>(&'a self, id: &'a Id) -> impl Iterator<Item = &'a Grant> {
        let from = (id.clone(), Scope::Cluster);
        self.grants.range(from..).take_while(move |((of, _), _)| of == id).map(|(_, grant)| grant.as_ref())
    }

    /// Whether a binding exists and has not ended.
    pub(crate) fn is_live(&self, id: &Id) -> bool {
        self.status(id).is_some_and(|status| !status.phase.is_ended())
    }

    /// The next binding that was added to the current sweep.
    pub(crate) fn next_added(&self) -> Option<&QueueKey> {
        self.work.next_added(&self.unschedulable)
    }

    /// The hats that a wearer wears, each with what the wearer has by it.
    pub(crate) fn worn_by<'a>(&'a self, wearer: &'a str) -> impl Iterator<Item = (&'a str, Holding)> {
        self.wearers.iter().filter_map(move |(hat, wearers)| Some((&**hat, wearers.holding(wearer)?)))
    }

    /// What a wearer has by one hat.
    pub(crate) fn holding(&self, wearer: &str, hat: &str) -> Holding {
        self.wearers.get(hat).and_then(|wearers| wearers.holding(wearer)).unwrap_or_default()
    }

    /// Since when the wearer of a binding has worn its hat without a pause. `None` if they do not wear it.
    pub(crate) fn worn_since(&self, binding: &HatBinding) -> Option<Timestamp> {
        self.wearers.get(binding.spec.hat.as_str())?.since(&binding.spec.wearer.spiffe_id)
    }

    /// The bindings of a wearer that have not ended, the oldest first.
    pub(crate) fn live_of(&self, wearer: &str) -> impl Iterator<Item = &Id> + use<'_> {
        self.live_of_wearer.of(wearer).map(|(_, id)| id)
    }

    /// The ranks of a job that have not ended.
    pub(crate) fn ranks_of(&self, job: &str) -> impl Iterator<Item = &Id> + use<'_> {
        self.ranks.get(job).into_iter().flat_map(|ids| ids.iter())
    }

    /// The bindings that have verdicts.
    pub(crate) fn judged(&self) -> impl Iterator<Item = &HatBinding> {
        self.judged.values().filter_map(|id| self.bound(id))
    }

    /// Those of one wearer.
    pub(crate) fn judged_of(&self, wearer: &str) -> impl Iterator<Item = &HatBinding> {
        self.judged.get(wearer).into_iter().flat_map(|ids| ids.iter()).filter_map(|id| self.bound(id))
    }

    /// Every stay of a hat in the kept records, by start.
    pub fn stays(&self, hat: &str) -> Vec<Stay> {
        self.records.stays(hat)
    }

    /// The stays that actions with a hat at a time are attributed to.
    pub fn attributed(&self, hat: &str, time: Timestamp) -> Vec<Stay> {
        self.records.attributed(hat, time)
    }

    /// The stay by which actions with `hat` at a time are attributed to `wearer`.
    pub fn attribution(&self, wearer: &str, hat: &str, time: Timestamp) -> Option<Stay> {
        self.records.attribution(wearer, hat, time)
    }

    /// How the terms of a hat ended, by the kept records.
    pub fn tally(&self, hat: &str) -> Tally {
        self.records.tally(hat)
    }
}
