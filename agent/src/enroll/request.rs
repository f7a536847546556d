//! The CertificateSigningRequest of this machine: creates it and waits for its certificate.

use std::time::Duration;

use hatrack_api::enrollment::{CLASS_ANNOTATION, HARDWARE_ID_ANNOTATION, USAGE};
use hatrack_api::{NODE_GROUP, NODE_USER_PREFIX};
use hatrack_service::backoff::jittered;
use k8s_openapi::ByteString;
use k8s_openapi::api::certificates::v1::CertificateSigningRequest;
use rcgen::{CertificateParams, DistinguishedName, DnType};
use ring::digest::{SHA256, digest};
use serde::Deserialize;
use serde_json::value::RawValue;
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

use super::error::{CertificateError, EnrollError};
use super::key::PendingKey;
use crate::client::ApiServer;
use crate::client::outcome::Failure;

const REQUESTS: &str = "/apis/certificates.k8s.io/v1/certificatesigningrequests";

/// How long one watch lasts.
const WATCH: Duration = Duration::from_mins(2);

/// The longest time between two watches.
const PAUSE: Duration = Duration::from_secs(2);

/// What the machine requests.
#[derive(Debug)]
pub struct CertificateRequest {
    /// Name of the ClusterNode.
    pub name: String,
    /// Class of the machine.
    pub class: String,
    pub hardware_id: String,
    pub signer: String,
    /// The requested lifetime of the certificate.
    pub lifetime: Duration,
}

impl CertificateRequest {
    /// Derived from the key, so that the agent finds its request after a restart, and from the node's name, so that it
    /// does not find the request of another one.
    fn object_name(&self, key: &PendingKey) -> String {
        let hash = digest(&SHA256, key.public_key());
        let short = hash.as_ref().iter().take(6).fold(0_u64, |number, byte| number << 8 | u64::from(*byte));
        format!("hatrack-{}-{short:012x}", self.name)
    }

    fn pem(&self, key: &PendingKey) -> Result<String, CertificateError> {
        let mut params = CertificateParams::default();
        params.distinguished_name = DistinguishedName::new();
        params.distinguished_name.push(DnType::OrganizationName, NODE_GROUP);
        params.distinguished_name.push(DnType::CommonName, format!("{NODE_USER_PREFIX}{}", self.name));
        params.serialize_request(&key.0).and_then(|request| request.pem()).map_err(CertificateError::Key)
    }

    fn object(&self, name: &str, pem: &str) -> Value {
        json!({
            "apiVersion": "certificates.k8s.io/v1",
            "kind": "CertificateSigningRequest",
            "metadata": {"name": name, "annotations": {
                HARDWARE_ID_ANNOTATION: self.hardware_id, CLASS_ANNOTATION: self.class,
            }},
            "spec": {
                "request": ByteString(pem.as_bytes().to_vec()),
                "signerName": self.signer,
                "usages": [USAGE],
                "expirationSeconds": self.lifetime.as_secs(),
            },
        })
    }
}

#[derive(Deserialize)]
struct Event<'a> {
    #[serde(rename = "type")]
    kind: String,
    #[serde(borrow)]
    object: &'a RawValue,
}

/// Creates the request, or finds an earlier one for the same key, and waits for the certificate (PEM).
pub async fn certificate(
    server: &ApiServer,
    request: &CertificateRequest,
    key: &PendingKey,
) -> Result<Vec<u8>, EnrollError> {
    let name = request.object_name(key);
    let object = request.object(&name, &request.pem(key)?);
    match server.create::<CertificateSigningRequest>(REQUESTS, &object).await {
        Ok(_) => tracing::info!(request = name, signer = request.signer, "requested a certificate"),
        Err(Failure::Outdated { .. }) => tracing::info!(request = name, "found an earlier certificate request"),
        Err(failure) => return Err(failure.into()),
    }
    loop {
        let request: CertificateSigningRequest = match server.get(&format!("{REQUESTS}/{name}")).await {
            Err(Failure::NotFound { .. }) => return Err(EnrollError::RequestDeleted),
            request => request?,
        };
        if let Some(certificate) = issued_certificate(&request)? {
            return Ok(certificate);
        }
        if let Some(certificate) = watch(server, &request).await? {
            return Ok(certificate);
        }
        // A proxy may end every watch as soon as it starts.
        sleep(jittered(PAUSE)).await;
    }
}

/// Watches the request; `None` if the watch ended first.
async fn watch(server: &ApiServer, request: &CertificateSigningRequest) -> Result<Option<Vec<u8>>, EnrollError> {
    let name = request.metadata.name.as_deref().unwrap_or_default();
    let version = request.metadata.resource_version.as_deref().unwrap_or_default();
    let path = format!(
        "{REQUESTS}?fieldSelector=metadata.name%3D{name}&watch=true&timeoutSeconds={}&resourceVersion={version}",
        WATCH.as_secs()
    );
    let mut lines = server.watch(&path).await?;
    loop {
        let line = match timeout(WATCH, lines.next()).await {
            Err(_) | Ok(Ok(None) | Err(Failure::Broken(_))) => return Ok(None),
            Ok(line) => line?.unwrap_or_default(),
        };
        let event: Event = serde_json::from_slice(&line).map_err(Failure::Unintelligible)?;
        match event.kind.as_str() {
            "ADDED" | "MODIFIED" => {
                let request = serde_json::from_str(event.object.get()).map_err(Failure::Unintelligible)?;
                let request = server.readable(request)?;
                if let Some(certificate) = issued_certificate(&request)? {
                    return Ok(Some(certificate));
                }
            }
            "DELETED" => return Err(EnrollError::RequestDeleted),
            _ => return Ok(None),
        }
    }
}

fn issued_certificate(request: &CertificateSigningRequest) -> Result<Option<Vec<u8>>, EnrollError> {
    let Some(status) = &request.status else { return Ok(None) };
    for condition in status.conditions.iter().flatten() {
        let message = || condition.message.clone().unwrap_or_default();
        match condition.type_.as_str() {
            "Denied" => return Err(EnrollError::Denied(message())),
            "Failed" => return Err(EnrollError::SignerFailed(message())),
            _ => {}
        }
    }
    Ok(status.certificate.as_ref().map(|certificate| certificate.0.clone()))
}
