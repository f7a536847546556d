//! Reads and writes the records of runs, and finds the stores.

use hatrack_api::HatBinding;
use hatrack_api::HatSpec;
use hatrack_api::batch::Batch;
use hatrack_store::id::Id;
use hatrack_store::names::{self, NAMESPACE, STORE_PODS, StorePod};
use hatrack_store::record::{self, Record};
use k8s_openapi::api::core::v1::{ConfigMap, Pod};
use kube::ResourceExt;
use kube::api::ListParams;
use serde_json::json;

use super::requests::Requests;
use crate::api_error::ApiError;

/// A record with the version that a change depends on.
#[derive(Clone)]
pub struct Stored {
    pub record: Record,
    object: ConfigMap,
}

impl Stored {
    pub fn of(object: &ConfigMap) -> Option<Self> {
        let object_alone = ConfigMap { metadata: object.metadata.clone(), ..ConfigMap::default() };

        Some(Self { record: Record::read(object)?, object: object_alone })
    }

    pub async fn read(requests: &Requests, run: &Id) -> Result<Option<Self>, ApiError> {
        let found: Option<ConfigMap> = requests.within(NAMESPACE).get(&names::of_record(run)).await?;

        Ok(found.as_ref().and_then(Self::of))
    }

    /// The record that a binding belongs to. That of a first attempt is made if it is missing.
    pub async fn of_binding(
        requests: &Requests,
        binding: &HatBinding,
        hat: Option<&HatSpec>,
    ) -> Result<Option<Self>, ApiError> {
        let Some(run) = record::id_of(binding) else { return Ok(None) };
        let known = Self::read(requests, &run).await?;

        let is_first = Batch::of(binding).is_none_or(|batch| batch.attempt == 0);
        match Record::new(binding, hat).filter(|_| known.is_none() && is_first) {
            Some(record) => Ok(Self::of(&requests.within(NAMESPACE).create(record.object()).await?)),
            None => Ok(known),
        }
    }

    /// Writes a change, if it is one.
    pub async fn change(&mut self, requests: &Requests, change: impl FnOnce(&mut Record)) -> Result<(), ApiError> {
        let mut record = self.record.clone();
        change(&mut record);

        if record != self.record {
            let data = json!({"data": record.object()["data"]});
            self.object = requests.within(NAMESPACE).patch(&self.object, data).await?;
            self.record = record;
        }
        Ok(())
    }

    pub async fn delete(&self, requests: &Requests) -> Result<(), ApiError> {
        tracing::info!(record = self.object.name_any(), "deleting the record of a run that has expired");
        requests.delete(&self.object).await
    }
}

/// The stores of all nodes, by name.
pub async fn stores(requests: &Requests) -> Result<Vec<StorePod>, ApiError> {
    let pods: Vec<Pod> = requests.within(NAMESPACE).list(&ListParams::default().labels(STORE_PODS)).await?;
    let mut stores: Vec<StorePod> = pods.iter().filter_map(StorePod::of).collect();

    stores.sort();
    Ok(stores)
}
