//! Lets Kubernetes delete the objects of a run with its Job.

use k8s_openapi::api::batch::v1::Job;
use kube::ResourceExt;
use serde_json::{Value, json};

/// The metadata of an object that goes with its Job.
pub fn owned_by(job: &Job) -> Value {
    let owner = json!({"apiVersion": "batch/v1", "kind": "Job", "name": job.name_any(), "uid": job.uid()});
    json!({"name": job.name_any(), "labels": job.labels(), "ownerReferences": [owner]})
}
