//! Who gets the authority of a binding: the service account that it names, else the users whom the policy lists with its SPIFFE id and
//! `grantAuthority`. A request names no user, so its author cannot choose one.

use std::collections::BTreeSet;

use hatrack_api::HatBinding;
use hatrack_api::access::{FENCE_OUTDATED, NO_SUBJECT};
use hatrack_api::hat_policy::PersonIdentity;

use crate::objects::status_of;
use crate::types::{Grant, Grantee};
use crate::world::{ObjectKey, World};

/// Why nobody gets the authority: reason and message of the condition `Authorized`.
pub(crate) struct Ungranted {
    pub reason: &'static str,
    pub message: String,
}

pub(crate) fn grantee(world: &World, binding: &HatBinding) -> Result<Grantee, Ungranted> {
    let nobody = |reason, why: &str| Ungranted { reason, message: format!("nobody gets the hat's permissions: {why}") };
    match binding.service_account() {
        Some(account) if account.namespace.is_empty() => {
            return Err(nobody(NO_SUBJECT, "the service account has no namespace"));
        }
        Some(account) => return Ok(Grantee::Account(account)),
        None => {}
    }
    let users = users(world, binding);
    if users.is_empty() {
        Err(nobody(NO_SUBJECT, &remedy(world, binding)))
    } else if world.is_fence_outdated {
        let why =
            "the admission policies are of an older version; run `hatrack manifests policies | kubectl apply -f -`";
        Err(nobody(FENCE_OUTDATED, why))
    } else {
        Ok(Grantee::Users(users))
    }
}

/// Whether a grant binds a user who may not have the authority of its binding; if that is unknown, of any binding.
pub(crate) fn is_unlisted(world: &World, grant: &Grant) -> bool {
    let Some(Grantee::Users(bound)) = grant.grantee() else { return false };
    let all = world.policy().into_iter().flat_map(|policy| &policy.spec.identities);
    let listed = world.binding(&grant.binding).map_or_else(|| with_authority(all), |binding| users(world, binding));
    !bound.is_subset(&listed)
}

/// Whether the status of a binding shows the authority of a person that no user may have any more.
pub(crate) fn has_lost_its_users(world: &World, binding: &HatBinding) -> bool {
    binding.spec.wearer.service_account_ref.is_none()
        && status_of(binding).effective_authority.is_some()
        && users(world, binding).is_empty()
}

/// Whether somebody may have been granted the authority of a binding, for when the grants cannot be listed.
pub(crate) fn may_have_grants(world: &World, binding: &HatBinding) -> bool {
    binding.spec.wearer.service_account_ref.is_some()
        || status_of(binding).effective_authority.is_some()
        || !users(world, binding).is_empty()
}

fn users(world: &World, binding: &HatBinding) -> BTreeSet<String> {
    with_authority(entries(world, binding))
}

fn with_authority<'a>(people: impl Iterator<Item = &'a PersonIdentity>) -> BTreeSet<String> {
    people.filter(|person| person.grant_authority == Some(true)).map(|person| person.user.clone()).collect()
}

/// The entries of the wearer. Those that `k8s/policies/limits.yaml` refuses do not count: a folder has no admission.
fn entries<'a>(world: &'a World, binding: &'a HatBinding) -> impl Iterator<Item = &'a PersonIdentity> {
    let wearer = &binding.spec.wearer;
    let is_person = wearer.service_account_ref.is_none() && !is_of_an_account(&wearer.spiffe_id);
    let all = world.policy().filter(|_| is_person).into_iter().flat_map(|policy| &policy.spec.identities);
    let is_system = |user: &str| user.starts_with("system:") || user.starts_with("society:");
    all.filter(move |person| person.spiffe_id == wearer.spiffe_id && !is_system(&person.user))
}

fn is_of_an_account(spiffe_id: &str) -> bool {
    matches!(spiffe_id.split('/').collect::<Vec<_>>()[..], [_, _, _, "ns", _, "sa", _])
}

fn remedy(world: &World, binding: &HatBinding) -> String {
    const LIST: &str = "spec.identities of HatPolicy default";
    let wearer = &binding.spec.wearer.spiffe_id;
    if is_of_an_account(wearer) {
        return "the binding names no service account; request the hat again with spec.wearer.serviceAccountRef"
            .to_owned();
    }
    if world.policy().is_none() {
        return world
            .unreadable(&ObjectKey::Policy)
            .unwrap_or("there is no HatPolicy named default; create one")
            .to_owned();
    }
    match entries(world, binding).next() {
        Some(person) => format!("an administrator has to set `grantAuthority: true` for {} in {LIST}", person.user),
        None => format!("an administrator has to list {wearer} with `grantAuthority: true` in {LIST}"),
    }
}
