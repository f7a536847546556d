//! Carries out single actions and updates the cache.
//!
//! Statuses, hats of nodes and fences are written with the `resourceVersion` of the object that the rules saw. An operator that was stopped for a
//! while, or whose watch is late, therefore overwrites nothing that it does not know.

mod full;

use std::fmt::Debug;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use hatrack_api::access::{FOR_PEOPLE, MANAGED_BY, hat_role_name};
use hatrack_api::cluster_node::{NodeLease, summarize_hats};
use hatrack_api::hat_binding::FINALIZER;
use hatrack_api::{HAT_LABEL, Hat, HatBinding, HatPolicy, HatSwap, SYSTEM_NAMESPACE, hat_policy};
use hatrack_client::Decoded;
use hatrack_hats::authority::{Grant, Grantee, Scope};
use hatrack_hats::lapses::has_lapsed;
use hatrack_hats::{Action, World, probation};
use hatrack_service::clock::since_boot;
use jiff::Timestamp;
use k8s_openapi::api::rbac::v1::{ClusterRole, ClusterRoleBinding, Role, RoleBinding};
use kube::api::{DeleteParams, Patch, PatchParams, PostParams, Preconditions};
use kube::core::NamespaceResourceScope;
use kube::{Api, Client, Resource, ResourceExt};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::sync::watch;

use crate::api_error::{ApiError, Reason, with_timeout};
use crate::canary::FenceStatus;
use crate::client::apply;
use crate::context::Context;
use crate::observe::{Cache, Cached, ClusterState, GrantPart, Known};
use crate::removal::remove;

/// Field manager in `metadata.managedFields`.
const FIELD_MANAGER: &str = "hatrack-operator";

/// The fields of a transition that the CRDs of a release lack.
const NEWER_FIELDS: [&str; 3] = ["resources", "share", "wornSince"];

/// Carries out actions.
#[derive(Clone)]
pub struct Actor {
    client: Client,
    cache: Cache,
    /// The state that the rules saw, with the actions that were carried out since.
    state: Arc<Mutex<ClusterState>>,
    fence: watch::Receiver<FenceStatus>,
    timeout: Duration,
}

/// The result of an action without an error.
pub enum Done {
    Done,
    /// The action grants authority, and the operator's fence does not work or the authority has lapsed. Or it would lose a verdict.
    Withheld,
}

/// Why an action was not carried out.
pub enum ActionError {
    /// The object has changed since the decision. The cache is up to date again.
    Conflict,
    /// The API server would reject the write again.
    Rejected(ApiError),
    /// The write may succeed later.
    Failed(ApiError),
}

impl From<ApiError> for ActionError {
    fn from(failure: ApiError) -> Self {
        let is_rejected = failure.is_permanent() || failure.is_webhook_failure();
        if is_rejected { Self::Rejected(failure) } else { Self::Failed(failure) }
    }
}

/// Name of the action in metrics.
pub fn name(action: &Action) -> &'static str {
    match action {
        Action::Finalize { .. } => "finalize",
        Action::Record(_) => "record",
        Action::SetStatus { .. } => "set_status",
        Action::Unfinalize { .. } => "unfinalize",
        Action::Delete { .. } => "delete",
        Action::Fence { .. } => "fence",
        Action::Assign { .. } => "assign",
        Action::Grant(_) => "grant",
        Action::Withdraw { .. } => "withdraw",
        Action::SetHatStatus { .. } => "set_hat_status",
        Action::SetPolicyStatus { .. } => "set_policy_status",
        Action::Collect { .. } => "collect",
    }
}

impl Actor {
    pub fn new(context: &Context) -> Self {
        Self {
            client: context.client.clone(),
            cache: context.cache.clone(),
            state: Arc::default(),
            fence: context.fence.clone(),
            timeout: context.config.api.request_timeout.get(),
        }
    }

    /// An actor for a decision about this world.
    pub fn for_world(&self, world: World) -> Self {
        Self { state: Arc::new(Mutex::new(ClusterState::of(world))), ..self.clone() }
    }

    fn state(&self) -> MutexGuard<'_, ClusterState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub async fn act(&self, action: &Action) -> Result<Done, ActionError> {
        match action {
            Action::Finalize { binding } => self.finalize(action, binding).await?,
            Action::Record(swap) => self.record(swap).await?,
            Action::SetStatus { binding, status } => {
                let known = self.find(|world| world.binding(binding).cloned())?;
                self.set_status_of_binding(action, &known, json!(status)).await?;
            }
            // The write of the policy's status, which was to copy the verdict, may have been skipped.
            Action::Unfinalize { binding } if probation::depends_on(&self.state().world, binding, Timestamp::now()) => {
                return Ok(Done::Withheld);
            }
            Action::Unfinalize { binding } => self.unfinalize(action, binding).await?,
            Action::Delete { binding } => self.delete(action, binding).await?,
            Action::Fence { node, transitions } => self.fence(action, node, *transitions).await?,
            Action::Assign { node, hats } => {
                let known = self.find(|world| world.node(node).map(|view| (*view.node).clone()))?;
                let status = json!({"hats": &**hats, "summary": {"hats": summarize_hats(hats)}});
                self.set_status(action, &known, &status, Api::all(self.client.clone())).await?;
            }
            Action::Grant(grant) if !self.fence.borrow().allows(grant) => return Ok(Done::Withheld),
            Action::Grant(grant) if has_lapsed(&self.state().world, grant, Timestamp::now()) => {
                return Ok(Done::Withheld);
            }
            Action::Grant(grant) => self.grant(action, grant).await?,
            Action::Withdraw { binding, scope } => self.withdraw(action, binding, scope).await?,
            Action::SetHatStatus { hat, status } => {
                let known = self.find(|world| world.hat(hat).cloned())?;
                self.set_status::<Hat>(action, &known, &json!(status), Api::all(self.client.clone())).await?;
            }
            Action::SetPolicyStatus { status } => {
                let known = self.find(|world| world.policy().cloned())?;
                debug_assert_eq!(known.metadata.name.as_deref(), Some(hat_policy::NAME));
                self.set_status::<HatPolicy>(action, &known, &json!(status), Api::all(self.client.clone())).await?;
            }
            Action::Collect { swap } => {
                match with_timeout(self.timeout, self.swaps().delete(swap, &DeleteParams::default())).await {
                    Err(failure) if failure.reason() != Reason::NotFound => return Err(failure.into()),
                    Ok(_) | Err(_) => self.applied(action),
                }
            }
        }
        Ok(Done::Done)
    }

    /// An object that the rules saw. It may have been deleted since.
    fn find<T>(&self, find: impl FnOnce(&World) -> Option<T>) -> Result<T, ActionError> {
        find(&self.state().world).ok_or(ActionError::Conflict)
    }

    fn applied(&self, action: &Action) {
        let now = since_boot();
        self.state().world.apply(action, now);
        self.cache.update_own(|state| state.world.apply(action, now));
    }

    /// Stores the result of an action with the object from the answer. If the watch has brought a newer version before, that one remains.
    fn applied_with_object(&self, action: &Action, object: impl Cached + Clone) {
        let now = since_boot();
        self.state().world.apply(action, now);
        object.clone().observe(&mut self.state(), now);
        self.cache.update_own(|state| {
            if !object.is_older_than_cached(&state.world) {
                state.world.apply(action, now);
            }
            object.observe(state, now);
        });
    }

    fn swaps(&self) -> Api<HatSwap> {
        Api::namespaced(self.client.clone(), SYSTEM_NAMESPACE)
    }

    fn bindings(&self, binding: &HatBinding) -> Api<Decoded<HatBinding>> {
        let namespace = binding.metadata.namespace.as_deref().unwrap_or_default();
        Api::namespaced(self.client.clone(), namespace)
    }

    /// A recorded transition has to reach the status, because devices and places are counted from there.
    async fn set_status_of_binding(
        &self,
        action: &Action,
        known: &HatBinding,
        mut status: Value,
    ) -> Result<(), ActionError> {
        loop {
            match self.set_status(action, known, &status, self.bindings(known)).await {
                Err(ActionError::Rejected(failure)) if failure.is_too_large() => {
                    return self.set_status_of_full(action, known, status).await;
                }
                Err(ActionError::Rejected(failure))
                    if failure.reason() == Reason::UnknownField && remove_newer_fields(&mut status) =>
                {
                    let binding = known.name_any();
                    tracing::warn!(binding, error = %failure, hint = failure.hint(), "writing a status without its newer fields");
                }
                written => return written,
            }
        }
    }

    /// Applies a status, if the object still has the known version.
    async fn set_status<K>(
        &self,
        action: &Action,
        known: &K,
        status: &Value,
        api: Api<Decoded<K>>,
    ) -> Result<(), ActionError>
    where
        K: Cached<DynamicType = ()> + Clone + DeserializeOwned + Debug,
    {
        let name = known.meta().name.clone().unwrap_or_default();
        let mut object = identity(known);
        object["metadata"]["resourceVersion"] = json!(known.meta().resource_version);
        object["status"] = status.clone();
        let params = apply(FIELD_MANAGER);
        let written = with_timeout(self.timeout, api.patch_status(&name, &params, &Patch::Apply(object))).await;
        let stored = self.stored_or_refresh(written, known, &api).await?;
        self.applied_with_object(action, stored);
        Ok(())
    }

    /// Returns the stored object. After a conflict, reads the current one into the cache.
    async fn stored_or_refresh<K>(
        &self,
        written: Result<Decoded<K>, ApiError>,
        known: &K,
        api: &Api<Decoded<K>>,
    ) -> Result<Decoded<K>, ActionError>
    where
        K: Cached<DynamicType = ()> + Clone + DeserializeOwned + Debug,
    {
        match written {
            Ok(stored) => Ok(stored),
            Err(failure) if matches!(failure.reason(), Reason::Conflict | Reason::NotFound) => {
                self.refresh(known, api).await?;
                Err(ActionError::Conflict)
            }
            Err(failure) => Err(failure.into()),
        }
    }

    async fn refresh<K>(&self, known: &K, api: &Api<Decoded<K>>) -> Result<(), ActionError>
    where
        K: Cached<DynamicType = ()> + Clone + DeserializeOwned + Debug,
    {
        let name = known.meta().name.as_deref().unwrap_or_default();
        let found = with_timeout(self.timeout, api.get_opt(name)).await?;
        let now = since_boot();
        self.cache.update(|state| {
            let is_gone = found.as_ref().is_none_or(|found| found.meta().uid != known.meta().uid);
            let forgotten = is_gone && Decoded::<K>::forget(state, &known.key());
            found.is_some_and(|found| found.observe(state, now)) || forgotten
        });
        Ok(())
    }

    async fn finalize(&self, action: &Action, uid: &str) -> Result<(), ActionError> {
        let known = self.find(|world| world.binding(uid).cloned())?;
        let api = self.bindings(&known);
        let mut object = identity(&known);
        // Without the UID, the apply would create a deleted binding again.
        object["metadata"]["uid"] = json!(uid);
        object["metadata"]["finalizers"] = json!([FINALIZER]);
        let params = apply(FIELD_MANAGER);
        let name = known.metadata.name.clone().unwrap_or_default();
        let written = with_timeout(self.timeout, api.patch(&name, &params, &Patch::Apply(object))).await;
        let stored = self.stored_or_refresh(written, &known, &api).await?;
        self.applied_with_object(action, stored);
        Ok(())
    }

    /// If the record exists, another operator has committed this transition, and the next decision completes it.
    async fn record(&self, swap: &HatSwap) -> Result<(), ActionError> {
        let api = self.swaps();
        match with_timeout(self.timeout, api.create(&PostParams::default(), swap)).await {
            Ok(stored) => {
                self.cache.update_own(|state| _ = stored.observe(state, since_boot()));
                Ok(())
            }
            Err(failure) if failure.reason() == Reason::AlreadyExists => {
                let name = swap.metadata.name.as_deref().unwrap_or_default();
                let api = self.namespaced::<Decoded<HatSwap>>(SYSTEM_NAMESPACE);
                if let Some(found) = with_timeout(self.timeout, api.get_opt(name)).await? {
                    self.cache.update(|state| found.observe(state, since_boot()));
                }
                Err(ActionError::Conflict)
            }
            // The namespace of all records is missing.
            Err(failure) if failure.reason() == Reason::NotFound => Err(ActionError::Failed(failure)),
            Err(failure) => Err(failure.into()),
        }
    }

    async fn unfinalize(&self, action: &Action, uid: &str) -> Result<(), ActionError> {
        let known = self.find(|world| world.binding(uid).cloned())?;
        let api = self.bindings(&known);
        let metadata = &known.metadata;
        let others: Vec<&String> = metadata.finalizers.iter().flatten().filter(|name| *name != FINALIZER).collect();
        let change = json!({"metadata": {"resourceVersion": metadata.resource_version, "finalizers": others}});
        let name = metadata.name.clone().unwrap_or_default();
        let written =
            with_timeout(self.timeout, api.patch(&name, &PatchParams::default(), &Patch::Merge(change))).await;
        let stored = self.stored_or_refresh(written, &known, &api).await?;
        self.applied_with_object(action, stored);
        Ok(())
    }

    async fn delete(&self, action: &Action, uid: &str) -> Result<(), ActionError> {
        let known = self.find(|world| world.binding(uid).cloned())?;
        let api = self.bindings(&known);
        let name = known.metadata.name.clone().unwrap_or_default();
        let resource_version = known.resource_version().filter(|_| known.spec.heartbeat.is_some());
        let preconditions = Preconditions { uid: Some(uid.to_owned()), resource_version };
        let params = DeleteParams { preconditions: Some(preconditions), ..DeleteParams::default() };
        match with_timeout(self.timeout, api.delete(&name, &params)).await {
            Ok(answer) => match answer.left() {
                Some(stored) => self.applied_with_object(action, stored),
                None => self.applied(action),
            },
            Err(failure) => {
                self.stored_or_refresh(Err(failure), &known, &api).await?;
            }
        }
        Ok(())
    }

    /// Fences a node unless its agent has renewed the Lease. Renewals by another machine do not count.
    async fn fence(&self, action: &Action, node: &str, transitions: i32) -> Result<(), ActionError> {
        let api = self.namespaced::<Decoded<NodeLease>>(SYSTEM_NAMESPACE);
        let mut fence = json!({"spec": {"leaseTransitions": transitions}});
        let written = if let Some(lease) = with_timeout(self.timeout, api.get_opt(node)).await? {
            if let Decoded::Whole(whole) = &lease
                && self.find(|world| Some(world.node(node)?.is_renewed_in(whole)))?
            {
                self.cache.update(|state| lease.observe(state, since_boot()));
                return Err(ActionError::Conflict);
            }
            fence["metadata"] = json!({"resourceVersion": lease.resource_version()});
            with_timeout(self.timeout, api.patch(node, &PatchParams::default(), &Patch::Merge(fence))).await.map(drop)
        } else {
            fence["metadata"] = json!({"name": node});
            let lease = serde_json::from_value(fence).unwrap_or_default();
            let api = self.namespaced::<NodeLease>(SYSTEM_NAMESPACE);
            with_timeout(self.timeout, api.create(&PostParams::default(), &lease)).await.map(drop)
        };
        match written {
            Ok(()) => {
                tracing::warn!(node, transitions, "the node did not renew its Lease in time: fenced");
                self.applied(action);
                Ok(())
            }
            Err(failure) if matches!(failure.reason(), Reason::Conflict | Reason::AlreadyExists | Reason::NotFound) => {
                Err(ActionError::Conflict)
            }
            Err(failure) => Err(failure.into()),
        }
    }

    /// Writes the role first: the API server refuses a binding to a missing role.
    async fn grant(&self, action: &Action, grant: &Grant) -> Result<(), ActionError> {
        let client = self.client.clone();
        if self.has_changed_binding_for_people(grant) {
            self.delete_grant(&grant.hat, &grant.binding, &grant.scope).await?;
        }
        match &grant.scope {
            Scope::Cluster => {
                self.write_part::<ClusterRole>(&Api::all(client.clone()), role("ClusterRole", grant)).await?;
                self.write_part::<ClusterRoleBinding>(&Api::all(client), role_binding("ClusterRole", grant)).await?;
            }
            Scope::Namespace(namespace) => {
                self.write_part(&self.namespaced::<Role>(namespace), role("Role", grant)).await?;
                self.write_part(&self.namespaced::<RoleBinding>(namespace), role_binding("Role", grant)).await?;
            }
        }
        self.state().world.apply(action, since_boot());
        Ok(())
    }

    /// Such a role binding has to be created again: the fence lets no update add a user.
    fn has_changed_binding_for_people(&self, grant: &Grant) -> bool {
        matches!(grant.grantee(), Some(Grantee::Users(_)))
            && self.cache.subscribe().borrow().grant_parts.has_other_subject(grant)
    }

    fn namespaced<K>(&self, namespace: &str) -> Api<K>
    where
        K: Resource<Scope = NamespaceResourceScope>,
        K::DynamicType: Default,
    {
        Api::namespaced(self.client.clone(), namespace)
    }

    /// Writes a role or binding, unless it is as wanted. If the watch has brought a newer version before, that one remains in the cache.
    async fn write_part<K>(&self, api: &Api<K>, object: Value) -> Result<(), ActionError>
    where
        K: Cached + GrantPart + Clone + Serialize + DeserializeOwned + Debug,
    {
        let part: K = serde_json::from_value(object).map_err(|error| ApiError::from(kube::Error::SerdeError(error)))?;
        let overwrite = || async {
            with_timeout(self.timeout, api.patch(&part.name_any(), &apply(FIELD_MANAGER), &Patch::Apply(&part))).await
        };
        let known = self.cache.subscribe().borrow().grant_parts.compare(&part);
        let stored = match known {
            Known::Same => return Ok(()),
            Known::Different => overwrite().await?,
            // A create costs the API server less than an apply.
            Known::Missing => {
                let params = PostParams { field_manager: Some(FIELD_MANAGER.to_owned()), ..PostParams::default() };
                match with_timeout(self.timeout, api.create(&params, &part)).await {
                    Err(failure) if failure.reason() == Reason::AlreadyExists => overwrite().await?,
                    created => created?,
                }
            }
        };
        self.cache.update_own(|state| {
            if !state.is_past(&stored) {
                stored.observe(state, since_boot());
            }
        });
        Ok(())
    }

    /// The grant is unknown if its kind cannot be listed.
    async fn withdraw(&self, action: &Action, binding: &str, scope: &Scope) -> Result<(), ActionError> {
        let hat = self.find(|world| {
            let grant = world.grants().find(|grant| grant.binding == binding && grant.scope == *scope);
            grant.map(|grant| grant.hat.clone()).or_else(|| Some(world.binding(binding)?.spec.hat.clone()))
        })?;
        self.delete_grant(&hat, binding, scope).await?;
        self.state().world.apply(action, since_boot());
        Ok(())
    }

    /// Deletes the role binding first, which ends the authority, and returns whether it existed.
    pub async fn delete_grant(&self, hat: &str, binding: &str, scope: &Scope) -> Result<bool, ApiError> {
        let (name, client) = (hat_role_name(hat, binding), self.client.clone());
        let existed;
        match scope {
            Scope::Cluster => {
                existed =
                    self.delete_part(&Api::<Decoded<ClusterRoleBinding>>::all(client.clone()), &name, &name).await?;
                self.delete_role(&Api::<Decoded<ClusterRole>>::all(client), &name, &name).await?;
            }
            Scope::Namespace(namespace) => {
                let key = format!("{namespace}/{name}");
                existed = self.delete_part(&self.namespaced::<Decoded<RoleBinding>>(namespace), &name, &key).await?;
                self.delete_role(&self.namespaced::<Decoded<Role>>(namespace), &name, &key).await?;
            }
        }
        Ok(existed)
    }

    /// A role without its binding gives nothing. If its kind fails, it waits for the next list, so that it delays no end.
    async fn delete_role<K>(&self, api: &Api<Decoded<K>>, name: &str, key: &str) -> Result<(), ApiError>
    where
        K: Cached<DynamicType = ()> + GrantPart + Clone + DeserializeOwned + Debug,
    {
        if self.cache.subscribe().borrow().is_listed::<K>() {
            self.delete_part(api, name, key).await?;
        }
        Ok(())
    }

    /// Deletes a role or binding, and forgets it once it is gone. Returns whether it existed.
    async fn delete_part<K>(&self, api: &Api<Decoded<K>>, name: &str, key: &str) -> Result<bool, ApiError>
    where
        K: Cached<DynamicType = ()> + GrantPart + Clone + DeserializeOwned + Debug,
    {
        let mut content = vec![(if K::IS_ROLE { "/rules" } else { "/subjects" }, json!([]))];
        if K::IS_ROLE && K::IS_CLUSTER_WIDE {
            content.push(("/aggregationRule", Value::Null));
        }
        let existed = remove(api, name, &DeleteParams::default(), &content, self.timeout).await?;
        self.cache.update_own(|state| _ = K::forget(state, key));
        Ok(existed)
    }
}

/// Returns whether it had any.
fn remove_newer_fields(status: &mut Value) -> bool {
    let Some(fields) = status.as_object_mut() else { return false };

    NEWER_FIELDS.iter().filter_map(|name| fields.remove(*name)).count() > 0
}

/// The fields that identify an object in a server-side apply.
fn identity<K>(object: &K) -> Value
where
    K: Resource,
    K::DynamicType: Default,
{
    let kind = K::DynamicType::default();
    let mut metadata = json!({"name": object.meta().name});
    if let Some(namespace) = &object.meta().namespace {
        metadata["namespace"] = json!(namespace);
    }
    json!({"apiVersion": K::api_version(&kind), "kind": K::kind(&kind), "metadata": metadata})
}

const RBAC: &str = "rbac.authorization.k8s.io";

fn grant_object(kind: &str, grant: &Grant) -> Value {
    let mut metadata = json!({"name": grant.name(), "labels": {MANAGED_BY.0: MANAGED_BY.1, HAT_LABEL: grant.hat}});
    if let Scope::Namespace(namespace) = &grant.scope {
        metadata["namespace"] = json!(namespace);
    }
    json!({"apiVersion": format!("{RBAC}/v1"), "kind": kind, "metadata": metadata})
}

fn role(kind: &str, grant: &Grant) -> Value {
    let mut role = grant_object(kind, grant);
    role["rules"] = json!(grant.rules);
    role
}

fn role_binding(role_kind: &str, grant: &Grant) -> Value {
    let mut binding = grant_object(&format!("{role_kind}Binding"), grant);
    binding["roleRef"] = json!({"apiGroup": RBAC, "kind": role_kind, "name": grant.name()});
    binding["subjects"] = match grant.grantee() {
        Some(Grantee::Account(account)) => {
            json!([{"kind": "ServiceAccount", "name": account.name, "namespace": account.namespace}])
        }
        Some(Grantee::Users(users)) => {
            binding["metadata"]["labels"][FOR_PEOPLE.0] = json!(FOR_PEOPLE.1);
            users.iter().map(|user| json!({"apiGroup": RBAC, "kind": "User", "name": user})).collect()
        }
        None => json!([]),
    };
    binding
}
