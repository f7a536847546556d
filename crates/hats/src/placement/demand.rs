//! All that one request asks of a node, and whether a node has it.

use std::sync::Arc;
use std::time::Duration;

use hatrack_api::HatBinding;
use hatrack_api::rank::Rank;
use hatrack_api::resources::Resources;
use jiff::Timestamp;

use super::fit::{Fit, HatRequirements, Score, fit};
use super::needs::{granted_size, term};
use super::run_demand::{RunDemand, Volume};
use super::{shares, volume};
use crate::explain::{Lack, Misfit};
use crate::gangs::Gang;
use crate::moment::{Moment, seconds_after};
use crate::objects::{name_of, status_of};
use crate::types::{Rule, SharingRule};
use crate::world::room::{Room, Usage};
use crate::world::{Id, NodeView, World};

/// A request that needs a node.
#[derive(Clone)]
pub(crate) struct Demand<'a> {
    pub id: &'a Id,
    pub binding: &'a HatBinding,
    pub requirements: Arc<HatRequirements>,
    /// `None` also for a run with phones, whose pod Kubernetes places.
    pub run: Option<RunDemand>,
    /// The end of its term if it started now; `None` if that is unlimited.
    pub ends: Option<Timestamp>,
    pub now: Moment,
}

/// The devices that a request would get on a node.
pub(crate) struct Offer {
    pub score: Score,
    pub devices: Vec<String>,
}

impl<'a> Demand<'a> {
    /// `None` if the request needs no node. Fails if it asks for more than its hat grants.
    pub fn of(world: &World, id: &'a Id, binding: &'a HatBinding, now: Moment) -> Result<Option<Self>, String> {
        let spec = &binding.spec;
        let Some(hat) = world.hat(&spec.hat) else { return Ok(None) };
        let size = granted_size(&hat.spec, spec)?;
        let Some(requirements) = world.requirements_of(&spec.hat) else { return Ok(None) };

        // Without reservations, one share after the other could keep a card from those who need all of it.
        if requirements.share().is_some() && world.policy().is_some() && !world.is_fair() {
            return Err(format!("the hat {} has a share, which needs `sharing: Fair` in HatPolicy default", spec.hat));
        }

        // A hat that moves keeps its term.
        let status = status_of(binding);
        let ends = match status.bound_at {
            Some(_) => status.expires_at.as_ref().map(|ends| ends.0),
            None => Gang::of(world, binding)
                .and_then(|gang| gang.end_of_term())
                .or_else(|| term(&hat.spec, spec).map(|seconds| seconds_after(now.whole_second().wall, seconds))),
        };

        let requirements = requirements.of_request(&world.evaluator, spec);
        let find = |status| volume::of(world, status, id, now.wall);
        let run = size.filter(|_| !hat.spec.gives_phones()).map(|size| RunDemand {
            resources: size.resources(),
            volume: world.volume_of(hat).filter(|_| world.rules.shares_by(SharingRule::Volumes)).map(find),
            datasets: world.datasets_of(hat).map(find).collect(),
        });

        let demand = Self { id, binding, requirements, run, ends, now };
        Rank::of(binding).and_then(|_| demand.needs_one_node()).map_or(Ok(Some(demand)), Err)
    }

    /// Why the request cannot be a rank of a multi-node job.
    fn needs_one_node(&self) -> Option<String> {
        let volume = self
            .volumes()
            .find(|volume| volume.status.exclusive)
            .map(|volume| format!("only one machine at a time can mount the claim {} of the hat", volume.status.claim));

        volume
            .or_else(|| self.binding.spec.node_name.as_ref().map(|_| "a rank of a job cannot name its node".to_owned()))
    }

    pub fn resources(&self) -> Option<Resources> {
        self.run.as_ref().map(|run| run.resources)
    }

    /// The nodes that the request may get, by name.
    pub fn nodes<'w>(&self, world: &'w World) -> impl Iterator<Item = (&'w str, &'w NodeView)> + use<'a, 'w> {
        let named = self.binding.spec.node_name.as_deref();

        world.nodes().filter(move |(name, node)| node.is_registered() && named.is_none_or(|named| named == *name))
    }

    /// What the request would take with these devices.
    pub fn usage(&self, devices: Vec<String>) -> Usage {
        Usage { devices, share: self.requirements.share(), resources: self.resources(), ends: self.ends }
    }

    /// Whether two requests could need the same part of a node.
    pub fn competes_with(&self, other: &Demand<'_>) -> bool {
        let mut classes = self.requirements.spec().devices.iter().map(|request| request.class);

        (self.run.is_some() && other.run.is_some()) || classes.any(|class| other.requirements.requests(class))
    }

    /// Whether a hat takes something of a node that this request could use there.
    pub fn is_delayed_by(&self, world: &World, node: &NodeView, usage: &Usage) -> bool {
        let mut taken = node.devices().iter().filter(|device| usage.devices.contains(&device.name));
        let competes = (self.run.is_some() && usage.resources.is_some())
            || taken.any(|device| self.requirements.requests(device.class));
        let is_allowed = self.binding.spec.node_name.as_ref().is_none_or(|named| *named == node.name());

        competes && is_allowed && self.offer(world, node, &node.room_when_idle()).is_ok()
    }

    /// Whether the request needs a volume that only one node can mount, and the run of another binding has the same.
    pub fn needs_the_volume_of(&self, world: &World, other: &HatBinding) -> bool {
        self.volumes().any(|own| own.status.exclusive && volume::mounts(world, other, &own.status.claim))
    }

    pub fn volumes(&self) -> impl Iterator<Item = &Volume> {
        self.run.iter().flat_map(RunDemand::volumes)
    }

    /// Whether a node could take the request now if it had the devices, whatever is reserved.
    pub fn is_open(&self, world: &World, node: &NodeView) -> bool {
        unavailable(node, self.id, self.now.steady).is_none()
            && self.lasting_lack(world, node).is_none()
            && self.fault(world, node).is_none()
            && self.present_lack(world, node, &node.room(true)).is_none()
    }

    /// What the request would get of some room on a node, or why that is not enough.
    pub fn offer(&self, world: &World, node: &NodeView, room: &Room<'_>) -> Result<Offer, Misfit> {
        let fit = match self.requirements.share() {
            Some(bytes) => shares::fit(world, node, &self.requirements, bytes, room),
            None => fit(&world.evaluator, node, &self.requirements, &room.devices)
                .map(|fit| (fit.score, fit.devices(node, &room.devices))),
        };
        let fit = match fit {
            Err(misfit) if !misfit.is_about_holders() => return Err(misfit),
            fit => fit,
        };
        if let Some(lack) = self.lasting_lack(world, node).or_else(|| self.fault(world, node)) {
            return Err(lack.into());
        }

        let (score, devices) = fit?;
        match self.present_lack(world, node, room) {
            Some(lack) => Err(lack.into()),
            None => Ok(Offer { score, devices }),
        }
    }

    /// How the free devices of a node meet the requirements, from the cache where possible. It is not for a share.
    pub fn fit(&self, world: &World, node: &NodeView) -> Result<Arc<Fit>, Misfit> {
        let exclusive = world.rules.has(Rule::Exclusive);
        if exclusive && self.requirements.is_by_group() {
            return self.requirements.fit(&world.evaluator, node);
        }

        fit(&world.evaluator, node, &self.requirements, &node.available(exclusive)).map(Arc::new)
    }

    /// What a node lacks for the run even if it is idle.
    pub fn lasting_lack(&self, world: &World, node: &NodeView) -> Option<Lack> {
        let run = self.run.as_ref()?;
        let left = node.allocatable().minus(run.resources);
        let counts = world.rules.shares_by(SharingRule::Resources);

        if counts && left.millicores < 0 {
            Some(Lack::Cores)
        } else if counts && left.memory_bytes < 0 {
            Some(Lack::Memory)
        } else {
            run.lasting_lack(name_of(&node.node.metadata))
        }
    }

    /// What keeps a node from starting any run, until somebody mends it.
    fn fault(&self, world: &World, node: &NodeView) -> Option<Lack> {
        self.run.as_ref()?;

        if world.rules.shares_by(SharingRule::Pods) && !node.starts_pods().unwrap_or(!world.awaits_pod_conditions) {
            Some(Lack::Pods)
        } else {
            (node.node.status.as_ref()?.lacks_disk == Some(true)).then_some(Lack::Disk)
        }
    }

    /// What the run lacks in some room of a node.
    fn present_lack(&self, world: &World, node: &NodeView, room: &Room<'_>) -> Option<Lack> {
        let run = self.run.as_ref()?;
        let left = room.resources.minus(run.resources);
        let counts = world.rules.shares_by(SharingRule::Resources);

        if run.volumes().any(|volume| volume.is_taken(name_of(&node.node.metadata), room.when, self.ends)) {
            Some(Lack::FreeVolume)
        } else if counts && left.millicores < 0 {
            Some(Lack::FreeCores)
        } else {
            (counts && left.memory_bytes < 0).then_some(Lack::FreeMemory)
        }
    }
}

/// Why a node takes no hat at all, or not this binding again.
pub(super) fn unavailable(node: &NodeView, binding: &Id, steady: Duration) -> Option<Misfit> {
    if node.node.spec.revoked == Some(true) {
        Some(Misfit::Revoked)
    } else if node.is_cordoned() {
        Some(Misfit::Cordoned)
    } else if node.is_set_aside() {
        Some(Misfit::SetAside)
    } else if !node.is_ready(steady) || node.is_unreadable {
        Some(Misfit::NotReady)
    } else if node.wears_unassigned() || node.lists(binding) {
        Some(Misfit::Stopping)
    } else if node.is_full() {
        Some(Misfit::Full)
    } else {
        None
    }
}
