//! The client for the API server.
//!
//! It builds requests itself and uses only the transport of kube, because `kube::Api` hides two response headers that
//! the agent needs: `Retry-After`, and `Date` for the clock.

pub mod backoff;
mod credentials;
mod lines;
pub mod outcome;
pub mod requests;
mod trust;

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use hatrack_client::{Credentials, Decoded, Source};
use http::{HeaderMap, Method, header};
use http_body_util::{BodyExt, Limited};
use jiff::Timestamp;
use jiff::fmt::rfc2822::DateTimeParser;
use kube::Resource;
use kube::client::Body;
use kube::config::Kubeconfig;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::sync::watch;

pub use self::lines::Lines;
use self::lines::MAX_RESPONSE_BYTES;
use self::outcome::Failure;
use self::requests::Requests;
use crate::clock::{Clock, since_boot};
use crate::config;
use crate::log::FailureLog;

/// The agent's name in `metadata.managedFields`.
pub const FIELD_MANAGER: &str = "hatrack-agent";

/// The client for the API server.
#[derive(Debug)]
pub struct ApiServer {
    credentials: Credentials,
    timeout: Duration,
    clock: Arc<Clock>,
    requests: Requests,
    renewals: watch::Sender<u64>,
    flaws: Mutex<FailureLog>,
}

/// A kind that the agent reads.
pub trait Object: Resource<DynamicType = ()> + DeserializeOwned {}

impl<K: Resource<DynamicType = ()> + DeserializeOwned> Object for K {}

/// How a request writes an object.
#[derive(Debug, Clone, Copy)]
pub enum Write {
    /// Server-side apply: creates the object if it does not exist.
    Apply,
    /// A JSON merge patch of an existing object.
    Merge,
    /// A whole object, with its `resourceVersion`.
    Replace,
}

impl ApiServer {
    /// Reads no file and opens no connection yet: the agent starts without the API server and without credentials.
    pub fn new(access: &config::Api, clock: Arc<Clock>, requests: Requests) -> Self {
        Self::of(credentials::source(access), access.request_timeout.get(), clock, requests)
    }

    /// The same server settings with credentials that are in no file.
    pub fn with(&self, kubeconfig: Kubeconfig) -> Self {
        let source = Source::Kubeconfig(Box::new(kubeconfig));
        Self::of(source, self.timeout, Arc::clone(&self.clock), self.requests.clone())
    }

    fn of(source: Source, timeout: Duration, clock: Arc<Clock>, requests: Requests) -> Self {
        let credentials = credentials::new(source, Arc::clone(&clock));
        Self { credentials, timeout, clock, requests, renewals: watch::Sender::default(), flaws: Mutex::default() }
    }

    /// Creates an object in a collection.
    pub async fn create<T: Object>(&self, path: &str, object: &Value) -> Result<T, Failure> {
        let request = http::Request::post(format!("{path}?fieldManager={FIELD_MANAGER}&fieldValidation=Strict"))
            .header(header::CONTENT_TYPE, "application/json")
            .body(Body::from(object.to_string().into_bytes()))?;
        self.readable(self.counted("create", self.json(request)).await?)
    }

    /// Announces new credentials to [`Self::new_credentials`].
    pub fn renewed(&self) {
        self.renewals.send_modify(|count| *count += 1);
    }

    /// Waits for new credentials.
    pub async fn new_credentials(&self) {
        _ = self.renewals.subscribe().changed().await;
    }

    /// The part of an object that can be read. The agent keeps its Lease and its other hats, and its next write mends its own fields.
    /// A hat whose entry cannot be read is missing, so it ends.
    pub fn readable<T>(&self, object: Decoded<T>) -> Result<T, Failure> {
        if let Some(flaw) = object.flaw() {
            let (mut flaws, hint) = (self.flaws.lock().unwrap_or_else(PoisonError::into_inner), flaw.remedy());
            flaws.log("ignoring a part of an object", flaw, Some(&format!("run `{hint}`")));
        }
        object.or_rest().map_err(Failure::Unreadable)
    }

    /// Reads an object.
    pub async fn get<T: Object>(&self, path: &str) -> Result<T, Failure> {
        self.readable(self.read(path).await?)
    }

    /// Reads any answer, such as a list.
    pub async fn read<T: DeserializeOwned>(&self, path: &str) -> Result<T, Failure> {
        let request = http::Request::get(path).body(Body::empty())?;
        self.counted("get", self.json(request)).await
    }

    /// Writes an object and returns the API server's new version of it.
    pub async fn write<T: Object>(&self, how: Write, path: &str, object: &Value) -> Result<T, Failure> {
        let (verb, method, content_type, validation) = match how {
            // An apply refuses unknown fields in any case. Validation would parse it a second time, to find duplicate keys.
            Write::Apply => ("apply", Method::PATCH, "application/apply-patch+yaml", "Ignore"),
            Write::Merge => ("merge", Method::PATCH, "application/merge-patch+json", "Strict"),
            Write::Replace => ("replace", Method::PUT, "application/json", "Strict"),
        };
        let request = http::Request::builder()
            .method(method)
            .uri(format!("{path}?fieldManager={FIELD_MANAGER}&fieldValidation={validation}"))
            .header(header::CONTENT_TYPE, content_type)
            .body(Body::from(object.to_string().into_bytes()))?;
        self.readable(self.counted(verb, self.json(request)).await?)
    }

    /// Opens a watch.
    pub async fn watch(&self, path: &str) -> Result<Lines, Failure> {
        let request = http::Request::get(path).body(Body::empty())?;
        let opened = async { Ok(Lines::new(self.send(request).await?.into_body())) };
        self.counted("watch", opened).await
    }

    /// Reloads the credentials with the next request.
    pub async fn reload(&self) {
        self.credentials.forget().await;
    }

    async fn counted<T>(
        &self,
        verb: &'static str,
        request: impl Future<Output = Result<T, Failure>>,
    ) -> Result<T, Failure> {
        let result = match tokio::time::timeout(self.timeout, request).await {
            Ok(result) => result,
            Err(_) => Err(Failure::Timeout(self.timeout)),
        };
        self.requests.count(verb, result.as_ref().err());
        if let Err(Failure::Unauthorized { .. }) = &result {
            self.credentials.forget().await;
        }
        result
    }

    async fn json<T: DeserializeOwned>(&self, request: http::Request<Body>) -> Result<T, Failure> {
        let body = read(self.send(request).await?.into_body()).await?;
        serde_json::from_slice(&body).map_err(Failure::Unintelligible)
    }

    /// Sends a request. An error status becomes a [`Failure`].
    async fn send(&self, request: http::Request<Body>) -> Result<http::Response<Body>, Failure> {
        let client = self.credentials.client().await?;
        let sent = since_boot();
        let response = client.send(request).await.map_err(Failure::unreachable)?;
        if let Some(date) = date(response.headers()) {
            self.clock.heard(date, sent);
        }
        let status = response.status();
        if status.is_success() {
            return Ok(response);
        }
        let retry_after = retry_after(response.headers(), self.clock.now());
        Err(Failure::of_response(status, retry_after, &read(response.into_body()).await?))
    }
}

async fn read(body: Body) -> Result<bytes::Bytes, Failure> {
    let collected = Limited::new(body, MAX_RESPONSE_BYTES).collect().await.map_err(Failure::Broken)?;
    Ok(collected.to_bytes())
}

/// `Date` (RFC 9110, 6.6.1), which has the format of RFC 2822.
fn date(headers: &HeaderMap) -> Option<Timestamp> {
    let text = headers.get(header::DATE)?.to_str().ok()?;
    DateTimeParser::new().parse_timestamp(text).ok()
}

/// `Retry-After` (RFC 9110, 10.2.3). The API server sends seconds. A proxy may send a time, which is relative to the
/// proxy's own `Date`.
fn retry_after(headers: &HeaderMap, now: Timestamp) -> Option<Duration> {
    let text = headers.get(header::RETRY_AFTER)?.to_str().ok()?;
    if let Ok(seconds) = text.parse() {
        return Some(Duration::from_secs(seconds));
    }
    let time = DateTimeParser::new().parse_timestamp(text).ok()?;
    let wait = time.duration_since(date(headers).unwrap_or(now));
    Some(Duration::try_from(wait).unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use jiff::fmt::rfc2822::DateTimePrinter;
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn retry_after_accepts_seconds_and_times() {
        let now = "1994-11-06T08:49:30Z".parse().unwrap();
        let mut headers = HeaderMap::new();
        assert_eq!((date(&headers), retry_after(&headers, now)), (None, None));
        let mut wait = |text: &str| {
            headers.insert(header::RETRY_AFTER, text.parse().unwrap());
            retry_after(&headers, now)
        };
        assert_eq!(wait("3"), Some(Duration::from_secs(3)));
        assert_eq!(wait("soon"), None);
        assert_eq!(wait("Sun, 06 Nov 1994 08:49:37 GMT"), Some(Duration::from_secs(7)), "relative to the known clock");
        assert_eq!(wait("Sun, 06 Nov 1994 08:49:00 GMT"), Some(Duration::ZERO), "a time in the past");
        headers.insert(header::DATE, "Sun, 06 Nov 1994 08:48:50 GMT".parse().unwrap());
        assert_eq!(date(&headers), Some("1994-11-06T08:48:50Z".parse().unwrap()));
        assert_eq!(retry_after(&headers, now), Some(Duration::from_secs(10)), "relative to the sender's clock");
    }

    proptest! {
        #[test]
        fn arbitrary_headers_do_not_panic(wait in "[ -~]{0,40}|[0-9]{1,30}", sent in "[ -~]{0,40}", now in any::<i32>()) {
            let now = Timestamp::from_second(now.into()).unwrap();
            let headers = [(header::RETRY_AFTER, &wait), (header::DATE, &sent)];
            let headers: HeaderMap = headers.into_iter().map(|(name, text)| (name, text.parse().unwrap())).collect();
            let _ = (date(&headers), retry_after(&headers, now));
        }

        #[test]
        fn retry_time_is_relative_to_the_senders_clock(sent in 0..4_000_000_000_i64, wait in 0..100_000_u32) {
            let printer = DateTimePrinter::new();
            let at = |seconds: i64| printer.timestamp_to_rfc9110_string(&Timestamp::from_second(seconds).unwrap()).unwrap();
            let headers = [(header::RETRY_AFTER, at(sent + i64::from(wait))), (header::DATE, at(sent))];
            let headers: HeaderMap = headers.into_iter().map(|(name, text)| (name, text.parse().unwrap())).collect();
            prop_assert_eq!(date(&headers), Some(Timestamp::from_second(sent).unwrap()));
            prop_assert_eq!(retry_after(&headers, Timestamp::UNIX_EPOCH), Some(Duration::from_secs(wait.into())));
        }
    }
}
