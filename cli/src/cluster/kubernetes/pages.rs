//! Lists that can be too long for one answer.

use std::fmt::Debug;

use k8s_openapi::api::core::v1::Event;
use kube::Api;
use kube::api::ListParams;
use serde::de::DeserializeOwned;

use super::{Error, Kubernetes, failed};

/// Objects in one answer.
const PAGE: u32 = 5000;

impl Kubernetes {
    /// The Events that a field selector matches, in a namespace or in all.
    pub async fn events(&self, namespace: Option<&str>, fields: &str) -> Result<Vec<Event>, Error> {
        let client = self.client.clone();
        let api = match namespace {
            Some(namespace) => Api::namespaced(client, namespace),
            None => Api::all(client),
        };
        pages(&api, ListParams::default().fields(fields), "list Events", Vec::into_iter).await
    }
}

pub(super) async fn pages<K: Clone + Debug + DeserializeOwned, Converted: Iterator>(
    api: &Api<K>,
    params: ListParams,
    action: &'static str,
    convert: impl Fn(Vec<K>) -> Converted,
) -> Result<Vec<Converted::Item>, Error> {
    let (mut all, mut params) = (Vec::new(), params.limit(PAGE));
    loop {
        let page = api.list(&params).await.map_err(failed(action))?;
        all.extend(convert(page.items));
        params.continue_token = page.metadata.continue_.filter(|token| !token.is_empty());
        if params.continue_token.is_none() {
            return Ok(all);
        }
    }
}
