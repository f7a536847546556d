//! The effect of each action on the world.

use std::sync::Arc;
use std::time::Duration;

use hatrack_api::hat_binding::FINALIZER;
use hatrack_api::hat_policy::WearerVerdict;
use hatrack_api::{Hat, HatPolicyStatus};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use super::{Id, NameTask, World};
use crate::action::Action;
use crate::objects::{created, is_finalized, status_of};

impl World {
    /// Applies an action that was carried out.
    pub fn apply(&mut self, action: &Action, steady: Duration) {
        match action {
            Action::Finalize { binding } => self.change_metadata(&binding.as_str().into(), |metadata| {
                metadata.finalizers.get_or_insert_default().push(FINALIZER.to_owned());
            }),
            Action::Record(swap) => {
                self.put_swap(swap);
            }
            Action::SetStatus { binding, status } => {
                let id = Id::from(binding.as_str());
                // If the watch has already reported the binding as deleted, nothing would remove this entry.
                if self.put_status(&id, status, steady) {
                    self.status_written.insert(id, steady);
                }
            }
            Action::Unfinalize { binding } => self.unfinalize(&binding.as_str().into()),
            Action::Delete { binding } => self.delete(&binding.as_str().into()),
            Action::Fence { node, transitions } => {
                self.invalidate_node(node);
                self.change_node(node, |view| view.fence(*transitions));
            }
            Action::Assign { node, hats } => self.change_node(node, |view| view.assign(Arc::clone(hats))),
            Action::Grant(grant) => {
                self.observe_grant((**grant).clone());
            }
            Action::Withdraw { binding, scope } => {
                self.forget_grant(binding, scope);
            }
            Action::SetHatStatus { hat, status } => {
                if let Some((name, known)) = self.hats.get_key_value(hat.as_str()) {
                    let (metadata, spec) = (known.metadata.clone(), known.spec.clone());
                    self.put_hat(name.clone(), Hat { metadata, spec, status: Some((**status).clone()) });
                }
            }
            Action::SetPolicyStatus { status } => self.put_policy_status(status),
            Action::Collect { swap } => {
                self.forget_swap(swap);
            }
        }
    }

    fn put_policy_status(&mut self, status: &HatPolicyStatus) {
        let Some(policy) = &mut self.policy else { return };
        Arc::make_mut(policy).status = Some(status.clone());

        self.has_seen_policy_status = true;
        self.put_copied_verdicts(&status.verdicts);
    }

    pub(super) fn put_copied_verdicts(&mut self, verdicts: &[WearerVerdict]) {
        if *self.copied_verdicts != *verdicts {
            let before = std::mem::replace(&mut self.copied_verdicts, verdicts.into());
            for verdict in before.iter().chain(verdicts) {
                self.invalidate_probation(&verdict.wearer);
                self.work.add_name(NameTask::HatStatus, &verdict.hat);
            }
        }
    }

    /// As in the API server, a deleted object disappears with its last finalizer.
    fn unfinalize(&mut self, id: &Id) {
        self.change_metadata(id, |metadata| {
            if let Some(finalizers) = &mut metadata.finalizers {
                finalizers.retain(|finalizer| finalizer != FINALIZER);
            }
        });
        let is_gone = self.bindings.get(id).is_some_and(|binding| {
            let metadata = &binding.metadata;
            metadata.deletion_timestamp.is_some() && metadata.finalizers.as_ref().is_none_or(Vec::is_empty)
        });
        if is_gone {
            self.remove_binding(id);
        }
    }

    fn delete(&mut self, id: &Id) {
        let Some(binding) = self.bindings.get(id) else { return };
        if !is_finalized(binding) {
            self.remove_binding(id);
            return;
        }
        // No rule reads this time, and the API server's replaces it.
        let time = status_of(binding).ended_at.clone().unwrap_or_else(|| Time(created(&binding.metadata)));
        self.change_metadata(id, |metadata| metadata.deletion_timestamp = Some(time));
    }
}
