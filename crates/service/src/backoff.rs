//! Exponential backoff.

use std::time::Duration;

#[allow(deprecated, reason = "released names")]
pub use crate::deprecated::Pause;

/// Delays that double with each failure, up to a limit. Half of each delay is random.
#[derive(Debug, Clone)]
pub struct ExponentialBackoff {
    min: Duration,
    max: Duration,
    next: Duration,
}

impl ExponentialBackoff {
    /// Delays from `min` to `max`.
    pub const fn new(min: Duration, max: Duration) -> Self {
        Self { min, max, next: min }
    }

    /// The delay after another failure.
    pub fn next_delay(&mut self) -> Duration {
        let next = self.next.min(self.max);
        self.next = next.saturating_mul(2);
        jittered(next)
    }

    /// Starts again with the shortest delay.
    pub fn reset(&mut self) {
        self.next = self.min;
    }

    /// The shortest delay, before jitter.
    pub const fn min(&self) -> Duration {
        self.min
    }

    /// The longest delay, before jitter.
    pub const fn max(&self) -> Duration {
        self.max
    }
}

/// A random time between half of `time` and all of it, so that clients which failed together do not retry together.
pub fn jittered(time: Duration) -> Duration {
    time.mul_f64(0.5 + fastrand::f64() / 2.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn within(time: Duration, milliseconds: u64) {
        let all = Duration::from_millis(milliseconds);
        assert!(time >= all / 2 && time <= all, "{time:?} is not between half of {all:?} and {all:?}");
    }

    #[test]
    fn delay_doubles_up_to_the_limit_until_reset() {
        let mut backoff = ExponentialBackoff::new(Duration::from_millis(100), Duration::from_secs(10));
        for expected in [100, 200, 400, 800, 1_600, 3_200, 6_400, 10_000, 10_000] {
            within(backoff.next_delay(), expected);
        }
        backoff.reset();
        within(backoff.next_delay(), 100);
        for _ in 0..1_000 {
            assert!(backoff.next_delay() <= Duration::from_secs(10));
        }
    }

    #[test]
    fn jitter_is_at_most_half() {
        for _ in 0..1_000 {
            within(jittered(Duration::from_secs(1)), 1_000);
        }
    }
}
