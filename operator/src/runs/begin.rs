//! Creates the Job of a run whose hat is Active. The Job is suspended, so nothing starts by this alone.

use hatrack_api::run::{self, Kind};
use hatrack_api::{Hat, HatBinding};
use hatrack_client::Decoded;
use k8s_openapi::api::batch::v1::Job;
use kube::ResourceExt;

use super::requests::Requests;
use super::{objects, state};
use crate::api_error::ApiError;

/// `cached` is the binding as the watch knows it.
pub async fn reconcile(requests: &Requests, cached: &Decoded<HatBinding>, helper_image: &str) -> Result<(), ApiError> {
    let (Some(namespace), Some(uid)) = (cached.namespace(), cached.uid()) else { return Ok(()) };
    if due(cached, requests.kind).is_none() || requests.get::<Job>(&run::name_of(&uid)).await?.is_some() {
        return Ok(());
    }
    // After the Job: one that has been and gone has outlasted its binding.
    let name = cached.name_any();
    let current = requests.binding(&namespace, &name, &uid).await?;
    let Some(binding) = current.as_ref().and_then(|binding| due(binding, requests.kind)) else { return Ok(()) };
    let hat = requests.whole::<Hat>(&binding.spec.hat).await?;
    match objects::job(binding, hat.as_ref().and_then(|hat| hat.spec.run.as_ref()), helper_image) {
        Ok(job) => {
            let job: Job = requests.create(job).await?;
            tracing::info!(namespace, name, job = job.name_any(), "a run begins");
            Ok(())
        }
        // The hat has changed since the request was admitted, or the operator is too old to know runs.
        Err(why) => {
            tracing::warn!(namespace, name, why, "a run is refused: deleting its binding");
            requests.delete(binding).await
        }
    }
}

fn due(binding: &Decoded<HatBinding>, kind: Kind) -> Option<&HatBinding> {
    let Decoded::Whole(binding) = binding else { return None };
    (binding.spec.run.as_ref()?.kind() == kind && state::is_worn(binding)).then_some(binding)
}
