//! A node as the operator sees it: its devices, its Lease and its hats.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use hatrack_api::ClusterNode;
use hatrack_api::cluster_node::{
    Class, ClusterNodeSpec, ClusterNodeStatus, Device, DeviceClass, GpuAllocator, HatAssignment, WornHat, WornState,
    condition, ready,
};
use hatrack_api::resources::Resources;
use jiff::Timestamp;
use k8s_openapi::api::coordination::v1::Lease;

use super::id::Id;
use super::room::{self, Room, SharedCard, Usage, When};
use crate::lifecycle::condition_of;
use crate::objects::name_of;
use crate::periods::Periods;
use crate::requirements::{Evaluator, Signature};

/// Label of a ClusterNode that says who allocates its GPUs: `hats` (default), or `device-plugin` and anything else for Kubernetes.
pub const GPU_ALLOCATOR_LABEL: &str = "society.zeta.io/gpu-allocator";

/// The Lease of a node as the operator has observed it.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct LeaseView {
    /// When the operator last saw the Lease renewed, on its own steady clock. The first observation counts as a renewal. The node's clock is never
    /// compared with the operator's.
    pub renewed: Duration,
    /// `spec.renewTime` at that time; `None` until the pinned machine has renewed the Lease. Only a change of it matters, in either direction.
    pub renew_time: Option<Timestamp>,
    /// `metadata.resourceVersion` at the last observation. Older events are ignored.
    pub version: Option<u64>,
    /// `spec.leaseTransitions`, which fences the node.
    pub transitions: i32,
    /// Whether the node was fenced and has not renewed since.
    pub fenced: bool,
    /// Whether the operator has seen the Lease change. When it first observes a Lease, that may have been silent for long.
    is_renewal_observed: bool,
}

/// What a node offers to new hats. Nodes with the same key are interchangeable for most hats.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct GroupKey {
    node: Signature,
    /// Signatures of the free devices, in the order of allocation.
    free: Arc<[Signature]>,
}

/// The facts about a device that placement uses.
#[derive(Clone, Copy, Debug)]
pub(crate) struct DeviceInfo {
    pub signature: Signature,
    /// The memory of the device, or 0 if it reports none.
    pub size: u128,
}

#[derive(Clone, Debug)]
pub struct NodeView {
    /// The ClusterNode without `status.hats`. It is large, so copies of a view share it.
    pub node: Arc<ClusterNode>,
    /// `status.hats`, which decisions write.
    hats: Arc<[HatAssignment]>,
    /// The bindings in `hats`, in the same order.
    assigned: Arc<[Id]>,
    /// Bindings and states in `status.worn`.
    worn: Arc<[(Id, WornState)]>,
    /// `None` until the Lease has been observed.
    pub lease: Option<LeaseView>,
    /// Hardware id of another machine that renews the Lease of this node.
    pub rival: Option<String>,
    lease_duration: Duration,
    pub(crate) signature: Signature,
    /// In the order of `status.devices`.
    pub(crate) device_info: Arc<[DeviceInfo]>,
    /// Indexes of the devices in the order of allocation: by size, then by name.
    order: Arc<[usize]>,
    /// Devices that are gone or unusable, and since when on the steady clock.
    lost: BTreeMap<String, Duration>,
    /// Names of all devices that were ever usable here.
    known: Arc<BTreeSet<String>>,
    /// Whether the ClusterNode exists.
    registered: bool,
    is_set_aside: bool,
    /// Whether `node` lacks values that cannot be read.
    pub(crate) is_unreadable: bool,
    first_seen: Duration,
    /// The bindings that are worn here.
    bindings: BTreeMap<Id, Usage>,
    /// Cores and memory for all runs, and what is left of them.
    allocatable: Resources,
    unallocated: Resources,
    /// Indexes of the free and usable devices, in the order of allocation.
    free: Vec<usize>,
    shared: Vec<SharedCard>,
    group: GroupKey,
}

impl NodeView {
    pub(super) fn new(node: ClusterNode, evaluator: &Evaluator, steady: Duration) -> Self {
        let signature = evaluator.node_signature(&node);
        let view = Self {
            signature,
            hats: Arc::default(),
            assigned: Arc::default(),
            worn: Arc::default(),
            device_info: Arc::default(),
            order: Arc::default(),
            lost: BTreeMap::new(),
            known: Arc::default(),
            lease: None,
            rival: None,
            lease_duration: Periods::default().lease,
            registered: true,
            is_set_aside: false,
            is_unreadable: false,
            first_seen: steady,
            bindings: BTreeMap::new(),
            allocatable: Resources::default(),
            unallocated: Resources::default(),
            free: vec![],
            shared: vec![],
            group: GroupKey { node: signature, free: Arc::default() },
            node: Arc::new(node.clone()),
        };
        view.with_node(node, evaluator, steady)
    }

    /// A node whose ClusterNode has not been observed, only its Lease or a binding on it.
    pub(super) fn unregistered(name: &str, evaluator: &Evaluator, steady: Duration) -> Self {
        let node = ClusterNode::new(name, ClusterNodeSpec::of(Class::Worker));
        Self { registered: false, ..Self::new(node, evaluator, steady) }
    }

    pub(super) fn with_node(&self, mut node: ClusterNode, evaluator: &Evaluator, steady: Duration) -> Self {
        let signature = evaluator.node_signature(&node);
        let status = node.status.as_mut();
        let hats = status.and_then(|status| status.hats.take()).unwrap_or_default();
        let mut view = Self { signature, node: Arc::new(node), ..self.clone() };
        view.update_worn();
        view.set_hats(hats.into());
        view.registered = true;
        view.allocatable = room::allocatable(&view.node);
        view.update_devices(evaluator);
        let usable: BTreeSet<String> = view
            .devices()
            .iter()
            .filter(|device| device.health.is_usable())
            .map(|device| device.name.clone())
            .collect();
        view.lost.retain(|name, _| !usable.contains(name));
        for name in Arc::clone(&view.known).difference(&usable) {
            view.lost.entry(name.clone()).or_insert(steady);
        }
        if !usable.is_subset(&view.known) {
            Arc::make_mut(&mut view.known).extend(usable);
        }
        view.with_free_devices()
    }

    /// The node after its ClusterNode was deleted.
    pub(super) fn without_node(&self, evaluator: &Evaluator) -> Self {
        let unregistered = Self::unregistered(&self.name(), evaluator, self.first_seen);
        Self {
            lease: self.lease.clone(),
            lease_duration: self.lease_duration,
            is_set_aside: self.is_set_aside,
            bindings: self.bindings.clone(),
            ..unregistered
        }
        .with_free_devices()
    }

    /// A renewal by another machine than the pinned one does not count.
    pub(super) fn with_lease(&self, lease: &Lease, steady: Duration) -> Self {
        let spec = lease.spec.clone().unwrap_or_default();
        let rival = self.rival_in(lease);
        let is_first = self.lease.is_none();
        let renewed = if rival.is_some() { self.first_seen } else { steady };
        let known = self.lease.clone().unwrap_or_else(|| LeaseView { renewed, ..LeaseView::default() });
        let version = lease.metadata.resource_version.as_ref().and_then(|version| version.parse().ok());
        if version.is_some() && version < known.version {
            return self.clone();
        }
        let transitions = spec.lease_transitions.unwrap_or(0).max(known.transitions);
        let view = if self.is_renewed_in(lease) {
            let renew_time = spec.renew_time.map(|time| time.0);
            LeaseView {
                renewed: steady,
                renew_time,
                version,
                transitions,
                fenced: false,
                is_renewal_observed: !is_first,
            }
        } else {
            LeaseView { version, transitions, ..known }
        };
        Self { lease: Some(view), rival, ..self.clone() }
    }

    /// Whether a Lease shows a renewal by the pinned machine since the last observation.
    pub fn is_renewed_in(&self, lease: &Lease) -> bool {
        let seen = self.lease.as_ref().and_then(|known| known.renew_time);
        let renewed = lease.spec.as_ref().and_then(|spec| spec.renew_time.as_ref()).map(|time| time.0);
        self.rival_in(lease).is_none() && renewed.is_some() && renewed != seen
    }

    /// The holder of a Lease, if that is another machine than the pinned one.
    fn rival_in(&self, lease: &Lease) -> Option<String> {
        let pinned = self.node.spec.hardware_id.as_deref().filter(|pinned| !pinned.is_empty())?;
        lease.spec.as_ref()?.holder_identity.clone().filter(|holder| holder != pinned)
    }

    /// `leaseTransitions` was raised to this number, and the node has not renewed since.
    pub(super) fn fence(&mut self, transitions: i32) {
        let known =
            self.lease.clone().unwrap_or_else(|| LeaseView { renewed: self.first_seen, ..LeaseView::default() });
        self.lease = Some(LeaseView { transitions, fenced: true, ..known });
    }

    /// Excludes a time in which no Lease could be observed from the silence of the node.
    pub(super) fn with_extended_lease(&self, time: Duration, steady: Duration) -> Self {
        let later = |moment: Duration| moment.saturating_add(time).min(steady);
        let lease = self.lease.clone().map(|known| LeaseView { renewed: later(known.renewed), ..known });
        Self { lease, first_seen: later(self.first_seen), ..self.clone() }
    }

    /// Replaces `status.hats`.
    pub(super) fn assign(&mut self, hats: Arc<[HatAssignment]>) {
        self.set_hats(hats);
        self.update_free();
    }

    fn set_hats(&mut self, hats: Arc<[HatAssignment]>) {
        self.assigned = hats.iter().map(|hat| hat.binding.as_str().into()).collect();
        self.hats = hats;
    }

    pub(super) fn with_lease_duration(self, lease_duration: Duration) -> Self {
        Self { lease_duration, ..self }
    }

    pub(super) fn without_bindings(self) -> Self {
        Self { bindings: BTreeMap::new(), ..self }.with_free_devices()
    }

    pub(super) fn set_aside(&mut self, is_set_aside: bool) {
        self.is_set_aside = is_set_aside;
    }

    /// A binding is worn here.
    pub(super) fn add_binding(&mut self, binding: &Id, usage: Usage) {
        self.bindings.insert(binding.clone(), usage);
        self.update_free();
    }

    /// A binding is no longer worn here.
    pub(super) fn remove_binding(&mut self, binding: &Id) {
        self.bindings.remove(binding);
        self.update_free();
    }

    /// Assumes that the agent has stopped the hat of a binding and forgotten it.
    pub(super) fn assume_stopped(&mut self, binding: &Id) {
        let others = self.assigned.iter().zip(self.hats.iter()).filter(|(assigned, _)| *assigned != binding);
        let hats = others.map(|(_, hat)| hat.clone()).collect();
        self.set_hats(hats);
        if self.worn.iter().any(|(worn, _)| worn == binding) {
            let status = Arc::make_mut(&mut self.node).status.as_mut();
            if let Some(worn) = status.and_then(|status| status.worn.as_mut()) {
                worn.retain(|worn| Id::from(worn.binding.as_str()) != *binding);
            }
            self.update_worn();
        }
        self.update_free();
    }

    fn update_worn(&mut self) {
        self.worn = self.worn().iter().map(|worn| (worn.binding.as_str().into(), worn.state)).collect();
    }

    fn update_devices(&mut self, evaluator: &Evaluator) {
        let info = |device: &Device| DeviceInfo {
            signature: evaluator.device_signature(device),
            size: device.memory().unwrap_or(0),
        };
        self.device_info = self.devices().iter().map(info).collect();
        let mut order: Vec<usize> = (0..self.device_info.len()).collect();
        order.sort_by_key(|index| (self.device_info[*index].size, &self.devices()[*index].name));
        self.order = order.into();
    }

    fn with_free_devices(mut self) -> Self {
        self.update_free();
        self
    }

    /// What worn bindings have is held, and so is what is in `status.hats` until the entry is removed.
    fn update_free(&mut self) {
        let worn = self.bindings.values().flat_map(|usage| &usage.devices);
        let free = self.devices_except(worn.chain(self.hats.iter().flat_map(|hat| &hat.devices)));
        let signatures = free.iter().map(|index| self.device_info[*index].signature).collect();
        self.group = GroupKey { node: self.signature, free: signatures };
        self.free = free;

        let worn = self.bindings.values().map(|usage| (&usage.devices, usage.share));
        let stopping = self.stopping().map(|(_, hat)| (&hat.devices, hat.share.map(|share| share.bytes)));
        self.shared = self.cards_shared_by(&worn.chain(stopping).collect::<Vec<_>>());

        let worn = self.bindings.values().filter_map(|usage| usage.resources);
        let stopping = self.stopping().filter_map(|(_, hat)| hat.resources);
        self.unallocated = worn.chain(stopping).fold(self.allocatable, Resources::minus);
    }

    /// Indexes of the devices that hats can get, without the held ones, in the order of allocation.
    fn devices_except<'a>(&self, held: impl Iterator<Item = &'a String>) -> Vec<usize> {
        let mut held: Vec<&str> = held.map(String::as_str).collect();
        held.sort_unstable();

        let is_free = |index: &usize| {
            let device = &self.devices()[*index];
            device.health.takes_new_hats()
                && held.binary_search(&device.name.as_str()).is_err()
                && !self.uses_device_plugin(device.class)
        };
        self.order.iter().copied().filter(is_free).collect()
    }

    /// The cards that hats can get, and of which these hats have only shares. Each hat comes with its devices and its share.
    fn cards_shared_by(&self, hats: &[(&Vec<String>, Option<i64>)]) -> Vec<SharedCard> {
        if hats.iter().all(|(_, share)| share.is_none()) {
            return vec![];
        }

        let whole = hats.iter().filter(|(_, share)| share.is_none()).flat_map(|(devices, _)| *devices);
        let card = |index: usize| {
            let holders = hats.iter().filter(|(devices, _)| devices.contains(&self.devices()[index].name));
            let taken: u128 =
                holders.filter_map(|(_, share)| share.map(|bytes| u128::from(bytes.unsigned_abs()))).sum();

            (taken > 0).then(|| SharedCard { index, left: self.device_info[index].size.saturating_sub(taken) })
        };
        self.devices_except(whole).into_iter().filter_map(card).collect()
    }

    /// What is free now. Without `exclusive`, devices in use are included.
    pub(crate) fn room(&self, exclusive: bool) -> Room<'_> {
        let shared = Cow::Borrowed(if exclusive { &self.shared[..] } else { &[] });

        Room { devices: self.available(exclusive), shared, resources: self.unallocated, when: When::Now }
    }

    /// What would be free if the node had only these hats.
    pub(crate) fn room_beside<'a>(&self, hats: impl Iterator<Item = &'a Usage> + Clone, when: When) -> Room<'static> {
        let devices = self.devices_except(hats.clone().flat_map(|usage| &usage.devices)).into();
        let shares: Vec<_> = hats.clone().map(|usage| (&usage.devices, usage.share)).collect();
        let resources = hats.filter_map(|usage| usage.resources).fold(self.allocatable, Resources::minus);

        Room { devices, shared: self.cards_shared_by(&shares).into(), resources, when }
    }

    pub(crate) fn room_when_idle(&self) -> Room<'static> {
        self.room_beside(std::iter::empty(), When::Idle)
    }

    /// What each hat takes that is worn here or stopping. The terms of the `endless` ones do not count.
    pub(crate) fn usages(&self, now: Timestamp, endless: &[&Id]) -> impl Iterator<Item = Cow<'_, Usage>> {
        let worn = self.bindings.iter().map(|(id, usage)| {
            if endless.contains(&id) { Cow::Owned(Usage { ends: None, ..usage.clone() }) } else { Cow::Borrowed(usage) }
        });
        let stopping = self.stopping().map(move |(_, hat)| Cow::Owned(Usage::of_stopping(hat, now)));

        worn.chain(stopping)
    }

    /// The cores and memory that all runs on the node have together.
    pub fn allocatable(&self) -> Resources {
        self.allocatable
    }

    /// Whether the Node of Kubernetes starts pods that work. `None` until the operator has looked, unless the agent has found a fault.
    pub(crate) fn starts_pods(&self) -> Option<bool> {
        let conditions = self.node.status.as_ref().and_then(|status| status.conditions.as_deref()).unwrap_or_default();

        if condition_of(conditions, condition::HOST_HEALTHY).is_some_and(|found| found.status == "False") {
            return Some(false);
        }
        condition_of(conditions, condition::STARTS_PODS).map(|found| found.status == "True")
    }

    /// The ClusterNode with `status.hats`.
    pub fn object(&self) -> ClusterNode {
        let mut node = (*self.node).clone();
        if !self.hats.is_empty() || node.status.is_some() {
            node.status.get_or_insert_default().hats = Some(self.hats.to_vec());
        }
        node
    }

    pub fn name(&self) -> String {
        name_of(&self.node.metadata).to_owned()
    }

    /// Whether the API server rejects writes to the ClusterNode or its Lease. Such a node takes no new hats and keeps those that it has.
    pub fn is_set_aside(&self) -> bool {
        self.is_set_aside
    }

    /// Whether the ClusterNode exists.
    pub fn is_registered(&self) -> bool {
        self.registered
    }

    /// `status.devices`.
    pub fn devices(&self) -> &[Device] {
        self.node.status.as_ref().and_then(|status| status.devices.as_deref()).unwrap_or_default()
    }

    /// `status.hats`: the hats that the operator has assigned.
    pub fn hats(&self) -> &[HatAssignment] {
        &self.hats
    }

    /// `status.worn`: the hats that the agent reports.
    pub fn worn(&self) -> &[WornHat] {
        self.node.status.as_ref().and_then(|status| status.worn.as_deref()).unwrap_or_default()
    }

    /// Whether the agent has reported that it stopped the hat of a binding.
    pub(crate) fn has_stopped(&self, binding: &Id) -> bool {
        self.worn.iter().any(|(worn, state)| worn == binding && *state == WornState::Stopped)
    }

    /// Whether the agent reports a running hat that is not assigned: it is still stopping it.
    pub(crate) fn wears_unassigned(&self) -> bool {
        self.worn.iter().any(|(binding, state)| *state != WornState::Stopped && !self.assigned.contains(binding))
    }

    /// Whether a binding is still in `status.hats` or `status.worn`. Until it is gone from both, it cannot be placed here again.
    pub(crate) fn lists(&self, binding: &Id) -> bool {
        self.assigned.contains(binding) || self.worn.iter().any(|(worn, _)| worn == binding)
    }

    /// Whether Kubernetes' device plugin allocates the devices of a class here, so that hats do not get them.
    pub(crate) fn uses_device_plugin(&self, class: DeviceClass) -> bool {
        let labels = self.node.metadata.labels.as_ref();
        let label = || labels.and_then(|labels| labels.get(GPU_ALLOCATOR_LABEL));

        class == DeviceClass::Gpu && (self.reports_device_plugin() || label().is_some_and(|name| name != "hats"))
    }

    /// Whether the machine itself says that pods get its GPUs.
    pub(crate) fn reports_device_plugin(&self) -> bool {
        let allocator = self.node.status.as_ref().and_then(|status| status.gpu_allocator);

        allocator.is_some_and(|allocator| allocator != GpuAllocator::Hats)
    }

    pub(crate) fn is_cordoned(&self) -> bool {
        self.node.spec.unschedulable == Some(true)
    }

    /// Whether the node takes no new hats in its present state, whatever its Lease says.
    pub(crate) fn is_closed(&self) -> bool {
        let is_barred = self.node.spec.revoked == Some(true) || self.is_cordoned() || self.is_set_aside;
        is_barred || self.is_unreadable || self.wears_unassigned() || self.is_full()
    }

    /// Whether `status.hats` has no room for another entry.
    pub(crate) fn is_full(&self) -> bool {
        self.bindings.len() + self.stopping().count() >= ClusterNodeStatus::MAX_HATS
    }

    /// Indexes of the devices that can be allocated, in that order. Without `exclusive`, devices in use are included.
    pub(crate) fn available(&self, exclusive: bool) -> Cow<'_, [usize]> {
        if exclusive {
            return Cow::Borrowed(&self.free);
        }
        self.order.iter().copied().filter(|index| self.devices()[*index].health.takes_new_hats()).collect()
    }

    pub(crate) fn group(&self) -> &GroupKey {
        &self.group
    }

    /// Since when a device is gone or unusable. `None` if it is usable, or if the node has not reported its devices yet.
    pub(crate) fn lost_since(&self, device: &str) -> Option<Duration> {
        self.node.status.as_ref().and_then(|status| status.devices.as_ref())?;
        let usable = self.devices().iter().any(|known| known.name == device && known.health.is_usable());
        (!usable).then(|| self.lost.get(device).copied().unwrap_or(self.first_seen))
    }

    /// Entries of `status.hats` whose bindings are no longer worn here.
    pub(crate) fn stopping(&self) -> impl Iterator<Item = (&Id, &HatAssignment)> {
        self.assigned.iter().zip(self.hats.iter()).filter(|(binding, _)| !self.bindings.contains_key(binding))
    }

    /// The entry of a binding in `status.hats`.
    pub(crate) fn assignment(&self, binding: &Id) -> Option<&HatAssignment> {
        self.assigned.iter().zip(self.hats.iter()).find(|(assigned, _)| *assigned == binding).map(|(_, hat)| hat)
    }

    /// The bindings that are worn here.
    pub(crate) fn bindings(&self) -> impl ExactSizeIterator<Item = &Id> {
        self.bindings.keys()
    }

    /// Whether hats are worn here, or still in `status.hats`.
    pub(crate) fn has_hats(&self) -> bool {
        !self.bindings.is_empty() || !self.hats.is_empty()
    }

    /// Time since the last renewal; `None` if no Lease has been observed.
    pub fn silence(&self, steady: Duration) -> Option<Duration> {
        self.lease.as_ref().map(|lease| steady.saturating_sub(lease.renewed))
    }

    /// The time of the last renewal, or when the node was first seen if it has no Lease.
    pub(crate) fn last_heard(&self) -> Duration {
        self.lease.as_ref().map_or(self.first_seen, |lease| lease.renewed)
    }

    /// Whether the node renews its Lease. A Lease that the operator has just met counts as renewed, unless the ClusterNode says that the node was
    /// silent.
    pub fn is_ready(&self, steady: Duration) -> bool {
        let is_renewed =
            |lease: &LeaseView| lease.renew_time.is_some() && (lease.is_renewal_observed || !self.was_silent());
        self.lease.as_ref().is_some_and(|lease| !lease.fenced && is_renewed(lease))
            && self.silence(steady).is_some_and(|silence| silence < self.lease_duration)
    }

    /// Whether the condition `Ready` says that the node was silent or fenced.
    fn was_silent(&self) -> bool {
        let conditions = self.node.status.as_ref().and_then(|status| status.conditions.as_deref()).unwrap_or_default();
        let reason = condition_of(conditions, condition::READY).map(|ready| ready.reason.as_str());
        reason.is_some_and(|reason| [ready::LEASE_SILENT, ready::FENCED].contains(&reason))
    }

    /// When the node stops being ready unless it renews, on the steady clock; `None` if no Lease has been observed.
    pub fn ready_until(&self) -> Option<Duration> {
        self.lease.as_ref().map(|lease| lease.renewed.saturating_add(self.lease_duration))
    }

    /// Everything about the Lease that matters to decisions.
    pub(super) fn lease_state(&self, steady: Duration) -> (bool, bool, i32, Option<&str>) {
        let transitions = self.lease.as_ref().map_or(0, |lease| lease.transitions);
        (self.is_ready(steady), self.is_fenced(), transitions, self.rival.as_deref())
    }

    /// Whether the node was fenced and has not renewed since.
    pub fn is_fenced(&self) -> bool {
        self.lease.as_ref().is_some_and(|lease| lease.fenced)
    }
}
