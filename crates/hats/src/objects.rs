//! Fields of Kubernetes objects, with defaults for absent ones.

use hatrack_api::hat_binding::{FINALIZER, HatBinding, HatBindingStatus, Phase};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

static NEW: HatBindingStatus = HatBindingStatus {
    phase: Phase::Pending,
    transitions: 0,
    node_name: None,
    devices: Vec::new(),
    share: None,
    resources: None,
    reservation: None,
    bound_at: None,
    worn_since: None,
    warmup_ends_at: None,
    expires_at: None,
    ended_at: None,
    sticky_attribution_ends_at: None,
    effective_authority: None,
    conditions: Vec::new(),
};

/// The status of a binding; that of a new request if none has been written.
pub(crate) fn status_of(binding: &HatBinding) -> &HatBindingStatus {
    binding.status.as_ref().unwrap_or(&NEW)
}

/// The creation time of an object. Objects without one sort last.
pub(crate) fn created(metadata: &ObjectMeta) -> Timestamp {
    metadata.creation_timestamp.as_ref().map_or(Timestamp::MAX, |time| time.0)
}

pub(crate) fn is_finalized(binding: &HatBinding) -> bool {
    binding.metadata.finalizers.iter().flatten().any(|finalizer| finalizer == FINALIZER)
}

pub(crate) fn name_of(metadata: &ObjectMeta) -> &str {
    metadata.name.as_deref().unwrap_or_default()
}

pub(crate) fn uid_of(metadata: &ObjectMeta) -> &str {
    metadata.uid.as_deref().unwrap_or_default()
}
