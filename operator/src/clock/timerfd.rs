//! The timer of Linux.

use std::io;
use std::os::fd::{AsFd, AsRawFd, RawFd};

use jiff::Timestamp;
use nix::errno::Errno;
use nix::sys::time::TimeSpec;
use nix::sys::timer::{Expiration, TimerSetTimeFlags};
use nix::sys::timerfd::{ClockId, TimerFd, TimerFlags};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;

/// The year 2255: a timer that is only triggered when the clock is set.
const NEVER: TimeSpec = TimeSpec::new(9_000_000_000, 0);

/// A timer for the wall clock. It also ends when that clock is set or the machine resumes from suspend (`timerfd_create(2)`,
/// `TFD_TIMER_CANCEL_ON_SET`).
pub struct Alarm(AsyncFd<Timer>);

struct Timer(TimerFd);

impl AsRawFd for Timer {
    fn as_raw_fd(&self) -> RawFd {
        self.0.as_fd().as_raw_fd()
    }
}

impl Alarm {
    pub fn new() -> io::Result<Self> {
        let timer = TimerFd::new(ClockId::CLOCK_REALTIME, TimerFlags::TFD_NONBLOCK | TimerFlags::TFD_CLOEXEC)?;
        Ok(Self(readable(Timer(timer))?))
    }

    /// Waits until `at`, or until the clock is set.
    pub async fn ring(&self, at: Option<Timestamp>) -> io::Result<()> {
        let spec = at.map_or(NEVER, |at| {
            // Zero would disarm the timer.
            TimeSpec::new(at.as_second().max(0), i64::from(at.subsec_nanosecond().max(1)))
        });
        let flags = TimerSetTimeFlags::TFD_TIMER_ABSTIME | TimerSetTimeFlags::TFD_TIMER_CANCEL_ON_SET;
        self.0.get_ref().0.set(Expiration::OneShot(spec), flags)?;
        loop {
            let mut ready = self.0.readable().await?;
            match self.0.get_ref().0.wait() {
                Err(Errno::EAGAIN) => ready.clear_ready(),
                Err(error) => return Err(error.into()),
                Ok(()) => {
                    ready.clear_ready();
                    return Ok(());
                }
            }
        }
    }
}

#[allow(deprecated, reason = "its successor is unsafe, and an owned timer meets its conditions")]
fn readable(timer: Timer) -> io::Result<AsyncFd<Timer>> {
    AsyncFd::with_interest(timer, Interest::READABLE)
}
