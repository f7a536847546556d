//! Checks that the operator's fence works: the admission policies in `k8s/policies/operator-fence.yaml`.
//!
//! The operator may write roles. Without its fence, it could grant anything, and so could everybody who may write hats. It therefore grants
//! nothing until its own forbidden requests are refused with the messages of the fence. Other refusals do not count: a policy that fails to
//! evaluate also refuses requests. The requests are dry runs, so they create nothing.

use std::time::Duration;

use hatrack_api::access::{MANAGED_BY, hat_role_name};
use hatrack_service::backoff::jittered;
use hatrack_service::log::chain;
use k8s_openapi::api::rbac::v1::{Role, RoleBinding};
use kube::api::PostParams;
use kube::{Api, Client};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::sync::watch;
use tokio::time::sleep;

use crate::api_error::{ApiError, with_timeout};
use crate::config::{self, Config};

/// Whether the fence works. Only then the operator grants authority.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FenceStatus {
    /// All forbidden requests were refused.
    Works,
    /// A forbidden request was accepted, or the fence was not tested yet. This is the reason.
    Unconfirmed(String),
}

impl FenceStatus {
    /// Why the fence does not count as working; `None` if it works.
    pub fn problem(&self) -> Option<&str> {
        match self {
            Self::Works => None,
            Self::Unconfirmed(why) => Some(why),
        }
    }
}

/// A namespace that every cluster has and that is not a system namespace.
pub const NAMESPACE: &str = "default";

/// The messages with which the policies refuse the requests.
const NAMES: &str = "its grants are named hatrack:hat:* and hatrack:node:*";
const RULES: &str = "the operator may not grant the verbs *, escalate, bind or impersonate";
const SUBJECTS: &str = "the operator grants hats to service accounts alone";

/// Tests the fence at intervals.
pub struct Canary {
    client: Client,
    config: config::Canary,
    timeout: Duration,
    status: watch::Sender<FenceStatus>,
}

impl Canary {
    pub fn new(config: &Config, client: Client) -> Self {
        let untested = FenceStatus::Unconfirmed("the operator's fence was not tested yet".to_owned());
        let (timeout, status) = (config.api.request_timeout.get(), watch::Sender::new(untested));
        Self { client, config: config.canary, timeout, status }
    }

    pub fn subscribe(&self) -> watch::Receiver<FenceStatus> {
        self.status.subscribe()
    }

    /// Runs forever. A test without an answer does not change the status of a working fence.
    pub async fn run(self) {
        loop {
            match self.probe().await {
                Ok(status) => self.update(status),
                Err(failure) => {
                    let failure = chain(&failure);
                    tracing::debug!(error = failure, "failed to test the operator's fence");
                    self.status.send_if_modified(|status| {
                        let FenceStatus::Unconfirmed(why) = status else { return false };
                        *why = format!("the operator's fence could not be tested: {failure}");
                        true
                    });
                }
            }
            let works = *self.status.borrow() == FenceStatus::Works;
            sleep(jittered(if works { self.config.period } else { self.config.retry }.get())).await;
        }
    }

    fn update(&self, next: FenceStatus) {
        let known = self.status.borrow().clone();
        if known == next {
            return;
        }
        match &next {
            FenceStatus::Works => tracing::info!("the operator's fence works: granting authority"),
            FenceStatus::Unconfirmed(why) => {
                let hint = "apply hatrack's policies: `hatrack manifests policies | kubectl apply -f -`";
                tracing::error!(why, hint, "the operator's fence does not work: no authority is granted");
            }
        }
        self.status.send_replace(next);
    }

    async fn probe(&self) -> Result<FenceStatus, ApiError> {
        let name = hat_role_name("canary", "canary");
        let (misnamed, rules, subjects) = (role("hatrack:canary", &[]), role(&name, &["*"]), binding(&name));
        let roles: Api<Role> = Api::namespaced(self.client.clone(), NAMESPACE);
        let bindings: Api<RoleBinding> = Api::namespaced(self.client.clone(), NAMESPACE);
        for (problem, request) in [
            (self.send_forbidden(&roles, &misnamed, NAMES).await?, "a role with a wrong name"),
            (self.send_forbidden(&roles, &rules, RULES).await?, "a role with all verbs"),
            (self.send_forbidden(&bindings, &subjects, SUBJECTS).await?, "a role for all users"),
        ] {
            if let Some(problem) = problem {
                return Ok(FenceStatus::Unconfirmed(format!("the fence does not refuse {request}: {problem}")));
            }
        }
        Ok(FenceStatus::Works)
    }

    /// Sends a forbidden request. Returns `None` if it was refused with this message.
    async fn send_forbidden<K>(&self, api: &Api<K>, object: &Value, message: &str) -> Result<Option<String>, ApiError>
    where
        K: DeserializeOwned + Serialize + Clone + std::fmt::Debug,
    {
        let Ok(object) = serde_json::from_value::<K>(object.clone()) else {
            return Ok(Some("the request cannot be built".to_owned()));
        };
        match is_refused(api, &object, message, self.timeout).await {
            Ok(false) => Ok(Some("it was accepted".to_owned())),
            Ok(true) => Ok(None),
            Err(failure) if failure.is_permanent() => Ok(Some(format!("it was refused for another reason: {failure}"))),
            Err(failure) => Err(failure),
        }
    }
}

fn metadata(name: &str) -> Value {
    json!({"name": name, "namespace": NAMESPACE, "labels": {MANAGED_BY.0: MANAGED_BY.1}})
}

fn role(name: &str, verbs: &[&str]) -> Value {
    let rules: Vec<Value> =
        verbs.iter().map(|verb| json!({"apiGroups": [""], "resources": ["pods"], "verbs": [verb]})).collect();
    json!({"metadata": metadata(name), "rules": rules})
}

fn binding(name: &str) -> Value {
    let group = "rbac.authorization.k8s.io";
    json!({
        "metadata": metadata(name),
        "roleRef": {"apiGroup": group, "kind": "Role", "name": name},
        "subjects": [{"apiGroup": group, "kind": "Group", "name": "system:authenticated"}],
    })
}

/// Whether a policy refuses the creation of an object with this message, in a dry run. Any other refusal is an error: it proves nothing.
pub async fn is_refused<K>(api: &Api<K>, object: &K, message: &str, timeout: Duration) -> Result<bool, ApiError>
where
    K: DeserializeOwned + Serialize + Clone + std::fmt::Debug,
{
    let params = PostParams { dry_run: true, ..PostParams::default() };
    match with_timeout(timeout, api.create(&params, object)).await {
        Ok(_) => Ok(false),
        Err(failure) if failure.message().contains(message) => Ok(true),
        Err(failure) => Err(failure),
    }
}
