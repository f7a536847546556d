//! Keeps the Deployment of an Agent as its template says. The garbage collector deletes it with the Agent.

use hatrack_api::agent::{Agent, Workload, WorkloadState};
use hatrack_service::log::chain;
use hatrack_society::{status_message, workload};
use k8s_openapi::api::apps::v1::Deployment;
use serde_json::json;

use super::writer::{Problem, Writer};

pub async fn reconcile(writer: &Writer, namespace: &str, name: &str) -> Result<(), Problem> {
    let agent = writer.get::<Agent>(namespace, name).await?;
    let Some(agent) = agent.filter(|agent| agent.metadata.deletion_timestamp.is_none()) else { return Ok(()) };
    let before = agent.status.as_ref().and_then(|status| status.workload.as_ref());
    let existing = writer.get::<Deployment>(namespace, name).await?;
    let memory = match &agent.spec.memory {
        Some(memory) => writer.get(namespace, memory).await?,
        None => None,
    };
    let written = match workload::deployment(&agent, memory.as_ref(), &writer.probe_image) {
        Ok(Some(wanted)) => writer.apply(&agent, existing.as_ref(), wanted).await.map(Some),
        Ok(None) => {
            // The author of an Agent that never had a template needed no permission on Deployments.
            let own = existing.as_ref().filter(|deployment| is_owner(&agent, deployment));
            writer.delete(&agent, own).await.map(|()| None)
        }
        Err(invalid) => Err(invalid.into()),
    };
    let state = match &written {
        Ok(deployment) => deployment.as_ref().map(workload::state),
        Err(problem) => Some((WorkloadState::Failed, chain(problem))),
    };
    let observed_generation = agent.metadata.generation.unwrap_or_default();
    let workload =
        state.map(|(state, message)| Workload { state, message: status_message(&message), observed_generation });
    if workload.as_ref() != before {
        writer.set_status(&agent, json!({"workload": workload})).await?;
    }
    written.map(drop)
}

fn is_owner(agent: &Agent, deployment: &Deployment) -> bool {
    deployment.metadata.owner_references.iter().flatten().any(|owner| Some(&owner.uid) == agent.metadata.uid.as_ref())
}
