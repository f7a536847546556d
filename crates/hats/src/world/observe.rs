//! Observations: objects that were added, changed or deleted, and objects whose writes the API server rejects.

use std::sync::Arc;
use std::time::Duration;

use hatrack_api::hat::VolumeStatus;
use hatrack_api::hat_binding::HatBinding;
use hatrack_api::{ClusterNode, Hat, HatPolicy, HatSwap, hat_policy};
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use super::indexes::BindingState;
use super::{Id, Name, NameTask, NodeView, UidTask, World};
use crate::objects::{created, name_of};
use crate::placement::fit::HatRequirements;
use crate::quorum;
use crate::types::{Grant, Scope};

/// Number of deleted bindings that are remembered, so that late events do not bring them back.
const MAX_GONE: usize = 4096;

impl World {
    /// Adds or updates a hat. Like its siblings, returns whether a decision could change.
    pub fn observe_hat(&mut self, hat: Hat) -> bool {
        let known = self.hats.get_key_value(name_of(&hat.metadata));
        let news = known.is_none_or(|(_, known)| is_newer(&known.metadata, &hat.metadata));
        let name = known.map_or_else(|| name_of(&hat.metadata).into(), |(name, _)| Name::clone(name));
        if news {
            self.recover_verdicts(&name, &hat);
            self.put_hat(name, hat);
        }
        news
    }

    fn recover_verdicts(&mut self, name: &str, hat: &Hat) {
        let Some(status) = hat.status.as_ref().filter(|_| !self.has_seen_policy_status) else { return };

        let of_others = self.copied_verdicts.iter().filter(|verdict| verdict.hat != name);
        let mut verdicts: Vec<_> = of_others.chain(&status.verdicts).cloned().collect();
        verdicts.sort_by(|one, other| (&one.wearer, &one.hat).cmp(&(&other.wearer, &other.hat)));

        self.put_copied_verdicts(&verdicts);
    }

    pub fn forget_hat(&mut self, name: &str) -> bool {
        self.requirements.remove(name);
        self.work.add_everything();
        let known = self.hats.remove(name);
        if let Some(hat) = &known {
            self.hats_by_age.remove(&(created(&hat.metadata), name.into()));
        }
        known.is_some()
    }

    /// The spec of a hat can affect everything, its status only its own bindings.
    pub(super) fn put_hat(&mut self, name: Name, hat: Hat) {
        let known = self.hats.get(&name);
        let is_same = known.is_some_and(|known| {
            known.spec == hat.spec && known.metadata.deletion_timestamp == hat.metadata.deletion_timestamp
        });
        let before = known.map(|known| created(&known.metadata));
        let has_same_quorum =
            known.is_some_and(|known| quorum::has_been_reached(known) == quorum::has_been_reached(&hat));
        if known.is_some_and(|known| {
            self.volume_of(known) != self.volume_of(&hat) || self.datasets_of(known).ne(self.datasets_of(&hat))
        }) {
            self.work.add_unschedulable();
        }
        if !is_same {
            self.work.add_everything();
            match &hat.spec.requirements {
                Some(spec) => {
                    let requirements = HatRequirements::new(&self.evaluator, spec.clone(), hat.spec.cleans_phones());
                    self.requirements.insert(name.clone(), Arc::new(requirements));
                }
                None => _ = self.requirements.remove(&name),
            }
        } else if !has_same_quorum {
            self.invalidate_bindings(&self.all_of_hat(&name));
        }
        self.work.add_name(NameTask::HatStatus, &name);
        if before != Some(created(&hat.metadata)) {
            before.map(|before| self.hats_by_age.remove(&(before, name.clone())));
            self.hats_by_age.insert((created(&hat.metadata), name.clone()));
            self.work.add_everything();
        }
        self.hats.insert(name, Arc::new(hat));
    }

    /// Adds or updates the policy. Policies with other names than `default` are ignored.
    pub fn observe_policy(&mut self, policy: HatPolicy) -> bool {
        let known = self.policy.as_ref();
        let news = name_of(&policy.metadata) == hat_policy::NAME
            && known.is_none_or(|known| is_newer(&known.metadata, &policy.metadata));
        if news {
            let used_status = |policy: &HatPolicy| {
                let status = policy.status.clone().unwrap_or_default();
                (status.bootstrapped, status.new_hats, status.verdicts, policy.sharing())
            };
            if known.is_none_or(|known| known.spec != policy.spec || used_status(known) != used_status(&policy)) {
                self.work.add_everything();
            }
            if let Some(status) = &policy.status {
                self.has_seen_policy_status = true;
                self.put_copied_verdicts(&status.verdicts);
            }
            self.policy = Some(Arc::new(policy));
        }
        news
    }

    /// Removes the policy. Requests are held without one; worn hats continue to the end of their terms, but people lose their authority.
    pub fn forget_policy(&mut self) -> bool {
        self.work.add_everything();
        self.policy.take().is_some()
    }

    /// Sets whether the operator's fence is of a version that allows no grants to people. They get no authority then.
    pub fn observe_fence(&mut self, is_outdated: bool) -> bool {
        let news = std::mem::replace(&mut self.is_fence_outdated, is_outdated) != is_outdated;
        if news {
            self.work.add_everything();
        }
        news
    }

    /// Sets where a claim in the namespace of runs can be mounted.
    pub fn observe_volume(&mut self, volume: VolumeStatus) -> bool {
        let news = self.volumes.get(volume.claim.as_str()).is_none_or(|known| **known != volume);
        if news {
            self.volumes.insert(volume.claim.as_str().into(), Arc::new(volume));
            self.work.add_everything();
        }
        news
    }

    /// Adds or updates a binding. One without a UID is ignored.
    pub fn observe_binding(&mut self, binding: HatBinding, steady: Duration) -> bool {
        let Some(id) = binding.metadata.uid.as_deref().map(Id::from) else { return false };
        let known = self.bindings.get(&id);
        let news = !self.gone.0.contains(&id) && known.is_none_or(|known| is_newer(&known.metadata, &binding.metadata));
        if news {
            if binding.spec.heartbeat.is_some()
                && known.is_none_or(|known| known.spec.heartbeat != binding.spec.heartbeat)
            {
                self.heard.insert(id.clone(), steady);
            }
            self.put_binding(&id, binding, steady);
        }
        news
    }

    /// Assumes that the heartbeats of the known bindings go on, for a world that cannot observe them.
    pub fn assume_heartbeats(&mut self) {
        self.heard.clear();
    }

    /// Gives each heartbeat its whole grace again, after a time in which it may not have reached the API server.
    pub fn restart_heartbeats(&mut self, steady: Duration) {
        self.heard = self.heard.keys().map(|id| (id.clone(), steady)).collect();
    }

    pub fn forget_binding(&mut self, uid: &str) -> bool {
        self.remove_binding(&uid.into())
    }

    pub(super) fn remove_binding(&mut self, id: &Id) -> bool {
        let known = self.bindings.remove(id);
        if let Some(binding) = &known {
            self.update_binding(id, Some(BindingState::of(binding)), None);
        }
        self.status_written.remove(id);
        self.heard.remove(id);
        self.set_aside.remove(id);
        if self.gone.0.insert(id.clone()).is_none() {
            self.gone.1.push_back(id.clone());
        }
        while self.gone.1.len() > MAX_GONE {
            if let Some(oldest) = self.gone.1.pop_front() {
                self.gone.0.remove(&oldest);
            }
        }
        known.is_some()
    }

    /// The API server rejects writes to a binding. Decisions skip it until [`retry`](Self::retry).
    pub fn set_aside(&mut self, uid: &str) {
        let id = Id::from(uid);
        self.invalidate_binding(&id);
        self.invalidate_if_reserved(&id);
        self.set_aside.insert(id);
    }

    /// Decides again on a binding that was set aside.
    pub fn retry(&mut self, uid: &str) {
        let id = Id::from(uid);
        self.set_aside.remove(&id);
        self.invalidate_binding(&id);
        self.invalidate_if_reserved(&id);
        self.invalidate_grants(&id);
        self.work.add_uid(UidTask::Remove, &id);
    }

    /// A reservation counts only while its binding is not set aside.
    fn invalidate_if_reserved(&mut self, id: &Id) {
        if self.reserved.contains(id) {
            self.work.add_everything();
        }
    }

    /// The API server rejects writes to a ClusterNode or its Lease. Until [`retry_node`](Self::retry_node) the node takes no new hats, keeps those
    /// that it has, and is not fenced. Changes of the node do not end this.
    pub fn set_aside_node(&mut self, name: &str) {
        self.invalidate_node(name);
        self.change_node(name, |view| view.set_aside(true));
    }

    /// Decides again on a node that was set aside.
    pub fn retry_node(&mut self, name: &str) {
        self.invalidate_node(name);
        self.change_node(name, |view| view.set_aside(false));
    }

    /// Decides again on everything, including what was set aside.
    pub fn retry_all(&mut self) {
        self.set_aside.clear();
        let aside = self.nodes.iter().filter(|(_, node)| node.is_set_aside()).map(|(name, _)| name.clone());
        for name in aside.collect::<Vec<Name>>() {
            self.retry_node(&name);
        }
        self.work.add_everything();
    }

    pub fn observe_swap(&mut self, swap: HatSwap) -> bool {
        self.put_swap(&Arc::new(swap))
    }

    pub(super) fn put_swap(&mut self, swap: &Arc<HatSwap>) -> bool {
        let news = self.records.insert(Arc::clone(swap));
        if news {
            self.invalidate_record(swap);
        }
        news
    }

    pub fn forget_swap(&mut self, name: &str) -> bool {
        let known = self.records.remove(name);
        if let Some(swap) = &known {
            self.invalidate_record(swap);
        }
        known.is_some()
    }

    /// Adds or updates a ClusterNode, observed at this time of the steady clock.
    pub fn observe_node(&mut self, node: ClusterNode, steady: Duration) -> bool {
        let name = self.name_of_node(name_of(&node.metadata));
        let view = match self.nodes.get(&name) {
            Some(known) if !known.is_registered() || is_newer(&known.node.metadata, &node.metadata) => {
                known.with_node(node, &self.evaluator, steady)
            }
            Some(_) => return false,
            None => NodeView::new(node, &self.evaluator, steady),
        };
        self.invalidate_node(&name);
        self.put_node(name, view);
        true
    }

    /// Removes a ClusterNode. Hats that are worn there continue while the Lease is renewed, because the machine may be alive.
    pub fn forget_node(&mut self, name: &str) -> bool {
        let Some(view) = self.nodes.get(name).filter(|view| view.is_registered()) else { return false };
        let view = view.without_node(&self.evaluator);
        self.invalidate_node(name);
        self.put_node(self.name_of_node(name), view);
        true
    }

    /// Adds or updates the Lease of a node, observed at this time of the steady clock. A renewal that only keeps the node ready returns false.
    pub fn observe_lease(&mut self, lease: &Lease, steady: Duration) -> bool {
        let name = self.name_of_node(name_of(&lease.metadata));
        let known = self.nodes.get(&name).cloned();
        let view = match &known {
            Some(known) => known.with_lease(lease, steady),
            None => NodeView::unregistered(&name, &self.evaluator, steady)
                .with_lease_duration(self.periods.lease)
                .with_lease(lease, steady),
        };
        let news = known.is_none_or(|known| known.lease_state(steady) != view.lease_state(steady));
        if news {
            self.invalidate_node(&name);
        }
        self.put_node(name, view);
        news
    }

    /// Extends all Leases after an outage of this length in which none could be observed. Nodes could not renew them either.
    pub fn extend_leases(&mut self, time: Duration, steady: Duration) {
        let views: Vec<_> =
            self.nodes.iter().map(|(name, view)| (name.clone(), view.with_extended_lease(time, steady))).collect();
        for (name, view) in views {
            self.invalidate_node(&name);
            self.put_node(name, view);
        }
    }

    /// The shared copy of a node's name, or a new one.
    pub(super) fn name_of_node(&self, name: &str) -> Name {
        self.nodes.get_key_value(name).map_or_else(|| name.into(), |(name, _)| Name::clone(name))
    }

    /// Adds or updates a grant, of which both role and binding exist.
    pub fn observe_grant(&mut self, grant: Grant) -> bool {
        let key = (Id::from(grant.binding.as_str()), grant.scope.clone());
        let news = self.grants.get(&key).is_none_or(|known| **known != grant);
        self.grants.insert(key.clone(), Arc::new(grant));
        self.invalidate_grants(&key.0);
        news
    }

    pub fn forget_grant(&mut self, binding: &str, scope: &Scope) -> bool {
        let id = Id::from(binding);
        self.invalidate_grants(&id);
        self.grants.remove(&(id, scope.clone())).is_some()
    }
}

/// Old names.
impl World {
    /// Old name of [`retry`](Self::retry).
    #[deprecated(note = "use `retry`")]
    pub fn take_up(&mut self, uid: &str) {
        self.retry(uid);
    }

    /// Old name of [`retry_node`](Self::retry_node).
    #[deprecated(note = "use `retry_node`")]
    pub fn take_up_node(&mut self, name: &str) {
        self.retry_node(name);
    }

    /// Old name of [`retry_all`](Self::retry_all).
    #[deprecated(note = "use `retry_all`")]
    pub fn take_up_all(&mut self) {
        self.retry_all();
    }

    /// Old name of [`extend_leases`](Self::extend_leases).
    #[deprecated(note = "use `extend_leases`")]
    pub fn was_deaf(&mut self, time: Duration, steady: Duration) {
        self.extend_leases(time, steady);
    }
}

/// Whether an observed object replaces the known one of that name. Resource versions of one kind are comparable (KEP-5504). Without them, as in a
/// folder, the last observation counts.
fn is_newer(known: &ObjectMeta, observed: &ObjectMeta) -> bool {
    let version = |metadata: &ObjectMeta| metadata.resource_version.as_ref().and_then(|text| text.parse::<u64>().ok());
    match (version(known), version(observed)) {
        (Some(known), Some(observed)) => observed > known,
        _ => true,
    }
}
