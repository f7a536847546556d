//! Why no machine can take a request, however long it waits.

use hatrack_api::cluster_node::{Device, DeviceClass, HealthState};
use hatrack_api::hat_policy::throttle::MAX_BINDINGS_PER_WEARER;
use hatrack_api::rank::{self, Rank};
use hatrack_api::resources::Resources;
use hatrack_api::{Hat, HatBinding};

use super::demand::Demand;
use super::needs::device_count;
use crate::explain::{self, Lack, Misfit, Unschedulable};
use crate::request::allows_sweeps;
use crate::world::{NodeView, World};

/// The limit that a request would exceed even if it were the only one.
pub(super) fn exceeded_limit(world: &World, hat: &Hat, binding: &HatBinding) -> Option<String> {
    let ranks = i64::from(Rank::of(binding).map_or(1, |rank| rank.count));
    let wanted = i64::try_from(device_count(&hat.spec, &binding.spec)).ok()? * ranks;

    let devices = hat.spec.throttles.as_ref().and_then(|throttles| throttles.max_devices_per_wearer);
    if let Some(most) = devices.filter(|most| *most < wanted) {
        return Some(format!(
            "the request needs {wanted} devices, and the hat allows a wearer {most} (maxDevicesPerWearer)"
        ));
    }
    if let Some(most) = hat.spec.max_wearers.filter(|most| *most < ranks) {
        return Some(format!("the job counts as {ranks} wearers, and the hat allows {most} (maxWearers)"));
    }

    let explicit = world.policy()?.spec.throttles.as_ref().and_then(|throttles| throttles.max_bindings_per_wearer);
    let most = explicit.or((!allows_sweeps(world, hat)).then_some(MAX_BINDINGS_PER_WEARER))?;
    (ranks > most.max(1)).then(|| {
        format!("the job needs {ranks} bindings, and HatPolicy default allows a wearer {most} (maxBindingsPerWearer)")
    })
}

/// `None` if enough machines would fit when they are idle and in order.
pub(super) fn reason(world: &World, demand: &Demand<'_>) -> Option<String> {
    let rank = Rank::of(demand.binding);
    let wanted = rank.map_or(1, |rank| rank.count as usize);

    let mut misfits: Vec<(&NodeView, Misfit)> = vec![];
    let mut fitting = 0;
    for (_, node) in demand.nodes(world) {
        match lasting_misfit(world, demand, node) {
            Some(misfit) => misfits.push((node, misfit)),
            None if fitting + 1 >= wanted => return None,
            None => fitting += 1,
        }
    }

    if fitting == 0 {
        return Some(of_all(demand, misfits, demand.run.is_some() && rank.is_none()));
    }
    let others: Vec<Misfit> = misfits.into_iter().map(|(_, misfit)| misfit).collect();
    let others = if others.is_empty() { String::new() } else { format!(" ({})", explain::summary(&others)) };
    Some(format!("the job needs {wanted} machines, and only {fitting} would fit{others}"))
}

/// The reason if no machine fits. `may_spread` says whether the request could be a multi-node job instead.
fn of_all(demand: &Demand<'_>, misfits: Vec<(&NodeView, Misfit)>, may_spread: bool) -> String {
    let named = demand.binding.spec.node_name.as_deref();

    let with = |lack: Lack| misfits.iter().filter(move |(_, misfit)| *misfit == lack.into()).map(|(node, _)| *node);
    let most = |lack: Lack, amount: fn(Resources) -> i64| with(lack).map(|node| amount(node.allocatable())).max();
    let too_few = misfits.iter().filter_map(|(_, misfit)| match misfit {
        Misfit::TooFew { class, has, needs, .. } => Some((*has, *class, *needs)),
        _ => None,
    });

    let largest = named.map_or_else(|| "the largest machine that fits otherwise".to_owned(), str::to_owned);
    let wanted = demand.resources().unwrap_or_default();
    if let Some(has) = most(Lack::Memory, |resources| resources.memory_bytes) {
        let (needs, has) = (gibibytes(wanted.memory_bytes), gibibytes(has));
        format!("the run needs {needs} of memory, and {largest} has {has} for runs")
    } else if let Some(has) = most(Lack::Cores, |resources| resources.millicores) {
        format!("the run needs {} cores, and {largest} has {} for runs", cores(wanted.millicores), cores(has))
    } else if with(Lack::Claim).next().is_some() {
        "the PersistentVolumeClaim of the hat's volume does not exist".to_owned()
    } else if let Some((has, class, needs)) = too_few.max().filter(|_| with(Lack::Volume).next().is_none()) {
        let reason =
            format!("the request needs {needs} {class}s, and {} has {has}", named.unwrap_or("the largest machine"));
        let mut requests = demand.requirements.spec().devices.iter().filter(|_| may_spread && named.is_none());

        match requests.find(|request| request.class == class) {
            Some(request) => format!("{reason}; {}", rank::hint(&request.name, needs, has)),
            None => reason,
        }
    } else {
        match (named, misfits.first()) {
            (Some(name), None) => format!("no machine is registered as {name}"),
            (None, None) => "no machine is registered".to_owned(),
            _ => {
                let misfits = misfits.into_iter().map(|(_, misfit)| misfit).collect();
                format!("no machine fits ({})", Unschedulable::NoNode(misfits))
            }
        }
    }
}

/// What a node lacks for good. A device that is broken may be mended, and one that cannot be checked may fit.
pub(super) fn lasting_misfit(world: &World, demand: &Demand<'_>, node: &NodeView) -> Option<Misfit> {
    if node.node.spec.revoked == Some(true) {
        return Some(Misfit::Revoked);
    }
    node.node.status.as_ref()?.devices.as_ref()?;

    let never_tells_its_memory = |device: &Device| {
        demand.requirements.share().is_some() && device.health.state == HealthState::Ready && device.memory().is_none()
    };
    let may_be_mended = |class: DeviceClass| {
        let present = || node.devices().iter().filter(move |device| device.class == class);
        let requests = demand.requirements.spec().devices.iter().filter(|request| request.class == class);
        let wanted: i64 = requests.map(|request| request.count.unwrap_or(1)).sum();
        present().any(|device| demand.requirements.obstacle(device).is_some() && !never_tells_its_memory(device))
            && i64::try_from(present().count()).is_ok_and(|all| all >= wanted)
    };

    match demand.offer(world, node, &node.room_when_idle()).err()? {
        Misfit::Fails { .. } => None,
        Misfit::Unusable { class, .. }
        | Misfit::TooFew { class, .. }
        | Misfit::TooSmall { class, .. }
        | Misfit::Selector { class, .. }
        | Misfit::Contended(class)
            if may_be_mended(class) =>
        {
            demand.lasting_lack(world, node).map(Misfit::from)
        }
        misfit if misfit == Lack::Pods.into() || misfit == Lack::Disk.into() => None,
        misfit => Some(misfit),
    }
}

fn cores(millicores: i64) -> String {
    decimal(millicores.max(0), 1000)
}

fn gibibytes(bytes: i64) -> String {
    format!("{}Gi", decimal(bytes.max(0), 1 << 30))
}

/// A quotient, rounded down to at most two decimal places.
fn decimal(amount: i64, unit: i64) -> String {
    let text = format!("{}.{:02}", amount / unit, amount % unit * 100 / unit);

    text.trim_end_matches('0').trim_end_matches('.').to_owned()
}
