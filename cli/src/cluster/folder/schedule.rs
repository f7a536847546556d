//! The scheduler of a folder-based cluster, which does the work of the operator and of the agents.
//!
//! Hats count as stopped immediately, except for those that a `hatrack wear HAT -- COMMAND` still wears. There is no RBAC, so no authority is
//! granted.

use hatrack_api::hat_binding::FINALIZER;
use hatrack_api::{ClusterNode, Hat, HatBinding, HatPolicy, HatSwap};
use hatrack_hats::{Action, Moment, decide};
use jiff::Timestamp;
use kube::ResourceExt;

use super::writing::Writer;
use super::{Error, Folder};
use crate::cluster::kind::Kind;
use crate::cluster::snapshot::{self, Snapshot};

/// Limit for decisions that follow from each other in one pass.
const MAX_ROUNDS: usize = 64;

/// The result of a scheduler run.
#[derive(Debug, Default)]
pub struct Pass {
    /// The transitions, in order.
    pub records: Vec<HatSwap>,
    /// When the next transition is due.
    pub due: Option<Timestamp>,
}

impl Folder {
    /// Decides and writes until nothing is left to do.
    pub fn schedule(&self) -> Result<Pass, Error> {
        let writer = self.lock()?;
        let mut pass = Pass::default();
        initialize(&writer, &self.snapshot()?)?;
        for _ in 0..MAX_ROUNDS {
            let now = snapshot::now();
            self.report_hats(&writer, now)?;
            let plan = decide(&self.snapshot()?.world(now), now);
            pass.due = plan.wake_at.map(|at| now.after(at.steady.saturating_sub(now.steady)).wall);
            let mut changed = false;
            for action in &plan.actions {
                changed |= self.apply(&writer, action, &mut pass)?;
            }
            if !changed {
                break;
            }
        }
        Ok(pass)
    }

    /// Writes what the agents would report.
    fn report_hats(&self, writer: &Writer<'_>, now: Moment) -> Result<(), Error> {
        for node in self.list::<ClusterNode>()? {
            let worn = snapshot::reported_hats(&node, now.wall, |binding| self.is_hat_locked(binding));
            let known = node.status.as_ref().and_then(|status| status.worn.clone()).unwrap_or_default();
            if worn != known {
                let mut changed = node.clone();
                changed.status.get_or_insert_default().worn = Some(worn);
                writer.put(Some(&node), changed)?;
            }
        }
        Ok(())
    }

    /// Carries out an action. Returns whether it changed the folder.
    fn apply(&self, writer: &Writer<'_>, action: &Action, pass: &mut Pass) -> Result<bool, Error> {
        match action {
            Action::Record(swap) => {
                let name = swap.name_any();
                if self.get::<HatSwap>(swap.namespace().as_deref(), &name)?.is_none() {
                    pass.records.push(writer.put(None, (**swap).clone())?);
                }
            }
            Action::SetStatus { binding, status } => {
                self.change_binding(writer, binding, |object| object.status = Some((**status).clone()))?;
            }
            Action::Finalize { binding } => self.change_binding(writer, binding, |object| {
                object.finalizers_mut().push(FINALIZER.to_owned());
            })?,
            Action::Unfinalize { binding } => self.unfinalize(writer, binding)?,
            Action::Delete { binding } => {
                if let Some(object) = self.binding(binding)? {
                    writer.delete(&object)?;
                }
            }
            Action::Assign { node, hats } => {
                if let Some(old) = self.get::<ClusterNode>(None, node)? {
                    let mut new = old.clone();
                    let status = new.status.get_or_insert_default();
                    status.summary.get_or_insert_default().hats = hatrack_api::cluster_node::summarize_hats(hats);
                    status.hats = Some(hats.to_vec());
                    writer.put(Some(&old), new)?;
                }
            }
            Action::SetHatStatus { hat, status } => {
                if let Some(old) = self.get::<Hat>(None, hat)? {
                    let new = Hat { status: Some((**status).clone()), ..old.clone() };
                    writer.put(Some(&old), new)?;
                }
            }
            Action::SetPolicyStatus { status } => {
                if let Some(old) = self.get::<HatPolicy>(None, hatrack_api::hat_policy::NAME)? {
                    let new = HatPolicy { status: Some((**status).clone()), ..old.clone() };
                    writer.put(Some(&old), new)?;
                }
            }
            Action::Collect { swap } => {
                if let Some(swap) = self.get::<HatSwap>(Some(hatrack_api::SYSTEM_NAMESPACE), swap)? {
                    writer.remove(&swap)?;
                }
            }
            // A folder has neither RBAC nor Leases.
            Action::Grant(_) | Action::Withdraw { .. } | Action::Fence { .. } => return Ok(false),
        }
        Ok(true)
    }

    /// The binding with a UID.
    fn binding(&self, uid: &str) -> Result<Option<HatBinding>, Error> {
        Ok(self.list::<HatBinding>()?.into_iter().find(|binding| binding.metadata.uid.as_deref() == Some(uid)))
    }

    fn change_binding(
        &self,
        writer: &Writer<'_>,
        uid: &str,
        change: impl FnOnce(&mut HatBinding),
    ) -> Result<(), Error> {
        let Some(old) = self.binding(uid)? else { return Ok(()) };
        let mut new = old.clone();
        change(&mut new);
        writer.put(Some(&old), new).map(drop)
    }

    /// Removes the finalizer, and deletes the object if it was waiting for that.
    fn unfinalize(&self, writer: &Writer<'_>, uid: &str) -> Result<(), Error> {
        let Some(old) = self.binding(uid)? else { return Ok(()) };
        let mut new = old.clone();
        new.finalizers_mut().retain(|finalizer| finalizer != FINALIZER);
        if new.metadata.deletion_timestamp.is_some() && new.finalizers().is_empty() {
            return writer.remove(&old);
        }
        writer.put(Some(&old), new).map(drop)
    }
}

/// Adds UID and creation time to new manifests, as an API server does.
fn initialize(writer: &Writer<'_>, snapshot: &Snapshot) -> Result<(), Error> {
    fn put_new<K: Kind>(writer: &Writer<'_>, objects: &[K]) -> Result<(), Error> {
        let new = objects.iter().filter(|object| object.meta().uid.is_none());
        new.cloned().try_for_each(|object| writer.put(None, object).map(drop))
    }
    put_new(writer, &snapshot.hats)?;
    put_new(writer, &snapshot.bindings)
}
