//! The claim of a Memory, and how long it is kept without its owner.

use hatrack_api::memory::{COMPOST_DAYS, Memory, MemoryPhase, MemoryStatus, Retention};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::Resource;
use serde_json::{Value, json};

use crate::MANAGED_BY;

/// The objects of a memory that exist.
#[derive(Clone, Copy, Debug)]
pub struct Existing {
    /// The Agent.
    pub owner: bool,
    /// The PersistentVolumeClaim.
    pub claim: bool,
}

/// The next status. In the phase Forgotten the claim has to be deleted, and in Pending left alone; in all others it has to be as [`claim`] says.
pub fn decide(memory: &Memory, existing: Existing, now: Timestamp) -> MemoryStatus {
    let before = memory.status.clone().unwrap_or_default();
    let since = before.composting_since.unwrap_or(Time(now));
    let is_composted = now.duration_since(since.0).as_hours() / 24 >= memory.spec.compost_days.unwrap_or(COMPOST_DAYS);
    let phase = match memory.spec.retention {
        _ if existing.owner => MemoryPhase::Owned,
        // Manifests and backups are applied in any order: an owner that is still to come is not one that has gone.
        _ if before.phase == MemoryPhase::Pending => MemoryPhase::Pending,
        Retention::Retain if existing.claim => MemoryPhase::Retained,
        Retention::Compost if existing.claim && !is_composted => MemoryPhase::Composting,
        _ => MemoryPhase::Forgotten,
    };
    let is_composting = matches!(phase, MemoryPhase::Composting | MemoryPhase::Forgotten)
        && memory.spec.retention == Retention::Compost
        && existing.claim;
    MemoryStatus {
        phase,
        composting_since: is_composting.then_some(since),
        problem: None,
        observed_generation: memory.metadata.generation.unwrap_or_default(),
    }
}

/// The PersistentVolumeClaim. Only with the retention Delete, it is also deleted with the Memory.
pub fn claim(memory: &Memory) -> Value {
    let mut claim = json!({
        "apiVersion": "v1",
        "kind": "PersistentVolumeClaim",
        "metadata": {"name": memory.metadata.name, "labels": {MANAGED_BY.0: MANAGED_BY.1}},
        "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": memory.spec.size}}},
    });
    if let Some(class) = &memory.spec.storage_class {
        claim["spec"]["storageClassName"] = json!(class);
    }
    if memory.spec.retention == Retention::Delete {
        claim["metadata"]["ownerReferences"] = json!(memory.owner_ref(&()).as_slice());
    }
    claim
}

/// The former name of [`Existing`].
#[deprecated(note = "renamed to `Existing`")]
pub type Found = Existing;
