//! Counts how often in a row the write of each object has failed.

use std::collections::BTreeMap;

/// Limit of consecutive conflicts. After that, the operator waits before the next decision, and skips an object that changes too often.
pub const MAX_CONFLICTS: u32 = 3;

pub struct Streaks<K>(BTreeMap<K, u32>);

impl<K: Ord> Streaks<K> {
    pub fn new() -> Self {
        Self(BTreeMap::new())
    }

    /// Returns whether that was too often.
    pub fn fail(&mut self, object: K) -> bool {
        let times = self.0.entry(object).or_default();
        *times += 1;

        *times > MAX_CONFLICTS
    }

    /// An agent answers each write to its node with one of its own, so a busy node has many conflicts and still gets on.
    pub fn succeed(&mut self, object: &K) {
        self.0.remove(object);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_write_that_succeeds_ends_the_streak_of_its_object_alone() {
        let mut streaks = Streaks::new();
        for _ in 0..MAX_CONFLICTS {
            assert!(!streaks.fail("busy") && !streaks.fail("restless"));
        }

        streaks.succeed(&"busy");
        assert!(!streaks.fail("busy"));
        assert!(streaks.fail("restless"));
    }
}
