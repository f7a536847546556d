//! The steps that every baseboard management controller knows, and how they fail.

use std::fmt::{self, Display};
use std::net::Ipv6Addr;
use std::time::Duration;

use tokio::time::{Instant, sleep};

/// The time between two requests of a wait.
pub const PAUSE: Duration = Duration::from_secs(1);

pub trait Bmc {
    async fn look(&self) -> Result<Seen, Fault>;
    /// Sends the request at most once.
    async fn reset(&self, reset: Reset) -> Result<(), Fault>;
    async fn boot_from_network_once(&self) -> Result<(), Fault>;
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reset {
    On,
    Off,
    Restart,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum State {
    On,
    Off,
    PoweringOn,
    PoweringOff,
    Paused,
}

impl Display for State {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::On => "on",
            Self::Off => "off",
            Self::PoweringOn => "powering on",
            Self::PoweringOff => "powering off",
            Self::Paused => "paused",
        })
    }
}

#[derive(Debug, Clone)]
pub struct Seen {
    pub state: State,
    /// The time of the last reset, by the clock of the BMC. Few tell it.
    pub last_reset: Option<String>,
}

#[derive(Debug)]
pub enum Fault {
    /// The request was certainly not carried out, and may succeed later.
    Busy(anyhow::Error),
    /// The request may have been carried out.
    Unclear(anyhow::Error),
    /// Asking again does not help. After a refused login it would lock the account.
    Final(anyhow::Error),
}

impl From<anyhow::Error> for Fault {
    fn from(error: anyhow::Error) -> Self {
        Self::Final(error)
    }
}

impl Fault {
    pub fn into_error(self) -> anyhow::Error {
        let (Self::Busy(error) | Self::Unclear(error) | Self::Final(error)) = self;
        error
    }

    /// For a request whose repetition does no harm.
    pub fn harmless(self) -> Self {
        match self {
            Self::Unclear(error) => Self::Busy(error),
            other => other,
        }
    }
}

/// Repeats a step that may be done twice, until it succeeds, fails for good, or `limit` has passed.
pub async fn persist<T>(limit: Duration, step: impl AsyncFn() -> Result<T, Fault>) -> anyhow::Result<T> {
    let deadline = Instant::now() + limit;
    loop {
        match step().await {
            Err(Fault::Busy(_) | Fault::Unclear(_)) if Instant::now() < deadline => sleep(PAUSE).await,
            done => return done.map_err(Fault::into_error),
        }
    }
}

/// Splits `HOST`, `HOST:PORT` or `[HOST]:PORT`.
pub fn host_and_port(address: &str, default: u16) -> (&str, u16) {
    let split = address.rsplit_once(':').filter(|_| address.parse::<Ipv6Addr>().is_err());
    let (host, port) = split.and_then(|(host, port)| Some((host, port.parse().ok()?))).unwrap_or((address, default));
    (host.trim_matches(['[', ']']), port)
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_last_group_of_an_address_is_no_port() {
        let split = ["bmc", "bmc:7", "fd00::7", "[fd00::7]", "[fd00::7]:8"].map(|it| super::host_and_port(it, 1));
        assert_eq!(split, [("bmc", 1), ("bmc", 7), ("fd00::7", 1), ("fd00::7", 1), ("fd00::7", 8)]);
    }
}
