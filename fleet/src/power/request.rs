//! What is asked of a machine's power, in the steps that every BMC knows.

use std::net::Ipv6Addr;

use anyhow::Result;

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Request {
    /// Switch on
    On,
    /// Cut the power, without a shutdown
    Off,
    /// Restart without a shutdown, or switch on
    Cycle,
    /// Print `on` or `off`
    Status,
    /// Switch on, and boot from the network once.
    #[value(skip)]
    Netboot,
}

impl Request {
    pub fn done(self) -> &'static str {
        match self {
            Self::On | Self::Netboot => "switched on",
            Self::Off => "switched off",
            Self::Cycle => "restarted",
            Self::Status => "asked",
        }
    }
}

#[derive(Debug, Clone, Copy)]
pub enum Reset {
    On,
    Off,
    Restart,
}

/// A baseboard management controller.
pub trait Bmc {
    async fn is_on(&self) -> Result<bool>;
    async fn reset(&self, reset: Reset) -> Result<()>;
    async fn boot_from_network_once(&self) -> Result<()>;

    /// Returns what has happened. Many BMCs refuse a step that changes nothing, and the restart of a machine that is off.
    async fn carry_out(&self, request: Request) -> Result<&'static str> {
        if request == Request::Netboot {
            self.boot_from_network_once().await?;
        }
        match (request, self.is_on().await?) {
            (Request::Status | Request::On, true) => return Ok("on"),
            (Request::Status | Request::Off, false) => return Ok("off"),
            // Nobody has agreed yet to end what runs there.
            (Request::Netboot, true) => {
                return Ok("on already; `nix run .#power -- cycle NAME` restarts it from the network");
            }
            (Request::Off, true) => self.reset(Reset::Off).await?,
            (Request::Cycle, true) => self.reset(Reset::Restart).await?,
            (Request::On | Request::Cycle | Request::Netboot, false) => self.reset(Reset::On).await?,
        }
        Ok(request.done())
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
