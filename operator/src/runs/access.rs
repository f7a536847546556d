//! Gives a wearer its key for the stores, a Secret for `--secret`, and the roles that reach them. `hatrack person remove` ends all of that.

use hatrack_api::HatPolicy;
use hatrack_api::hat_binding::ServiceAccountRef;
use hatrack_api::hat_policy::NAME;
use hatrack_store::id::{Id, hexadecimal, sha256};
use hatrack_store::names::{self, KEY, NAMESPACE, OWNER_LABEL};
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use k8s_openapi::api::rbac::v1::{Role, RoleBinding, Subject};
use kube::ResourceExt;
use kube::api::ListParams;
use ring::rand::{SystemRandom, generate};
use serde_json::{Value, json};

use super::objects::{role_reference, subjects};
use super::requests::Requests;
use crate::api_error::ApiError;

/// The Role of `k8s/runs` that reads the records and reaches the stores.
const CLIENT_ROLE: &str = "hatrack:store-client";

/// Annotation of a person's RoleBindings with its SPIFFE id.
const PERSON: &str = "society.zeta.io/wearer";

/// The people who have these roles.
pub async fn people(requests: &Requests) -> Result<Vec<String>, ApiError> {
    let bound: Vec<RoleBinding> = requests.within(NAMESPACE).list(&ListParams::default().labels(OWNER_LABEL)).await?;

    Ok(bound.iter().filter_map(|binding| binding.annotations().get(PERSON).cloned()).collect())
}

/// Brings all of it up to date for a wearer. A person without an identity gets nothing new, and loses the roles.
pub async fn ensure(requests: &Requests, wearer: &str, account: Option<&ServiceAccountRef>) -> Result<(), ApiError> {
    let policy = requests.whole::<HatPolicy>(NAME).await?;
    let subjects = subjects(wearer, account, policy.as_ref());
    let owner = Id::of(wearer);
    let name = names::of_wearer(&owner);
    let metadata = |name: &str| json!({"name": name, "labels": {OWNER_LABEL: owner}});

    if !subjects.is_empty() {
        let secrets = names::secrets_of(&owner);
        let rule = |name: &str, verbs: &[&str]| json!({"apiGroups": [""], "resources": ["secrets"], "resourceNames": [name], "verbs": verbs});
        let rules = [rule(&name, &["get"]), rule(&secrets, &["get", "patch"])];

        tokio::try_join!(
            Box::pin(ensure_key(requests, &name, metadata(&name))),
            Box::pin(requests.ensure::<Secret>(&secrets, json!({"metadata": metadata(&secrets)}))),
            Box::pin(requests.ensure::<Role>(&name, json!({"metadata": metadata(&name), "rules": rules}))),
        )?;
    }

    let mut metadata = metadata(&name);
    if account.is_none() {
        metadata["annotations"] = json!({PERSON: wearer});
    }

    // The second is how `people` finds the wearer, so it goes last.
    let binding = |role: &str| json!({"metadata": metadata, "roleRef": role_reference(role), "subjects": subjects});
    bind(requests, &name, binding(&name)).await?;
    bind(&requests.within(NAMESPACE), &name, binding(CLIENT_ROLE)).await
}

/// The stores see only the digest of the key.
async fn ensure_key(requests: &Requests, name: &str, metadata: Value) -> Result<(), ApiError> {
    let random = generate::<[u8; 32]>(&SystemRandom::new());
    let key = hexadecimal(&random.map_err(|_| ApiError::Unbuildable("there are no random numbers".into()))?.expose());
    let secret: Secret = requests.ensure(name, json!({"metadata": metadata, "stringData": {KEY: key}})).await?;

    let key = secret.data.as_ref().and_then(|data| data.get(KEY)).filter(|key| !key.0.is_empty());
    let data = json!({KEY: key.map(|key| sha256(&key.0)).unwrap_or_default()});
    let in_store = requests.within(NAMESPACE);
    let known: ConfigMap = in_store.ensure(name, json!({"metadata": metadata, "data": data})).await?;

    if json!(known.data) != data {
        in_store.patch(&known, json!({"data": data})).await?;
    }
    Ok(())
}

async fn bind(requests: &Requests, name: &str, wanted: Value) -> Result<(), ApiError> {
    let subjects: Vec<Subject> = serde_json::from_value(wanted["subjects"].clone()).unwrap_or_default();

    match requests.get::<RoleBinding>(name).await? {
        Some(known) if known.subjects.as_deref().unwrap_or_default() == subjects => Ok(()),
        Some(known) if subjects.is_empty() => requests.delete(&known).await,
        Some(known) => requests.patch(&known, json!({"subjects": subjects})).await.map(drop),
        None if subjects.is_empty() => Ok(()),
        None => requests.create::<RoleBinding>(wanted).await.map(drop),
    }
}
