//! Decides which proposals are approved.
//!
//! The admission policy `k8s/agents/policies/proposals.yaml` guarantees that proposers and reviewers are who they say, and have the permissions. The
//! gate adds what admission cannot know: the time, and the other proposals.

use std::collections::BTreeMap;

use hatrack_api::HatPolicySpec;
use hatrack_api::hat_policy::throttle::{SWAP_RETENTION_DAYS, TRUST_DOMAIN};
use hatrack_api::proposal::{
    Proposal, ProposalAction, ProposalPhase as Phase, ProposalSpec, ProposalStatus, ReviewDecision, Target, default_ttl,
};
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use crate::{risk, status_message};

/// Part of the message with which the admission policy refuses [`canary`].
pub const CANARY_REFUSED: &str = "may propose only in its own name";

/// A proposal in the name of another. Operator and applier try to create it in a dry run, to see whether the admission policy is enforced.
pub fn canary() -> Proposal {
    let (api_version, resource, name) = ("v1".to_owned(), "configmaps".to_owned(), "canary".to_owned());
    let spec = ProposalSpec {
        proposer: "spiffe://canary.invalid/nobody".to_owned(),
        target: Target { api_version, resource, name, ..Target::default() },
        action: ProposalAction::Patch,
        patch: "{}".to_owned(),
        auto_merge: false,
        rationale: String::new(),
        ttl_seconds: default_ttl(),
        reviews: Vec::new(),
    };
    let mut proposal = Proposal::new("", spec);
    // A fixed name could be taken, which would hide that the request was admitted.
    (proposal.metadata.name, proposal.metadata.generate_name) = (None, Some("canary-".to_owned()));
    proposal
}

/// The end of a proposal's time.
pub fn expires_at(proposal: &Proposal) -> Timestamp {
    let ttl = SignedDuration::from_secs(proposal.spec.ttl_seconds);
    proposal.metadata.creation_timestamp.as_ref().and_then(|at| at.0.checked_add(ttl).ok()).unwrap_or(Timestamp::MIN)
}

/// The parts of a proposal that the gate needs. It has none of the long texts, so that the operator can keep many.
#[derive(Clone, Debug)]
pub struct ProposalSummary {
    namespace: String,
    is_cluster_wide: bool,
    /// Times have whole seconds. Within one, the versions of new proposals give their order.
    created: (Option<Timestamp>, Option<u64>),
    expires: Timestamp,
    is_deleted: bool,
    generation: i64,
    proposer: String,
    magnitude: Option<i64>,
    auto_merge: bool,
    reviews: Vec<(String, ReviewDecision)>,
    status: Option<ProposalStatus>,
}

impl From<Proposal> for ProposalSummary {
    fn from(proposal: Proposal) -> Self {
        let (expires, magnitude) = (expires_at(&proposal), risk::magnitude(&proposal.spec));
        let Proposal { metadata, spec, status } = proposal;
        Self {
            namespace: metadata.namespace.unwrap_or_default(),
            is_cluster_wide: spec.target.namespace.is_none(),
            created: (
                metadata.creation_timestamp.map(|time| time.0),
                metadata.resource_version.and_then(|text| text.parse().ok()),
            ),
            expires,
            is_deleted: metadata.deletion_timestamp.is_some(),
            generation: metadata.generation.unwrap_or_default(),
            proposer: spec.proposer,
            magnitude,
            auto_merge: spec.auto_merge,
            reviews: spec.reviews.into_iter().map(|review| (review.by, review.decision)).collect(),
            status,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Rule {
    /// Open proposals end if the admission policy is missing: their names and reviews could be forged.
    Admission,
    /// A proposal that is being deleted ends: its approval could not be counted.
    Withdrawal,
    /// One rejection ends a proposal.
    Rejection,
    /// A proposal ends after `ttlSeconds`.
    Expiry,
    /// Recent approvals add to the risk: see [`risk::rate_penalty`].
    Surcharge,
    /// Waiting does not lower a risk.
    Ratchet,
    /// A low risk needs a review too, unless `autoMerge` is set.
    AutoMerge,
    /// The proposer's own review does not count.
    OtherReviewer,
    /// Only reviews by people of the HatPolicy and by service accounts of its trust domain count.
    KnownReviewer,
    /// A high risk needs a person.
    Person,
}

/// A write to a proposal.
#[derive(Clone, Debug, PartialEq)]
pub enum Action {
    /// Replaces the status.
    SetStatus(ProposalStatus),
    /// Deletes a proposal that ended long ago.
    Delete,
}

/// The circumstances of a decision.
#[derive(Clone, Copy, Debug)]
pub struct Gate<'a> {
    /// HatPolicy `default`.
    pub policy: &'a HatPolicySpec,
    /// Whether the admission policy refuses [`canary`].
    pub has_admission: bool,
    pub now: Timestamp,
    /// The simulation disables single rules to prove that each is needed.
    pub without: Option<Rule>,
}

/// Times of recent approvals, by namespace. `None` has those of the whole cluster.
type Approvals<'a> = BTreeMap<Option<&'a str>, Vec<Timestamp>>;

impl Gate<'_> {
    /// The writes, each with the index of its proposal. `summaries` must be those of the whole cluster. They are judged from the oldest on,
    /// and each approval counts for those that follow.
    pub fn decide(&self, summaries: &[&ProposalSummary]) -> Vec<(usize, Action)> {
        let mut approvals = Approvals::new();
        for summary in summaries {
            if let Some(at) = summary.status.as_ref().and_then(|status| self.recent_approval(status)) {
                count(&mut approvals, summary, at);
            }
        }
        let mut by_age: Vec<_> = summaries.iter().enumerate().collect();
        by_age.sort_by_key(|(_, summary)| summary.created);
        let mut actions = Vec::new();
        for (index, summary) in by_age {
            let status = self.next_status(summary, &mut approvals);
            if summary.status.as_ref() != Some(&status) {
                actions.push((index, Action::SetStatus(status)));
            } else if self.is_obsolete(summary, &status) {
                actions.push((index, Action::Delete));
            }
        }
        actions
    }

    fn has(&self, rule: Rule) -> bool {
        self.without != Some(rule)
    }

    fn recent_approval(&self, status: &ProposalStatus) -> Option<Timestamp> {
        status.approved_at.as_ref().map(|at| at.0).filter(|at| self.now.duration_since(*at) < risk::WINDOW)
    }

    fn is_obsolete(&self, summary: &ProposalSummary, status: &ProposalStatus) -> bool {
        let days = self.policy.swap_retention_days.unwrap_or(SWAP_RETENTION_DAYS);
        !status.counted && !summary.is_deleted && self.now.duration_since(summary.expires).as_hours() / 24 >= days
    }

    fn next_status<'a>(&self, summary: &'a ProposalSummary, approvals: &mut Approvals<'a>) -> ProposalStatus {
        let mut status = summary.status.clone().unwrap_or_default();
        if status.phase == Phase::Pending {
            let earlier = if self.has(Rule::Ratchet) { status.risk } else { 0 };
            status.risk = self.risk(summary, approvals).max(earlier);
        }
        if let Some((phase, message)) = self.transition(summary, &status) {
            (status.phase, status.message) = (phase, status_message(&message));
            if phase == Phase::Approved {
                status.approved_at = Some(Time(self.now));
                count(approvals, summary, self.now);
            }
        }
        status.counted = self.recent_approval(&status).is_some();
        status.observed_generation = summary.generation;
        status
    }

    fn risk(&self, summary: &ProposalSummary, approvals: &Approvals<'_>) -> i64 {
        let scope = (!summary.is_cluster_wide).then_some(summary.namespace.as_str());
        let recent = approvals.get(&scope).filter(|_| self.has(Rule::Surcharge));
        (summary.magnitude.unwrap_or(100) + recent.map_or(0, |recent| risk::rate_penalty(recent, self.now))).min(100)
    }

    /// The next phase and its reason; `None` if both stay.
    fn transition(&self, summary: &ProposalSummary, status: &ProposalStatus) -> Option<(Phase, String)> {
        // Also after an end: a rejection or the expiry may have come while the applier was at work.
        if let Some(result) = &status.result {
            return Some((if result.applied { Phase::Applied } else { Phase::Failed }, result.message.clone()));
        }
        if !status.phase.is_open() {
            return None;
        }
        if let Some(reason) = self.rejection(summary) {
            return Some((Phase::Rejected, reason));
        }
        let is_pending = status.phase == Phase::Pending;
        if summary.expires <= self.now && self.has(Rule::Expiry) {
            let reason =
                if is_pending { "it was not approved in time" } else { "no applier reported a result in time" };
            return Some((Phase::Expired, reason.to_owned()));
        }
        is_pending.then(|| self.judge(summary, status.risk))
    }

    fn rejection(&self, summary: &ProposalSummary) -> Option<String> {
        let reason = if !self.has_admission && self.has(Rule::Admission) {
            "the admission policy hatrack-proposals was missing: run `hatrack manifests agents/policies | kubectl apply -f -`, then propose again"
        } else if summary.is_deleted && self.has(Rule::Withdrawal) {
            "it was withdrawn"
        } else if summary.magnitude.is_none() {
            "spec.patch is not a JSON object"
        } else {
            let (by, _) = summary.reviews.iter().find(|(_, decision)| *decision == ReviewDecision::Reject)?;
            return self.has(Rule::Rejection).then(|| format!("rejected by {by}"));
        };
        Some(reason.to_owned())
    }

    fn judge(&self, summary: &ProposalSummary, risk: i64) -> (Phase, String) {
        if risk < risk::MEDIUM && (summary.auto_merge || !self.has(Rule::AutoMerge)) {
            return (Phase::Approved, "waits for an applier; approved for its low risk".to_owned());
        }
        let accounts = format!("spiffe://{}/ns/", self.policy.trust_domain.as_deref().unwrap_or(TRUST_DOMAIN));
        let own_account = format!("{accounts}{}/sa/{}", summary.namespace, summary.proposer);
        let needs_person = risk >= risk::HIGH && self.has(Rule::Person);
        let counts = |by: &str| {
            let is_other = (by != summary.proposer && by != own_account) || !self.has(Rule::OtherReviewer);
            let is_account = (by.starts_with(&accounts) && by.contains("/sa/")) || !self.has(Rule::KnownReviewer);
            let is_person = self.policy.identities.iter().any(|person| person.spiffe_id == by);
            is_other && (is_person || (is_account && !needs_person))
        };
        match summary.reviews.iter().find(|(by, decision)| *decision == ReviewDecision::Approve && counts(by)) {
            Some((by, _)) => (Phase::Approved, format!("waits for an applier; approved by {by}")),
            None if needs_person => (Phase::Pending, "waits for the approval of a person".to_owned()),
            None => (Phase::Pending, "waits for the approval of another identity".to_owned()),
        }
    }
}

fn count<'a>(approvals: &mut Approvals<'a>, summary: &'a ProposalSummary, at: Timestamp) {
    for scope in [None, Some(summary.namespace.as_str())] {
        approvals.entry(scope).or_default().push(at);
    }
}

/// The former name of [`ProposalSummary`].
#[deprecated(note = "renamed to `ProposalSummary`")]
pub type Case = ProposalSummary;

/// The former name of [`CANARY_REFUSED`].
#[deprecated(note = "renamed to `CANARY_REFUSED`")]
pub const FORGERY_REFUSED: &str = CANARY_REFUSED;

/// The former name of [`canary`].
#[deprecated(note = "renamed to `canary`")]
pub fn forgery() -> Proposal {
    canary()
}
