//! Notifications to systemd (sd_notify(3)): readiness, watchdog and status line.

use std::time::Duration;

use sd_notify::NotifyState;
use tokio::time::{MissedTickBehavior, interval};

/// Interval of status updates if the watchdog needs no shorter one.
const STATUS_PERIOD: Duration = Duration::from_secs(10);

/// Sends a notification. Without systemd this does nothing.
pub fn notify(state: &[NotifyState]) {
    if let Err(error) = sd_notify::notify(state) {
        tracing::debug!(%error, "failed to notify systemd");
    }
}

/// Reports readiness once, then the status line and the watchdog forever. It runs on the event loop of all tasks, so that systemd restarts
/// the program if that loop hangs.
pub async fn report(status: impl Fn() -> String) {
    let watchdog = sd_notify::watchdog_enabled();
    notify(&[NotifyState::Ready]);
    let mut ticks = interval(watchdog.map_or(STATUS_PERIOD, |limit| (limit / 2).min(STATUS_PERIOD)));
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut told = String::new();
    loop {
        ticks.tick().await;
        if watchdog.is_some() {
            notify(&[NotifyState::Watchdog]);
        }
        let status = status();
        if status != told {
            notify(&[NotifyState::Status(&status)]);
            told = status;
        }
    }
}
