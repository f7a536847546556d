//! Writes the status of a binding that is too large for an apply. Its node, its seat and its finalizer all wait for that status.

use hatrack_api::HatBinding;
use hatrack_api::hat_binding::FINALIZER;
use hatrack_hats::Action;
use hatrack_service::clock::since_boot;
use kube::ResourceExt;
use kube::api::{Patch, PatchParams};
use serde_json::{Value, json};

use super::{ActionError, Actor, FIELD_MANAGER};
use crate::api_error::{ApiError, with_timeout};
use crate::client::replacing;
use crate::observe::Cached;

impl Actor {
    /// Unlike an apply, a patch lets the API server drop `managedFields`. If that is not enough, makes room for the next decision.
    pub(super) async fn set_status_of_full(
        &self,
        action: &Action,
        known: &HatBinding,
        status: Value,
    ) -> Result<(), ActionError> {
        let (api, name, version) = (self.bindings(known), known.name_any(), json!(known.resource_version()));
        let params = PatchParams { field_manager: Some(FIELD_MANAGER.to_owned()), ..PatchParams::default() };
        let patch = replacing(&[("/metadata/resourceVersion", version.clone()), ("/status", status)])?;
        let written = with_timeout(self.timeout, api.patch_status(&name, &params, &patch)).await;
        let is_full = written.as_ref().is_err_and(ApiError::is_too_large);
        let Some((what, mut metadata)) = is_full.then(|| dispensable(known)).flatten() else {
            let stored = self.stored_or_refresh(written, known, &api).await?;
            self.applied_with_object(action, stored);
            return Ok(());
        };
        let namespace = known.namespace();
        tracing::warn!(namespace, name, "a binding has no room for its status: removing its {what}");
        metadata["resourceVersion"] = version;
        let patch = Patch::Merge(json!({"metadata": metadata}));
        let written = with_timeout(self.timeout, api.patch(&name, &params, &patch)).await;
        let stored = self.stored_or_refresh(written, known, &api).await?;
        self.cache.update(|state| stored.observe(state, since_boot()));
        Err(ActionError::Conflict)
    }
}

/// The metadata to give up next, in words and as a merge patch.
fn dispensable(binding: &HatBinding) -> Option<(&'static str, Value)> {
    if !binding.labels().is_empty() || !binding.annotations().is_empty() {
        return Some(("labels and annotations", json!({"labels": null, "annotations": null})));
    }
    let (own, others): (Vec<_>, Vec<_>) = binding.finalizers().iter().partition(|name| *name == FINALIZER);
    let has_more = !others.is_empty() || !binding.owner_references().is_empty();
    has_more.then(|| ("owners and the finalizers of others", json!({"ownerReferences": null, "finalizers": own})))
}
