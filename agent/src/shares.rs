//! Compares the memory that shared cards use with their shares. Nothing enforces a share, so wearers are at least told.

pub mod monitor;

use std::collections::{BTreeMap, BTreeSet};

use hatrack_api::share::KNOWN_TO_PLUGIN;
use hatrack_discover::gauges::measurement::{DEVICE_MEMORY, Measurements, Quantity};

use crate::config::Config;
use crate::node_store::CachedNode;

/// The names of the cards that use more memory than their shares add up to.
pub type Overused = BTreeSet<String>;

/// Whether the cards of this machine can be shared. The plugin for runs may be older than the agent.
pub fn offers_shares(config: &Config) -> bool {
    !config.runs || config.wear.holds.join(KNOWN_TO_PLUGIN).exists()
}

/// The bytes that the shares of each card add up to.
pub fn sums(node: &CachedNode) -> BTreeMap<String, f64> {
    let CachedNode::Present(node) = node else { return BTreeMap::new() };
    let hats = node.status.iter().flat_map(|status| status.hats.iter().flatten());

    let mut sums = BTreeMap::new();
    for (hat, share) in hats.filter_map(|hat| Some((hat, hat.share?))) {
        for card in &hat.devices {
            #[expect(clippy::cast_precision_loss, reason = "measurements are no more exact")]
            let bytes = share.bytes as f64;
            *sums.entry(card.clone()).or_default() += bytes;
        }
    }
    sums
}

/// The bytes that a card uses beyond the sum of its shares. `None` if it does not tell.
pub fn excess(measured: &Measurements, card: &str, sum: f64) -> Option<f64> {
    let used = measured.get(card)?.iter().find(|it| it.quantity == Quantity::MemoryUsed && it.part == DEVICE_MEMORY)?;

    Some((used.value - sum).max(0.0))
}

/// A measurement can be a period old, and so include a share that has ended since.
fn overused(measured: &Measurements, before: &BTreeMap<String, f64>, now: BTreeMap<String, f64>) -> Overused {
    let is_overused = |(card, sum): &(String, f64)| {
        before.get(card).and_then(|earlier| excess(measured, card, sum.max(*earlier))).is_some_and(|bytes| bytes > 0.0)
    };

    now.into_iter().filter(is_overused).map(|(card, _)| card).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_card_is_overused_only_beyond_the_shares_of_the_whole_period() {
        let used = json!({"gpu-0": [{"quantity": "memoryUsed", "part": "device", "value": 10.0}]});
        let measured = serde_json::from_value(used).unwrap();
        let shares = |card: &str, sum| BTreeMap::from([(card.to_owned(), sum)]);
        let count = |card, before, now| overused(&measured, &shares(card, before), shares(card, now)).len();

        assert_eq!(count("gpu-0", 8.0, 8.0), 1);
        assert_eq!([count("gpu-0", 10.0, 10.0), count("gpu-0", 16.0, 8.0), count("gpu-1", 8.0, 8.0)], [0; 3]);
    }

    #[test]
    fn a_machine_with_an_older_plugin_offers_no_shares() {
        let holds = tempfile::tempdir().unwrap();
        let mut config = Config::default();
        config.wear.holds = holds.path().to_owned();
        assert!(offers_shares(&config));

        config.runs = true;
        assert!(!offers_shares(&config));

        std::fs::write(holds.path().join(KNOWN_TO_PLUGIN), "").unwrap();
        assert!(offers_shares(&config));
    }
}
