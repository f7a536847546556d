//! The power of one computer system.

use std::cell::RefCell;

use anyhow::{Context as _, anyhow};
use http::header::LOCATION;
use http::{Method, StatusCode};
use serde_json::{Value, json};

use super::boot;
use super::message::{Call, Transport};
use super::service::Service;
use crate::power::bmc::{Bmc, Fault, Reset, Seen, State};

pub struct System<'a, T> {
    service: &'a Service<T>,
    link: String,
    /// The task by which the BMC carries out the last reset.
    task: RefCell<Option<String>>,
}

impl<'a, T: Transport> System<'a, T> {
    pub fn new(service: &'a Service<T>, link: String) -> Self {
        Self { service, link, task: RefCell::default() }
    }

    /// A task can tell why nothing happens. Its success proves nothing, and a BMC may forget it at any time.
    async fn check_task(&self) -> Result<(), Fault> {
        let Some(link) = self.task.borrow().clone() else { return Ok(()) };
        let Ok(task) = self.service.send(Call::new(Method::GET, &link, None)).await else { return Ok(()) };
        if matches!(task.body["TaskState"].as_str(), Some("Exception" | "Killed" | "Cancelled"))
            || matches!(task.status, StatusCode::BAD_REQUEST | StatusCode::CONFLICT)
        {
            return Err(anyhow!("the task of its BMC has failed: {}", task.reason()).into());
        }
        Ok(())
    }

    /// OpenBMC lists the kinds of reset only in a resource of their own.
    async fn offers(&self, action: &Value, kind: &str) -> Result<bool, Fault> {
        let has = |kinds: &Value| kinds.as_array().is_some_and(|kinds| kinds.contains(&json!(kind)));
        let listed = &action["ResetType@Redfish.AllowableValues"];
        let Some(link) = action["@Redfish.ActionInfo"].as_str().filter(|_| !listed.is_array()) else {
            return Ok(has(listed));
        };
        match self.service.get(link).await {
            Ok(info) => {
                let mut parameters = info.body["Parameters"].as_array().into_iter().flatten();
                Ok(parameters.any(|it| it["Name"] == "ResetType" && has(&it["AllowableValues"])))
            }
            Err(Fault::Final(_)) => Ok(false),
            Err(fault) => Err(fault),
        }
    }
}

impl<T: Transport> Bmc for System<'_, T> {
    async fn look(&self) -> Result<Seen, Fault> {
        self.check_task().await?;
        let system = self.service.get(&self.link).await?.body;
        let state = match system["PowerState"].as_str() {
            Some("On") => State::On,
            Some("Off") => State::Off,
            Some("PoweringOn") => State::PoweringOn,
            Some("PoweringOff") => State::PoweringOff,
            Some("Paused") => State::Paused,
            _ => return Err(Fault::Busy(anyhow!("its BMC does not say whether it is on"))),
        };
        Ok(Seen { state, last_reset: system["LastResetTime"].as_str().map(str::to_owned) })
    }

    async fn reset(&self, reset: Reset) -> Result<(), Fault> {
        self.task.take();
        let system = self.service.get(&self.link).await?.body;
        let action = &system["Actions"]["#ComputerSystem.Reset"];
        let kind = match reset {
            Reset::On => "On",
            Reset::Off => "ForceOff",
            Reset::Restart if self.offers(action, "PowerCycle").await? => "PowerCycle",
            Reset::Restart => "ForceRestart",
        };
        let target = action["target"].as_str().context("its BMC offers no reset")?;
        let reply = self.service.send(Call::new(Method::POST, target, Some(json!({"ResetType": kind})))).await?;
        // A web server in front of the service also answers this when the service ends after its work. Only a restart does harm twice.
        let may_repeat = reply.status == StatusCode::SERVICE_UNAVAILABLE && reset != Reset::Restart;
        let reply = reply.success().map_err(|fault| if may_repeat { fault.harmless() } else { fault })?;
        if reply.status == StatusCode::ACCEPTED {
            self.task.replace(reply.header(LOCATION).map(str::to_owned));
        }
        Ok(())
    }

    async fn boot_from_network_once(&self) -> Result<(), Fault> {
        boot::from_network_once(self.service, &self.link).await
    }
}
