//! Classifies the failures of requests.

use std::error::Error;
use std::io;
use std::time::Duration;

use hatrack_client::{CredentialsError, Flaw};
use http::StatusCode;
use rustls::CertificateError;
use serde::Deserialize;

/// The source of a failure.
pub type Cause = Box<dyn Error + Send + Sync>;

/// Why a request failed.
#[derive(Debug, thiserror::Error)]
pub enum Failure {
    /// The machine is not enrolled yet, or its files are invalid.
    #[error("there are no usable credentials")]
    Credentials(#[from] CredentialsError),
    /// No connection, or one that broke before an answer came.
    #[error("the API server cannot be reached")]
    Unreachable(#[source] Cause),
    #[error("the API server did not answer within {0:?}")]
    Timeout(Duration),
    #[error("the response of the API server was cut off")]
    Broken(#[source] Cause),
    #[error("failed to parse the response of the API server")]
    Unintelligible(#[source] serde_json::Error),
    #[error("{}", .0.with_remedy())]
    Unreadable(Flaw),
    #[error("failed to build the request")]
    Request(#[from] http::Error),
    /// 401: the certificate is invalid or has expired.
    #[error("the API server does not accept this machine's credentials: {message}")]
    Unauthorized { message: String },
    /// 403: refused by RBAC or by an admission policy.
    #[error("not allowed: {message}")]
    Forbidden { message: String },
    /// 404: the object does not exist.
    #[error("not found: {message}")]
    NotFound {
        message: String,
        /// The resource that does not exist: `namespaces` if it is the object's namespace.
        kind: String,
    },
    /// 404 without a Status: the CRD is not installed.
    #[error("the API server does not serve this resource")]
    NotServed,
    /// 409: the object was changed since it was read.
    #[error("the object was changed in the meantime: {message}")]
    Outdated { message: String },
    /// 409 of server-side apply.
    #[error("another field manager owns a field: {message}")]
    Taken { message: String },
    /// 400 or 422.
    #[error("refused as invalid: {message}")]
    Invalid { message: String },
    /// 410 of a watch.
    #[error("the resource version is too old")]
    Gone,
    /// 429, or a 5xx with `Retry-After`.
    #[error("the API server is busy and asks to wait {}", after.map_or("a while".to_owned(), |after| format!("{after:?}")))]
    Busy { after: Option<Duration> },
    #[error("the API server answered {status}: {message}")]
    Server { status: StatusCode, message: String },
}

/// When to retry a failed request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Pace {
    /// With the back-off: the cause may pass by itself.
    Soon,
    /// After the longest wait: a person has to change something first.
    Late,
    /// After the time in `Retry-After`.
    After(Duration),
}

impl Failure {
    pub(super) fn unreachable(error: kube::Error) -> Self {
        Self::Unreachable(match error {
            kube::Error::Service(cause) => cause,
            other => Box::new(other),
        })
    }

    pub(super) fn of_response(status: StatusCode, retry_after: Option<Duration>, body: &[u8]) -> Self {
        let parsed: Option<Status> = serde_json::from_slice(body).ok();
        let has_status = parsed.is_some();
        let Status { message, details } = parsed.unwrap_or_else(|| Status::of_text(body));
        match status {
            StatusCode::UNAUTHORIZED => Self::Unauthorized { message },
            StatusCode::FORBIDDEN => Self::Forbidden { message },
            StatusCode::NOT_FOUND if has_status => Self::NotFound { message, kind: details.kind },
            StatusCode::NOT_FOUND => Self::NotServed,
            StatusCode::CONFLICT if details.is_field_conflict() => Self::Taken { message },
            StatusCode::CONFLICT => Self::Outdated { message },
            StatusCode::GONE => Self::Gone,
            StatusCode::BAD_REQUEST | StatusCode::UNPROCESSABLE_ENTITY => Self::Invalid { message },
            StatusCode::TOO_MANY_REQUESTS => Self::Busy { after: retry_after },
            _ if retry_after.is_some() => Self::Busy { after: retry_after },
            _ => Self::Server { status, message },
        }
    }

    /// When to retry the request.
    pub fn pace(&self) -> Pace {
        match self {
            Self::Busy { after: Some(after) } => Pace::After(*after),
            Self::Forbidden { .. } | Self::NotServed | Self::Invalid { .. } | Self::Taken { .. } => Pace::Late,
            Self::NotFound { kind, .. } if kind == "namespaces" => Pace::Late,
            _ => Pace::Soon,
        }
    }

    /// Whether a request with other content could succeed.
    pub fn is_about_content(&self) -> bool {
        matches!(
            self,
            Self::Taken { .. }
                | Self::Outdated { .. }
                | Self::Invalid { .. }
                | Self::Forbidden { .. }
                | Self::NotFound { .. }
        )
    }

    /// What a person can do about it.
    pub fn hint(&self) -> Option<&'static str> {
        match self {
            Self::Credentials(_) => Some("enroll this machine, or correct [api] in the agent's configuration"),
            Self::Unreachable(cause) if has_unknown_issuer(cause.as_ref()) => Some(
                "the server's certificate was signed by another CA than the one this machine enrolled with: check the \
                 address; if the cluster was rebuilt, give this machine a new token file and restart the agent",
            ),
            Self::Unauthorized { .. } => {
                Some("renew this machine's certificate; the agent reads it when the file changes")
            }
            Self::Forbidden { .. } => Some(
                "check with `kubectl get clusterrolebinding` whether this node may write; its certificate must name \
                 this node",
            ),
            Self::NotServed => Some("install the CRDs: `hatrack manifests crds | kubectl apply -f -`"),
            Self::NotFound { kind, .. } if kind == "namespaces" => {
                Some("create the namespace: `kubectl create namespace society-system`")
            }
            Self::Taken { .. } => Some(
                "the agent never takes a field by force; `kubectl get cn -o yaml --show-managed-fields` shows the owner",
            ),
            Self::Invalid { .. } => Some(
                "the CRDs in the cluster may be older than the agent; update them: `hatrack manifests crds | \
                 kubectl apply -f -`",
            ),
            _ => None,
        }
    }

    /// The value of the metric label `outcome`.
    pub fn label(&self) -> &'static str {
        match self {
            Self::Credentials(_) => "credentials",
            Self::Unreachable(_) => "unreachable",
            Self::Timeout(_) => "timeout",
            Self::Broken(_) => "broken",
            Self::Unintelligible(_) | Self::Unreadable(_) => "unintelligible",
            Self::Request(_) => "request",
            Self::Unauthorized { .. } => "unauthorized",
            Self::Forbidden { .. } => "forbidden",
            Self::NotFound { .. } => "not_found",
            Self::NotServed => "not_served",
            Self::Outdated { .. } => "outdated",
            Self::Taken { .. } => "taken",
            Self::Invalid { .. } => "invalid",
            Self::Gone => "gone",
            Self::Busy { .. } => "busy",
            Self::Server { .. } => "server_error",
        }
    }
}

/// Whether the server's certificate was signed by an unknown CA.
fn has_unknown_issuer(error: &(dyn Error + 'static)) -> bool {
    matches!(tls_error(error), Some(rustls::Error::InvalidCertificate(CertificateError::UnknownIssuer)))
}

/// The error of TLS among the causes. The error inside an [`io::Error`] is not among its sources.
pub(super) fn tls_error<'a>(error: &'a (dyn Error + 'static)) -> Option<&'a rustls::Error> {
    let held = error.downcast_ref::<io::Error>().and_then(io::Error::get_ref);
    error.downcast_ref().or_else(|| tls_error(held?)).or_else(|| tls_error(error.source()?))
}

/// The parts of `metav1.Status` that the agent reads.
#[derive(Deserialize)]
struct Status {
    message: String,
    #[serde(default)]
    details: Details,
}

#[derive(Deserialize, Default)]
struct Details {
    #[serde(default)]
    kind: String,
    #[serde(default)]
    causes: Vec<StatusCause>,
}

#[derive(Deserialize)]
struct StatusCause {
    #[serde(default)]
    reason: String,
}

impl Details {
    /// Server-side apply lists each field that another manager owns.
    fn is_field_conflict(&self) -> bool {
        self.causes.iter().any(|cause| cause.reason == "FieldManagerConflict")
    }
}

impl Status {
    /// Proxies and overloaded servers respond with plain text.
    fn of_text(body: &[u8]) -> Self {
        let text = String::from_utf8_lossy(body);
        Self { message: text.trim().chars().take(200).collect(), details: Details::default() }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn failure(status: u16, body: &str) -> Failure {
        Failure::of_response(StatusCode::from_u16(status).unwrap(), None, body.as_bytes())
    }

    #[test]
    fn status_codes_map_to_failures() {
        let status = r#"{"kind":"Status","message":"why","details":{"kind":"clusternodes"}}"#;
        let taken =
            r#"{"message":"why","details":{"causes":[{"reason":"FieldManagerConflict","field":".status.devices"}]}}"#;
        let namespace = r#"{"kind":"Status","message":"why","details":{"kind":"namespaces"}}"#;
        for (code, body, label, pace) in [
            (400, status, "invalid", Pace::Late),
            (401, status, "unauthorized", Pace::Soon),
            (403, status, "forbidden", Pace::Late),
            (404, status, "not_found", Pace::Soon),
            (404, namespace, "not_found", Pace::Late),
            (404, "404 page not found", "not_served", Pace::Late),
            (409, status, "outdated", Pace::Soon),
            (409, taken, "taken", Pace::Late),
            (410, status, "gone", Pace::Soon),
            (422, status, "invalid", Pace::Late),
            (429, "slow down", "busy", Pace::Soon),
            (500, status, "server_error", Pace::Soon),
            (503, "", "server_error", Pace::Soon),
        ] {
            let failure = failure(code, body);
            assert_eq!((failure.label(), failure.pace()), (label, pace), "{code} {body}");
        }
    }

    #[test]
    fn retry_after_sets_the_wait() {
        for code in [429, 500, 503] {
            let after = Duration::from_secs(7);
            let failure = Failure::of_response(StatusCode::from_u16(code).unwrap(), Some(after), b"");
            assert_eq!(failure.pace(), Pace::After(after), "{code}");
        }
    }

    #[test]
    fn message_of_the_server_is_shown() {
        assert_eq!(failure(403, r#"{"message":"a node may not"}"#).to_string(), "not allowed: a node may not");
        assert_eq!(failure(502, "bad gateway\n").to_string(), "the API server answered 502 Bad Gateway: bad gateway");
    }

    proptest! {
        #[test]
        fn arbitrary_responses_do_not_panic(
            code in 400..600_u16, body in prop::collection::vec(any::<u8>(), 0..400), after in prop::option::of(any::<u64>()),
        ) {
            let status = StatusCode::from_u16(code).unwrap();
            let failure = Failure::of_response(status, after.map(Duration::from_secs), &body);
            prop_assert!(!failure.to_string().is_empty() && !failure.label().is_empty());
            prop_assert!(failure.to_string().chars().count() <= 300, "a proxy's error page is truncated");
        }
    }
}
