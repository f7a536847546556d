//! A BMC in memory, by tokio's clock. The vendors behave as the clients and bug reports describe them that their comments name.

use std::cell::RefCell;
use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use anyhow::anyhow;
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use http::{HeaderMap, StatusCode};
use serde_json::{Value, json};
use tokio::time::Instant;

use super::message::{Call, Reply, Transport};
use crate::power::bmc::Fault;

pub const PASSWORD: &str = "s3cret";
pub const UUID: &str = "4c4c4544-0042-3510-8051-000000000001";
pub const SYSTEMS: &str = "/redfish/v1/Systems";
pub const SYSTEM: &str = "/redfish/v1/Systems/1";
pub const RESET: &str = "/redfish/v1/Systems/1/Reset";
pub const SESSIONS: &str = "/redfish/v1/SessionService/Sessions";
const SETTINGS: &str = "/redfish/v1/Systems/1/SD";

const TARGET: &str = "BootSourceOverrideTarget";
const ENABLED: &str = "BootSourceOverrideEnabled";
const MODE: &str = "BootSourceOverrideMode";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Vendor {
    /// As DSP0266 has it.
    Standard,
    /// AMI and ASRock Rack. The override is in the settings (Redfish-Tacklebox 111 and 144), needs all three fields (Ironic's
    /// `VENDORS_REQUIRING_FULL_BOOT_REQUEST`), and an If-Match (libredfish 34).
    Ami,
    /// The override is in the settings, which show it (sushy's `set_system_boot_options`).
    Nokia,
    /// It is not ready for a while after a change (SYS518 in sushy's connector). Its settings take only the mode (libredfish 75).
    Idrac9,
    /// `Boot` of the system is read-only (community.general 11297), and the settings show the target (sushy 0865ce5). It refuses
    /// `On` for a while after `ForceOff` (Ironic's `_set_power_state`).
    Idrac10,
    /// Errors have only an id, and it is not ready for a while after a change (sushy's connector). The mode is read-only
    /// (community.general 3509).
    Ilo,
    /// The kinds of reset are in an ActionInfo, the UUID is optional, and it shows transitions (bmcweb's systems.hpp).
    OpenBmc,
    /// A missing mode becomes Legacy (Ironic's `set_boot_device`, Redfishtool 106).
    Supermicro,
}

/// What happens to a request instead of its answer.
pub enum Trouble {
    /// It is refused with this status and message id.
    Refused(u16, &'static str),
    /// It is carried out, and answered with this status.
    DoneBut(u16),
    /// It is carried out, and the connection breaks.
    AnswerLost,
    /// It is answered with this status, Location and body, and not carried out.
    Answered(u16, &'static str, Value),
}

pub struct Mock {
    pub vendor: Vendor,
    pub power: &'static str,
    /// The states to come.
    pub changes: VecDeque<(Instant, &'static str)>,
    pub boot: Value,
    pub uuid: Option<&'static str>,
    /// The UUIDs of further systems. They are listed first, one on each page.
    pub others: Vec<Value>,
    pub kinds: Vec<&'static str>,
    pub tells_last_reset: bool,
    pub etag: &'static str,
    pub accepts_etag: fn(Option<&str>) -> bool,
    pub has_sessions: bool,
    pub sessions: BTreeSet<String>,
    pub wrong_logins: usize,
    /// Each is for the next request that begins with its method and link.
    pub troubles: Vec<(String, Trouble)>,
    /// The resets that were carried out.
    pub resets: Vec<String>,
    /// Method and link of each request.
    pub log: Vec<String>,
    ready: Instant,
}

fn reply(status: u16, body: Value) -> Reply {
    Reply { status: StatusCode::from_u16(status).unwrap(), headers: HeaderMap::new(), body }
}

fn with(mut reply: Reply, name: &'static str, value: &str) -> Reply {
    reply.headers.insert(name, value.parse().unwrap());
    reply
}

fn error(status: u16, id: &str) -> Reply {
    let info = json!([{"MessageId": id}]);
    reply(status, json!({"error": {"message": "See @Message.ExtendedInfo", "@Message.ExtendedInfo": info}}))
}

impl Mock {
    pub fn new(vendor: Vendor, power: &'static str) -> Self {
        let is_open = vendor == Vendor::OpenBmc;
        Self {
            vendor,
            power,
            changes: VecDeque::new(),
            boot: json!({TARGET: "None", ENABLED: "Disabled", MODE: "UEFI"}),
            uuid: (!is_open).then_some(UUID),
            others: Vec::new(),
            kinds: vec!["On", "ForceOff", if vendor == Vendor::Ilo { "ForceRestart" } else { "PowerCycle" }],
            tells_last_reset: false,
            etag: "W/\"7\"",
            accepts_etag: |etag| matches!(etag, None | Some("W/\"7\"" | "*")),
            has_sessions: true,
            sessions: BTreeSet::new(),
            wrong_logins: 0,
            troubles: Vec::new(),
            resets: Vec::new(),
            log: Vec::new(),
            ready: Instant::now(),
        }
    }

    pub fn trouble(&mut self, method: &str, link: &str, trouble: Trouble) {
        self.troubles.push((format!("{method} {link}"), trouble));
    }

    pub fn change_in(&mut self, seconds: u64, state: &'static str) {
        self.changes.push_back((Instant::now() + Duration::from_secs(seconds), state));
    }

    pub fn boots_from_network(&self) -> bool {
        self.boot == json!({TARGET: "Pxe", ENABLED: "Once", MODE: "UEFI"})
    }

    fn answer(&mut self, call: &Call) -> Reply {
        while let Some((_, state)) = self.changes.pop_front_if(|(time, _)| *time <= Instant::now()) {
            self.power = state;
        }
        let header = |name: &str| call.headers.get(name).map(|value| value.to_str().unwrap());
        let body = call.body.clone().unwrap_or_default();
        let is_known = match (header("x-auth-token"), header("authorization")) {
            (Some(token), _) => self.sessions.contains(token),
            (None, Some(basic)) => {
                let is_right = basic == format!("Basic {}", BASE64_STANDARD.encode(format!("admin:{PASSWORD}")));
                self.wrong_logins += usize::from(!is_right);
                is_right
            }
            (None, None) => false,
        };
        match (call.method.as_str(), call.link.as_str()) {
            ("GET", "/redfish/v1/") if self.has_sessions => {
                reply(200, json!({"Links": {"Sessions": {"@odata.id": SESSIONS}}}))
            }
            ("GET", "/redfish/v1/") => reply(200, json!({})),
            ("POST", SESSIONS) => self.log_in(&body),
            _ if !is_known => error(401, "Base.1.0.NoValidSession"),
            ("DELETE", link) if self.sessions.remove(link.rsplit('/').next().unwrap()) => reply(204, Value::Null),
            ("GET", link) => self
                .get(link)
                .map_or(error(404, "Base.1.0.ResourceNotFound"), |it| with(reply(200, it), "etag", self.etag)),
            ("POST", RESET) => self.not_ready().unwrap_or_else(|| self.reset(body["ResetType"].as_str().unwrap())),
            ("PATCH", _) if self.vendor == Vendor::Ami && header("if-match").is_none() => {
                error(428, "Ami.1.0.PreconditionHeaderMissing")
            }
            ("PATCH", _) if !(self.accepts_etag)(header("if-match")) => error(412, "Base.1.0.PreconditionFailed"),
            ("PATCH", link) => self.not_ready().unwrap_or_else(|| self.patch(link, &body["Boot"])),
            _ => error(405, "Base.1.0.OperationNotAllowed"),
        }
    }

    fn log_in(&mut self, body: &Value) -> Reply {
        if *body != json!({"UserName": "admin", "Password": PASSWORD}) {
            self.wrong_logins += 1;
            return match self.vendor {
                Vendor::Ilo => error(400, "iLO.2.8.UnauthorizedLoginAttempt"),
                _ => error(401, "Base.1.0.ResourceAtUriUnauthorized"),
            };
        }
        let token = self.log.len().to_string();
        self.sessions.insert(token.clone());
        with(with(reply(201, json!({})), "x-auth-token", &token), "location", &format!("{SESSIONS}/{token}"))
    }

    fn get(&self, link: &str) -> Option<Value> {
        let shown: Option<&[&str]> = match self.vendor {
            Vendor::Ami => Some(&[]),
            Vendor::Nokia => Some(&[TARGET, ENABLED, MODE]),
            Vendor::Idrac9 => Some(&[MODE]),
            Vendor::Idrac10 => Some(&[TARGET]),
            _ => None,
        };
        Some(match link.strip_prefix(SYSTEMS)? {
            "/1" => {
                let mut action = json!({"target": RESET, "ResetType@Redfish.AllowableValues": self.kinds});
                if self.vendor == Vendor::OpenBmc {
                    action = json!({"target": RESET, "@Redfish.ActionInfo": format!("{SYSTEM}/ResetActionInfo")});
                }
                json!({
                    "UUID": self.uuid, "PowerState": self.power, "Boot": self.boot, "Actions": {"#ComputerSystem.Reset": action},
                    "LastResetTime": self.tells_last_reset.then(|| format!("2026-01-01T00:00:0{}Z", self.resets.len())),
                    "@Redfish.Settings": shown.map(|_| json!({"SettingsObject": {"@odata.id": SETTINGS}})),
                })
            }
            "/1/SD" => {
                json!({"Boot": shown?.iter().map(|field| (*field, self.boot[field].clone())).collect::<Value>()})
            }
            "/1/ResetActionInfo" => json!({"Parameters": [{"Name": "ResetType", "AllowableValues": self.kinds}]}),
            other if let Some(number) = other.strip_prefix("/other") => {
                json!({"UUID": self.others.get(number.parse::<usize>().ok()?)?})
            }
            page => match if page.is_empty() { 0 } else { page.strip_prefix("?$skip=")?.parse().ok()? } {
                number if number == self.others.len() => json!({"Members": [{"@odata.id": SYSTEM}]}),
                number => json!({
                    "Members": [{"@odata.id": format!("{SYSTEMS}/other{number}")}],
                    "Members@odata.nextLink": format!("{SYSTEMS}?$skip={}", number + 1),
                }),
            },
        })
    }

    fn not_ready(&self) -> Option<Reply> {
        match self.vendor {
            _ if Instant::now() >= self.ready => None,
            Vendor::Idrac9 => Some(error(500, "IDRAC.2.8.SYS518")),
            Vendor::Idrac10 => Some(error(409, "Base.1.18.ActionParameterValueConflict")),
            Vendor::Ilo => Some(error(400, "iLO.2.15.InvalidOperationForSystemState")),
            _ => None,
        }
    }

    fn reset(&mut self, kind: &str) -> Reply {
        if !self.kinds.contains(&kind) {
            return error(400, "Base.1.0.ActionParameterNotSupported");
        }
        if (kind == "On") != (self.power == "Off") {
            return error(409, "Base.1.0.ResourceInUse");
        }
        self.changes.clear();
        let steps: &[_] = match kind {
            "On" => &[(1, "PoweringOn"), (4, "On")],
            "ForceOff" => &[(1, "PoweringOff"), (4, "Off")],
            "PowerCycle" => &[(1, "PoweringOff"), (2, "Off"), (6, "PoweringOn"), (8, "On")],
            _ => &[],
        };
        for (seconds, state) in steps {
            if self.vendor == Vendor::OpenBmc || !state.starts_with("Powering") {
                self.change_in(*seconds, state);
            }
        }
        self.resets.push(kind.to_owned());
        self.ready = Instant::now() + Duration::from_secs(15);
        reply(204, Value::Null)
    }

    fn patch(&mut self, link: &str, fields: &Value) -> Reply {
        let has = |field| fields.get(field).is_some();
        let refusal = match (self.vendor, link == SETTINGS) {
            (Vendor::Ami, false) => Some("Ami.1.0.OperationSupportedInFutureStateURI"),
            (Vendor::Ami, true) => {
                (![TARGET, ENABLED, MODE].into_iter().all(has)).then_some("Base.1.0.PropertyMissing")
            }
            (Vendor::Nokia | Vendor::Idrac10, false) => Some("Base.1.0.PropertyNotWritable"),
            (Vendor::Idrac9, true) => (has(TARGET) || has(ENABLED)).then_some("Base.1.0.PropertyNotWritable"),
            (Vendor::Ilo, _) => has(MODE).then_some("iLO.2.15.PropertyNotWritableOrUnknown"),
            _ => None,
        };
        if let Some(id) = refusal {
            return error(400, id);
        }
        if self.vendor == Vendor::Supermicro {
            self.boot[MODE] = json!("Legacy");
        }
        for (field, value) in fields.as_object().unwrap() {
            self.boot[field] = value.clone();
        }
        reply(204, Value::Null)
    }
}

impl Transport for &RefCell<Mock> {
    async fn send(&self, call: &Call) -> Result<Reply, Fault> {
        let mut mock = self.borrow_mut();
        let line = format!("{} {}", call.method, call.link);
        let trouble = mock.troubles.iter().position(|(start, _)| line.starts_with(start));
        mock.log.push(line);
        match trouble.map(|index| mock.troubles.remove(index).1) {
            None => Ok(mock.answer(call)),
            Some(Trouble::Refused(status, id)) => Ok(error(status, id)),
            Some(Trouble::Answered(status, location, body)) => Ok(with(reply(status, body), "location", location)),
            Some(Trouble::DoneBut(status)) => {
                mock.answer(call);
                Ok(with(reply(status, Value::Null), "location", &call.link))
            }
            Some(Trouble::AnswerLost) => {
                mock.answer(call);
                Err(Fault::Unclear(anyhow!("connection reset")))
            }
        }
    }
}
