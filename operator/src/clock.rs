//! The current time, and a timer for the wall clock.

#[cfg(not(target_os = "linux"))]
mod polling;
#[cfg(target_os = "linux")]
mod timerfd;

use hatrack_hats::Moment;
use hatrack_service::clock::since_boot;
use jiff::Timestamp;

#[cfg(not(target_os = "linux"))]
pub use self::polling::Alarm;
#[cfg(target_os = "linux")]
pub use self::timerfd::Alarm;

/// The current time on both clocks.
pub fn now() -> Moment {
    Moment { wall: Timestamp::now(), steady: since_boot() }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use jiff::SignedDuration;

    use super::*;

    #[tokio::test]
    async fn alarm_rings_at_each_time_that_is_set() {
        let alarm = Alarm::new().unwrap();
        for milliseconds in [20, -20, 20] {
            let at = Timestamp::now() + SignedDuration::from_millis(milliseconds);
            alarm.ring(Some(at)).await.unwrap();
            assert!(Timestamp::now() >= at);
        }
        let never = tokio::time::timeout(Duration::from_millis(50), alarm.ring(None));
        assert!(never.await.is_err());
    }
}
