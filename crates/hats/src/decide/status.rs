//! What follows from the transitions: grants, and the statuses of hats and of the policy.

use std::collections::BTreeMap;

use hatrack_api::hat::{HatStatus, condition};
use hatrack_api::hat_policy::{EnrollmentToken, HatPolicyStatus, Sharing};
use hatrack_api::{Hat, HatPolicy};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};

use super::Decision;
use crate::action::Action;
use crate::authority::grants;
use crate::lifecycle::{is_true, set_condition};
use crate::objects::name_of;
use crate::types::{Grant, Grantee, Scope};
use crate::world::{HatWearers, Id, Name, WorkItem, World};
use crate::{new_hats, probation, quorum, record_index, retention, supervision};

/// Maximum length of `currentWearers` in the status of a hat, as in the schema.
const MAX_LISTED: usize = 4096;

impl Decision {
    /// The grants that a binding should have, by scope.
    fn wanted_grants(&self, id: &Id) -> BTreeMap<Scope, Grant> {
        let wanted = self.world.bound(id).map(|binding| grants(&self.world, id, binding)).unwrap_or_default();
        wanted.into_iter().map(|grant| (grant.scope.clone(), grant)).collect()
    }

    /// Withdraws the grants that a binding should no longer have. The binding may be gone.
    ///
    /// A grant to other users than the wanted ones goes too: its replacement may be withheld, and the fence adds no user to a role binding.
    pub(super) fn withdraw(&mut self, id: &Id) {
        if self.world.grants_of(id).next().is_none() {
            return;
        }
        let wanted = self.wanted_grants(id);
        let is_unwanted = |known: &&Grant| {
            let is_for_users = matches!(known.grantee(), Some(Grantee::Users(_)));
            wanted.get(&known.scope).is_none_or(|wanted| is_for_users && wanted.subject != known.subject)
        };
        let unwanted: Vec<Scope> =
            self.world.grants_of(id).filter(is_unwanted).map(|grant| grant.scope.clone()).collect();
        for scope in unwanted {
            self.act(Action::Withdraw { binding: id.to_string(), scope });
        }
    }

    /// Gives the grants that a binding lacks.
    pub(super) fn grant(&mut self, id: &Id) {
        for (scope, grant) in self.wanted_grants(id) {
            if self.world.grants.get(&(id.clone(), scope)).is_none_or(|known| **known != grant) {
                self.act(Action::Grant(Box::new(grant)));
            }
        }
    }

    pub(super) fn update_hat_status(&mut self, name: &Name) {
        let Some(hat) = self.world.hat(name) else { return };
        if let Some(status) = self.new_hat_status(name, hat) {
            self.act(Action::SetHatStatus { hat: name.to_string(), status: Box::new(status) });
        }
    }

    /// The new status of a hat; `None` if nothing has changed. There can be thousands of wearers, so the list is only copied if it changed.
    fn new_hat_status(&self, name: &str, hat: &Hat) -> Option<HatStatus> {
        let unknown = HatStatus::default();
        let known = hat.status.as_ref().unwrap_or(&unknown);
        let tally = self.world.tally(name);
        let current = self.world.wearers.get(name);
        let wearers = || current.into_iter().flat_map(HatWearers::identities).take(MAX_LISTED).map(AsRef::as_ref);
        let reputation = if self.world.records.is_recounting() { known.reputation } else { tally.reputation() };
        let lifetime_wearers = Some(tally.wearers().max(known.lifetime_wearers.unwrap_or(0)));
        let conditions = self.hat_conditions(name, &known.conditions);
        let volume = self.world.volume_of(hat).cloned();
        let datasets: Vec<_> = self.world.datasets_of(hat).cloned().collect();
        let verdicts: Vec<_> = probation::copies(&self.world).iter().filter(|it| it.hat == name).cloned().collect();
        let is_known = hat.status.is_some()
            && known.verdicts == verdicts
            && known.volume == volume
            && known.datasets == datasets
            && (known.reputation, known.lifetime_wearers) == (reputation, lifetime_wearers)
            && known.conditions == conditions
            && known.current_wearers.iter().map(String::as_str).eq(wearers());
        let current_wearers = || wearers().map(str::to_owned).collect();
        (!is_known).then(|| HatStatus {
            reputation,
            lifetime_wearers,
            current_wearers: current_wearers(),
            volume,
            datasets,
            verdicts,
            conditions,
        })
    }

    fn hat_conditions(&self, name: &str, known: &[Condition]) -> Vec<Condition> {
        let mut conditions = known.to_vec();
        let now = Time(self.now.wall);
        let flaw = supervision::flaw(&self.world, name);
        let is_in_a_cycle = matches!(flaw, Some(supervision::Flaw::Cycle(_)));
        let (valid, reason) = if is_in_a_cycle { (false, "Flawed") } else { (true, "Acyclic") };
        let message = flaw.map(|flaw| flaw.to_string()).unwrap_or_default();
        set_condition(&mut conditions, condition::GRAPH_VALID, valid, reason, message, now.clone());
        let reached = is_true(&conditions, condition::QUORUM_REACHED);
        if !reached && self.world.wearers.get(name).is_some_and(HatWearers::has_quorum) {
            let message = "bootstrap is over for this hat".to_owned();
            set_condition(&mut conditions, condition::QUORUM_REACHED, true, "Quorum", message, now);
        }
        self.update_requirements_condition(name, &mut conditions);
        conditions
    }

    /// Writes new hats to the policy's status before they can be worn, so that they count even if they are deleted later.
    pub(super) fn remember_new_hats(&mut self) {
        let Some(policy) = &self.world.policy else { return };
        if let Some(new_hats) = new_hats::to_remember(&self.world, policy, self.now.wall) {
            let status = HatPolicyStatus { new_hats, ..status_or_first(&self.world, policy) };
            self.act(Action::SetPolicyStatus { status: Box::new(status) });
        }
    }

    /// Updates the policy's status. `lastReconciledAt` is only written if something else changes.
    pub(super) fn update_policy_status(&mut self) {
        self.world.records.count_since(self.now.a_day_ago());
        let Some(policy) = &self.world.policy else { return };
        let known = status_or_first(&self.world, policy);
        let mut bootstrapped = known.bootstrapped.clone();
        let first = policy.spec.bootstrap.as_ref().and_then(|bootstrap| self.world.hat(&bootstrap.hat));
        if let Some(hat) = first.filter(|hat| quorum::has_been_reached(hat)) {
            let name = name_of(&hat.metadata).to_owned();
            if let Err(place) = bootstrapped.binary_search(&name) {
                bootstrapped.insert(place, name);
            }
        }

        let recent = (!self.world.records.is_recounting()).then(|| number(self.world.records.recent()));
        let complete_since = retention::complete_since(&self.world, self.now.wall).map(Time);
        let wearers = &self.world.wearers;
        let status = HatPolicyStatus {
            active_hats: Some(number(wearers.len())),
            active_bindings: Some(number(wearers.values().map(HatWearers::bindings).sum())),
            swaps_last_24h: recent.or(known.swaps_last_24h),
            swaps_complete_since: complete_since.max(known.swaps_complete_since.clone()),
            swap_index: record_index::of(&self.world, self.now.wall),
            verdicts: probation::to_copy(&self.world, self.now.wall),
            bootstrapped,
            ..known.clone()
        };
        if status != known {
            let status = HatPolicyStatus { last_reconciled_at: Some(Time(self.now.wall)), ..status };
            self.act(Action::SetPolicyStatus { status: Box::new(status) });
        }

        // The wearer may have no binding that would wake the operator.
        self.world.work.start(WorkItem::PolicyStatus);
        if let Some(next) = probation::next_copy(&self.world, self.now.wall) {
            self.wake_at(next);
        }
    }
}

/// Every operator writes a status at once, so a policy without one is that of a new cluster. The manifest cannot tell: it is also applied to
/// existing clusters.
fn status_or_first(world: &World, policy: &HatPolicy) -> HatPolicyStatus {
    let first = || HatPolicyStatus {
        restrict_release_by_default: Some(true),
        enrollment_token_by_default: Some(EnrollmentToken::ServiceAccount),
        sharing_by_default: Some(Sharing::Fair),
        verdicts: probation::copies(world).to_vec(),
        ..HatPolicyStatus::default()
    };
    policy.status.clone().unwrap_or_else(first)
}

fn number(count: usize) -> i64 {
    i64::try_from(count).unwrap_or(i64::MAX)
}
