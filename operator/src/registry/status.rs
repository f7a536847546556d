//! What `hatrack build --check` and the alerts read. It does not come from the controller of builds, which leaves runners when it is down.

use std::time::Duration;

use anyhow::Context;
use hatrack_api::build::{self, Build, GOLDEN, RUNNER, Status};
use hatrack_api::run;
use hatrack_service::log::chain;
use http::{Method, StatusCode};
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use kube::api::ListParams;
use prometheus_client::encoding::text::encode;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::registry::Registry;
use reqwest::{Client, Response, Url};
use serde_json::Value;
use tokio::time::timeout;

use super::access::{Access, grant};
use super::key::Key;
use crate::api_error::ApiError;
use crate::runs::{self, Origin, Requests};

pub const OPEN_METRICS: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

/// The time for each finding. Prometheus waits for 10 s.
const TIMEOUT: Duration = Duration::from_secs(8);

/// How late the controller or a machine may be with the end of a runner.
const LATE: SignedDuration = SignedDuration::from_mins(3);

pub struct Inspector {
    client: Client,
    registry: Url,
}

impl Inspector {
    pub fn new(registry: &Url) -> anyhow::Result<Self> {
        let client = Client::builder().no_proxy().tls_certs_only([]).build().context("failed to set up HTTP")?;
        Ok(Self { client, registry: registry.clone() })
    }

    pub async fn status(&self, key: &Key, requests: &Requests) -> Status {
        let (guard, storage, runner_age, left) = tokio::join!(
            finding(self.guards_golden(key)),
            finding(self.reads_storage(key)),
            finding(self.runner_age(key)),
            finding(async { left_runners(requests).await.map_err(|error| anyhow::anyhow!(chain(&error))) }),
        );
        // A late answer is no failure: zot holds a lock while it moves a large layer.
        let failure = storage.ok().filter(StatusCode::is_server_error);
        let storage = failure.map_or(Ok(()), |status| Err(format!("zot cannot read its storage: {status}")));
        Status { registry: guard.and(storage), runner_age, left }
    }

    async fn send(&self, method: Method, path: &str, key: &Key, access: &[Access]) -> anyhow::Result<Response> {
        let request = self.client.request(method, self.registry.join(&format!("v2/{path}"))?);
        let sent = request.bearer_auth(key.issue(access, Timestamp::now()).token).send().await;
        sent.map_err(reqwest::Error::without_url).context("zot does not answer")
    }

    async fn guards_golden(&self, key: &Key) -> anyhow::Result<()> {
        let ordinary = Build { tags: vec![RUNNER.to_owned()], ..Build::default() }.repositories("builder");
        let access = grant(&format!("scope=repository:{}:pull,push", runner().0), &ordinary);
        let status = self.send(Method::GET, "", key, &access).await?.status();
        anyhow::ensure!(status.is_success(), "zot answers a token of its token service with {status}");
        let status = self.send(Method::POST, &format!("{}/blobs/uploads/", runner().0), key, &access).await?.status();
        anyhow::ensure!(
            status == StatusCode::UNAUTHORIZED,
            "zot answers a push of any build to {GOLDEN}/ with {status}"
        );
        Ok(())
    }

    async fn reads_storage(&self, key: &Key) -> anyhow::Result<StatusCode> {
        let (repository, tag) = runner();
        let access = grant(&format!("scope=repository:{repository}:pull"), &[]);
        Ok(self.send(Method::HEAD, &format!("{repository}/manifests/{tag}"), key, &access).await?.status())
    }

    async fn runner_age(&self, key: &Key) -> anyhow::Result<Option<i64>> {
        let (repository, tag) = runner();
        let access = grant(&format!("scope=repository:{repository}:pull"), &[]);
        let read = async |path: String| {
            let answer = self.send(Method::GET, &format!("{repository}/{path}"), key, &access).await?;
            if answer.status() == StatusCode::NOT_FOUND {
                return anyhow::Ok(None);
            }
            Ok(Some(serde_json::from_slice::<Value>(&answer.error_for_status()?.bytes().await?)?))
        };
        let Some(mut manifest) = read(format!("manifests/{tag}")).await? else { return Ok(None) };
        if let Some(first) = manifest["manifests"][0]["digest"].as_str() {
            manifest = read(format!("manifests/{first}")).await?.unwrap_or_default();
        }
        let config = manifest["config"]["digest"].as_str().context("the image is incomplete")?;
        let config = read(format!("blobs/{config}")).await?.unwrap_or_default();
        let created: Timestamp = config["created"].as_str().context("the image has no date")?.parse()?;
        Ok(Some(Timestamp::now().as_second() - created.as_second()))
    }
}

/// Repository and tag of the runner's image.
fn runner() -> (String, &'static str) {
    let (name, tag) = RUNNER.split_once(':').unwrap_or_default();
    (build::path(GOLDEN, name), tag)
}

async fn finding<T>(work: impl Future<Output = anyhow::Result<T>>) -> Result<T, String> {
    let done = timeout(TIMEOUT, Box::pin(work)).await.map_err(|_| format!("there is no answer within {TIMEOUT:?}"))?;
    done.map_err(|error| format!("{error:#}"))
}

async fn left_runners(requests: &Requests) -> Result<Vec<String>, ApiError> {
    // The pods first: the Job of each exists by then.
    let pods = requests.list::<Pod>(&ListParams::default()).await?;
    let (jobs, now) = (requests.list::<Job>(&ListParams::default()).await?, Timestamp::now());
    let mut left = Vec::new();
    for pod in pods {
        let name = pod.labels().get(run::LABEL).map(|binding| run::name_of(binding));
        let job = jobs.iter().find(|job| job.metadata.name == name);
        let is_left = match (job.and_then(runs::ended_at), job.and_then(Origin::of)) {
            (Some(end), _) if runs::is_over(&pod) => now.duration_since(end) > runs::kept(run::Kind::Build) + LATE,
            (Some(end), _) => now.duration_since(end) > LATE,
            (None, Some(origin)) => requests.worn(&origin).await?.is_none(),
            (None, None) => true,
        };
        left.extend(is_left.then(|| pod.name_any()));
    }
    Ok(left)
}

/// A finding that is unknown is NaN.
#[expect(clippy::cast_precision_loss, reason = "the numbers are small")]
fn gauges(status: &Status) -> Registry {
    let age = status.runner_age.as_ref().map(|age| age.map_or(f64::INFINITY, |age| age as f64));
    let mut registry = Registry::with_prefix("hatrack_registry");
    for (name, help, value) in [
        (
            "up",
            "1 if zot answers, and refuses the push of an ordinary build to `golden/`",
            Ok(status.registry.is_ok().into()),
        ),
        ("runner_age_seconds", "Age of the runner's image; infinite without one, and NaN if unknown", age),
        (
            "left_runners",
            "Pods of builds that should be gone; NaN if unknown",
            status.left.as_ref().map(|left| left.len() as f64),
        ),
    ] {
        registry.register(name, help, ConstGauge::new(value.unwrap_or(f64::NAN)));
    }
    registry
}

pub fn metrics(status: &Status) -> String {
    let mut text = String::new();
    // A string takes every write.
    _ = encode(&mut text, &gauges(status));
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn unknown() -> Status {
        Status { registry: Err(String::new()), runner_age: Ok(None), left: Err(String::new()) }
    }

    #[test]
    fn what_is_unknown_is_no_zero() {
        let text = metrics(&unknown());
        let values: Vec<&str> = text.lines().filter_map(|line| line.strip_prefix("hatrack_registry_")).collect();
        assert_eq!(values, ["up 0.0", "runner_age_seconds inf", "left_runners NaN"]);
    }

    #[test]
    fn metrics_page_is_current() {
        hatrack_reference::metrics::check("hatrack-operator tokens", &gauges(&unknown()), &metrics(&unknown()));
    }
}
