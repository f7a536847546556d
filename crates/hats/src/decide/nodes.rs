//! Assignments and fences of nodes, and the loss of nodes and devices.
//!
//! An assignment ends in two steps. When a binding is no longer worn on the node, its entry in `status.hats` gets the new phase. When the agent has
//! reported `Stopped`, the entry is removed and its devices are free. The entries of a fenced node are removed at once, because it stops every hat
//! before it renews again. A node that is set aside is neither assigned nor fenced.

use std::borrow::Cow;
use std::time::Duration;

use hatrack_api::cluster_node::{DeviceClass, HatAssignment, WornState};
use hatrack_api::hat_binding::HatBinding;
use hatrack_api::hat_policy::throttle as default;
use hatrack_api::run::annotation;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use super::Decision;
use crate::action::Action;
use crate::lifecycle::Cause;
use crate::objects::status_of;
use crate::types::Rule;
use crate::world::{Id, Name, NodeView};

impl Decision {
    fn grace(&self) -> i64 {
        let policy = self.world.policy.as_ref();
        policy.and_then(|policy| policy.spec.node_grace_seconds).unwrap_or(default::NODE_GRACE_SECONDS)
    }

    /// The silence after which a node has stopped all hats by itself: the largest grace in its assignments, 1 % more for the difference of clocks,
    /// and the stop timeout.
    fn fence_after(&self, node: &NodeView) -> Duration {
        let stamped = node.hats().iter().filter_map(|hat| hat.grace_seconds).max();
        let grace = u64::try_from(stamped.unwrap_or_else(|| self.grace())).unwrap_or(0);
        Duration::from_secs(grace + grace.div_ceil(100)).saturating_add(self.world.periods.stop)
    }

    /// Fences a node with hats that has been silent for too long.
    pub(super) fn fence(&mut self, name: &Name) {
        let can_be_fenced = |node: &&NodeView| node.has_hats() && !node.is_fenced() && !node.is_set_aside();
        let Some(node) = self.world.node(name).filter(can_be_fenced) else { return };
        let left = node.last_heard().saturating_add(self.fence_after(node)).saturating_sub(self.now.steady);
        let transitions = node.lease.as_ref().map_or(0, |lease| lease.transitions).saturating_add(1);
        if left > Duration::ZERO {
            self.wake_after(left);
        } else {
            self.act(Action::Fence { node: name.to_string(), transitions });
        }
    }

    /// The loss of a worn binding's node or device.
    pub(super) fn loss(&mut self, binding: &HatBinding) -> Option<(Cause, String)> {
        let status = status_of(binding);
        let name = status.node_name.as_deref().filter(|_| status.phase.is_worn())?;
        let node = self.world.node(name)?;
        if node.is_fenced() {
            return Some((Cause::NodeLost, format!("node {name} stopped renewing its Lease and was fenced")));
        }
        // Such a node cannot be told to stop the hat, so the hat must not start elsewhere.
        if !node.is_registered() || !node.is_ready(self.now.steady) || node.is_set_aside() {
            return None;
        }
        let mut gpus = node.devices().iter().filter(|device| device.class == DeviceClass::Gpu);
        if node.reports_device_plugin() && gpus.any(|gpu| status.devices.contains(&gpu.name)) {
            return Some((Cause::DeviceLost, format!("node {name} now gives its GPUs to pods")));
        }

        // The hats may not be listed yet. One that is gone ends its bindings by itself.
        let rule = self.world.hat(&binding.spec.hat)?.spec.device_loss.unwrap_or_default();
        let own_grace = rule.grace_seconds.map(|seconds| Duration::from_secs(seconds.unsigned_abs()));
        let grace = own_grace.unwrap_or(self.world.periods.device_grace);

        let lost = status.devices.iter().filter_map(|device| Some((device, node.lost_since(device)?)));
        let first = lost.clone().min_by_key(|(_, since)| *since)?;
        let (device, since) = match self.starting_since(node, binding) {
            _ if !rule.continue_with_rest => first,
            // A node may wait for all devices before it starts a hat. One that has rebooted starts it again at once.
            Some(starting) => (first.0, first.1.max(starting)),
            None if lost.clone().count() < status.devices.len() => return None,
            None => lost.max_by_key(|(_, since)| *since)?,
        };

        let left = grace.saturating_sub(self.now.steady.saturating_sub(since));
        let message = format!("{device} on node {name} has been gone or unusable for {} s", grace.as_secs());
        if left == Duration::ZERO {
            return Some((Cause::DeviceLost, message));
        }
        self.wake_after(left);
        None
    }

    /// Since when a node reports that it is starting the hat of a binding, on the steady clock.
    fn starting_since(&self, node: &NodeView, binding: &HatBinding) -> Option<Duration> {
        let worn = node.worn().iter().find(|worn| Some(&worn.binding) == binding.metadata.uid.as_ref())?;
        let age = Duration::try_from(self.now.wall.duration_since(worn.since.0)).unwrap_or_default();

        (worn.state == WornState::Starting).then(|| self.now.steady.saturating_sub(age))
    }

    pub(super) fn assign(&mut self, name: &Name) {
        let is_written = |node: &&NodeView| node.is_registered() && !node.is_set_aside();
        let Some(node) = self.world.node(name).filter(is_written) else { return };
        let hats = self.wanted_hats(node);
        if !hats.iter().map(AsRef::as_ref).eq(node.hats()) {
            let hats = hats.into_iter().map(Cow::into_owned).collect();
            self.act(Action::Assign { node: name.to_string(), hats });
        }
    }

    /// The `status.hats` that a node should have: hats that are worn on it, and hats that it has not stopped yet.
    fn wanted_hats<'a>(&self, node: &'a NodeView) -> Vec<Cow<'a, HatAssignment>> {
        let stopping = node.stopping().filter(|(id, _)| !self.has_stopped(node, id));
        let mut hats: Vec<_> = stopping.map(|(id, hat)| self.stopping(id, hat)).collect();
        hats.extend(node.bindings().filter_map(|id| self.assignment(id, node.assignment(id))));
        hats.sort_by(|a, b| a.binding.cmp(&b.binding));
        hats
    }

    /// Whether a hat has stopped, by the agent's report or because the node was fenced.
    fn has_stopped(&self, node: &NodeView, id: &Id) -> bool {
        node.is_fenced() || node.has_stopped(id) || !self.world.rules.has(Rule::Exclusive)
    }

    /// The entry of a hat that the node has to stop.
    fn stopping<'a>(&self, id: &Id, hat: &'a HatAssignment) -> Cow<'a, HatAssignment> {
        let phase = self.world.status(id).map_or("Released", |status| status.phase.as_str());
        let stopping_since = hat.stopping_since.clone().or(self.world.is_fair().then_some(Time(self.now.wall)));
        if hat.phase == phase && hat.expires_at.is_none() && hat.stopping_since == stopping_since {
            return Cow::Borrowed(hat);
        }
        Cow::Owned(HatAssignment { phase: phase.to_owned(), expires_at: None, stopping_since, ..hat.clone() })
    }

    /// The entry of a worn binding. The grace and `cleanPhones` are written once and then kept.
    fn assignment<'a>(&self, id: &Id, known: Option<&'a HatAssignment>) -> Option<Cow<'a, HatAssignment>> {
        let binding = self.world.bound(id)?;
        let (spec, status) = (&binding.spec, status_of(binding));
        let hat = self.world.hat(&spec.hat);
        let tunnel_key = match hat {
            Some(hat) => tunnel_key(binding).filter(|_| hat.spec.has_tunnel()),
            // The hats may not be listed yet.
            None => known.and_then(|hat| hat.tunnel_key.as_ref()),
        };
        let clean_phones = match known {
            Some(known) => known.clean_phones,
            None => hat?.spec.cleans_phones().then_some(true),
        };
        let run = spec.run.is_some().then_some(true);
        let is_current = |hat: &&HatAssignment| {
            (&hat.name, &hat.wearer, &*hat.phase) == (&spec.hat, &spec.wearer.spiffe_id, status.phase.as_str())
                && (&hat.devices, hat.share, &hat.expires_at) == (&status.devices, status.share, &status.expires_at)
                && hat.grace_seconds.is_some()
                && (hat.tunnel_key.as_ref(), hat.run, hat.resources) == (tunnel_key, run, status.resources)
        };
        if let Some(hat) = known.filter(is_current) {
            return Some(Cow::Borrowed(hat));
        }
        Some(Cow::Owned(HatAssignment {
            binding: id.to_string(),
            name: spec.hat.clone(),
            wearer: spec.wearer.spiffe_id.clone(),
            phase: status.phase.as_str().to_owned(),
            devices: status.devices.clone(),
            share: status.share,
            expires_at: status.expires_at.clone(),
            grace_seconds: known.and_then(|hat| hat.grace_seconds).or_else(|| Some(self.grace())),
            tunnel_key: tunnel_key.cloned(),
            clean_phones,
            run,
            resources: status.resources,
            stopping_since: None,
        }))
    }
}

/// The API server does not check the form of an annotation, and would refuse all assignments of a node for one wrong key.
fn tunnel_key(binding: &HatBinding) -> Option<&String> {
    if binding.spec.run.is_none() {
        return binding.spec.tunnel_key.as_ref();
    }

    let is_base64 =
        |text: &str| text.len() == 68 && text.bytes().all(|b| b.is_ascii_alphanumeric() || b"+/".contains(&b));
    let key = binding.metadata.annotations.as_ref()?.get(annotation::TUNNEL_KEY)?;
    key.strip_prefix("ssh-ed25519 ").is_some_and(is_base64).then_some(key)
}
