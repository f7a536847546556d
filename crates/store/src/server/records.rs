//! Checks the key of a request, and finds the record of its run. A port-forward carries no identity, so the key is all that a store has.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use hatrack_service::log::chain;
use http::StatusCode;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::Api;
use tokio::time::timeout;

use super::Refusal;
use crate::id::{Id, sha256};
use crate::names::{self, KEY};
use crate::record::Record;
use crate::wire::Route;

/// For so long an object is not read again. It is also how long a key works after it was deleted.
const FRESH: Duration = Duration::from_secs(2);

const READ_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) struct Records {
    api: Api<ConfigMap>,
    recent: Mutex<HashMap<String, (Instant, Arc<ConfigMap>)>>,
}

impl Records {
    pub fn new(api: Api<ConfigMap>) -> Self {
        Self { api, recent: Mutex::default() }
    }

    pub async fn of(&self, route: &Route, key: &[u8]) -> Result<Record, Refusal> {
        let wearer = self.recent(&names::of_wearer(&route.owner)).await?;
        let expected = wearer.as_ref().and_then(|wearer| wearer.data.as_ref()?.get(KEY));

        // The time of a comparison of digests tells nothing about the key.
        if expected != Some(&sha256(key)) {
            return Err(Refusal::new(StatusCode::FORBIDDEN, "the store does not accept this key"));
        }
        own(route, self.recent(&names::of_record(&route.run)).await?.as_deref())
    }

    /// The same as it is now, once the key is checked.
    pub async fn fresh(&self, route: &Route) -> Result<Record, Refusal> {
        own(route, self.of_run(&route.run).await?.as_ref())
    }

    pub async fn of_run(&self, run: &Id) -> Result<Option<ConfigMap>, Refusal> {
        self.read(&names::of_record(run)).await
    }

    pub fn api(&self) -> &Api<ConfigMap> {
        &self.api
    }

    async fn recent(&self, name: &str) -> Result<Option<Arc<ConfigMap>>, Refusal> {
        let recent = || self.recent.lock().unwrap_or_else(PoisonError::into_inner);

        recent().retain(|_, (read_at, _)| read_at.elapsed() < FRESH);
        if let Some((_, known)) = recent().get(name) {
            return Ok(Some(Arc::clone(known)));
        }

        let found = self.read(name).await?.map(Arc::new);
        recent().extend(found.clone().map(|found| (name.to_owned(), (Instant::now(), found))));
        Ok(found)
    }

    async fn read(&self, name: &str) -> Result<Option<ConfigMap>, Refusal> {
        let unknown = |reason: String| {
            Refusal::new(StatusCode::SERVICE_UNAVAILABLE, format!("the store cannot read the records: {reason}"))
        };

        let found = timeout(READ_TIMEOUT, self.api.get_opt(name)).await.map_err(|error| unknown(error.to_string()))?;
        found.map_err(|error| unknown(chain(&error)))
    }
}

fn own(route: &Route, object: Option<&ConfigMap>) -> Result<Record, Refusal> {
    let record = object.and_then(Record::read).filter(|record| record.owner() == route.owner && record.id == route.run);

    record.ok_or_else(|| Refusal::new(StatusCode::NOT_FOUND, "the wearer has no such run"))
}
