//! Deletes a role or a role binding for certain.
//!
//! A finalizer turns a deletion into a mark, and RBAC honors a marked object like any other. An object can also be too large for that mark.

use std::fmt::Debug;
use std::time::Duration;

use hatrack_api::access::MANAGED_BY;
use hatrack_client::Decoded;
use kube::Api;
use kube::api::{DeleteParams, PatchParams};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::api_error::{ApiError, Reason, with_timeout};
use crate::client::replacing;

/// Deletes an object, and returns whether it existed. If it stays, its finalizers are removed. The operator's fence judges the whole object in
/// that write, so labels and `content`, by JSON pointer, are replaced with what it allows.
pub async fn remove<K>(
    api: &Api<Decoded<K>>,
    name: &str,
    params: &DeleteParams,
    content: &[(&str, Value)],
    timeout: Duration,
) -> Result<bool, ApiError>
where
    Decoded<K>: Clone + DeserializeOwned + Debug,
{
    let delete = || with_timeout(timeout, api.delete(name, params));
    match delete().await {
        Ok(answer) if answer.is_right() => return Ok(true),
        Err(failure) if failure.reason() == Reason::NotFound => return Ok(false),
        Err(failure) if !failure.is_too_large() => return Err(failure),
        Ok(_) | Err(_) => tracing::warn!(name, "a role or role binding outlasts its deletion: removing its finalizers"),
    }
    let metadata = [("/metadata/finalizers", json!([])), ("/metadata/labels", json!({MANAGED_BY.0: MANAGED_BY.1}))];
    let patch = replacing(metadata.iter().chain(content))?;
    let deleted = match with_timeout(timeout, api.patch(name, &PatchParams::default(), &patch)).await {
        Ok(_) => delete().await,
        Err(failure) => Err(failure),
    };
    match deleted {
        Ok(answer) if answer.is_left() => Err(ApiError::Undeleted(name.to_owned())),
        Err(failure) if failure.reason() != Reason::NotFound => Err(failure),
        Ok(_) | Err(_) => Ok(true),
    }
}
