//! HTTPS to one BMC. Nothing goes to another address, or to a server with another certificate.

use std::cell::Cell;
use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow};
use hatrack_service::error::{reason, refusal};
use http::header::{ACCEPT, CONTENT_TYPE};
use reqwest::{Client, Url, redirect, retry};

use super::message::{Call, Reply, Transport};
use super::pinned::Pinned;
use crate::power::bmc::{Fault, host_and_port};

const MAX_ANSWER: usize = 1 << 20;
const CONNECT_TIME: Duration = Duration::from_secs(20);
const REQUEST_TIME: Duration = Duration::from_mins(1);

pub struct Https {
    client: Client,
    url: Url,
    pinned: Arc<Pinned>,
    has_answered: Cell<bool>,
}

impl Https {
    pub fn new(address: &str, fingerprint: Option<&str>) -> Result<Self> {
        let pinned = Pinned::new(fingerprint);
        let client = Client::builder()
            .tls_backend_preconfigured(pinned.clone().config())
            .https_only(true)
            .no_proxy()
            .redirect(redirect::Policy::none())
            .retry(retry::never())
            // If a BMC drops an idle connection, nobody can tell whether it has read the request.
            .pool_max_idle_per_host(0)
            .connect_timeout(CONNECT_TIME)
            .timeout(REQUEST_TIME);
        Ok(Self { client: client.build()?, url: url(address)?, pinned, has_answered: Cell::new(false) })
    }

    /// Only path and query come from the BMC. Behind a forwarded port, it does not even know its own address.
    fn resolve(&self, link: &str) -> Result<Url> {
        let named = self.url.join(link).context("its BMC has given a link that is no URL")?;
        let mut url = self.url.clone();
        url.set_path(named.path());
        url.set_query(named.query());
        Ok(url)
    }

    fn fault(&self, error: reqwest::Error) -> Fault {
        if let Some(found) = self.pinned.refused.get() {
            let doubt =
                if self.pinned.has_fingerprint() { "is not the one that the flake names" } else { "is not known" };
            return Fault::Final(refusal(
                format!("the certificate of its BMC {doubt}, so the password was not sent"),
                format!("compare it with the BMC's web page, then set hatrack.host.power.fingerprint = \"{found}\";"),
            ));
        }
        if let Some(tls) = tls_error(&error).filter(|_| !self.has_answered.get()) {
            return Fault::Final(refusal(
                format!("its BMC offers no TLS that is still safe ({tls})"),
                "it needs TLS 1.2 with ECDHE and AES-GCM or ChaCha20, and a version 3 certificate whose key is ECDSA or RSA of \
                 2048 bits. Update its firmware or its certificate, or set hatrack.host.power.by = \"ipmi\";",
            ));
        }
        let is_unsent = error.is_connect();
        let error = anyhow::Error::new(error).context("its BMC does not answer");
        match (self.has_answered.get(), is_unsent) {
            (false, _) => Fault::Final(refusal(
                reason(&error),
                "check hatrack.host.power.address. For a BMC without Redfish, set hatrack.host.power.by = \"ipmi\";",
            )),
            (true, true) => Fault::Busy(error),
            (true, false) => Fault::Unclear(error),
        }
    }
}

impl Transport for Https {
    async fn send(&self, call: &Call) -> Result<Reply, Fault> {
        let mut request = self.client.request(call.method.clone(), self.resolve(&call.link)?);
        request =
            request.headers(call.headers.clone()).header(ACCEPT, "application/json").header("OData-Version", "4.0");
        if let Some(body) = &call.body {
            request = request.header(CONTENT_TYPE, "application/json").body(body.to_string());
        }
        let mut response = request.send().await.map_err(|error| self.fault(error))?;
        self.has_answered.set(true);
        let mut bytes = Vec::new();
        while let Some(chunk) =
            response.chunk().await.context("the answer of its BMC broke off").map_err(Fault::Unclear)?
        {
            bytes.extend(chunk);
            if bytes.len() > MAX_ANSWER {
                return Err(anyhow!("the answer of its BMC is longer than 1 MiB").into());
            }
        }
        let body = serde_json::from_slice(&bytes).unwrap_or_default();
        Ok(Reply { status: response.status(), headers: response.headers().clone(), body })
    }
}

/// An I/O error does not give the error that it wraps as its source.
fn tls_error<'a>(error: &'a (dyn Error + 'static)) -> Option<&'a rustls::Error> {
    error.downcast_ref().or_else(|| match error.downcast_ref::<std::io::Error>() {
        Some(io) => tls_error(io.get_ref()?),
        None => tls_error(error.source()?),
    })
}

fn url(address: &str) -> Result<Url> {
    let (host, port) = host_and_port(address.trim_start_matches("https://").trim_end_matches('/'), 443);
    let url = if host.contains(':') { format!("https://[{host}]:{port}") } else { format!("https://{host}:{port}") };
    url.parse().map_err(|_| {
        refusal(format!("`{address}` is no address"), "set hatrack.host.power.address to HOST or HOST:PORT")
    })
}

#[cfg(test)]
mod tests {
    use super::Https;

    #[test]
    fn link_to_another_host_stays_at_the_bmc() {
        _ = rustls::crypto::ring::default_provider().install_default();
        let https = Https::new("bmc.example:8443", None).unwrap();
        for link in [
            "/a?$skip=1",
            "https://other.example/a?$skip=1",
            "http://ada:x@other.example:80/a?$skip=1#b",
            "//other.example/a?$skip=1",
            "\\\\other.example/a?$skip=1",
        ] {
            assert_eq!(https.resolve(link).unwrap().as_str(), "https://bmc.example:8443/a?$skip=1", "{link}");
        }
        assert!(https.resolve("https://[").is_err());
    }
}
