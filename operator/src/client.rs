//! The operator's [`kube::Client`]. It reloads its credentials, limits the time of each request, and counts requests.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use hatrack_api::SYSTEM_NAMESPACE;
use hatrack_client::{Credentials, Source};
use http::{Method, Request, Response, StatusCode};
use hyper_timeout::TimeoutConnector;
use kube::Client;
use kube::api::{Patch, PatchParams};
use kube::client::{Body, ClientBuilder, ConfigExt};
use serde_json::{Value, json};
use tokio::task::JoinSet;
use tower::{BoxError, Service};

use crate::api_error::{ApiError, Reason, with_timeout};
use crate::config::Api;
use crate::metrics::Requests;

/// A connection may be silent for [`Api::watch_silence`] and this margin, which kube's watcher adds.
const MARGIN: Duration = Duration::from_secs(10);

/// A client for the API server that the configuration names.
pub fn client(api: &Api, requests: Requests) -> Client {
    let silence = api.watch_silence.get() + MARGIN;
    let credentials = Credentials::new(api.kubeconfig().map_or(Source::ServiceAccount, Source::File), move |config| {
        let mut connector = TimeoutConnector::new(config.rustls_https_connector_with_connector(hatrack_client::tcp())?);
        connector.set_read_timeout(Some(silence));
        hatrack_client::connect(config, connector)
    });
    let connection = Connection { credentials: Arc::new(credentials), timeout: api.request_timeout.get(), requests };
    ClientBuilder::new(connection, SYSTEM_NAMESPACE).build()
}

/// A server-side apply. It refuses unknown fields in any case; validation would parse the object a second time, to find duplicate keys.
pub fn apply(field_manager: &str) -> PatchParams {
    PatchParams::apply(field_manager).force().validation_ignore()
}

/// A JSON patch that sets each field as a whole, by its JSON pointer, whether or not it exists.
pub fn replacing<'a>(fields: impl IntoIterator<Item = &'a (&'a str, Value)>) -> Result<Patch<()>, ApiError> {
    let operations = fields.into_iter().map(|(path, value)| json!({"op": "add", "path": path, "value": value}));
    json_patch(operations.collect())
}

/// A JSON patch from the array of its operations.
pub fn json_patch(operations: Value) -> Result<Patch<()>, ApiError> {
    serde_json::from_value(operations).map(Patch::Json).map_err(|error| ApiError::Unbuildable(error.into()))
}

#[derive(Clone)]
struct Connection {
    credentials: Arc<Credentials>,
    timeout: Duration,
    requests: Requests,
}

impl Service<Request<Body>> for Connection {
    type Response = Response<Body>;
    type Error = BoxError;
    type Future = Pin<Box<dyn Future<Output = Result<Self::Response, Self::Error>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let connection = self.clone();
        Box::pin(async move { connection.send(request).await })
    }
}

impl Connection {
    async fn send(&self, request: Request<Body>) -> Result<Response<Body>, BoxError> {
        let verb = verb(&request);
        let answer = self.answer(request).await;
        let reason = match &answer {
            Ok(answer) => (!answer.status().is_success()).then(|| Reason::of_status(answer.status().as_u16())),
            Err(error) => Some(error.reason()),
        };
        self.requests.count(verb, reason);
        Ok(answer?)
    }

    async fn answer(&self, request: Request<Body>) -> Result<Response<Body>, ApiError> {
        let client = self.credentials.client().await?;
        let is_read = request.method() == Method::GET;
        let limit = self.timeout;

        let sent = async move { with_timeout(limit, client.send(request)).await };
        let answer = if is_read { in_a_task(sent).await? } else { sent.await? };
        if answer.status() == StatusCode::UNAUTHORIZED {
            self.credentials.forget().await;
        }
        Ok(answer)
    }
}

/// Lets a request proceed while nobody polls it. After one watch has failed, kube's `Controller` polls none of them for up to a minute. Their
/// requests would time out, and cause the next such pause, for ever.
async fn in_a_task<T: Send + 'static>(
    request: impl Future<Output = Result<T, ApiError>> + Send + 'static,
) -> Result<T, ApiError> {
    // Unlike a handle, the set aborts the task when it is dropped.
    let mut task = JoinSet::new();
    task.spawn(request);

    let joined = task.join_next().await.and_then(Result::ok);
    joined.unwrap_or_else(|| Err(ApiError::Unreachable("the request was aborted".into())))
}

/// The verb as in RBAC.
fn verb(request: &Request<Body>) -> &'static str {
    let is_watch = request.uri().query().is_some_and(|query| query.contains("watch=true"));
    match *request.method() {
        Method::GET if is_watch => "watch",
        Method::GET => "get",
        Method::POST => "create",
        Method::PUT => "update",
        Method::PATCH => "patch",
        Method::DELETE => "delete",
        _ => "other",
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures::FutureExt;
    use tokio::time::sleep;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_read_does_not_time_out_while_its_caller_pauses() {
        let connect_and_ask = async {
            sleep(Duration::from_secs(1)).await;
            sleep(Duration::from_secs(1)).await;
            Ok(())
        };
        let mut request = pin!(in_a_task(with_timeout(Duration::from_secs(10), connect_and_ask)));

        assert!(request.as_mut().now_or_never().is_none());
        sleep(Duration::from_secs(30)).await;

        request.await.unwrap();
    }
}
