//! Finds the actions of a plan that can be carried out side by side.
//!
//! The actions for one binding, node or grant form a *lane* and stay in order. Lanes with the same kind of action form a *batch* and run side by
//! side. Each batch starts when the one before is complete. All hats that end are therefore recorded before others are granted, and authority is
//! removed before anything that depends on it.
//!
//! Requests in one batch were decided together. If the record of one is rejected, the others remain valid, because they do not need its devices.

use std::collections::HashMap;

use hatrack_api::hat_swap::SwapEvent;

use crate::action::Action;

/// Actions for the same object, in order.
pub type Lane = Vec<Action>;

/// Kinds of actions that run side by side.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// Records of hats that end.
    Off,
    /// Records of all other transitions, and of requests that wait.
    On,
    /// Statuses with a reservation. The promise holds only if the admissions before it are recorded.
    Reserve,
    Fence,
    /// Hats of nodes, and grants. Both follow from the statuses of the bindings, and not from each other.
    Effect,
    Withdraw,
    Ledger,
    End,
    Collect,
}

/// `None` for actions that belong to the record before or after them.
fn stage(action: &Action) -> Option<Stage> {
    match action {
        Action::SetStatus { status, .. } if status.reservation.is_some() => Some(Stage::Reserve),
        Action::Finalize { .. } | Action::SetStatus { .. } => None,
        Action::Record(swap) if swap.spec.event == SwapEvent::SwapOff => Some(Stage::Off),
        Action::Record(_) => Some(Stage::On),
        Action::Fence { .. } => Some(Stage::Fence),
        Action::Assign { .. } | Action::Grant(_) => Some(Stage::Effect),
        Action::Withdraw { .. } => Some(Stage::Withdraw),
        Action::SetHatStatus { .. } | Action::SetPolicyStatus { .. } => Some(Stage::Ledger),
        Action::Unfinalize { .. } | Action::Delete { .. } => Some(Stage::End),
        Action::Collect { .. } => Some(Stage::Collect),
    }
}

fn lane_of(action: &Action) -> String {
    match action {
        Action::Finalize { binding }
        | Action::SetStatus { binding, .. }
        | Action::Unfinalize { binding }
        | Action::Delete { binding } => binding.clone(),
        Action::Record(swap) => swap.spec.binding_ref.as_ref().map(|binding| binding.uid.clone()).unwrap_or_default(),
        Action::Fence { node, .. } | Action::Assign { node, .. } => node.clone(),
        Action::Withdraw { binding, scope } => format!("{binding} {scope:?}"),
        Action::Grant(grant) => format!("{} {:?}", grant.binding, grant.scope),
        Action::SetHatStatus { hat, .. } => hat.clone(),
        Action::SetPolicyStatus { .. } => String::new(),
        // The records of a binding, `UID-NUMBER`, go in order. One that outlasted its end would say that the hat is still worn.
        Action::Collect { swap } => swap.rsplit_once('-').map_or(swap.as_str(), |(binding, _)| binding).to_owned(),
    }
}

/// Lanes that run side by side, with their positions by name.
#[derive(Default)]
struct Batch {
    lanes: Vec<Lane>,
    positions: HashMap<String, usize>,
}

impl Batch {
    fn push(&mut self, action: Action) {
        let lane = *self.positions.entry(lane_of(&action)).or_insert(self.lanes.len());
        if lane == self.lanes.len() {
            self.lanes.push(vec![]);
        }
        self.lanes[lane].push(action);
    }
}

/// The batches of a plan, in order.
pub fn batches(actions: Vec<Action>) -> Vec<Vec<Lane>> {
    let mut batches: Vec<Batch> = vec![];
    let mut current: Option<Stage> = None;
    for action in actions {
        let wanted = stage(&action);
        let of_bindings = current.is_none() || matches!(current, Some(Stage::Off | Stage::On));
        let joins = match wanted {
            None => of_bindings,
            Some(stage) => current == Some(stage) || (current.is_none() && matches!(stage, Stage::Off | Stage::On)),
        };
        if !joins || batches.is_empty() {
            batches.push(Batch::default());
            current = None;
        }
        current = wanted.or(current);
        if let Some(batch) = batches.last_mut() {
            batch.push(action);
        }
    }
    batches.into_iter().map(|batch| batch.lanes).collect()
}

#[cfg(test)]
mod tests {
    use hatrack_api::HatSwap;
    use hatrack_api::hat_binding::HatBindingStatus;
    use serde_json::json;

    use super::*;
    use crate::types::Scope;

    fn finalize(uid: &str) -> Action {
        Action::Finalize { binding: uid.to_owned() }
    }

    fn record(uid: &str, event: &str) -> Action {
        let spec = json!({"hat": "h", "wearer": {"spiffeID": "spiffe://x/a"}, "event": event, "occurredAt": "2026-01-01T00:00:00Z",
            "bindingRef": {"name": "b", "namespace": "n", "uid": uid}});
        Action::Record(HatSwap::new("r", serde_json::from_value(spec).unwrap()).into())
    }

    fn status(uid: &str) -> Action {
        Action::SetStatus { binding: uid.to_owned(), status: Box::new(HatBindingStatus::default()) }
    }

    fn withdraw(uid: &str) -> Action {
        Action::Withdraw { binding: uid.to_owned(), scope: Scope::Cluster }
    }

    fn assign(node: &str) -> Action {
        Action::Assign { node: node.to_owned(), hats: [].into() }
    }

    #[test]
    fn actions_of_one_binding_share_a_lane() {
        let plan = vec![
            finalize("a"),
            record("a", "SwapOn"),
            status("a"),
            finalize("b"),
            record("b", "WarmupBegin"),
            status("b"),
            record("c", "Throttled"),
            status("c"),
        ];
        let lanes = vec![plan[..3].to_vec(), plan[3..6].to_vec(), plan[6..].to_vec()];
        assert_eq!(batches(plan), vec![lanes]);
    }

    #[test]
    fn hats_end_before_others_are_granted() {
        let plan = vec![
            record("a", "SwapOff"),
            status("a"),
            record("b", "SwapOff"),
            status("b"),
            withdraw("a"),
            withdraw("b"),
            record("c", "SwapOn"),
            status("c"),
            assign("n"),
            assign("m"),
            finalize("d"),
            record("d", "SwapOn"),
        ];
        let one = |range: std::ops::Range<usize>| plan[range].to_vec();
        let wanted = vec![
            vec![one(0..2), one(2..4)],
            vec![one(4..5), one(5..6)],
            vec![one(6..8)],
            vec![one(8..9), one(9..10)],
            vec![one(10..12)],
        ];
        assert_eq!(batches(plan), wanted);
    }

    #[test]
    fn records_of_one_binding_are_collected_in_order() {
        let plan = ["a-a-1", "a-a-2", "a-b-1"].map(|swap| Action::Collect { swap: swap.to_owned() });
        assert_eq!(batches(plan.to_vec()), [[plan[..2].to_vec(), plan[2..].to_vec()]]);
    }

    #[test]
    fn granted_and_ended_hats_are_in_different_batches() {
        let plan = vec![record("a", "SwapOn"), status("a"), record("b", "SwapOff"), status("b"), record("a", "SwapOn")];
        let sizes: Vec<usize> = batches(plan).iter().map(Vec::len).collect();
        assert_eq!(sizes, [1, 1, 1]);
    }

    #[test]
    fn each_action_is_in_one_batch_in_order() {
        let rng = &mut fastrand::Rng::new();
        println!("seed {}", rng.get_seed());
        for _ in 0..200 {
            let uid = |rng: &mut fastrand::Rng| ["a", "b", "c"][rng.usize(..3)].to_owned();
            let plan: Vec<Action> = (0..rng.usize(..30))
                .map(|_| match rng.u32(..7) {
                    0 => finalize(&uid(rng)),
                    1 => record(&uid(rng), "SwapOn"),
                    2 => record(&uid(rng), "SwapOff"),
                    3 => status(&uid(rng)),
                    4 => withdraw(&uid(rng)),
                    5 => Action::Unfinalize { binding: uid(rng) },
                    _ => assign(&uid(rng)),
                })
                .collect();
            let batches = batches(plan.clone());
            assert_eq!(batches.iter().flatten().map(Vec::len).sum::<usize>(), plan.len());
            for lane in ["a", "b", "c"] {
                let of = |action: &&Action| lane_of(action) == lane;
                let before: Vec<&Action> = plan.iter().filter(of).collect();
                let after: Vec<&Action> = batches.iter().flatten().flatten().filter(of).collect();
                assert_eq!(before, after);
            }
        }
    }
}
