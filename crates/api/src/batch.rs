//! Submitted runs: those that wait in the cluster without the computer of their wearer.
//!
//! One submission has a binding for each index of its array and for each attempt. A binding that must not start yet is held until the controller
//! of runs gives it the annotation [`READY`]. So every attempt is a request like any other, to which the hat's limits and co-signers apply.

use kube::ResourceExt;

use crate::HatBinding;
pub use crate::submission::{Batch, MAX_ARRAY, MAX_INDEX, MAX_REQUEUE, Member, Source};

/// Annotation of a binding whose earlier runs have ended as it needs.
pub const READY: &str = "society.zeta.io/ready";

impl Batch {
    /// The part of a binding that has one.
    pub fn of(binding: &HatBinding) -> Option<&Self> {
        binding.spec.run.as_ref()?.batch.as_ref()
    }

    /// The name of the binding for this attempt.
    pub fn binding_name(&self) -> String {
        match self.attempt {
            0 => self.member.full_name(),
            attempt => format!("{}.{attempt}", self.member.full_name()),
        }
    }
}

/// Whether a binding waits for the annotation [`READY`].
pub fn waits_for_runs(binding: &HatBinding) -> bool {
    Batch::of(binding).is_some_and(|batch| batch.attempt > 0 || !batch.after.is_empty())
        && !binding.annotations().contains_key(READY)
}

/// The runs whose success a binding still waits for.
pub fn awaited(binding: &HatBinding) -> &[Member] {
    let batch = Batch::of(binding).filter(|batch| batch.attempt == 0 && waits_for_runs(binding));

    batch.map_or(&[], |batch| &batch.after)
}

/// Why a submitted run must not start yet, if that is so.
pub fn hold(binding: &HatBinding) -> Option<String> {
    let batch = Batch::of(binding)?;

    if binding.spec.heartbeat.is_some() {
        Some("its files are still being sent".to_owned())
    } else if !waits_for_runs(binding) {
        None
    } else if batch.attempt > 0 {
        Some(format!("it is needed only if {} is queued again", batch.member.full_name()))
    } else {
        let names: Vec<String> = batch.after.iter().map(Member::full_name).collect();
        Some(format!("it waits for the success of {}", names.join(" and ")))
    }
}
