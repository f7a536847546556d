//! The override of the next boot. BMCs differ in which resource takes it, in which fields they need, and in which ETag they accept.

use std::collections::BTreeMap;

use anyhow::{Context as _, anyhow};
use http::header::{ETAG, IF_MATCH};
use http::{HeaderValue, Method, StatusCode};
use serde_json::{Value, json};

use super::message::{Call, Transport};
use super::service::Service;
use crate::power::bmc::Fault;

const TARGET: &str = "BootSourceOverrideTarget";
const ENABLED: &str = "BootSourceOverrideEnabled";
const MODE: &str = "BootSourceOverrideMode";

/// The fields of `Boot` to write, by the link of their resource.
type Patches<'a> = BTreeMap<&'a str, BTreeMap<&'static str, &'static str>>;

struct Boot<'a, T> {
    service: &'a Service<T>,
    system: &'a str,
    /// The resource with the settings for the next boot.
    settings: Option<&'a str>,
}

/// `Boot` of the system and of its settings.
struct Shown {
    system: Value,
    settings: Value,
}

impl Shown {
    fn has(&self, field: &str, value: &str) -> bool {
        self.system[field] == value || self.settings[field] == value
    }

    fn is_legacy(&self) -> bool {
        self.settings.get(MODE).unwrap_or(&self.system[MODE]) == "Legacy"
    }
}

pub async fn from_network_once(service: &Service<impl Transport>, system: &str) -> Result<(), Fault> {
    let resource = service.get(system).await?.body;
    let settings = resource["@Redfish.Settings"]["SettingsObject"]["@odata.id"].as_str();
    let boot = Boot { service, system, settings };
    let before = boot.read().await?;
    // The mode is read-only on an iLO, and on boards that have only UEFI. AMI's firmware refuses a request without it.
    boot.write(&before, &[before.is_legacy(), !before.is_legacy()]).await?;
    let after = boot.read().await?;
    // Supermicro's firmware takes a missing mode for Legacy.
    if after.is_legacy() && !before.is_legacy() {
        boot.write(&after, &[true]).await?;
    }
    if after.has(TARGET, "Pxe") {
        Ok(())
    } else {
        Err(anyhow!("its BMC accepts the setting, but does not show it").into())
    }
}

impl<T: Transport> Boot<'_, T> {
    async fn read(&self) -> Result<Shown, Fault> {
        let system = self.service.get(self.system).await?.body["Boot"].take();
        let Some(link) = self.settings else { return Ok(Shown { system, settings: Value::Null }) };
        let settings = match self.service.get(link).await {
            Ok(mut settings) => settings.body["Boot"].take(),
            Err(Fault::Final(_)) => Value::Null,
            Err(fault) => return Err(fault),
        };
        Ok(Shown { system, settings })
    }

    /// First each field goes to the settings if they show it. Then all go to the system, then all to the settings.
    fn attempts(&self, shown: &Shown, with_mode: &[bool]) -> Vec<Patches<'_>> {
        let mut attempts = Vec::new();
        for only in [None, Some(self.system), self.settings] {
            for with_mode in with_mode {
                let mut patches = Patches::new();
                for (field, value) in
                    [(TARGET, "Pxe"), (ENABLED, "Once")].into_iter().chain(with_mode.then_some((MODE, "UEFI")))
                {
                    let link = only.or(self.settings.filter(|_| shown.settings.get(field).is_some()));
                    patches.entry(link.unwrap_or(self.system)).or_default().insert(field, value);
                }
                if !attempts.contains(&patches) {
                    attempts.push(patches);
                }
            }
        }
        attempts
    }

    /// Fails with the first refusal if all attempts are refused.
    async fn write(&self, shown: &Shown, with_mode: &[bool]) -> Result<(), Fault> {
        let mut first = None;
        'attempts: for patches in self.attempts(shown, with_mode) {
            for (link, fields) in patches {
                match self.patch(link, json!({"Boot": fields})).await {
                    Ok(()) => {}
                    Err(Fault::Final(error)) => {
                        first.get_or_insert(error);
                        continue 'attempts;
                    }
                    Err(fault) => return Err(fault),
                }
            }
            return Ok(());
        }
        Err(first.context("its BMC has no boot settings")?.into())
    }

    /// Some BMCs refuse the weak ETag that they have given, some each one, and some need one although they give none.
    async fn patch(&self, link: &str, body: Value) -> Result<(), Fault> {
        let resource = self.service.get(link).await?;
        let etag = resource.header(ETAG).or(resource.body["@odata.etag"].as_str()).filter(|etag| !etag.is_empty());
        let mut etags = vec![etag, etag.map(|etag| etag.trim_start_matches("W/")), None, Some("*")];
        etags.dedup();
        let mut etags = etags.into_iter().peekable();
        loop {
            let mut call = Call::new(Method::PATCH, link, Some(body.clone()));
            let etag = etags.next().flatten().and_then(|etag| HeaderValue::from_str(etag).ok());
            call.headers.extend(etag.map(|etag| (IF_MATCH, etag)));
            let reply = self.service.send(call).await?;
            let wants_another =
                matches!(reply.status, StatusCode::PRECONDITION_FAILED | StatusCode::PRECONDITION_REQUIRED);
            if !wants_another || etags.peek().is_none() {
                return reply.success().map(drop);
            }
        }
    }
}
