//! The time of a decision.

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};

/// A point in time on two clocks. Terms, cooldowns and warmups use the wall clock, which can be stepped. The silence of a node is measured on the
/// steady clock, which cannot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Moment {
    /// The wall clock (`CLOCK_REALTIME`).
    pub wall: Timestamp,
    /// Time since any fixed point, such as boot (`CLOCK_BOOTTIME`).
    pub steady: Duration,
}

impl Moment {
    /// The beginning of this second: Kubernetes stores times in whole seconds.
    pub(crate) fn whole_second(self) -> Self {
        let wall = Timestamp::from_second(self.wall.as_second()).unwrap_or(self.wall);
        Self { wall, steady: self.steady }
    }

    /// This moment plus a duration, on both clocks.
    #[must_use]
    pub fn after(self, duration: Duration) -> Self {
        let wall = self.wall.saturating_add(SignedDuration::try_from(duration).unwrap_or(SignedDuration::MAX));
        Self { wall: wall.unwrap_or(Timestamp::MAX), steady: self.steady.saturating_add(duration) }
    }

    /// The wall-clock time 24 hours earlier.
    pub(crate) fn a_day_ago(self) -> Timestamp {
        self.wall.saturating_sub(SignedDuration::from_hours(24)).unwrap_or(Timestamp::MIN)
    }

    /// How long until the wall clock reaches a time; zero if it has passed.
    pub(crate) fn until(self, wall: Timestamp) -> Duration {
        Duration::try_from(wall.duration_since(self.wall)).unwrap_or_default()
    }
}

/// A time plus seconds, saturating. A negative number counts as 0.
pub(crate) fn seconds_after(time: Timestamp, seconds: i64) -> Timestamp {
    time.checked_add(SignedDuration::from_secs(seconds.max(0))).unwrap_or(Timestamp::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn adding_seconds_saturates() {
        let now = Timestamp::from_second(1_700_000_000).unwrap();
        assert_eq!(seconds_after(now, 60).as_second(), 1_700_000_060);
        assert_eq!(seconds_after(now, i64::MAX), Timestamp::MAX);
        assert_eq!(seconds_after(now, -5), now);
        let moment = Moment { wall: now, steady: Duration::ZERO };
        assert_eq!(moment.after(Duration::MAX).wall, Timestamp::MAX);
        assert_eq!(moment.until(seconds_after(now, 7)), Duration::from_secs(7));
        assert_eq!(moment.until(Timestamp::UNIX_EPOCH), Duration::ZERO);
    }
}
