//! Why a machine has no certificate, and what to do about it.

use std::io;
use std::path::{Path, PathBuf};

use hatrack_api::enrollment::InvalidToken;

use super::cluster_ca::CaError;
use crate::client::outcome::Failure;

/// Why a machine got no certificate.
#[derive(Debug, thiserror::Error)]
pub enum EnrollError {
    #[error("this machine has no certificate, and there is no token file")]
    NoToken,
    #[error("failed to use the kubeconfig `{}`", path.display())]
    Kubeconfig {
        path: PathBuf,
        #[source]
        source: Box<dyn std::error::Error + Send + Sync>,
    },
    #[error("failed to read the token file `{}`", path.display())]
    TokenFile {
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    #[error("failed to parse the token file `{}`", path.display())]
    TokenSyntax {
        path: PathBuf,
        #[source]
        source: Box<toml::de::Error>,
    },
    #[error("the token file has an invalid value: {0}")]
    Token(String),
    #[error("the token file is for {theirs}, but this machine is configured as {ours}")]
    AnotherMachine { theirs: String, ours: String },
    #[error("this machine has no usable hardware id (SMBIOS UUID, device-tree serial number or permanent MAC address)")]
    NoHardwareId,
    #[error("this machine has a certificate for {server}, which has not answered since the agent started")]
    ServerSilent { server: String },
    #[error("failed to fetch or verify the cluster's CA certificate")]
    ClusterCa(#[from] CaError),
    #[error("failed to request a certificate")]
    Api(#[from] Failure),
    #[error("the certificate request was denied: {0}")]
    Denied(String),
    #[error("the signer failed: {0}")]
    SignerFailed(String),
    #[error("the certificate request was deleted: it was not approved in time")]
    RequestDeleted,
    #[error("failed to store this machine's certificate")]
    Certificate(#[from] CertificateError),
}

impl EnrollError {
    /// Leaves out the value, which may be the token in another line.
    pub fn token(invalid: &InvalidToken) -> Self {
        Self::Token(match invalid {
            InvalidToken::Name(_) => "`name` must be a DNS label".to_owned(),
            InvalidToken::Server(_) => "`server` must be an address such as `https://10.0.0.1:6443`".to_owned(),
            InvalidToken::Hash(_) => {
                "each of `ca-hashes` must be `sha256:` and 64 lower-case hexadecimal digits".to_owned()
            }
            InvalidToken::NoHash | InvalidToken::Token => invalid.to_string(),
        })
    }

    /// What a person can do about it.
    pub fn hint(&self) -> Option<&'static str> {
        match self {
            Self::NoToken => Some(
                "create a token file with `hatrack token create NAME --class CLASS` and set `enrollment.token-file` to \
                 its path; on a Kubernetes worker, get the first certificate with `hatrack-agent enroll`, which NixOS \
                 runs by itself (`journalctl --unit hatrack-enroll`)",
            ),
            Self::TokenFile { .. } => Some(
                "create a token file with `hatrack token create NAME --class CLASS` and set `enrollment.token-file` to \
                 its path",
            ),
            Self::TokenSyntax { .. } | Self::Token(_) => {
                Some("create a new token file: `hatrack token create NAME --class CLASS`")
            }
            Self::AnotherMachine { .. } => {
                Some("use the token file of this machine, or correct `name` and `class` in the configuration")
            }
            Self::Kubeconfig { .. } => {
                Some("check that the kubelet is running; the agent retries until the file exists")
            }
            Self::NoHardwareId => Some(
                "set a unique id with `hardware-id = \"ID\"` in agent.toml, or use `hardware-id = \"machine-id\"`; then \
                 run `systemctl restart hatrack-agent`",
            ),
            Self::ServerSilent { .. } => Some(
                "check that the API server is running at this address; set a new address in `enrollment.server` or a \
                 new token file; if the cluster was rebuilt, create a new token file with `hatrack token create NAME \
                 --class CLASS`; then run `systemctl restart hatrack-agent`",
            ),
            Self::ClusterCa(error) => error.hint(),
            Self::Api(Failure::Unauthorized { .. }) => Some(
                "the token has expired, was revoked or was copied wrongly: create a new one with `hatrack token create NAME \
                 --class CLASS --replace`",
            ),
            Self::Api(Failure::Forbidden { .. }) => {
                Some("apply hatrack's roles: `hatrack manifests policies rbac | kubectl apply -f -`")
            }
            Self::Api(failure) => failure.hint(),
            Self::Denied(_) => Some("follow the message; the agent then retries by itself"),
            Self::SignerFailed(_) => {
                Some("see the log of the signer: kube-controller-manager, unless `enrollment.signer` names another")
            }
            Self::RequestDeleted => {
                Some("check that hatrack-operator is running; `kubectl get csr` lists pending requests")
            }
            Self::Certificate(_) => Some("make the state folder writable for the agent's user"),
        }
    }

    /// Whether the request is decided. A new request needs a new key, because its name is derived from the key.
    pub fn ends_request(&self) -> bool {
        matches!(self, Self::Denied(_) | Self::SignerFailed(_) | Self::RequestDeleted)
    }
}

/// Why a certificate, its key or their files cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum CertificateError {
    #[error("failed to {action} `{path}`")]
    File {
        action: &'static str,
        path: String,
        #[source]
        source: io::Error,
    },
    #[error("failed to create a key")]
    Key(#[source] rcgen::Error),
    /// The file was not written by the agent. It counts as missing and is replaced.
    #[error("failed to parse `{0}`")]
    Damaged(String),
    #[error("{0}")]
    Content(&'static str),
}

impl CertificateError {
    pub fn file(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        let path = path.display().to_string();
        move |source| Self::File { action, path, source }
    }
}
