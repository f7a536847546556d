//! Errors of requests to the API server.

use std::time::Duration;

use hatrack_client::{CredentialsError, Flaw};
use kube::core::Status;
use kube::runtime::watcher;
use tower::BoxError;

/// The API server's message for a field that its schema does not have (structured-merge-diff, `typed/validate.go`).
const UNDECLARED: &str = "field not declared in schema";

/// A request that failed.
#[derive(Debug, thiserror::Error)]
pub enum ApiError {
    /// The credentials are missing or invalid.
    #[error("there are no usable credentials")]
    Credentials(#[from] CredentialsError),
    /// The connection failed.
    #[error("the API server cannot be reached")]
    Unreachable(#[source] BoxError),
    #[error("the API server did not answer within {0:?}")]
    Timeout(Duration),
    #[error("failed to parse the answer of the API server")]
    Unparsable(#[source] serde_json::Error),
    /// The request depends on an object that cannot be read.
    #[error("{}", .0.with_remedy())]
    Unreadable(Flaw),
    /// For example, a name cannot be part of a URL.
    #[error("failed to build the request")]
    Unbuildable(#[source] BoxError),
    #[error("{0} is still there after its deletion: remove its finalizers")]
    Undeleted(String),
    /// A watch cannot start from this list.
    #[error("the list from the API server has no resourceVersion")]
    Versionless,
    /// The API server answered with an error.
    #[error("{}", text(.0))]
    Refused(Box<Status>),
}

/// The reason of an error, as in `metav1.Status` where there is one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reason {
    /// The credentials are missing or invalid.
    Credentials,
    /// There was no valid answer.
    Unreachable,
    /// 401.
    Unauthorized,
    /// 403.
    Forbidden,
    /// 404: the object, its namespace or its kind does not exist.
    NotFound,
    /// 409: an object with this name exists.
    AlreadyExists,
    /// 409: the object was changed since it was read.
    Conflict,
    /// 410.
    Gone,
    /// 400, 422: the schema or a policy does not allow the object.
    Invalid,
    /// 500 for a server-side apply: the CRD in the cluster does not have this field.
    UnknownField,
    /// 429.
    TooManyRequests,
    /// Any other answer.
    Server,
}

impl Reason {
    /// The label in metrics.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Credentials => "credentials",
            Self::Unreachable => "unanswered",
            Self::Unauthorized => "unauthorized",
            Self::Forbidden => "forbidden",
            Self::NotFound => "not_found",
            Self::AlreadyExists => "already_exists",
            Self::Conflict => "outdated",
            Self::Gone => "gone",
            Self::Invalid => "invalid",
            Self::UnknownField => "unknown_field",
            Self::TooManyRequests => "busy",
            Self::Server => "server_error",
        }
    }

    /// The reason of an HTTP status, without the text of the answer.
    pub const fn of_status(code: u16) -> Self {
        match code {
            400 | 422 => Self::Invalid,
            401 => Self::Unauthorized,
            403 => Self::Forbidden,
            404 => Self::NotFound,
            409 => Self::Conflict,
            410 => Self::Gone,
            429 => Self::TooManyRequests,
            _ => Self::Server,
        }
    }
}

impl ApiError {
    pub fn reason(&self) -> Reason {
        match self {
            Self::Credentials(_) => Reason::Credentials,
            Self::Unreachable(_) | Self::Timeout(_) | Self::Versionless => Reason::Unreachable,
            Self::Unparsable(_) => Reason::Server,
            Self::Unreadable(_) | Self::Unbuildable(_) | Self::Undeleted(_) => Reason::Invalid,
            Self::Refused(status) if status.is_already_exists() => Reason::AlreadyExists,
            Self::Refused(status) if status.message.contains(UNDECLARED) => Reason::UnknownField,
            Self::Refused(status) => Reason::of_status(status.code),
        }
    }

    /// Whether the same request will fail again until somebody changes something.
    pub fn is_permanent(&self) -> bool {
        matches!(self.reason(), Reason::Forbidden | Reason::Invalid | Reason::UnknownField | Reason::NotFound)
            || self.is_too_large()
    }

    /// Whether the object has no room for the write. The API server passes the error of etcd on as one of its own.
    pub fn is_too_large(&self) -> bool {
        let says = |words: &&str| self.message().contains(words);
        self.reason() == Reason::Server && ["too large", "larger than max"].iter().any(says)
    }

    /// Whether a webhook could not be called. This affects only the objects that it selects.
    pub fn is_webhook_failure(&self) -> bool {
        self.reason() == Reason::Server && self.message().contains("webhook")
    }

    /// Whether any other request would fail as well.
    pub fn affects_all_requests(&self) -> bool {
        matches!(
            self.reason(),
            Reason::Unreachable | Reason::Credentials | Reason::Unauthorized | Reason::TooManyRequests
        )
    }

    /// The API server's message; empty if there was no answer.
    pub fn message(&self) -> &str {
        match self {
            Self::Refused(status) => &status.message,
            Self::Credentials(_)
            | Self::Unreachable(_)
            | Self::Timeout(_)
            | Self::Unparsable(_)
            | Self::Unreadable(_)
            | Self::Unbuildable(_)
            | Self::Undeleted(_)
            | Self::Versionless => "",
        }
    }

    pub fn hint(&self) -> Option<&'static str> {
        match self.reason() {
            Reason::Unauthorized => Some("renew the operator's certificate or kubeconfig"),
            Reason::Forbidden => Some(
                "apply hatrack's roles: `hatrack manifests policies rbac | kubectl apply -f -`; if a policy refused the request, its message says why",
            ),
            Reason::NotFound => Some(
                "install the CRDs: `hatrack manifests crds | kubectl apply -f -`, or create the namespace in the message",
            ),
            Reason::UnknownField => Some(
                "update the CRDs, which are older than the operator: `hatrack manifests crds | kubectl apply -f -`",
            ),
            Reason::Credentials => Some(
                "set api.kubeconfig, --kubeconfig or HATRACK_KUBECONFIG to a kubeconfig of the user society:operator",
            ),
            Reason::Unreachable => Some("check that the API server is running and that the kubeconfig has its address"),
            Reason::AlreadyExists
            | Reason::Conflict
            | Reason::Gone
            | Reason::Invalid
            | Reason::TooManyRequests
            | Reason::Server => None,
        }
    }
}

impl From<kube::Error> for ApiError {
    fn from(error: kube::Error) -> Self {
        match error {
            kube::Error::Api(status) => Self::Refused(status),
            kube::Error::Service(cause) => match cause.downcast::<Self>() {
                Ok(failure) => *failure,
                Err(cause) => Self::Unreachable(cause),
            },
            kube::Error::SerdeError(error) => Self::Unparsable(error),
            kube::Error::BuildRequest(error) => Self::Unbuildable(Box::new(error)),
            other => Self::Unreachable(Box::new(other)),
        }
    }
}

impl From<watcher::Error> for ApiError {
    fn from(error: watcher::Error) -> Self {
        match error {
            watcher::Error::InitialListFailed(error)
            | watcher::Error::WatchStartFailed(error)
            | watcher::Error::WatchFailed(error) => error.into(),
            watcher::Error::WatchError(status) => Self::Refused(status),
            watcher::Error::NoResourceVersion => Self::Versionless,
        }
    }
}

fn text(status: &Status) -> String {
    if status.message.is_empty() { format!("the API server answered {}", status.code) } else { status.message.clone() }
}

/// Fails if a request takes longer than `limit`.
pub async fn with_timeout<T>(limit: Duration, request: impl Future<Output = kube::Result<T>>) -> Result<T, ApiError> {
    match tokio::time::timeout(limit, request).await {
        Ok(answer) => answer.map_err(ApiError::from),
        Err(_) => Err(ApiError::Timeout(limit)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_status_has_its_reason() {
        for (code, reason, expected, is_permanent) in [
            (400, "BadRequest", Reason::Invalid, true),
            (401, "Unauthorized", Reason::Unauthorized, false),
            (403, "Forbidden", Reason::Forbidden, true),
            (404, "NotFound", Reason::NotFound, true),
            (409, "AlreadyExists", Reason::AlreadyExists, false),
            (409, "Conflict", Reason::Conflict, false),
            (410, "Expired", Reason::Gone, false),
            (422, "Invalid", Reason::Invalid, true),
            (429, "TooManyRequests", Reason::TooManyRequests, false),
            (500, "InternalError", Reason::Server, false),
        ] {
            let failure = ApiError::from(kube::Error::Api(Status::failure("why", reason).with_code(code).boxed()));
            assert_eq!(
                (failure.reason(), failure.is_permanent(), failure.message()),
                (expected, is_permanent, "why"),
                "{code}"
            );
            assert_eq!(failure.to_string(), "why");
        }
        assert_eq!(ApiError::Timeout(Duration::ZERO).reason(), Reason::Unreachable);
    }

    #[test]
    fn request_that_cannot_be_built_fails_alone() {
        let request = kube::core::Request::new("/roles").delete("a b", &kube::api::DeleteParams::default());
        let failure = ApiError::from(kube::Error::BuildRequest(request.unwrap_err()));
        assert!(failure.is_permanent() && !failure.affects_all_requests());
    }

    #[test]
    fn unknown_field_is_permanent() {
        let message =
            "failed to create typed patch object (/default; …): .status.newHats: field not declared in schema";
        let status = Status::failure(message, "InternalError").with_code(500);
        let failure = ApiError::from(kube::Error::Api(status.boxed()));
        assert!(failure.is_permanent() && failure.hint().unwrap().contains("hatrack manifests crds"));
    }

    #[test]
    fn full_object_is_permanent_and_a_bad_answer_does_not_blame_the_connection() {
        let status = Status::failure("etcdserver: request is too large", "").with_code(500);
        assert!(ApiError::from(kube::Error::Api(status.boxed())).is_permanent());
        let failure = ApiError::from(kube::Error::SerdeError(serde_json::from_str::<u8>("[").unwrap_err()));
        assert_eq!(
            (failure.to_string().as_str(), failure.hint()),
            ("failed to parse the answer of the API server", None)
        );
    }

    #[test]
    fn webhook_failure_differs_from_a_server_error() {
        for (code, message, is_webhook_failure) in [
            (500, "Internal error occurred: failed calling webhook \"no.bindings\": connection refused", true),
            (500, "etcdserver: request timed out", false),
            (403, "admission webhook \"no.bindings\" denied the request: never", false),
            (429, "too many requests of a webhook", false),
        ] {
            let failure = ApiError::from(kube::Error::Api(Status::failure(message, "Why").with_code(code).boxed()));
            assert_eq!(failure.is_webhook_failure(), is_webhook_failure, "{message}");
        }
    }

    #[test]
    fn error_of_the_connection_is_not_wrapped() {
        let through_kube = |cause: BoxError| ApiError::from(kube::Error::Service(cause));
        let cause = kube::Error::LinesCodecMaxLineLengthExceeded;
        let credentials = through_kube(Box::new(ApiError::Credentials(CredentialsError::Connect(Box::new(cause)))));
        assert_eq!(credentials.reason(), Reason::Credentials);
        let text = hatrack_service::log::chain(&through_kube("connection refused".into()));
        assert_eq!(text, "the API server cannot be reached: connection refused");
    }
}
