//! Judges proposals. The operator neither reads nor writes their targets.

use std::time::Duration;

use hatrack_api::Proposal;
use hatrack_hats::World;
use hatrack_society::gate::{Action, CANARY_REFUSED, Gate, ProposalSummary, canary};
use jiff::Timestamp;
use kube::Api;
use serde_json::json;

use super::reconciler::{Plan, Reconciler, Write};
use crate::api_error::ApiError;
use crate::canary;
use crate::context::Context;

pub struct Proposals {
    canary: Api<Proposal>,
    timeout: Duration,
}

impl Proposals {
    pub fn new(context: &Context) -> Self {
        let canary = Api::namespaced(context.client.clone(), canary::NAMESPACE);
        Self { canary, timeout: context.config.api.request_timeout.get() }
    }
}

impl Reconciler for Proposals {
    type Kind = Proposal;
    type Entry = ProposalSummary;

    fn entry(proposal: Proposal) -> ProposalSummary {
        proposal.into()
    }

    /// Each new proposal and each review changes a status, so the admission policy is tested after each of them.
    async fn plan(&self, summaries: &[&ProposalSummary], world: &World, now: Timestamp) -> Result<Plan, ApiError> {
        let Some(policy) = world.policy() else { return Ok(Plan::new()) };
        let gate = Gate { policy: &policy.spec, has_admission: true, now, without: None };
        let mut actions = gate.decide(summaries);
        if !actions.is_empty() && !canary::is_refused(&self.canary, &canary(), CANARY_REFUSED, self.timeout).await? {
            tracing::error!(
                hint = "run `hatrack manifests agents/policies | kubectl apply -f -`",
                "the admission policy of proposals is missing: rejecting all open ones"
            );
            actions = Gate { has_admission: false, ..gate }.decide(summaries);
        }
        let write = |action| match action {
            Action::SetStatus(status) => Write::Status(json!(status)),
            Action::Delete => Write::Delete,
        };
        Ok(actions.into_iter().map(|(index, action)| (index, write(action))).collect())
    }
}
