//! Revokes a token when its machine has enrolled. The token stays on the machine's disk, and a bootstrap token also lets a Node join k3s.
//!
//! The machine needs the token to fetch its certificate, even after a power cut. A renewal of its Lease shows that it has done so.

use std::collections::BTreeMap;
use std::time::Duration;

use hatrack_api::enrollment::{
    BOOTSTRAP_GROUP, BOOTSTRAP_NAMESPACE, BOOTSTRAP_SECRET_PREFIX, BOOTSTRAP_USER_PREFIX, NAMESPACE, TokenAccount,
};
use hatrack_hats::World;
use hatrack_service::log::FailureLog;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{Secret, ServiceAccount};
use kube::api::DeleteParams;
use kube::{Api, Client};

use super::request::Request;
use crate::api_error::{ApiError, Reason, with_timeout};

/// The object of a token, by name.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Token {
    Account(String),
    Secret(String),
}

impl Token {
    fn of(request: &Request) -> Option<Self> {
        let user = request.requester();
        if let Some(account) = TokenAccount::of_user(user) {
            return Some(Self::Account(account.name()));
        }

        let id = user.strip_prefix(BOOTSTRAP_USER_PREFIX)?;
        request
            .groups()
            .any(|group| group == BOOTSTRAP_GROUP)
            .then(|| Self::Secret(format!("{BOOTSTRAP_SECRET_PREFIX}{id}")))
    }
}

#[derive(PartialEq)]
enum Stage {
    /// With the `renewTime` that the Lease had when the certificate was first seen.
    Issued(Option<Timestamp>),
    Revoked,
}

pub struct UsedTokens {
    client: Client,
    timeout: Duration,
    stages: BTreeMap<Token, Stage>,
    failures: FailureLog,
}

impl UsedTokens {
    pub fn new(client: Client, timeout: Duration) -> Self {
        Self { client, timeout, stages: BTreeMap::new(), failures: FailureLog::default() }
    }

    /// Whether a token is yet to be revoked.
    pub fn is_waiting(&self) -> bool {
        self.stages.values().any(|stage| *stage != Stage::Revoked)
    }

    pub async fn revoke(&mut self, requests: &BTreeMap<String, Request>, world: &World) {
        let used = used_in(requests);
        self.stages.retain(|token, _| used.contains_key(token));

        for (token, node) in used {
            let renewed = world.node(node).and_then(|node| node.lease.as_ref()?.renew_time);
            let stage = self.stages.entry(token.clone()).or_insert(Stage::Issued(renewed));
            if *stage == Stage::Revoked || *stage == Stage::Issued(renewed) || renewed.is_none() {
                continue;
            }

            match self.delete(&token).await {
                Err(failure) if failure.reason() != Reason::NotFound => {
                    self.failures.log("failed to revoke a used token", &failure, failure.hint());
                }
                Ok(()) | Err(_) => {
                    tracing::info!(node, "the machine has enrolled, and its token is revoked");
                    self.failures.log_end("revoking used tokens again");
                    self.stages.insert(token, Stage::Revoked);
                }
            }
        }
    }

    async fn delete(&self, token: &Token) -> Result<(), ApiError> {
        let client = self.client.clone();
        let params = DeleteParams::background();

        match token {
            Token::Account(name) => {
                let accounts = Api::<ServiceAccount>::namespaced(client, NAMESPACE);
                with_timeout(self.timeout, accounts.delete(name, &params)).await.map(drop)
            }
            Token::Secret(name) => {
                let secrets = Api::<Secret>::namespaced(client, BOOTSTRAP_NAMESPACE);
                with_timeout(self.timeout, secrets.delete(name, &params)).await.map(drop)
            }
        }
    }
}

/// The tokens for which a certificate was issued, each with its node.
fn used_in(requests: &BTreeMap<String, Request>) -> BTreeMap<Token, &str> {
    let is_issued =
        |request: &&Request| request.object.status.as_ref().is_some_and(|status| status.certificate.is_some());

    requests.values().filter(is_issued).filter_map(|request| Token::of(request).zip(request.node())).collect()
}
