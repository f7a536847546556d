//! Records as log lines, for `journalctl` and Loki.

use hatrack_api::HatSwap;
use hatrack_hats::ticks::{LOG_MESSAGE, Targets, Tick};

use super::channel::{AnnounceOutcome, BoxError, Channel};

/// The operator's log.
pub struct Log;

impl Channel for Log {
    const NAME: &'static str = "log";

    fn is_enabled(&self, targets: &Targets) -> bool {
        targets.log
    }

    async fn announce(&mut self, swap: &HatSwap, _: &Targets) -> Result<AnnounceOutcome, BoxError> {
        let Tick { hat, wearer, event, reason, throttle, occurred_at, binding } = Tick::of(swap);
        tracing::info!(
            hat,
            wearer.spiffeID = wearer.spiffe_id,
            event = event.as_str(),
            reason,
            throttle,
            occurredAt = occurred_at,
            binding,
            "{LOG_MESSAGE}"
        );
        Ok(AnnounceOutcome::Announced)
    }
}
