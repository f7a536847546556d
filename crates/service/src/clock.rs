//! The monotonic clock.

use std::time::Duration;

use nix::time::{ClockId, clock_gettime};

#[cfg(target_os = "linux")]
const WITH_SUSPEND: ClockId = ClockId::CLOCK_BOOTTIME;
/// On macOS, this one continues while the system sleeps.
#[cfg(not(target_os = "linux"))]
const WITH_SUSPEND: ClockId = ClockId::CLOCK_MONOTONIC;

/// Time since boot, including suspend (`clock_gettime(2)`, `CLOCK_BOOTTIME`).
pub fn since_boot() -> Duration {
    clock_gettime(WITH_SUSPEND).map_or(Duration::ZERO, Duration::from)
}
