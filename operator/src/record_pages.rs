//! Reads all records from the API server, for the tasks that need those which the cache has evicted.

use std::time::Duration;

use hatrack_api::{HatSwap, SYSTEM_NAMESPACE};
use hatrack_client::Decoded;
use kube::api::ListParams;
use kube::{Api, Client};

use crate::api_error::{ApiError, with_timeout};

/// Records in one answer.
const PAGE: u32 = 500;

/// A list of the records, sorted by name, without those that cannot be read.
#[derive(Clone)]
pub struct RecordPages {
    api: Api<Decoded<HatSwap>>,
    timeout: Duration,
    /// `None` after the last page.
    request: Option<ListParams>,
}

impl RecordPages {
    pub fn new(client: &Client, timeout: Duration) -> Self {
        let api = Api::namespaced(client.clone(), SYSTEM_NAMESPACE);

        Self { api, timeout, request: Some(ListParams::default().limit(PAGE)) }
    }

    pub async fn next(&mut self) -> Result<Option<Vec<HatSwap>>, ApiError> {
        let Some(request) = &self.request else { return Ok(None) };
        let page = with_timeout(self.timeout, self.api.list(request)).await?;

        let token = page.metadata.continue_.filter(|token| !token.is_empty());
        self.request = token.map(|token| request.clone().continue_token(&token));
        Ok(Some(page.items.into_iter().filter_map(|record| record.whole().ok()).collect()))
    }
}
