//! The request that carries an approved proposal out.

use hatrack_api::proposal::{Proposal, ProposalAction, ProposalPhase};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde_json::{Value, json};

use crate::{gate, risk};

/// Annotation of a target with the UID of the last proposal that patched it. It is written with the patch, so an applier that finds it knows
/// that only the result is missing.
pub const APPLIED: &str = "society.zeta.io/proposal";

/// Annotation of the objects that Argo CD manages.
const TRACKED: &str = "argocd.argoproj.io/tracking-id";

/// Whether a proposal is approved and not carried out yet. It expires without the operator too.
pub fn is_outstanding(proposal: &Proposal, now: Timestamp) -> bool {
    proposal.status.as_ref().is_some_and(|status| status.phase == ProposalPhase::Approved && status.result.is_none())
        && now < gate::expires_at(proposal)
}

/// Whether the operator has seen all reviews. The last one may be a rejection.
pub fn is_judged(proposal: &Proposal) -> bool {
    proposal.status.as_ref().is_some_and(|status| Some(status.observed_generation) == proposal.metadata.generation)
}

/// The next step of an applier.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Send this merge patch. It fails with a conflict if the target has changed since it was read.
    Patch(Value),
    Delete,
    /// Report success with this message.
    Done(&'static str),
    /// Report a failure with this message.
    Fail(&'static str),
}

/// The step for a target with this metadata; `None` is a target that does not exist.
pub fn step(proposal: &Proposal, target: Option<&ObjectMeta>) -> Step {
    let deletes = proposal.spec.action == ProposalAction::Delete;
    let Some(target) = target else {
        return if deletes {
            Step::Done("the target is already gone")
        } else {
            Step::Fail("the target does not exist")
        };
    };
    let annotation = |name| target.annotations.as_ref()?.get(name);
    if proposal.spec.target.uid.is_some() && proposal.spec.target.uid != target.uid {
        return Step::Fail("the object of this name has another UID than the target");
    }
    if annotation(APPLIED).is_some_and(|uid| Some(uid) == proposal.metadata.uid.as_ref()) {
        return Step::Done("the target was already patched");
    }
    if annotation(TRACKED).is_some() {
        return Step::Fail("Argo CD manages the target: change it in Git");
    }
    if deletes {
        return Step::Delete;
    }
    let Ok(mut patch) = risk::patch(&proposal.spec) else { return Step::Fail("spec.patch is not a JSON object") };
    let Some(metadata) = patch.entry("metadata").or_insert(json!({})).as_object_mut() else {
        return Step::Fail("metadata in the patch must be a map");
    };
    let version = json!(target.resource_version);
    if metadata.insert("resourceVersion".to_owned(), version.clone()).is_some_and(|wanted| wanted != version) {
        return Step::Fail("the target no longer has the resourceVersion of the patch");
    }
    let Some(annotations) = metadata.entry("annotations").or_insert(json!({})).as_object_mut() else {
        return Step::Fail("metadata.annotations in the patch must be a map");
    };
    annotations.insert(APPLIED.to_owned(), json!(proposal.metadata.uid));
    Step::Patch(Value::Object(patch))
}
