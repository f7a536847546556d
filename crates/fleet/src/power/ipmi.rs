//! IPMI 2.0, by ipmitool.

use std::cell::Cell;
use std::time::Duration;

use anyhow::anyhow;
use hatrack_service::error::{reason, refusal};

use super::bmc::{Bmc, Fault, Reset, Seen, State, host_and_port};
use crate::process::{Failed, command, output, within};

/// AES with SHA-256, then with SHA-1, as ipmitool prefers them. Its own choice relies on a list, which some BMCs get wrong. Others
/// do not send it, which costs ten seconds in each call.
const CIPHER_SUITES: [&str; 2] = ["17", "3"];

/// Sets boot parameter 3, without which the BMC forgets the boot device after 60 seconds.
const STOP_BOOT_TIMER: [&str; 5] = ["raw", "0x00", "0x08", "0x03", "0x08"];

const NO_SESSION: &str = "Unable to establish IPMI v2";
const WRONG_LOGIN: [&str; 2] = ["RAKP 2 HMAC is invalid", "unauthorized name"];
const NOT_NOW: [&str; 2] = ["failed: Node busy", "failed: Command not supported in present state"];
const NEVER: [&str; 2] = ["failed: Invalid", "failed: Insufficient privilege"];

const HINT: &str =
    "check address, user and password, and that the BMC has IPMI over LAN enabled, with cipher suite 17 or 3";

pub struct Ipmi<'a> {
    address: &'a str,
    user: &'a str,
    password: String,
    /// The one with which the BMC has answered.
    suite: Cell<Option<&'static str>>,
    is_refused: Cell<bool>,
}

impl<'a> Ipmi<'a> {
    pub fn new(address: &'a str, user: &'a str, password: String) -> Self {
        Self { address, user, password, suite: Cell::new(None), is_refused: Cell::new(false) }
    }

    async fn ask(&self, words: &[&str]) -> Result<String, Fault> {
        if let Some(suite) = self.suite.get() {
            return self.ask_with(suite, words).await;
        }
        let mut problem = String::new();
        for suite in CIPHER_SUITES {
            match self.ask_with(suite, words).await {
                Ok(said) => {
                    self.suite.set(Some(suite));
                    return Ok(said);
                }
                Err(fault @ Fault::Final(_)) => return Err(fault),
                Err(fault) => problem = reason(&fault.into_error()),
            }
        }
        Err(refusal(problem, HINT).into())
    }

    async fn ask_with(&self, suite: &str, words: &[&str]) -> Result<String, Fault> {
        let refused = || Fault::Final(refusal("its BMC refuses the login", HINT));
        if self.is_refused.get() {
            return Err(refused());
        }
        let (host, port) = host_and_port(self.address, 623);
        let mut ipmitool = command("ipmitool");
        // Without -v, a wrong password looks like a BMC that does not answer.
        ipmitool.args(["-v", "-I", "lanplus", "-C", suite, "-H", host, "-p", &port.to_string(), "-U", self.user]);
        // Other users can read arguments, but not the environment.
        ipmitool.arg("-E").env("IPMITOOL_PASSWORD", &self.password).args(words);
        let error = match within(Duration::from_mins(1), output(&mut ipmitool)).await {
            Ok(said) => return Ok(said),
            Err(error) => error,
        };
        let Some(Failed { message, .. }) = error.downcast_ref() else { return Err(Fault::Unclear(error)) };
        let says = |texts: &[&str]| texts.iter().any(|text| message.contains(text));
        if says(&WRONG_LOGIN) {
            self.is_refused.set(true);
            return Err(refused());
        }
        let lines = message.split("; ").filter(|line| !line.starts_with("Loading IANA"));
        Err(if says(&[NO_SESSION]) {
            Fault::Busy(anyhow!(lines.collect::<Vec<_>>().join("; ")))
        } else {
            // The lines before it are those of -v.
            let error = anyhow!(lines.last().unwrap_or_default().to_owned());
            if says(&NOT_NOW) {
                Fault::Busy(error)
            } else if says(&NEVER) {
                Fault::Final(error)
            } else {
                Fault::Unclear(error)
            }
        })
    }
}

impl Bmc for Ipmi<'_> {
    async fn look(&self) -> Result<Seen, Fault> {
        let state = match self.ask(&["chassis", "power", "status"]).await?.trim() {
            "Chassis Power is on" => State::On,
            "Chassis Power is off" => State::Off,
            other => return Err(anyhow!("ipmitool says `{other}`").into()),
        };
        Ok(Seen { state, last_reset: None })
    }

    async fn reset(&self, reset: Reset) -> Result<(), Fault> {
        let words: &[&str] = match reset {
            Reset::On => &["chassis", "power", "on"],
            Reset::Off => &["chassis", "power", "off"],
            // By default, ipmitool sends a request again if the answer takes a second.
            Reset::Restart => &["-R", "1", "-N", "5", "chassis", "power", "cycle"],
        };
        self.ask(words).await.map(drop)
    }

    async fn boot_from_network_once(&self) -> Result<(), Fault> {
        // OpenBMC has no such timer, and refuses the parameter.
        if let Err(fault @ Fault::Busy(_)) = self.ask(&STOP_BOOT_TIMER).await {
            return Err(fault);
        }
        self.ask(&["chassis", "bootdev", "pxe", "options=efiboot"]).await.map(drop)
    }
}
