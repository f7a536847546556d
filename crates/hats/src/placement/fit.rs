//! Checks whether a node meets the requirements of a hat, and chooses its devices.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};

use hatrack_api::HatBindingSpec;
use hatrack_api::cluster_node::{Device, DeviceClass};
use hatrack_api::hat::{DeviceRequest, Requirements};

use super::closeness::{Distance, neighbourhoods};
use super::needs::adapted;
use crate::explain::Misfit;
use crate::requirements::{Evaluator, Signature};
use crate::world::node::{GroupKey, NodeView};

/// The score of a node for a hat. The lowest is the best.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Score {
    /// Total size of the chosen devices, or their total [cost](super::shares) for a share.
    pub size: u128,
    /// Number of free devices that are left in the requested classes, or in all classes if the hat requests no device.
    left: usize,
    distance: Distance,
}

/// How a node meets the requirements.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Fit {
    pub score: Score,
    /// The chosen devices, as indexes into the available ones.
    chosen: Vec<usize>,
}

impl Fit {
    /// Names of the chosen devices, sorted, on a node with such available ones.
    pub fn devices(&self, node: &NodeView, available: &[usize]) -> Vec<String> {
        let chosen = self.chosen.iter().filter_map(|index| Some(&node.devices().get(*available.get(*index)?)?.name));
        let mut names: Vec<String> = chosen.cloned().collect();
        names.sort();
        names
    }
}

/// The requirements of a hat, with a cache of how each group of nodes meets them. All copies of a [`World`](crate::World) share the cache.
#[derive(Debug)]
pub(crate) struct HatRequirements {
    spec: Requirements,
    /// Whether the devices are for the container of a run.
    is_for_run: bool,
    /// Whether phones are cleaned afterwards.
    cleans_phones: bool,
    /// The bytes that a wearer gets of each card, if it shares them.
    share: Option<i64>,
    /// Whether the result is the same for all nodes of a group.
    by_group: bool,
    cache: Mutex<HashMap<GroupKey, Result<Arc<Fit>, Misfit>>>,
    /// What requests with their own counts, a tunnel or a run make of them.
    variants: Mutex<HashMap<Variant, Arc<Self>>>,
}

/// The counts of a request, and whether it has a tunnel and a run.
type Variant = (Vec<(String, i64)>, bool, bool);

/// Maximum number of variants of a hat. A full cache is cleared.
const MAX_VARIANTS: usize = 256;

/// Maximum number of cached groups for each hat. A full cache is cleared.
const MAX_CACHED: usize = 1 << 16;

impl HatRequirements {
    pub fn new(evaluator: &Evaluator, mut spec: Requirements, cleans_phones: bool) -> Self {
        let share = spec.share();

        // A card that is too small for a share then has the usual explanation.
        for request in &mut spec.devices {
            let fits = |amount| format!("device.capacity.memory.compareTo(quantity('{amount}')) >= 0");
            let selector = request.share.as_ref().filter(|_| share.is_some()).map(fits);
            let missing = selector.filter(|selector| !request.selectors.contains(selector));
            request.selectors.extend(missing);
        }

        // The key of a group does not have the room on shared cards.
        let selectors = spec.devices.iter().flat_map(|request| &request.selectors);
        let by_group = share.is_none()
            && spec.node.iter().chain(selectors).all(|expression| evaluator.is_by_signature(expression));
        Self {
            spec,
            is_for_run: false,
            cleans_phones,
            share,
            by_group,
            cache: Mutex::default(),
            variants: Mutex::default(),
        }
    }

    /// The requirements of one request for the hat.
    pub fn of_request(self: &Arc<Self>, evaluator: &Evaluator, request: &HatBindingSpec) -> Arc<Self> {
        if request.devices.is_empty() && request.tunnel_key.is_none() && request.run.is_none() {
            return Arc::clone(self);
        }

        let counts = request.devices.iter().map(|own| (own.name.clone(), own.count)).collect();
        let mut variants = self.variants.lock().unwrap_or_else(PoisonError::into_inner);
        if variants.len() >= MAX_VARIANTS {
            variants.clear();
        }

        let variant = variants.entry((counts, request.tunnel_key.is_some(), request.run.is_some()));
        let is_for_run = request.run.is_some() && !self.spec.has_phones();
        let own = || Self { is_for_run, ..Self::new(evaluator, adapted(&self.spec, request), self.cleans_phones) };
        Arc::clone(variant.or_insert_with(|| Arc::new(own())))
    }

    /// The reason why a device does not take this request, even if it is free and matches.
    pub fn obstacle<'a>(&self, device: &'a Device) -> Option<&'a str> {
        if device.health.takes_new_hats() {
            let for_run = device.why_no_runs().filter(|_| self.is_for_run);
            let for_cleanup = device.why_no_cleanup().filter(|_| self.cleans_phones);
            for_run.or(for_cleanup).or_else(|| self.share.and_then(|_| device.why_no_shares()))
        } else {
            Some(&device.health.reason)
        }
    }

    /// The number of requested devices.
    pub fn count(&self) -> usize {
        self.spec.devices.iter().map(count).sum()
    }

    pub fn requests(&self, class: DeviceClass) -> bool {
        self.spec.devices.iter().any(|request| request.class == class)
    }

    pub fn spec(&self) -> &Requirements {
        &self.spec
    }

    pub fn share(&self) -> Option<i64> {
        self.share
    }

    pub fn is_by_group(&self) -> bool {
        self.by_group
    }

    /// How a node meets the requirements with its free devices. The details of a cached misfit may be those of another node in the group.
    pub fn fit(&self, evaluator: &Evaluator, node: &NodeView) -> Result<Arc<Fit>, Misfit> {
        let group = node.group();
        if let Some(known) = self.cache.lock().unwrap_or_else(PoisonError::into_inner).get(group) {
            return known.clone();
        }
        let result = fit(evaluator, node, self, &node.available(true)).map(Arc::new);
        let mut cache = self.cache.lock().unwrap_or_else(PoisonError::into_inner);
        if cache.len() >= MAX_CACHED {
            cache.clear();
        }
        cache.insert(group.clone(), result.clone());
        result
    }
}

fn count(request: &DeviceRequest) -> usize {
    usize::try_from(request.count.unwrap_or(1)).unwrap_or(1).max(1)
}

/// Checks a node without the cache. `available` are the indexes of the devices to choose from.
pub(crate) fn fit(
    evaluator: &Evaluator,
    node: &NodeView,
    needs: &HatRequirements,
    available: &[usize],
) -> Result<Fit, Misfit> {
    fit_among(evaluator, node, needs, &candidates(node, available))
}

/// The same for devices with a cost in the place of their size, the cheapest first.
pub(super) fn fit_by_cost(
    evaluator: &Evaluator,
    node: &NodeView,
    needs: &HatRequirements,
    available: &[usize],
    costs: &[u128],
) -> Result<Fit, Misfit> {
    let priced = candidates(node, available).into_iter().zip(costs).map(|(it, cost)| Candidate { size: *cost, ..it });

    fit_among(evaluator, node, needs, &priced.collect::<Vec<_>>())
}

fn fit_among(
    evaluator: &Evaluator,
    node: &NodeView,
    needs: &HatRequirements,
    free: &[Candidate<'_>],
) -> Result<Fit, Misfit> {
    let requirements = &needs.spec;
    for expression in &requirements.node {
        match evaluator.evaluate(expression, (&node.node, node.signature), None) {
            Ok(true) => {}
            Ok(false) => return Err(Misfit::Expression(expression.clone())),
            Err(error) => return Err(Misfit::Fails { expression: expression.clone(), error }),
        }
    }
    let mut suitable = vec![];
    for request in &requirements.devices {
        let fitting = suitable_devices(evaluator, node, needs, request, free)?;
        if fitting.len() < count(request) {
            return Err(shortage(evaluator, node, needs, request, free, fitting.len()));
        }
        suitable.push(fitting);
    }
    // One slot for each requested device.
    let requests = requirements.devices.iter().zip(&suitable);
    let slots: Vec<&Vec<usize>> =
        requests.flat_map(|(request, fitting)| std::iter::repeat_n(fitting, count(request))).collect();
    let Some(chosen) = matching(&slots, 0..free.len()) else {
        return Err(Misfit::Contended(requirements.devices.first().map_or(DeviceClass::Gpu, |request| request.class)));
    };
    let is_requested =
        |class: DeviceClass| slots.is_empty() || requirements.devices.iter().any(|request| request.class == class);
    let left = free.iter().filter(|candidate| is_requested(candidate.device.class)).count() - chosen.len();
    let size = total_size(&chosen, free);

    let is_suitable = |index: &usize| suitable.iter().any(|fitting| fitting.binary_search(index).is_ok());
    let sets = neighbourhoods((0..free.len()).filter(is_suitable).map(|index| (index, free[index].device)));
    let close = sets.into_iter().filter(|(_, set)| set.len() >= slots.len()).find_map(|(distance, set)| {
        let chosen = matching(&slots, set.into_iter())?;
        (total_size(&chosen, free) == size).then_some((distance, chosen))
    });
    let (distance, chosen) = close.unwrap_or((Distance::Unknown, chosen));

    // One device is as close to itself on every node.
    let distance = if chosen.len() > 1 { distance } else { Distance::OneRoot };
    Ok(Fit { score: Score { size, left, distance }, chosen })
}

fn total_size(chosen: &[usize], free: &[Candidate<'_>]) -> u128 {
    chosen.iter().map(|index| free[*index].size).fold(0, u128::saturating_add)
}

struct Candidate<'a> {
    device: &'a Device,
    signature: Signature,
    size: u128,
}

/// The available devices, in the order of allocation.
fn candidates<'a>(node: &'a NodeView, available: &[usize]) -> Vec<Candidate<'a>> {
    let devices = node.devices();
    let candidate = |index: &usize| {
        let info = node.device_info[*index];
        Candidate { device: &devices[*index], signature: info.signature, size: info.size }
    };
    available.iter().map(candidate).collect()
}

/// Indexes of the free devices that match a request.
fn suitable_devices(
    evaluator: &Evaluator,
    node: &NodeView,
    requirements: &HatRequirements,
    request: &DeviceRequest,
    free: &[Candidate<'_>],
) -> Result<Vec<usize>, Misfit> {
    let is_offered = |device: &Device| device.class == request.class && requirements.obstacle(device).is_none();

    let mut fitting = vec![];
    for (index, candidate) in free.iter().enumerate().filter(|(_, candidate)| is_offered(candidate.device)) {
        if failing(evaluator, node, request, (candidate.device, candidate.signature))?.is_none() {
            fitting.push(index);
        }
    }
    Ok(fitting)
}

/// The first selector that does not match a device.
fn failing<'a>(
    evaluator: &Evaluator,
    node: &NodeView,
    request: &'a DeviceRequest,
    device: (&Device, Signature),
) -> Result<Option<&'a String>, Misfit> {
    for selector in &request.selectors {
        match evaluator.evaluate(selector, (&node.node, node.signature), Some(device)) {
            Ok(true) => {}
            Ok(false) => return Ok(Some(selector)),
            Err(error) => return Err(Misfit::Fails { expression: selector.clone(), error }),
        }
    }
    Ok(None)
}

/// Why a node has too few devices for a request. That it would lack them even if it were idle comes before that they are in use.
fn shortage(
    evaluator: &Evaluator,
    node: &NodeView,
    requirements: &HatRequirements,
    request: &DeviceRequest,
    free: &[Candidate<'_>],
    fitting: usize,
) -> Misfit {
    let class = request.class;
    let mut present = node.devices().iter().filter(|device| device.class == class).peekable();
    let Some(first) = present.peek().copied() else { return Misfit::NoDevice(class) };
    if let Some(reason) = requirements.obstacle(first)
        && present.all(|device| requirements.obstacle(device).is_some())
    {
        return Misfit::Unusable { class, reason: reason.to_owned() };
    }
    if node.uses_device_plugin(class) {
        return Misfit::LeftToKubernetes(class);
    }

    let usable = candidates(node, &node.available(false));
    let needs = count(request);
    let is_offered = |one: &&Candidate<'_>| one.device.class == class && requirements.obstacle(one.device).is_none();
    let largest = |devices: &[Candidate<'_>]| {
        let largest = devices.iter().rfind(is_offered);
        largest.map_or(Misfit::InUse(class), |largest| unmet(evaluator, node, request, largest))
    };

    // An expression that fails on a device in use holds nothing.
    match suitable_devices(evaluator, node, requirements, request, &usable).map_or(needs, |all| all.len()) {
        0 => only_unusable(evaluator, node, requirements, request).unwrap_or_else(|| largest(&usable)),
        has if has < needs => Misfit::TooFew { class, has, needs, in_use: false },
        _ if fitting > 0 => Misfit::TooFew { class, has: fitting, needs, in_use: true },
        _ => largest(free),
    }
}

/// The misfit if some devices match a request, and none of them takes it.
fn only_unusable(
    evaluator: &Evaluator,
    node: &NodeView,
    requirements: &HatRequirements,
    request: &DeviceRequest,
) -> Option<Misfit> {
    let all = node.devices().iter().zip(node.device_info.iter()).filter(|(device, _)| device.class == request.class);
    let matches = |(device, info): (&Device, _)| matches!(failing(evaluator, node, request, (device, info)), Ok(None));
    let (usable, unusable): (Vec<_>, Vec<_>) = all
        .map(|(device, info)| (device, info.signature))
        .partition(|(device, _)| requirements.obstacle(device).is_none());
    let (device, _) = unusable.into_iter().find(|one| matches(*one))?;
    let misfit = Misfit::Unusable { class: request.class, reason: requirements.obstacle(device)?.to_owned() };
    (!usable.into_iter().any(matches)).then_some(misfit)
}

/// Why the largest free device does not match, with the missing capacity if a selector needs one.
fn unmet(evaluator: &Evaluator, node: &NodeView, request: &DeviceRequest, largest: &Candidate<'_>) -> Misfit {
    let selector = match failing(evaluator, node, request, (largest.device, largest.signature)) {
        Ok(Some(selector)) => selector.clone(),
        Ok(None) => return Misfit::InUse(request.class),
        Err(misfit) => return misfit,
    };
    let needed = evaluator.needed_capacity(&selector);
    let amounts = needed.and_then(|(name, needs)| {
        let has = largest.device.capacity.get(&name)?.value.0.clone();
        Some(Misfit::TooSmall { class: request.class, capacity: name, has, needs })
    });
    amounts.unwrap_or(Misfit::Selector { class: request.class, selector })
}

/// Assigns a device to each slot, with the lowest total size. Devices are tried by size, and one is chosen if all chosen devices still find a slot
/// (augmenting paths). Such sets form a transversal matroid, for which the greedy choice is optimal.
fn matching(slots: &[&Vec<usize>], devices: impl Iterator<Item = usize>) -> Option<Vec<usize>> {
    let mut holds: Vec<Option<usize>> = vec![None; slots.len()];
    let finds_a_slot = |device: &usize| assign(*device, slots, &mut holds, &mut vec![false; slots.len()]);
    let chosen: Vec<usize> = devices.filter(finds_a_slot).take(slots.len()).collect();
    (chosen.len() == slots.len()).then_some(chosen)
}

/// Assigns a device to a matching slot, moving other devices if necessary.
fn assign(device: usize, slots: &[&Vec<usize>], holds: &mut [Option<usize>], seen: &mut [bool]) -> bool {
    for (slot, suitable) in slots.iter().enumerate() {
        if suitable.binary_search(&device).is_err() || std::mem::replace(&mut seen[slot], true) {
            continue;
        }
        if holds[slot].is_none_or(|other| assign(other, slots, holds, seen)) {
            holds[slot] = Some(device);
            return true;
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use fastrand::Rng;

    use super::*;

    /// The lowest total size, by trying every combination.
    fn least(slots: &[&Vec<usize>], sizes: &[u128], taken: &mut Vec<usize>) -> Option<u128> {
        let Some((first, rest)) = slots.split_first() else { return Some(0) };
        let mut best: Option<u128> = None;
        for device in first.iter().copied() {
            if taken.contains(&device) {
                continue;
            }
            taken.push(device);
            let size = least(rest, sizes, taken).map(|size| size + sizes[device]);
            taken.pop();
            best = best.into_iter().chain(size).min();
        }
        best
    }

    #[test]
    fn matching_finds_the_smallest_devices_if_any_match() {
        let mut rng = Rng::new();
        println!("seed {}", rng.get_seed());
        let mut found = 0;
        for _ in 0..3000 {
            let mut sizes: Vec<u128> = (0..rng.usize(0..7)).map(|_| rng.u128(1..9)).collect();
            sizes.sort_unstable();
            let suitable = |rng: &mut Rng| (0..sizes.len()).filter(|_| rng.bool()).collect::<Vec<usize>>();
            let requests: Vec<Vec<usize>> = (0..rng.usize(0..5)).map(|_| suitable(&mut rng)).collect();
            let slots: Vec<&Vec<usize>> = requests.iter().collect();
            let chosen = matching(&slots, 0..sizes.len());
            let size = chosen.map(|chosen| chosen.iter().map(|device| sizes[*device]).sum());
            assert_eq!(size, least(&slots, &sizes, &mut vec![]), "{requests:?} of {sizes:?}");
            found += usize::from(size.is_some() && slots.len() > 1);
        }
        assert!(found > 100, "{found} of several requests could be met");
    }
}
