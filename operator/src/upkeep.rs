//! Measures what runs out over months, for the alerts: the room in etcd, and the certificates of people, of k3s and of the operator.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::{AsyncBufReadExt, TryStreamExt};
use hatrack_api::SYSTEM_NAMESPACE;
use hatrack_api::person::{EXPIRES, MANAGED_BY, USER};
use hatrack_client::{ClientCertificate, kubeconfig};
use hatrack_service::log::FailureLog;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::ConfigMap;
use kube::Api;
use kube::api::ListParams;
use tokio::time::{sleep, timeout};

use crate::api_error::with_timeout;
use crate::context::Context;
use crate::observe::ClusterState;

/// The metrics of an API server have several megabytes.
const TIMEOUT: Duration = Duration::from_mins(1);

const HINT: &str =
    "the alerts about etcd and certificates need it: run `hatrack manifests policies rbac | kubectl apply -f -`";

/// Runs in every operator, because each control plane has its own certificates. A value that cannot be read stays as it was.
pub async fn run(context: Context) {
    let gauges = &context.metrics.upkeep;
    let mut changes = context.cache.subscribe();
    let mut server_failures = FailureLog::default();
    let mut people_failures = FailureLog::default();

    while changes.wait_for(ClusterState::is_synced).await.is_ok() {
        match timeout(TIMEOUT, read_server(&context)).await.map_err(anyhow::Error::new).flatten() {
            Ok(server) => {
                server_failures.log_end("reading the metrics of the API server again");
                gauges.set_datastore(server.datastore_bytes);
                gauges.set_certificate("k3s", server.k3s_left.and_then(|left| Timestamp::now().checked_add(left).ok()));
            }
            Err(error) => {
                server_failures.log("failed to read the metrics of the API server", error.as_ref(), Some(HINT));
            }
        }

        match read_people(&context).await {
            Ok(people) => {
                people_failures.log_end("reading the certificates of people again");
                gauges.set_people(&people);
            }
            Err(error) => people_failures.log("failed to read the certificates of people", error.as_ref(), Some(HINT)),
        }

        gauges.set_certificate("operator", own_certificate(&context).await.map(|certificate| certificate.expires));
        sleep(context.config.api.resync.get()).await;
    }
}

/// What the metrics of the API server say.
#[derive(Debug, Default, PartialEq)]
struct Server {
    datastore_bytes: Option<f64>,
    /// Of the certificate of k3s that expires first, which may be a CA.
    k3s_left: Option<SignedDuration>,
}

impl Server {
    fn read(&mut self, line: &str) {
        let Some((series, value)) = line.rsplit_once(' ') else { return };
        let value = value.parse::<f64>().ok();

        match series.split('{').next() {
            Some("apiserver_storage_size_bytes") => {
                self.datastore_bytes = self.datastore_bytes.into_iter().chain(value).reduce(f64::max);
            }
            Some("k3s_certificate_expiration_seconds") => {
                let left = value.and_then(|seconds| SignedDuration::try_from_secs_f64(seconds).ok());
                self.k3s_left = self.k3s_left.into_iter().chain(left).min();
            }
            _ => {}
        }
    }
}

async fn read_server(context: &Context) -> anyhow::Result<Server> {
    let request = http::Request::get("/metrics").body(Vec::new())?;
    let mut lines = context.client.request_stream(request).await?.lines();

    let mut server = Server::default();
    while let Some(line) = lines.try_next().await? {
        server.read(&line);
    }
    Ok(server)
}

/// When the last certificate of each person expires. The record of a person who was removed stays, and does not count.
async fn read_people(context: &Context) -> anyhow::Result<BTreeMap<String, Timestamp>> {
    let api = Api::<ConfigMap>::namespaced(context.client.clone(), SYSTEM_NAMESPACE);
    let of_people = ListParams::default().labels(&format!("{}={}", MANAGED_BY.0, MANAGED_BY.1));
    let records = with_timeout(TIMEOUT, api.list(&of_people)).await?;

    let world = context.cache.world();
    let identities = world.policy().map_or(&[][..], |policy| &policy.spec.identities);
    let entry = |record: ConfigMap| {
        let mut data = record.data?;
        let user = data.remove(USER).filter(|user| identities.iter().any(|person| person.user == *user))?;
        Some((user, data.get(EXPIRES)?.parse().ok()?))
    };

    Ok(records.into_iter().filter_map(entry).collect())
}

async fn own_certificate(context: &Context) -> Option<ClientCertificate> {
    let file = kubeconfig::read(&context.config.api.kubeconfig()?).ok()?;

    ClientCertificate::of(&kubeconfig::load(file, None).await.ok()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_largest_database_and_the_first_expiry_count() {
        let mut server = Server::default();
        for line in [
            "# HELP apiserver_storage_size_bytes 9e12",
            r#"apiserver_storage_size_bytes{storage_cluster_id="etcd-0"} 1.5e+09"#,
            r#"apiserver_storage_size_bytes{storage_cluster_id="etcd-1"} 4096"#,
            r#"k3s_certificate_expiration_seconds{subject="CN=a b",usages="ClientAuth"} 60"#,
            r#"k3s_certificate_expiration_seconds{subject="CN=ca",usages="CertSign"} 3.1e+08"#,
            "k3s_certificate_expiration_seconds NaN",
            "apiserver_storage_size_bytes_other 9e12",
        ] {
            server.read(line);
        }

        assert_eq!(server, Server { datastore_bytes: Some(1.5e9), k3s_left: Some(SignedDuration::from_mins(1)) });
    }
}
