//! Writes the heartbeat of a binding.

use hatrack_api::HatBinding;
use k8s_openapi::api::authorization::v1::ResourceAttributes;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::ResourceExt;
use kube::api::{Patch, PatchParams};
use serde_json::json;

use super::{Error, FIELD_MANAGER, INVALID, Kubernetes, failed};
use crate::clock;

impl Kubernetes {
    /// Whether the user may write heartbeats in a namespace.
    pub async fn may_beat(&self, namespace: &str) -> Result<bool, Error> {
        let attributes = ResourceAttributes {
            group: Some(hatrack_api::GROUP.to_owned()),
            resource: Some("hatbindings".to_owned()),
            namespace: Some(namespace.to_owned()),
            verb: Some("patch".to_owned()),
            ..ResourceAttributes::default()
        };
        // A user who may not even ask could always wear hats, and still can.
        self.is_allowed(attributes).await.or_else(|error| if error.is_forbidden() { Ok(false) } else { Err(error) })
    }

    /// Lets a binding outlast this program.
    pub async fn end_heartbeat(&self, binding: &HatBinding) -> Result<(), Error> {
        if binding.spec.heartbeat.is_none() {
            return Ok(());
        }
        let patch = Patch::Merge(json!({"metadata": {"uid": binding.uid()}, "spec": {"heartbeat": null}}));
        let params = PatchParams { field_manager: Some(FIELD_MANAGER.to_owned()), ..PatchParams::default() };
        let patched =
            self.bindings_api(binding.namespace().as_deref()).patch(&binding.name_any(), &params, &patch).await;
        patched
            .map(drop)
            .map_err(failed("end the heartbeat"))
            .or_else(|error| if error.is_not_found() { Ok(()) } else { Err(error) })
    }

    /// Returns `false` if there is no heartbeat any more: the binding has gone, or an older program has dropped the field.
    pub async fn beat(&self, binding: &HatBinding) -> Result<bool, Error> {
        let patch = json!({"metadata": {"uid": binding.uid()}, "spec": {"heartbeat": {"at": Time(clock::now())}}});
        let params = PatchParams { field_manager: Some(FIELD_MANAGER.to_owned()), ..PatchParams::default() };
        let bindings = self.bindings_api(binding.namespace().as_deref());
        match bindings
            .patch(&binding.name_any(), &params, &Patch::Merge(patch))
            .await
            .map_err(failed("write the heartbeat"))
        {
            Ok(_) => Ok(true),
            Err(Error::Refused { source, .. }) if source.code == INVALID && !source.by_policy => Ok(false),
            Err(error) if error.is_not_found() => Ok(false),
            Err(error) => Err(error),
        }
    }
}
