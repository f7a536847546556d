//! When terms will have freed enough of a node for a request, and who may use the node until then.

use std::borrow::Cow;

use hatrack_api::HatBinding;
use hatrack_api::hat_binding::Reservation;
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use super::demand::{Demand, Offer, unavailable};
use crate::explain::{Lack, Misfit};
use crate::gangs::Gang;
use crate::moment::Moment;
use crate::objects::{name_of, status_of};
use crate::request::Limits;
use crate::succession;
use crate::turns::goes_before_renewal;
use crate::types::{Rule, SharingRule};
use crate::world::room::{Room, Usage, When};
use crate::world::{Id, NodeView, World};

/// What a request would get on a node now without delaying a reservation, or why it does not fit.
pub(super) fn check(world: &World, demand: &Demand<'_>, node: &NodeView) -> Result<Offer, Misfit> {
    if let Some(misfit) = unavailable(node, demand.id, demand.now.steady) {
        return Err(misfit);
    }

    let mut room = node.room(world.rules.has(Rule::Exclusive));
    let offer = demand.offer(world, node, &room)?;
    let delayed = |offer: &Offer| delayed(world, node, demand.id, &demand.usage(offer.devices.clone()), demand.now);
    let Some((other, at)) = delayed(&offer) else { return Ok(offer) };

    // The best devices may be those that the other request needs, while there are some that it does not.
    let services = services_beside(world, &other, node, at);
    let needed = other.offer(world, node, &room_at(node, at, &services, None, demand.now)).map(|offer| offer.devices);
    let needed = needed.unwrap_or_default();
    room.devices.to_mut().retain(|index| !needed.contains(&node.devices()[*index].name));
    room.shared.to_mut().retain(|card| !needed.contains(&node.devices()[card.index].name));

    let spare = demand.offer(world, node, &room).ok().filter(|offer| delayed(offer).is_none());
    spare.ok_or_else(|| Lack::Reservation.into())
}

/// Whether the binding `id` can take this of a node: it ends before each reservation there, or leaves enough.
pub(crate) fn delays_nobody(world: &World, node: &NodeView, id: &Id, usage: &Usage, now: Moment) -> bool {
    delayed(world, node, id, usage, now).is_none()
}

/// A request with a reservation that would not start in time, and that time.
fn delayed<'a>(
    world: &'a World,
    node: &NodeView,
    id: &Id,
    usage: &Usage,
    now: Moment,
) -> Option<(Demand<'a>, Timestamp)> {
    if !world.rules.shares_by(SharingRule::Backfill) {
        return None;
    }

    reserved_on(world, node, id, now).find(|(other, at)| {
        let room = || {
            let mut services = services_beside(world, other, node, *at);
            services.retain(|service| *service != id);
            room_at(node, *at, &services, Some(usage), now)
        };

        usage.ends.is_none_or(|ends| ends > *at)
            && other.is_delayed_by(world, node, usage)
            && other.offer(world, node, &room()).is_err()
    })
}

/// The bindings on a node that renew although a request waits, so that the ends of their terms free nothing for it.
fn services<'n>(world: &World, demand: &Demand<'_>, node: &'n NodeView) -> Vec<&'n Id> {
    let outlasts = |worn: &HatBinding| {
        world.hat(&worn.spec.hat).is_some_and(|hat| succession::renews(hat, worn))
            && !goes_before_renewal(world, demand.binding, worn)
    };

    node.bindings().filter(|id| world.bound(id).is_some_and(outlasts)).collect()
}

/// The same for a request that has a reservation. If that cannot be kept beside all of them, the newest give way, because a promise goes first.
fn services_beside<'n>(world: &World, reserved: &Demand<'_>, node: &'n NodeView, at: Timestamp) -> Vec<&'n Id> {
    let mut found = services(world, reserved, node);
    found.sort_by_key(|id| (world.status(id).and_then(|status| Some(status.bound_at.as_ref()?.0)), *id));

    let mut staying = Vec::new();
    for service in found {
        staying.push(service);
        if reserved.offer(world, node, &room_at(node, at, &staying, None, reserved.now)).is_err() {
            staying.pop();
        }
    }
    staying
}

/// The requests for which a node is reserved, except `id` and the ranks of its job, each with the time from which it needs the node.
fn reserved_on<'a>(
    world: &'a World,
    node: &NodeView,
    id: &Id,
    now: Moment,
) -> impl Iterator<Item = (Demand<'a>, Timestamp)> {
    let name = name_of(&node.node.metadata);
    let here = world.reservations_beside(id).filter(move |(.., reservation)| reservation.node_name == name);

    here.filter_map(move |(other, binding, reservation)| {
        let demand = Demand::of(world, other, binding, now).ok()??;
        Some((demand, reservation.starts_by.0.max(now.wall)))
    })
}

/// What is free on a node at a time, if each hat but the services ends with its term, and one more stays.
fn room_at(node: &NodeView, time: Timestamp, services: &[&Id], more: Option<&Usage>, now: Moment) -> Room<'static> {
    let usages = node.usages(now.wall, services);
    let staying: Vec<_> = usages.filter(|usage| usage.ends.is_none_or(|ends| ends > time)).collect();

    node.room_beside(staying.iter().map(Cow::as_ref).chain(more), When::At(time))
}

/// The reservation that a request should have: the one that it has, unless another is earlier or it cannot be kept. `None` if no end of a term
/// makes room.
pub(crate) fn best_reservation(world: &World, demand: &Demand<'_>) -> Option<Reservation> {
    let kept = status_of(demand.binding).reservation.as_ref().filter(|known| can_be_kept(world, demand, known));

    let mut best: Option<(Timestamp, u128, &str)> = None;
    for (name, node) in demand.nodes(world) {
        let latest = best.map(|(at, ..)| at).or(kept.map(|kept| kept.starts_by.0)).unwrap_or(Timestamp::MAX);
        let found = earliest_on(world, demand, node, &services(world, demand, node), latest);
        best = best.into_iter().chain(found.map(|(at, offer)| (at, offer.score.size, name))).min();
    }

    let earlier = best.filter(|(at, ..)| kept.is_none_or(|kept| *at < kept.starts_by.0));
    let (name, at) = earlier.map(|(at, _, name)| (name, at)).or(kept.map(|it| (&*it.node_name, it.starts_by.0)))?;
    Some(reservation(world, demand, name, at))
}

/// The same for the ranks of a job: the nodes that have room first, all from the time of the last.
pub(crate) fn best_reservations(world: &World, demand: &Demand<'_>, gang: &Gang<'_>) -> Option<Vec<(Id, Reservation)>> {
    let known = gang.waiting.iter().map(|(_, rank)| status_of(rank).reservation.as_ref());
    let kept: Vec<Option<&Reservation>> = known.map(|it| it.filter(|it| can_be_kept(world, demand, it))).collect();
    let promised = |name: &str| kept.iter().flatten().filter(|it| it.node_name == name).map(|it| it.starts_by.0).min();

    let times = demand.nodes(world).filter_map(|(name, node)| {
        let found = earliest_on(world, demand, node, &services(world, demand, node), Timestamp::MAX);
        let at = found.as_ref().map(|(at, _)| *at).into_iter().chain(promised(name)).min()?;
        Some((at, promised(name).is_none(), found.map(|(_, offer)| offer.score.size), name))
    });
    let mut times: Vec<_> = times.collect();
    times.sort_unstable();
    let at = times.get(kept.len().checked_sub(1)?)?.0;

    // A rank keeps its node while that is in time, so that an operator which dies between two writes loses no promise.
    let mut open: Vec<&str> = times.iter().take_while(|(time, ..)| *time <= at).map(|(.., name)| *name).collect();
    let stay = |kept: Option<&Reservation>| {
        let position = open.iter().position(|name| kept.is_some_and(|kept| kept.node_name == *name))?;
        Some(open.remove(position))
    };
    let staying: Vec<Option<&str>> = kept.iter().copied().map(stay).collect();

    let mut others = open.into_iter();
    let nodes = staying.into_iter().map(|name| name.or_else(|| others.next()));
    gang.waiting
        .iter()
        .zip(nodes)
        .map(|((id, _), name)| Some(((*id).clone(), reservation(world, demand, name?, at))))
        .collect()
}

/// Whether a node has room at the promised time, if its services give way.
fn can_be_kept(world: &World, demand: &Demand<'_>, known: &Reservation) -> bool {
    let latest = known.starts_by.0.max(demand.now.wall);
    let node = world.node(&known.node_name).filter(|node| node.is_registered());

    node.is_some_and(|node| earliest_on(world, demand, node, &[], latest).is_some())
}

fn reservation(world: &World, demand: &Demand<'_>, node: &str, at: Timestamp) -> Reservation {
    let warmup = Limits::in_world(world, world.hat(&demand.binding.spec.hat)).warmup;

    let mut reservation = Reservation::new(node.to_owned(), Time(at));
    reservation.warmup_seconds = (warmup > 0).then_some(warmup);
    reservation
}

/// The first time up to `latest` at which a node has room for a request. Two requests that compete never reserve one node.
fn earliest_on(
    world: &World,
    demand: &Demand<'_>,
    node: &NodeView,
    services: &[&Id],
    latest: Timestamp,
) -> Option<(Timestamp, Offer)> {
    let now = demand.now;
    let wanted = demand.requirements.count();
    if node.devices().len() < wanted
        || unavailable(node, demand.id, now.steady).is_some()
        || reserved_on(world, node, demand.id, now).any(|(other, _)| other.competes_with(demand))
    {
        return None;
    }

    let ends =
        node.usages(now.wall, services).filter_map(|usage| Some((usage.ends?.max(now.wall), usage.devices.len())));
    let unmounts = demand.volumes().flat_map(|volume| &volume.holders).filter_map(|(_, ends)| *ends);
    let others = unmounts.chain([now.wall]).map(|at| (at.max(now.wall), 0));
    let mut ends: Vec<(Timestamp, usize)> = ends.chain(others).filter(|(at, _)| *at <= latest).collect();
    ends.sort_unstable();

    // At most so many devices can be had.
    let room = node.room(true);
    let mut free = room.devices.len() + room.shared.len();
    ends.chunk_by(|one, other| one.0 == other.0).find_map(|together| {
        let at = together.first()?.0;
        free += together.iter().map(|(_, devices)| devices).sum::<usize>();

        let offer = (free >= wanted).then(|| demand.offer(world, node, &room_at(node, at, services, None, now)));
        Some((at, offer?.ok()?))
    })
}
