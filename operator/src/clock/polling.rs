//! The timer of macOS, where the operator runs in the sandbox.

use std::io;
use std::time::Duration;

use jiff::Timestamp;

/// The longest time for which a suspend or a set clock goes unnoticed.
const PERIOD: Duration = Duration::from_secs(1);

pub struct Alarm;

impl Alarm {
    #[allow(clippy::unnecessary_wraps, reason = "the timer of Linux can fail")]
    pub fn new() -> io::Result<Self> {
        Ok(Self)
    }

    /// Waits until `at`.
    pub async fn ring(&self, at: Option<Timestamp>) -> io::Result<()> {
        let Some(at) = at else { return std::future::pending().await };
        while let Ok(left) = Duration::try_from(at.duration_since(Timestamp::now())) {
            tokio::time::sleep(left.min(PERIOD)).await;
        }
        Ok(())
    }
}
