//! Chooses the cards for a share. It goes to the shared card on which it leaves the least, and takes a whole one only if it fits on none.

use super::fit::{HatRequirements, Score, fit_by_cost};
use crate::explain::Misfit;
use crate::types::SharingRule;
use crate::world::room::Room;
use crate::world::{NodeView, World};

/// What it costs to take a whole card, beside its size. No card has so many bytes.
const WHOLE_CARD: u128 = 1 << 96;

/// The score and the cards of a share of so many bytes in some room of a node.
pub(super) fn fit(
    world: &World,
    node: &NodeView,
    requirements: &HatRequirements,
    bytes: i64,
    room: &Room<'_>,
) -> Result<(Score, Vec<String>), Misfit> {
    let bytes = u128::from(bytes.unsigned_abs());
    let shared = room.shared.iter().filter(|card| card.left >= bytes || !world.rules.shares_by(SharingRule::Shares));
    let whole = room.devices.iter().map(|index| (WHOLE_CARD.saturating_add(node.device_info[*index].size), *index));

    let mut cards: Vec<(u128, usize)> = shared.map(|card| (card.left, card.index)).chain(whole).collect();
    cards.sort_by_key(|(cost, _)| *cost);

    let (costs, available): (Vec<u128>, Vec<usize>) = cards.into_iter().unzip();
    let fit = fit_by_cost(&world.evaluator, node, requirements, &available, &costs)?;
    Ok((fit.score, fit.devices(node, &available)))
}
