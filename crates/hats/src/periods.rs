//! Timeouts that the operator configures. All others are in HatPolicy.

use std::time::Duration;

/// Timeouts for machines. Agents and modules are built for the defaults.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Periods {
    /// How long a node is Ready after it renewed its Lease. Default: 40 s.
    pub lease: Duration,
    /// How long a node may take to stop a hat. Default: 30 s.
    pub stop: Duration,
    /// How long a lost device has to come back. Default: 60 s.
    pub device_grace: Duration,
    /// Minimum time between two changes of a held request that differ only in messages. Default: 60 s.
    pub text: Duration,
}

impl Default for Periods {
    fn default() -> Self {
        Self {
            lease: Duration::from_secs(40),
            stop: Duration::from_secs(30),
            device_grace: Duration::from_mins(1),
            text: Duration::from_mins(1),
        }
    }
}
