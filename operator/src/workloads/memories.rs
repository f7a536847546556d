//! Creates the claim of a Memory, and keeps or deletes it when the owner is gone.

use hatrack_api::Agent;
use hatrack_api::memory::{Memory, MemoryPhase};
use hatrack_service::log::chain;
use hatrack_society::memory::{Existing, claim, decide};
use hatrack_society::status_message;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use k8s_openapi::api::storage::v1::StorageClass;
use kube::Api;
use serde_json::json;

use super::writer::{Problem, Writer, is_ours};
use crate::api_error::{Reason, with_timeout};

pub async fn reconcile(writer: &Writer, namespace: &str, name: &str) -> Result<(), Problem> {
    let memory = writer.get_whole::<Memory>(namespace, name).await?;
    let Some(memory) = memory.filter(|memory| memory.metadata.deletion_timestamp.is_none()) else { return Ok(()) };
    let existing = writer.get_rest::<PersistentVolumeClaim>(namespace, name).await?;
    let owner = writer.get::<Agent>(namespace, &memory.spec.owner).await?;
    let found = Existing { owner: owner.is_some(), claim: existing.as_ref().is_some_and(is_ours) };
    let mut status = decide(&memory, found, Timestamp::now());
    let written = match status.phase {
        MemoryPhase::Pending => Ok(()),
        MemoryPhase::Forgotten => writer.delete(&memory, existing.as_ref()).await,
        MemoryPhase::Owned => match writer.apply(&memory, existing.as_ref(), claim(&memory)).await {
            Ok(claim) => check_storage_class(writer, &claim).await,
            Err(problem) => Err(problem),
        },
        MemoryPhase::Retained | MemoryPhase::Composting => {
            writer.apply(&memory, existing.as_ref(), claim(&memory)).await.map(drop)
        }
    };
    status.problem = written.as_ref().err().map(|problem| status_message(&chain(problem)));
    if memory.status.as_ref() != Some(&status) {
        // Null removes a field.
        let mut fields = json!(status);
        (fields["problem"], fields["compostingSince"]) = (json!(status.problem), json!(status.composting_since));
        writer.set_status(&memory, fields).await?;
    }
    written
}

/// A claim whose class exists may be pending for good reasons: some classes wait for the first pod.
async fn check_storage_class(writer: &Writer, claim: &PersistentVolumeClaim) -> Result<(), Problem> {
    if claim.status.as_ref().and_then(|status| status.phase.as_deref()) != Some("Pending") {
        return Ok(());
    }
    let Some(class) = claim.spec.as_ref().and_then(|spec| spec.storage_class_name.as_ref()) else {
        return Err(Problem::NoDefaultClass);
    };
    // The empty class asks for a volume that has none.
    if class.is_empty() {
        return Ok(());
    }
    let classes = Api::<StorageClass>::all(writer.client.clone());
    match with_timeout(writer.timeout, classes.get_metadata_opt(class)).await {
        Ok(None) => Err(Problem::NoSuchClass(class.clone())),
        // The role of an earlier version does not allow this request.
        Err(error) if error.reason() != Reason::Forbidden => Err(error.into()),
        Ok(Some(_)) | Err(_) => Ok(()),
    }
}
