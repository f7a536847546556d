//! Redfish (DMTF DSP0266): one session, in which one computer system is found and switched.

mod boot;
mod https;
mod message;
#[cfg(test)]
mod mock;
mod pinned;
mod search;
mod service;
mod system;
#[cfg(test)]
mod tests;

use std::time::Duration;

use anyhow::Result;
use hatrack_service::error::reason;

pub use self::https::Https;
use self::message::Transport;
pub use self::service::Service;
use self::system::System;
use super::bmc::persist;
use super::interrupt::Interrupt;
use super::request::{Request, Switch};
use crate::process::within;

/// Besides the waits, for all requests to a BMC that answers slowly.
const REQUESTS_TIME: Duration = Duration::from_mins(10);
/// No request has more waits.
const MAX_WAITS: u32 = 6;

pub struct Job<'a> {
    pub name: &'a str,
    pub hardware_id: Option<&'a str>,
    pub request: Request,
    /// The limit of each wait.
    pub limit: Duration,
}

impl Job<'_> {
    /// Returns what was seen.
    pub async fn run(&self, service: &Service<impl Transport>, interrupt: &Interrupt) -> Result<String> {
        let Self { name, hardware_id, request, limit } = *self;
        interrupt.ends(persist(limit, async || service.read_root().await)).await?;
        // It is not interrupted: its answer names the session to close.
        service.log_in().await?;
        let work = async {
            let path = persist(limit, async || search::find(service, hardware_id).await).await?;
            Switch { bmc: &System::new(service, path), name, limit }.carry_out(request).await
        };
        let done = interrupt.ends(within(REQUESTS_TIME + limit * MAX_WAITS, work)).await;
        let Err(error) = persist(limit, async || service.log_out().await).await else { return done };
        let open = format!("its session stays open until the BMC ends it ({})", reason(&error));
        match done {
            Ok(state) => Ok(format!("{state}; {open}")),
            Err(error) => Err(error.context(open)),
        }
    }
}
