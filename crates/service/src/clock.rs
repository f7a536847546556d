//! The monotonic clock.

use std::time::Duration;

use nix::time::{ClockId, clock_gettime};

/// Time since boot, including suspend (`clock_gettime(2)`, `CLOCK_BOOTTIME`).
pub fn since_boot() -> Duration {
    clock_gettime(ClockId::CLOCK_BOOTTIME).map_or(Duration::ZERO, Duration::from)
}
