//! Redfish (DMTF DSP0266) over HTTPS.

use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use http::header::{CONTENT_TYPE, ETAG, IF_MATCH};
use http::{HeaderValue, Method, StatusCode};
use reqwest::{Client, RequestBuilder, Url};
use serde_json::{Value, json};

use super::pinned::Pinned;
use super::request::{Bmc, Reset, host_and_port};
use crate::hint::refusal;

const MAX_ANSWER: usize = 1 << 20;

/// One computer system of a BMC.
pub struct Redfish {
    service: Service,
    path: String,
}

struct Service {
    client: Client,
    url: Url,
    login: (String, String),
}

struct Resource {
    body: Value,
    etag: Option<HeaderValue>,
}

impl Redfish {
    /// Finds the system whose UUID is the hardware id. If that is no UUID, the BMC must have only one system.
    pub async fn find(
        address: &str,
        login: (String, String),
        fingerprint: Option<&str>,
        hardware_id: Option<&str>,
    ) -> Result<Self> {
        let pinned = Pinned::new(fingerprint);
        let client = Client::builder().tls_backend_preconfigured(pinned.clone().config()).https_only(true).no_proxy();
        let service = Service { client: client.timeout(Duration::from_mins(1)).build()?, url: url(address)?, login };
        let systems = service.get("/redfish/v1/Systems").await.map_err(|error| match pinned.refused.get() {
            Some(found) => refusal(
                "the certificate of its BMC is not known, so the password was not sent",
                format!("compare it with the BMC's web page, then set hatrack.host.power.fingerprint = \"{found}\";"),
            ),
            None => error,
        })?;
        let wanted = hardware_id.and_then(uuid);
        let mut fitting = Vec::new();
        for path in systems.body["Members"].as_array().into_iter().flatten().filter_map(|it| it["@odata.id"].as_str()) {
            let found = service.get(path).await?.body["UUID"].as_str().and_then(uuid);
            if wanted.is_none() || wanted == found || wanted == found.map(swapped) {
                fitting.push(path);
            }
        }
        let [path] = fitting[..] else {
            let problem = format!("{} systems of its BMC fit the host", fitting.len());
            return Err(refusal(
                problem,
                "check hatrack.host.power.address, and set hatrack.host.hardwareId to the machine's UUID",
            ));
        };
        Ok(Self { path: path.to_owned(), service })
    }
}

impl Bmc for Redfish {
    async fn is_on(&self) -> Result<bool> {
        match self.service.get(&self.path).await?.body["PowerState"].as_str() {
            Some("On" | "PoweringOn" | "PoweringOff" | "Paused") => Ok(true),
            Some("Off") => Ok(false),
            _ => bail!("its BMC does not say whether it is on"),
        }
    }

    async fn reset(&self, reset: Reset) -> Result<()> {
        let system = self.service.get(&self.path).await?;
        let action = &system.body["Actions"]["#ComputerSystem.Reset"];
        let offers = |kind: &str| {
            action["ResetType@Redfish.AllowableValues"].as_array().is_some_and(|all| all.contains(&json!(kind)))
        };
        let kind = match reset {
            Reset::On => "On",
            Reset::Off => "ForceOff",
            Reset::Restart if offers("PowerCycle") => "PowerCycle",
            Reset::Restart => "ForceRestart",
        };
        let request = self.service.request(Method::POST, action["target"].as_str().context("its BMC offers no reset")?);
        write(request, &json!({"ResetType": kind})).await
    }

    async fn boot_from_network_once(&self) -> Result<()> {
        let system = self.service.get(&self.path).await?;
        let mut boot = json!({"BootSourceOverrideTarget": "Pxe", "BootSourceOverrideEnabled": "Once"});
        // The mode is read-only on boards that have only UEFI.
        if system.body["Boot"]["BootSourceOverrideMode"] == "Legacy" {
            boot["BootSourceOverrideMode"] = json!("UEFI");
        }
        let request = self
            .service
            .request(Method::PATCH, &self.path)
            .headers(system.etag.map(|etag| (IF_MATCH, etag)).into_iter().collect());
        write(request, &json!({"Boot": boot})).await
    }
}

impl Service {
    /// Only the path comes from the BMC, so that it cannot send the password elsewhere.
    fn request(&self, method: Method, path: &str) -> RequestBuilder {
        let mut url = self.url.clone();
        url.set_path(path);
        self.client.request(method, url).basic_auth(&self.login.0, Some(&self.login.1))
    }

    async fn get(&self, path: &str) -> Result<Resource> {
        let resource = send(self.request(Method::GET, path)).await?;
        ensure!(resource.body.is_object(), "{path} of its BMC is not Redfish");
        Ok(resource)
    }
}

async fn write(request: RequestBuilder, body: &Value) -> Result<()> {
    send(request.header(CONTENT_TYPE, "application/json").body(body.to_string())).await.map(drop)
}

async fn send(request: RequestBuilder) -> Result<Resource> {
    let mut response = request.send().await.context("its BMC does not answer")?;
    let mut bytes = Vec::new();
    while let Some(chunk) = response.chunk().await.context("the answer of its BMC broke off")? {
        bytes.extend(chunk);
        ensure!(bytes.len() <= MAX_ANSWER, "the answer of its BMC is longer than 1 MiB");
    }
    let body: Value = serde_json::from_slice(&bytes).unwrap_or_default();
    match response.status() {
        status if status.is_success() => Ok(Resource { body, etag: response.headers().get(ETAG).cloned() }),
        StatusCode::UNAUTHORIZED => Err(refusal(
            "its BMC refuses the login",
            "check hatrack.host.power.user, and bmc-NAME in hosts/secrets.yaml",
        )),
        status => {
            let message =
                body["error"]["@Message.ExtendedInfo"][0]["Message"].as_str().or(body["error"]["message"].as_str());
            bail!("its BMC answers {status}: {}", message.unwrap_or("no reason given"))
        }
    }
}

fn url(address: &str) -> Result<Url> {
    let (host, port) = host_and_port(address.trim_start_matches("https://").trim_end_matches('/'), 443);
    let url = if host.contains(':') { format!("https://[{host}]:{port}") } else { format!("https://{host}:{port}") };
    url.parse().map_err(|_| {
        refusal(format!("`{address}` is no address"), "set hatrack.host.power.address to HOST or HOST:PORT")
    })
}

fn uuid(text: &str) -> Option<[u8; 16]> {
    u128::from_str_radix(&text.replace('-', ""), 16).ok().filter(|_| text.len() == 36).map(u128::to_be_bytes)
}

/// SMBIOS stores the first three fields in the other byte order, and BMCs differ in which they show.
fn swapped(mut uuid: [u8; 16]) -> [u8; 16] {
    for field in [0..4, 4..6, 6..8] {
        uuid[field].reverse();
    }
    uuid
}
