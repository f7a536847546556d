//! The scheduler of a folder-based cluster, which does the work of the operator and of the agents.
//!
//! Hats count as stopped immediately, except for those that a `hatrack wear HAT -- COMMAND` still wears. There is no RBAC, so no authority is
//! granted.
//!
//! A round reads the folder once and decides once. Each write reads its own file again just before, because editors do not take the lock.

use std::collections::HashMap;

use hatrack_api::cluster_node::{condition, ready};
use hatrack_api::hat_binding::FINALIZER;
use hatrack_api::{ClusterNode, Hat, HatBinding, HatPolicy, HatSwap};
use hatrack_hats::{Action, Moment, decide};
use jiff::Timestamp;
use kube::ResourceExt;

use super::writing::Writer;
use super::{Error, Folder};
use crate::cluster::kind::Kind;
use crate::cluster::snapshot;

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

/// Namespace and name of each binding, by UID.
type BindingNames = HashMap<String, (Option<String>, String)>;

impl Folder {
    /// Decides and writes until nothing is left to do.
    pub fn schedule(&self) -> Result<Pass, Error> {
        let writer = self.lock()?;
        let mut pass = Pass::default();
        for _ in 0..MAX_ROUNDS {
            let mut snapshot = self.snapshot()?;
            self.initialize(&writer, &mut snapshot.hats)?;
            self.initialize(&writer, &mut snapshot.bindings)?;
            let now = snapshot::now();
            self.report_hats(&writer, &mut snapshot.nodes, now)?;
            let plan = decide(&snapshot.world(now), now);
            pass.due = plan.wake_at.map(|at| now.after(at.steady.saturating_sub(now.steady)).wall);
            let name = |binding: &HatBinding| Some((binding.uid()?, (binding.namespace(), binding.name_any())));
            let names: BindingNames = snapshot.bindings.iter().filter_map(name).collect();
            let mut changed = false;
            for action in &plan.actions {
                changed |= self.apply(&writer, &names, action, &mut pass)?;
            }
            if !changed {
                break;
            }
        }
        Ok(pass)
    }

    /// Adds UID and creation time to new manifests, as an API server does.
    fn initialize<K: Kind>(&self, writer: &Writer<'_>, objects: &mut [K]) -> Result<(), Error> {
        for object in objects.iter_mut().filter(|object| object.meta().uid.is_none()) {
            let (namespace, name) = (object.namespace(), object.name_any());
            let Some(new) = self.get::<K>(namespace.as_deref(), &name)? else { continue };
            let written = writer.put(None, new)?;
            // The file has whole seconds, and later rounds must see the same order of requests.
            *object = self.get(namespace.as_deref(), &name)?.unwrap_or(written);
        }
        Ok(())
    }

    /// Writes what the agents would report.
    fn report_hats(&self, writer: &Writer<'_>, nodes: &mut [ClusterNode], now: Moment) -> Result<(), Error> {
        let report = |node: &ClusterNode| {
            let worn = snapshot::reported_hats(node, now.wall, |binding| self.is_hat_locked(binding));
            let known = node.status.as_ref().and_then(|status| status.worn.as_deref()).unwrap_or_default();
            (worn != known).then_some(worn)
        };
        for node in nodes.iter_mut().filter(|node| report(node).is_some()) {
            let Some(old) = self.get::<ClusterNode>(None, &node.name_any())? else { continue };
            let mut new = old.clone();
            if let Some(worn) = report(&old) {
                new.status.get_or_insert_default().worn = Some(worn);
            }
            *node = writer.put(Some(&old), new)?;
        }
        Ok(())
    }

    /// Carries out an action. Returns whether it changed the folder.
    fn apply(
        &self,
        writer: &Writer<'_>,
        names: &BindingNames,
        action: &Action,
        pass: &mut Pass,
    ) -> Result<bool, Error> {
        match action {
            Action::Record(swap) => {
                let name = swap.name_any();
                if self.get::<HatSwap>(swap.namespace().as_deref(), &name)?.is_none() {
                    pass.records.push(writer.put(None, (**swap).clone())?);
                }
            }
            Action::SetStatus { binding, status } => {
                if let Some(old) = self.binding(names, binding)? {
                    let new = HatBinding { status: Some((**status).clone()), ..old.clone() };
                    writer.put(Some(&old), new)?;
                }
            }
            Action::Finalize { binding } => {
                if let Some(old) = self.binding(names, binding)? {
                    let mut new = old.clone();
                    new.finalizers_mut().push(FINALIZER.to_owned());
                    writer.put(Some(&old), new)?;
                }
            }
            Action::Unfinalize { binding } => {
                if let Some(old) = self.binding(names, binding)? {
                    unfinalize(writer, &old)?;
                }
            }
            Action::Delete { binding } => {
                if let Some(old) = self.binding(names, binding)? {
                    writer.delete(&old)?;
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
            Action::Fence { node, .. } => return self.fence(writer, node),
            // A folder has no RBAC.
            Action::Grant(_) | Action::Withdraw { .. } => return Ok(false),
        }
        Ok(true)
    }

    /// A folder has no Leases, so the reason of the condition `Ready` records that a silent node is fenced. Returns whether that is new.
    fn fence(&self, writer: &Writer<'_>, name: &str) -> Result<bool, Error> {
        let Some(old) = self.get::<ClusterNode>(None, name)? else { return Ok(false) };
        let mut new = old.clone();

        let mut conditions = new.status.iter_mut().flat_map(|status| status.conditions.iter_mut().flatten());
        if let Some(found) = conditions.find(|found| found.type_ == condition::READY && found.status != "True") {
            ready::FENCED.clone_into(&mut found.reason);
        }

        let is_new = new != old;
        writer.put(Some(&old), new).map(|_| is_new)
    }

    /// The binding with a UID, as it is now.
    fn binding(&self, names: &BindingNames, uid: &str) -> Result<Option<HatBinding>, Error> {
        let Some((namespace, name)) = names.get(uid) else { return Ok(None) };
        let binding = self.get::<HatBinding>(namespace.as_deref(), name)?;
        Ok(binding.filter(|binding| binding.metadata.uid.as_deref() == Some(uid)))
    }
}

/// Removes the finalizer, and deletes the object if it was waiting for that.
fn unfinalize(writer: &Writer<'_>, old: &HatBinding) -> Result<(), Error> {
    let mut new = old.clone();
    new.finalizers_mut().retain(|finalizer| finalizer != FINALIZER);
    if new.metadata.deletion_timestamp.is_some() && new.finalizers().is_empty() {
        return writer.remove(old);
    }
    writer.put(Some(old), new).map(drop)
}
