//! Multi-node jobs: one submitted command on several machines at once.
//!
//! A job has a binding for each rank and attempt, as an array has for each index. The operator admits the ranks of an attempt together, each
//! on another node.

use serde::{Deserialize, Serialize};

use crate::HatBinding;
use crate::run::Run;
pub use crate::submission::MAX_NODES;

/// Is part of each cause by which a rank only follows the others.
pub const ANOTHER_RANK: &str = "another rank of its job";

/// The beginning of the reason of a request that waits for a rule that holds another rank.
pub const STARTS_TOGETHER: &str = "the ranks of a job start together";

/// The beginning of the reason of a rank that is ready before another is.
pub const WAITS_FOR_RANK: &str = "waiting for rank";

/// The place of a run in its job.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Rank {
    /// From 0.
    pub number: u32,
    /// Number of machines of the job.
    pub count: u32,
}

impl Rank {
    /// `None` unless the binding belongs to a multi-node job.
    pub fn of(binding: &HatBinding) -> Option<Self> {
        Self::of_run(binding.spec.run.as_ref()?)
    }

    /// The same for the run of a binding.
    pub fn of_run(run: &Run) -> Option<Self> {
        let member = &run.batch.as_ref().filter(|batch| batch.multi_node)?.member;

        Some(Self { number: member.index?, count: member.count? })
    }
}

/// A text that the ranks of one attempt have in common, and no binding of another wearer or hat has.
pub fn job_of(binding: &HatBinding) -> Option<String> {
    let spec = &binding.spec;
    let batch = spec.run.as_ref()?.batch.as_ref().filter(|batch| batch.multi_node)?;
    let namespace = binding.metadata.namespace.as_deref().unwrap_or_default();

    Some(format!("{} {namespace} {} {} {}", spec.wearer.spiffe_id, spec.hat, batch.member.id, batch.attempt))
}

/// Whether the bindings of a job are one for each rank, and ask for the same.
pub fn are_complete<'a>(bindings: impl IntoIterator<Item = &'a HatBinding>) -> bool {
    let common = |binding: &'a HatBinding| {
        let mut run = binding.spec.run.clone();
        if let Some(batch) = run.as_mut().and_then(|run| run.batch.as_mut()) {
            batch.member.index = None;
            batch.from = None;
        }
        (run, &binding.spec.devices, binding.spec.term_seconds, &binding.spec.node_name)
    };

    let bindings: Vec<&HatBinding> = bindings.into_iter().collect();
    let Some((first, rank)) = bindings.first().and_then(|first| Some((common(first), Rank::of(first)?))) else {
        return false;
    };

    let mut numbers: Vec<Option<u32>> = bindings.iter().map(|it| Rank::of(it).map(|rank| rank.number)).collect();
    numbers.sort_unstable();
    numbers.into_iter().eq((0..rank.count).map(Some)) && bindings.into_iter().all(|other| common(other) == first)
}

/// How to ask for more of the devices with a name than one machine gives.
pub fn hint(name: &str, wanted: usize, most: usize) -> String {
    let nodes = wanted.div_ceil(most.max(1)).max(1);

    format!(
        "`hatrack submit --nodes {nodes} --devices {name}={}` spreads a job over several machines",
        wanted.div_ceil(nodes)
    )
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn rank(number: u32, change: fn(&mut Value)) -> HatBinding {
        let batch = json!({"member": {"name": "a", "id": "0", "index": number, "count": 2}, "multiNode": true});
        let run = json!({"image": "a", "size": "a", "command": ["a"], "batch": batch});
        let mut spec = json!({"hat": "a", "wearer": {"spiffeID": "a"}, "run": run});

        change(&mut spec);
        HatBinding::new("a", serde_json::from_value(spec).unwrap())
    }

    #[test]
    fn a_job_has_each_rank_once_and_all_ask_for_the_same() {
        let first = rank(0, |_| {});
        let second = rank(1, |_| {});

        assert!(are_complete([&second, &first]));
        assert!(
            !are_complete([&first]) && !are_complete([&first, &first]) && !are_complete([&first, &second, &second])
        );
        assert!(!are_complete([&first, &rank(1, |spec| spec["run"]["command"] = json!(["b"]))]));
        assert!(!are_complete([&first, &rank(1, |spec| spec["termSeconds"] = json!(1))]));
    }

    #[test]
    fn nobody_joins_the_job_of_another_wearer_hat_or_attempt() {
        let others: [fn(&mut Value); 3] = [
            |spec| spec["wearer"]["spiffeID"] = json!("b"),
            |spec| spec["hat"] = json!("b"),
            |spec| spec["run"]["batch"]["attempt"] = json!(1),
        ];

        assert_eq!(job_of(&rank(0, |_| {})).unwrap(), job_of(&rank(1, |_| {})).unwrap());
        assert!(others.into_iter().all(|change| job_of(&rank(1, change)) != job_of(&rank(0, |_| {}))));
    }
}
