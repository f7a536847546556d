//! `hatrack-agent enroll`: one certificate request with the credentials of a kubeconfig. On a Kubernetes worker, root
//! runs it with the kubelet's kubeconfig and gives the certificate to the agent's user.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use hatrack_discover::host;
use jiff::Timestamp;
use nix::unistd::User;
use tokio::time::{sleep, timeout};

use super::certificate::{Cluster, IssuedCertificate, NodeCertificate};
use super::error::EnrollError;
use super::key::PendingKey;
use super::request::CertificateRequest;
use super::requester::Requester;
use super::retry_after;
use crate::client::ApiServer;
use crate::client::backoff::Backoff;
use crate::client::requests::Requests;
use crate::config::{Api, Config, NODE_KUBECONFIG};
use crate::files::Folder;
use crate::log::FailureLog;

/// Gets a certificate unless there is a valid one, and gives the state folder to `owner`.
pub fn run(config: &Config, kubeconfig: &Path, owner: Option<&str>, deadline: Duration) -> anyhow::Result<()> {
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_all().build().context("failed to start the event loop")?;
    let folder = open_folder(&config.state_dir, owner)?;
    runtime.block_on(async {
        let enrolled = timeout(deadline, enroll(config, kubeconfig, &folder)).await;
        enrolled.with_context(|| format!("this machine got no certificate within {deadline:?}"))?
    })
}

fn open_folder(path: &Path, owner: Option<&str>) -> anyhow::Result<Folder> {
    let mut folder = Folder::make(path).with_context(|| format!("failed to open `{}`", path.display()))?;
    if let Some(owner) = owner {
        let user = User::from_name(owner).context("failed to look up users")?;
        let user = user.with_context(|| format!("there is no user `{owner}`"))?;
        let given = folder.give(user.uid, user.gid);
        given.with_context(|| format!("failed to give `{}` to {owner}", path.display()))?;
    }
    Ok(folder)
}

/// Runs as root in a folder that another user controls. It therefore creates a new key instead of reading one: that
/// user could have placed a link to a key that only root may read, and would receive it with the certificate.
async fn enroll(config: &Config, kubeconfig: &Path, folder: &Folder) -> anyhow::Result<()> {
    if let Some(certificate) = stored(folder)?
        && certificate.expires > Timestamp::now()
        && !is_of_another_cluster(&certificate, config, kubeconfig).await
    {
        tracing::info!(expires = %certificate.expires, "this machine has a certificate, which the agent renews");
        return Ok(());
    }
    let enrollment = config.enrollment.clone().unwrap_or_default();
    let requester = Requester::new(config, &enrollment, Arc::default());
    let hardware_id = host::collect(&config.tree()).hardware_id.ok_or(EnrollError::NoHardwareId)?;
    let request = requester.request_for(hardware_id);
    let (mut backoff, mut trouble) = (Backoff::new(config.backoff), FailureLog::default());
    let mut key = PendingKey::create()?;
    loop {
        match attempt(config, kubeconfig, &requester, &request, &key).await {
            Ok(issued) => return Ok(issued.store(folder, &key)?),
            Err(error) => {
                trouble.log("this machine gets no certificate", &error, error.hint());
                if matches!(error, EnrollError::Denied(_) | EnrollError::Certificate(_)) {
                    return Err(error.into());
                }
                if error.ends_request() {
                    key = PendingKey::create()?;
                }
                sleep(retry_after(&error, &mut backoff, enrollment.retry_refused.get())).await;
            }
        }
    }
}

/// The stored certificate, if it is usable.
fn stored(folder: &Folder) -> anyhow::Result<Option<NodeCertificate>> {
    let path = folder.path(NODE_KUBECONFIG);
    let read = folder.read(NODE_KUBECONFIG).with_context(|| format!("failed to read `{}`", path.display()))?;
    let Some(text) = read else { return Ok(None) };
    let certificate = NodeCertificate::parse(&text);
    if certificate.is_none() {
        tracing::warn!(file = %path.display(), "the stored certificate cannot be used: a new one is needed");
    }
    Ok(certificate)
}

/// Whether the kubelet has joined a cluster with another CA. `false` while that is unknown.
async fn is_of_another_cluster(certificate: &NodeCertificate, config: &Config, kubeconfig: &Path) -> bool {
    let stored = &certificate.cluster.ca;
    let kubelets = cluster(config, kubeconfig).await;
    kubelets.is_ok_and(|kubelets| !kubelets.ca.iter().any(|certificate| stored.contains(certificate)))
}

/// Reads the kubeconfig each time, because a new kubelet creates it only after its start.
async fn attempt(
    config: &Config,
    kubeconfig: &Path,
    requester: &Requester,
    request: &CertificateRequest,
    key: &PendingKey,
) -> Result<IssuedCertificate, EnrollError> {
    let cluster = cluster(config, kubeconfig).await?;
    let api = Api { kubeconfig: Some(kubeconfig.to_owned()), ..config.api.clone() };
    let server = ApiServer::new(&api, Arc::clone(&requester.clock), Requests::default());
    requester.request(&server, &cluster, request, key).await
}

/// The cluster of the kubeconfig. The configured address takes precedence: the kubelet's may be a load balancer on this
/// machine that only the kubelet should depend on.
async fn cluster(config: &Config, kubeconfig: &Path) -> Result<Cluster, EnrollError> {
    let unusable = |source| EnrollError::Kubeconfig { path: kubeconfig.to_owned(), source };
    let parsed = hatrack_client::kubeconfig::read(kubeconfig).map_err(|error| unusable(error.into()))?;
    let access = hatrack_client::kubeconfig::load(parsed, None).await;
    let access = access.map_err(|error| unusable(error.into()))?;
    let ca = access.root_cert.ok_or_else(|| unusable("it names no CA certificate".into()))?;
    let configured = config.enrollment.as_ref().and_then(|enrollment| enrollment.server.clone());
    let server = configured.unwrap_or_else(|| access.cluster_url.to_string().trim_end_matches('/').to_owned());
    Ok(Cluster { server, ca })
}
