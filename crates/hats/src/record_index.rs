//! `swapIndex` in the status of the policy: the few records that a client has to read, in a cluster that has too many to list.

use std::collections::BTreeSet;

use hatrack_api::hat::SuccessionPolicy;
use hatrack_api::hat_policy::SwapsOfHat;
use hatrack_api::{Hat, HatSwap};
use jiff::Timestamp;

use crate::lifecycle::{Cause, cause, ends_a_term, starts_a_cooldown};
use crate::moment::seconds_after;
use crate::objects::name_of;
use crate::request::Limits;
use crate::succession::{self, LOOK_BACK};
use crate::turns;
use crate::world::World;

/// As many as `hatrack hats HAT` shows.
pub(crate) const NEWEST_OF_A_HAT: usize = 5;

/// Number of the newest cooldowns, whose wearers may ask again before the index follows. Of the others, it has those with a request.
const COOLDOWNS: usize = 8;

/// Number of ends of terms and of successions, from which a client tells whose place a request takes.
const SUCCESSIONS: usize = 16;

/// Number of waiting wearers whose last admissions it has. A client takes others to have had none, which makes its forecast less exact.
const TURNS: usize = 32;

/// Limits of the whole index, as in the schema. Beyond them there is none, and clients list all records.
const MAX_HATS: usize = 256;
const MAX_NAMES: usize = 2048;

pub(crate) fn of(world: &World, now: Timestamp) -> Option<Vec<SwapsOfHat>> {
    world.evicted_swaps()?;

    let admissions = last_admissions(world, now);
    let index: Vec<SwapsOfHat> =
        world.hats().map(|hat| of_hat(world, hat, &admissions, now)).filter(|entry| !entry.names.is_empty()).collect();
    let names: usize = index.iter().map(|entry| entry.names.len()).sum();

    (index.len() <= MAX_HATS && names <= MAX_NAMES).then_some(index)
}

/// Of each wearer that waits, the last admission with each hat.
fn last_admissions(world: &World, now: Timestamp) -> Vec<&HatSwap> {
    if !world.is_fair() || world.waiting.is_empty() {
        return vec![];
    }

    let worn = |wearer: &str| world.worn_by(wearer).map(|(_, holding)| holding.bindings).sum::<usize>();
    let waiting = world.live_of_wearer.wearers().filter(|(wearer, live)| *live > worn(wearer)).take(TURNS);
    let last = waiting.flat_map(|(wearer, _)| {
        let mut hats = BTreeSet::new();
        turns::admissions(world, wearer, now).filter(move |swap| hats.insert(&swap.spec.hat))
    });
    last.collect()
}

fn of_hat(world: &World, hat: &Hat, admissions: &[&HatSwap], now: Timestamp) -> SwapsOfHat {
    let name = name_of(&hat.metadata);
    let records = || world.records.of_hat(name);
    let mut needed: Vec<&HatSwap> = records().take(NEWEST_OF_A_HAT).collect();
    needed.extend(admissions.iter().filter(|swap| swap.spec.hat == name));

    let cooldown = Limits::under(Some(hat), world.policy()).cooldown;
    let recent = records().take_while(|swap| seconds_after(swap.spec.occurred_at.0, cooldown) > now);
    let mut wearers = BTreeSet::new();
    for swap in recent.filter(|swap| starts_a_cooldown(&swap.spec)) {
        let wearer = &swap.spec.wearer.spiffe_id;
        let has_request = || world.live_of(wearer).filter_map(|id| world.bound(id)).any(|live| live.spec.hat == name);

        if wearers.insert(wearer) && (wearers.len() <= COOLDOWNS || has_request()) {
            needed.push(swap);
        }
    }

    if succession::policy(hat) == SuccessionPolicy::None {
        needed.extend(records().find(|swap| ends_a_term(&swap.spec)));
    }
    if hat.spec.max_wearers.is_some() {
        let passes_on = |swap: &&HatSwap| matches!(cause(&swap.spec), Some(Cause::TermEnded | Cause::Succeeded));
        needed.extend(records().take(LOOK_BACK).filter(passes_on).take(SUCCESSIONS));
    }

    let names: BTreeSet<&str> = needed.iter().map(|swap| name_of(&swap.metadata)).collect();
    let mut entry = SwapsOfHat::default();
    name.clone_into(&mut entry.hat);
    entry.names = names.into_iter().map(str::to_owned).collect();
    entry
}
