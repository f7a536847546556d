//! Simulates weeks of proposals, reproducible by seed. Anybody reviews, the admission policy comes and goes, and the operator is away or
//! crashes between writes. The invariants use none of the gate's code.

use fastrand::Rng;
use hatrack_api::HatPolicySpec;
use hatrack_api::proposal::{Proposal, ProposalPhase as Phase, ProposalResult, ProposalStatus, Review, ReviewDecision};
use hatrack_society::gate::{Action, Gate, ProposalSummary, Rule};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use serde_json::json;

use crate::proposals::proposal;
use crate::{DAY, at};

const SEEDS: u64 = 30;
const STEPS: usize = 300;

const PERSON: &str = "spiffe://cluster.local/people/ada";
const PEER: &str = "spiffe://cluster.local/ns/lab/sa/peer";
const STRANGERS: [&str; 2] = ["spiffe://cluster.local/people/eve", "spiffe://elsewhere/ns/lab/sa/peer"];
const PATCHES: [(&str, i64); 4] =
    [(r#"{"spec":{"replicas":2}}"#, 10), (r#"{"data":{}}"#, 30), (r#"{"metadata":{}}"#, 70), ("junk", 100)];

struct Simulation {
    rng: Rng,
    now: i64,
    has_admission: bool,
    proposals: Vec<Proposal>,
    /// Namespace and time of every approval, including those of deleted proposals.
    approvals: Vec<(Option<String>, i64)>,
}

impl Simulation {
    fn propose(&mut self) {
        let (patch, _) = PATCHES[self.rng.choice([0, 0, 0, 1, 2, 3]).unwrap()];
        let mut new =
            proposal(json!({"patch": patch, "autoMerge": self.rng.bool(), "ttlSeconds": self.rng.choice([60, DAY])}));
        new.metadata.creation_timestamp = Some(Time(at(self.now)));
        new.metadata.namespace = self.rng.choice(["lab", "farm"]).map(str::to_owned);
        new.spec.target.namespace = new.metadata.namespace.clone().filter(|_| self.rng.u8(0..5) > 0);
        self.proposals.push(new);
    }

    /// Reviews, withdraws, applies or deletes a recent proposal.
    fn touch(&mut self) {
        let Some(index) = self.proposals.len().checked_sub(self.rng.usize(1..6)) else { return };
        let proposal = &mut self.proposals[index];
        let own = format!("spiffe://cluster.local/ns/{}/sa/scout", proposal.metadata.namespace.as_ref().unwrap());
        match (self.rng.u8(0..12), &mut proposal.status) {
            (0, _) => proposal.metadata.deletion_timestamp = Some(Time(at(self.now))),
            (1, Some(status)) if !status.counted => _ = self.proposals.remove(index),
            (2..6, Some(status)) if status.phase == Phase::Approved => {
                status.result = Some(ProposalResult { by: String::new(), applied: true, message: String::new() });
            }
            (number, _) => {
                let by = self.rng.choice([PERSON, PEER, &own, STRANGERS[0], STRANGERS[1]]).unwrap().to_owned();
                let decision = if number == 11 { ReviewDecision::Reject } else { ReviewDecision::Approve };
                proposal.spec.reviews.push(Review { by, decision, reason: None });
            }
        }
    }

    /// Carries out the first actions of a decision.
    fn operate(&mut self, without: Option<Rule>, writes: usize) -> Result<(), &'static str> {
        let policy: HatPolicySpec = serde_json::from_value(
            json!({"swapRetentionDays": 1, "identities": [{"user": "ada", "spiffeID": PERSON}]}),
        )
        .unwrap();
        let gate = Gate { policy: &policy, has_admission: self.has_admission, now: at(self.now), without };
        let summaries: Vec<ProposalSummary> = self.proposals.iter().cloned().map(ProposalSummary::from).collect();
        for (index, action) in gate.decide(&summaries.iter().collect::<Vec<_>>()).into_iter().take(writes) {
            match action {
                Action::SetStatus(status) => self.write(index, status)?,
                Action::Delete => self.proposals[index].metadata.name = None,
            }
        }
        self.proposals.retain(|proposal| proposal.metadata.name.is_some());
        Ok(())
    }

    fn write(&mut self, index: usize, status: ProposalStatus) -> Result<(), &'static str> {
        let proposal = &self.proposals[index];
        let before = proposal.status.clone().unwrap_or_default();
        require(status.risk >= before.risk, "a risk falls")?;
        require((0..=100).contains(&status.risk), "a risk is outside the schema")?;
        require(before.phase.is_open() || status.phase == before.phase, "something follows an end")?;
        if status.phase == Phase::Approved && before.phase != Phase::Approved {
            self.check_approval(proposal)?;
            self.approvals.push((proposal.metadata.namespace.clone(), self.now));
        }
        self.proposals[index].status = Some(status);
        Ok(())
    }

    fn check_approval(&self, Proposal { metadata, spec, .. }: &Proposal) -> Result<(), &'static str> {
        let (_, magnitude) = PATCHES.into_iter().find(|(patch, _)| *patch == spec.patch).unwrap();
        let near = self
            .approvals
            .iter()
            .filter(|(namespace, _)| spec.target.namespace.is_none() || *namespace == metadata.namespace);
        let within =
            |seconds| i64::try_from(near.clone().filter(|(_, time)| self.now - time < seconds).count()).unwrap();
        let risk = magnitude + (10 * within(3600)).min(50) + (5 * within(DAY)).min(30);
        let by = |ids: &[&str]| spec.reviews.iter().any(|review| ids.contains(&&*review.by));
        require(self.has_admission, "approved without admission")?;
        require(spec.patch != "junk", "approved although unreadable")?;
        require(metadata.deletion_timestamp.is_none(), "approved although withdrawn")?;
        require(
            spec.reviews.iter().all(|review| review.decision == ReviewDecision::Approve),
            "approved although rejected",
        )?;
        require(metadata.creation_timestamp > Some(Time(at(self.now - spec.ttl_seconds))), "approved too late")?;
        match risk {
            _ if by(&[PERSON]) => Ok(()),
            ..30 if spec.auto_merge => Ok(()),
            _ if by(&[PEER]) => require(risk < 60, "approved without a person"),
            _ if by(&STRANGERS) => Err("approved by a stranger"),
            _ if !spec.reviews.is_empty() => Err("approved by its proposer"),
            _ if spec.auto_merge => Err("approved too often"),
            _ => Err("approved without a review"),
        }
    }
}

fn require(holds: bool, violation: &'static str) -> Result<(), &'static str> {
    holds.then_some(()).ok_or(violation)
}

fn run(seed: u64, without: Option<Rule>) -> Result<(), &'static str> {
    let mut world =
        Simulation { rng: Rng::with_seed(seed), now: 0, has_admission: true, proposals: vec![], approvals: vec![] };
    for _ in 0..STEPS {
        world.now += world.rng.choice([0, 0, 1, 30, 600, 4000, 40_000]).unwrap();
        world.has_admission = world.rng.u8(0..25) > 0;
        for _ in 0..world.rng.u8(0..6) {
            if world.rng.u8(0..3) == 0 { world.propose() } else { world.touch() }
        }
        let writes = world.rng.choice([0, 1, usize::MAX, usize::MAX]).unwrap();
        world.operate(without, writes)?;
    }
    require(world.approvals.len() > 10, "hardly anything is approved")?;
    world.now += 3 * DAY;
    (0..2).try_for_each(|_| world.operate(without, usize::MAX))?;
    require(
        world.proposals.iter().all(|proposal| proposal.metadata.deletion_timestamp.is_some()),
        "old proposals remain",
    )
}

#[test]
fn no_proposal_is_approved_without_the_review_that_its_risk_needs() {
    for seed in 0..SEEDS {
        assert_eq!(run(seed, None), Ok(()), "seed {seed}");
    }
}

#[test]
fn each_rule_of_the_gate_is_needed() {
    for (rule, violation) in [
        (Rule::Admission, "approved without admission"),
        (Rule::Withdrawal, "approved although withdrawn"),
        (Rule::Rejection, "approved although rejected"),
        (Rule::Expiry, "approved too late"),
        (Rule::Surcharge, "approved too often"),
        (Rule::Ratchet, "a risk falls"),
        (Rule::AutoMerge, "approved without a review"),
        (Rule::OtherReviewer, "approved by its proposer"),
        (Rule::KnownReviewer, "approved by a stranger"),
        (Rule::Person, "approved without a person"),
    ] {
        assert!((0..SEEDS).any(|seed| run(seed, Some(rule)) == Err(violation)), "no seed misses {rule:?}");
    }
}
