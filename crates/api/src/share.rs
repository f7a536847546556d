//! Shares: several wearers on one card, each with a part of its memory. Operator, agent and plugin use the same rule, and nothing enforces it
//! on the card.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The variable that tells a wearer the bytes of its share.
pub const VARIABLE: &str = "HATRACK_SHARE_BYTES";

/// What follows the name of a card in the agent's message about the hats on it.
#[doc(hidden)]
pub const OVERUSED: &str = " uses more memory than its shares add up to";

/// File among the holds of runs, by which the plugin says that it knows shares. No binding has this name.
#[doc(hidden)]
pub const KNOWN_TO_PLUGIN: &str = ".shares";

/// The thousandths of a whole card.
pub const WHOLE: usize = 1000;

/// The part of its cards that a wearer has.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct Share {
    /// Memory of each card, in bytes.
    #[schemars(range(min = 1))]
    pub bytes: i64,
    /// The same as thousandths of a card, added up over all of them. Turns and usage count these.
    #[schemars(range(min = 1))]
    pub thousandths: i64,
}

impl Share {
    /// So many bytes of each of some cards, which have these amounts of memory.
    pub fn of(bytes: i64, cards: impl IntoIterator<Item = u128>) -> Self {
        let part = |memory: u128| (u128::from(bytes.unsigned_abs()) * WHOLE as u128 + memory / 2) / memory.max(1);
        let thousandths: u128 = cards.into_iter().map(part).sum();

        Self { bytes, thousandths: thousandths.max(1).try_into().unwrap_or(i64::MAX) }
    }

    /// `bytes` as a quantity, such as `8Gi`.
    pub fn amount(self) -> String {
        crate::quantity::from_bytes(self.bytes.unsigned_abs()).0
    }
}

/// What a wearer has of so many devices, in thousandths of one.
pub fn thousandths(devices: usize, share: Option<Share>) -> usize {
    share.and_then(|share| share.thousandths.try_into().ok()).unwrap_or(usize::MAX).min(devices * WHOLE)
}

/// Whether one card can have these holders: it has only one, or their shares fit into its memory. `None` is a holder of the whole card.
pub fn can_hold(memory: Option<u128>, holders: &[Option<Share>]) -> bool {
    let sum: Option<u128> = holders.iter().map(|share| share.map(|it| u128::from(it.bytes.unsigned_abs()))).sum();

    holders.len() <= 1 || sum.zip(memory).is_some_and(|(sum, memory)| sum <= memory)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_card_has_one_holder_or_shares_that_fit() {
        let share = |bytes| Some(Share::of(bytes, [24]));

        assert!(can_hold(None, &[None]) && can_hold(Some(24), &[share(8), share(16)]));
        assert!(!can_hold(Some(24), &[share(9), share(16)]));
        assert!(!can_hold(Some(24), &[share(1), None]) && !can_hold(Some(24), &[None, None]));
        assert!(!can_hold(None, &[share(1), share(1)]));
    }

    #[test]
    fn a_share_counts_as_its_part_of_each_card() {
        assert_eq!(thousandths(2, Some(Share::of(8, [12, 32]))), 667 + 250);
        assert_eq!(thousandths(1, Some(Share::of(1, [1 << 40]))), 1);
        assert_eq!(thousandths(2, None), 2000);
    }
}
