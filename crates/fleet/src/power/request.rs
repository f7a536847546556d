//! What is asked of a machine's power. A request has succeeded when the BMC shows the state, not when it accepts the request.

use std::time::Duration;

use anyhow::{Context as _, Result};
use hatrack_service::error::{WithHint as _, reason, refusal};
use tokio::time::{Instant, sleep};

use super::bmc::{Bmc, Fault, PAUSE, Reset, Seen, State, persist};

/// How long a restart has to show itself. A warm reset never does, unless the BMC tells the time of the last reset.
const SIGN_OF_RESTART: Duration = Duration::from_secs(20);

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Request {
    /// Switch on
    On,
    /// Cut the power, without a shutdown
    Off,
    /// Restart without a shutdown, or switch on
    Cycle,
    /// Print `on`, `off`, `powering on`, `powering off` or `paused`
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

/// The power switch of one machine.
pub struct Switch<'a, B> {
    pub bmc: &'a B,
    pub name: &'a str,
    /// The limit of each wait.
    pub limit: Duration,
}

impl<B: Bmc> Switch<'_, B> {
    /// Returns what was seen. Many BMCs refuse a step that changes nothing, and the restart of a machine that is off.
    pub async fn carry_out(&self, request: Request) -> Result<String> {
        let mut seen = self.look().await?;
        if seen.state == State::PoweringOff && matches!(request, Request::On | Request::Netboot) {
            seen = self.wait(|seen| seen.state != State::PoweringOff).await?;
        }
        Ok(match (request, seen.state) {
            (Request::Status, state)
            | (Request::On, state @ (State::On | State::Paused))
            | (Request::Off, state @ State::Off) => state.to_string(),
            (Request::On, State::PoweringOn) => self.wait(|seen| seen.state == State::On).await?.state.to_string(),
            (Request::Off, _) => self.reach(Reset::Off, State::Off).await.map(|()| "switched off")?.to_owned(),
            (Request::On, _) | (Request::Cycle, State::Off) => self.switch_on().await?,
            // The shutdown may hang.
            (Request::Cycle, State::PoweringOff) => {
                self.reach(Reset::Off, State::Off).await?;
                self.switch_on().await.map(|_| "restarted")?.to_owned()
            }
            (Request::Cycle, _) => self.restart(seen).await?,
            (Request::Netboot, state) => self.boot_from_network(state).await?,
        })
    }

    async fn switch_on(&self) -> Result<String> {
        self.reach(Reset::On, State::On).await.map(|()| "switched on".to_owned())
    }

    /// A machine without the override is switched on too: one with empty disks boots from the network anyway.
    async fn boot_from_network(&self, state: State) -> Result<String> {
        let set = persist(self.limit, async || self.bmc.boot_from_network_once().await).await;
        let done = if state == State::Off { self.switch_on().await? } else { "on already".to_owned() };
        Ok(match set {
            Err(error) => {
                format!(
                    "{done}, but its next boot is not set to the network ({}): choose that in its firmware",
                    reason(&error)
                )
            }
            Ok(()) if state == State::Off => done,
            // Nobody has agreed yet to end what runs there.
            Ok(()) => format!("{done}; `nix run .#power -- cycle --force {}` restarts it from the network", self.name),
        })
    }

    async fn reach(&self, reset: Reset, goal: State) -> Result<()> {
        let is_there = |seen: &Seen| seen.state == goal;
        let doubt = self.send(reset, is_there).await?;
        self.wait(is_there).await.map(drop).map_err(|error| match doubt {
            Some(doubt) => error.context(reason(&doubt)),
            None => error,
        })
    }

    /// The BMC gets one request for both steps. With two, the machine would stay off if the way to its BMC led through it.
    async fn restart(&self, before: Seen) -> Result<String> {
        let is_sign = |seen: &Seen| {
            (seen.state != before.state && seen.state != State::On)
                || (seen.last_reset.is_some() && seen.last_reset != before.last_reset)
        };
        let doubt = self.send(Reset::Restart, is_sign).await?;
        let seen = self.watch(self.limit.min(SIGN_OF_RESTART), is_sign).await?;
        match doubt {
            _ if is_sign(&seen) => self.wait(|seen| seen.state == State::On).await.map(|_| "restarted".to_owned()),
            None => Ok(format!("{}; its BMC has accepted the restart, but shows no sign of it", seen.state)),
            Some(doubt) => Err(refusal(
                format!("it is {}, and may or may not have restarted: {}", seen.state, reason(&doubt)),
                "the request was not repeated: look at the machine before you run this again",
            )),
        }
    }

    /// Repeats a reset only if it was certainly not carried out, and is still needed. Returns the error that leaves its outcome open.
    async fn send(&self, reset: Reset, is_done: impl Fn(&Seen) -> bool) -> Result<Option<anyhow::Error>> {
        let deadline = Instant::now() + self.limit;
        loop {
            let error = match self.bmc.reset(reset).await {
                Ok(()) => return Ok(None),
                Err(Fault::Unclear(doubt)) => return Ok(Some(doubt)),
                Err(Fault::Busy(_)) if Instant::now() < deadline => None,
                Err(fault) => Some(fault.into_error()),
            };
            sleep(PAUSE).await;
            match (self.look().await, error) {
                (Ok(seen), _) if is_done(&seen) => return Ok(None),
                (Ok(_), None) => {}
                (Ok(seen), Some(error)) => return Err(error.context(format!("it is still {}", seen.state))),
                (Err(error), None) | (Err(_), Some(error)) => return Err(error),
            }
        }
    }

    async fn look(&self) -> Result<Seen> {
        persist(self.limit, async || self.bmc.look().await).await
    }

    /// Returns the first look that fits, or the last one within `limit`.
    async fn watch(&self, limit: Duration, fits: impl Fn(&Seen) -> bool) -> Result<Seen> {
        let deadline = Instant::now() + limit;
        loop {
            let seen = self.look().await.context("its state is unknown").hint(format_args!(
                "a request may have been carried out: look again with `nix run .#power -- status {}`",
                self.name
            ))?;
            if fits(&seen) || Instant::now() >= deadline {
                return Ok(seen);
            }
            sleep(PAUSE).await;
        }
    }

    async fn wait(&self, fits: impl Fn(&Seen) -> bool) -> Result<Seen> {
        let seen = self.watch(self.limit, &fits).await?;
        if fits(&seen) {
            return Ok(seen);
        }
        Err(refusal(
            format!("it is still {} after {} seconds", seen.state, self.limit.as_secs()),
            format!("look again with `nix run .#power -- status {}`, and read the event log of its BMC", self.name),
        ))
    }
}
