//! The permissions of a person, and the roles that carry them.
//!
//! A person has a ClusterRole to read and for the verbs on hats, and in each namespace a Role to write bindings. Kubernetes' `edit` is not
//! used: with it, a person could act as any service account of the namespace.
//!
//! An administrator is also bound to `cluster-admin`. The group `system:masters` is not used: it stands in the certificate, which nobody can
//! revoke.

use std::collections::BTreeSet;

use hatrack_api::person::MANAGED_BY;
use hatrack_api::{GROUP, LEADER_LEASE, access, build, run};
use hatrack_store::names;
use k8s_openapi::api::rbac::v1::{ClusterRole, ClusterRoleBinding, PolicyRule, Role, RoleBinding, RoleRef, Subject};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::ResourceExt;
use ring::digest::{SHA256, digest};
use serde::Serialize;

const ROLE_PREFIX: &str = "hatrack:person:";
const ADMIN_PREFIX: &str = "hatrack:admin:";
const ADMIN_ROLE: &str = "cluster-admin";
const RBAC: &str = "rbac.authorization.k8s.io";

/// `why` and `plan` run the scheduler, which needs all of these from all namespaces.
const READABLE: [&str; 5] = ["clusternodes", "hatbindings", "hatpolicies", "hats", "hatswaps"];

/// Longest name in a certificate.
pub const MAX_PLAIN_NAME: usize = 64;

/// Whether a user name fits into a certificate and into the name of a role as it is.
pub fn is_plain_name(user: &str) -> bool {
    user.len() <= MAX_PLAIN_NAME
        && user.starts_with(|c: char| c.is_ascii_alphanumeric())
        && user.chars().all(|c| c.is_ascii_alphanumeric() || "._-@:+".contains(c))
}

/// 16 hexadecimal digits for a user name, which can have characters that the name of an object cannot.
pub fn name_hash(user: &str) -> String {
    let hash = digest(&SHA256, user.as_bytes());
    let number = hash.as_ref().iter().take(8).fold(0, |number, byte| number << 8 | u64::from(*byte));

    format!("{number:016x}")
}

/// No plain name begins with `_`.
fn in_object_name(user: &str) -> String {
    if is_plain_name(user) { user.to_owned() } else { format!("_{}", name_hash(user)) }
}

/// Name of all roles and role bindings of a person.
pub fn role_name(user: &str) -> String {
    format!("{ROLE_PREFIX}{}", in_object_name(user))
}

/// Name of the ClusterRoleBinding that makes a person an administrator.
fn admin_binding_name(user: &str) -> String {
    format!("{ADMIN_PREFIX}{}", in_object_name(user))
}

/// The SPIFFE id of a person for whom none is given.
pub fn default_spiffe_id(trust_domain: &str, user: &str) -> String {
    let name = user.replace(|c: char| !c.is_ascii_alphanumeric() && !"._-".contains(c), "-");
    format!("spiffe://{trust_domain}/people/{name}")
}

/// The hats on which a person has each verb. They apply in all of the namespaces.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct Permissions {
    /// An administrator may do everything, whatever the other fields say.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub admin: bool,
    pub wear: BTreeSet<String>,
    pub cosign: BTreeSet<String>,
    pub supervise: BTreeSet<String>,
    pub namespaces: BTreeSet<String>,
}

/// The objects that give a person its [`Permissions`].
#[derive(Debug)]
pub struct Roles {
    pub cluster_role: ClusterRole,
    pub cluster_binding: ClusterRoleBinding,
    pub namespaced: Vec<(Role, RoleBinding)>,
    pub admin_binding: Option<ClusterRoleBinding>,
}

impl Permissions {
    /// `wears_supervising_hat`: such a hat brings the verbs `cosign` and `supervise`, but not the right to write bindings.
    pub fn roles(&self, user: &str, wears_supervising_hat: bool) -> Roles {
        let metadata = |namespace: Option<&String>| ObjectMeta {
            name: Some(role_name(user)),
            namespace: namespace.cloned(),
            labels: Some([(MANAGED_BY.0.to_owned(), MANAGED_BY.1.to_owned())].into()),
            ..ObjectMeta::default()
        };
        let role_ref =
            |kind: &str| RoleRef { api_group: RBAC.to_owned(), kind: kind.to_owned(), name: role_name(user) };
        let subject = Subject {
            api_group: Some(RBAC.to_owned()),
            kind: "User".to_owned(),
            name: user.to_owned(),
            namespace: None,
        };
        let subjects = Some(vec![subject]);

        let leader = PolicyRule {
            api_groups: Some(vec!["coordination.k8s.io".to_owned()]),
            resource_names: Some(vec![LEADER_LEASE.to_owned()]),
            ..rule(&["leases"], &["get", "list"])
        };
        let mut rules = vec![rule(&READABLE, &["get", "list", "watch"]), leader];
        for (verb, hats) in [("wear", &self.wear), ("cosign", &self.cosign), ("supervise", &self.supervise)] {
            // A rule without names would apply to all hats.
            if !hats.is_empty() {
                let resource_names = Some(hats.iter().cloned().collect());
                rules.push(PolicyRule { resource_names, ..rule(&["hats"], &[verb]) });
            }
        }
        let writing = rule(&["hatbindings"], &self.verbs_on_bindings(wears_supervising_hat));
        let in_namespace = |namespace| {
            let metadata = metadata(Some(namespace));
            let role = Role { metadata: metadata.clone(), rules: Some(vec![writing.clone()]) };
            (role, RoleBinding { metadata, role_ref: role_ref("Role"), subjects: subjects.clone() })
        };

        let admin_binding = self.admin.then(|| ClusterRoleBinding {
            metadata: ObjectMeta { name: Some(admin_binding_name(user)), ..metadata(None) },
            role_ref: RoleRef { name: ADMIN_ROLE.to_owned(), ..role_ref("ClusterRole") },
            subjects: subjects.clone(),
        });
        Roles {
            admin_binding,
            namespaced: self.namespaces.iter().map(in_namespace).collect(),
            cluster_role: ClusterRole { metadata: metadata(None), rules: Some(rules), aggregation_rule: None },
            cluster_binding: ClusterRoleBinding {
                metadata: metadata(None),
                role_ref: role_ref("ClusterRole"),
                subjects,
            },
        }
    }

    fn verbs_on_bindings(&self, wears_supervising_hat: bool) -> Vec<&'static str> {
        let (wears, judges) = (!self.wear.is_empty(), !self.supervise.is_empty() || wears_supervising_hat);
        let verbs = [
            ("get", true),
            ("create", wears),
            ("update", judges || !self.cosign.is_empty()),
            // For the heartbeat.
            ("patch", wears),
            ("delete", wears || judges),
        ];
        verbs.into_iter().filter_map(|(verb, is_needed)| is_needed.then_some(verb)).collect()
    }
}

fn rule(resources: &[&str], verbs: &[&str]) -> PolicyRule {
    let owned = |words: &[&str]| words.iter().map(|word| (*word).to_owned()).collect();
    PolicyRule {
        api_groups: Some(vec![GROUP.to_owned()]),
        resources: Some(owned(resources)),
        verbs: owned(verbs),
        ..PolicyRule::default()
    }
}

/// Who has made a [`Grant`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Origin {
    /// `hatrack person add`.
    Person,
    /// `hatrack person add --admin`.
    Admin,
    /// The operator, for a worn hat.
    Hat,
    /// The controller of runs or of builds, for the pod, its log and the stores.
    Run,
    Other,
}

/// A RoleBinding or ClusterRoleBinding, for one of its users.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Grant {
    pub user: String,
    /// Absent for a ClusterRoleBinding.
    pub namespace: Option<String>,
    pub name: String,
    pub role: String,
    pub origin: Origin,
}

impl Grant {
    /// One for each user among the subjects.
    pub fn all_of(metadata: &ObjectMeta, role: &RoleRef, subjects: &[Subject]) -> Vec<Self> {
        let name = metadata.name.clone().unwrap_or_default();
        let is_admin = metadata.namespace.is_none() && role.name == ADMIN_ROLE;
        let run = metadata.labels.as_ref().and_then(|labels| labels.get(run::LABEL));
        let is_of_a_run = matches!(metadata.namespace.as_deref(), Some(run::NAMESPACE | build::NAMESPACE))
            && run.is_some_and(|uid| run::name_of(uid) == name);
        let owner = metadata.labels.as_ref().and_then(|labels| labels.get(names::OWNER_LABEL)?.parse().ok());
        let is_for_stores = matches!(metadata.namespace.as_deref(), Some(run::NAMESPACE | names::NAMESPACE))
            && owner.is_some_and(|owner| names::of_wearer(&owner) == name);
        let origin = |user: &str| match access::hat_of_role_name(&name) {
            _ if is_for_stores => Origin::Run,
            _ if is_admin && name == admin_binding_name(user) && subjects.len() == 1 => Origin::Admin,
            _ if role.name != name => Origin::Other,
            Some(_) => Origin::Hat,
            None if is_of_a_run => Origin::Run,
            // A binding that has other subjects too is not hatrack's to delete.
            None if name == role_name(user) && subjects.len() == 1 => Origin::Person,
            None => Origin::Other,
        };
        let grant = |subject: &Subject| Self {
            user: subject.name.clone(),
            namespace: metadata.namespace.clone(),
            name: name.clone(),
            role: role.name.clone(),
            origin: origin(&subject.name),
        };
        subjects.iter().filter(|subject| subject.kind == "User").map(grant).collect()
    }
}

impl std::fmt::Display for Grant {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { name, role, .. } = self;
        match &self.namespace {
            Some(namespace) => write!(f, "RoleBinding {namespace}/{name} ({role})"),
            None => write!(f, "ClusterRoleBinding {name} ({role})"),
        }
    }
}

/// The grants to all users of a cluster, and the roles of people.
#[derive(Debug, Default)]
pub struct Access {
    pub grants: Vec<Grant>,
    pub cluster_roles: Vec<ClusterRole>,
    pub roles: Vec<Role>,
}

impl Access {
    pub fn grants_to<'a>(&'a self, user: &'a str, origin: Origin) -> impl Iterator<Item = &'a Grant> {
        self.grants.iter().filter(move |grant| grant.user == user && grant.origin == origin)
    }

    pub fn admin_grant<'a>(&'a self, user: &'a str) -> Option<&'a Grant> {
        self.grants_to(user, Origin::Admin).next()
    }

    pub fn cluster_role(&self, user: &str) -> Option<&ClusterRole> {
        self.cluster_roles.iter().find(|role| role.name_any() == role_name(user))
    }

    /// The namespaces in which a person has a Role.
    pub fn role_namespaces(&self, user: &str) -> Vec<String> {
        self.roles.iter().filter(|role| role.name_any() == role_name(user)).filter_map(Role::namespace).collect()
    }

    /// The permissions that are in effect: a role without its binding gives none.
    pub fn permissions(&self, user: &str) -> Permissions {
        let is_bound = self.grants_to(user, Origin::Person).any(|grant| grant.namespace.is_none());
        let rules = self.cluster_role(user).filter(|_| is_bound).and_then(|role| role.rules.as_deref());
        let hats = |verb: &str| {
            let rules = rules.unwrap_or_default().iter().filter(|rule| rule.verbs.iter().any(|found| found == verb));
            rules.flat_map(|rule| rule.resource_names.iter().flatten().cloned()).collect()
        };
        Permissions {
            admin: self.admin_grant(user).is_some(),
            wear: hats("wear"),
            cosign: hats("cosign"),
            supervise: hats("supervise"),
            namespaces: self.grants_to(user, Origin::Person).filter_map(|grant| grant.namespace.clone()).collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_verb_gets_only_the_writes_that_it_needs() {
        let hat = || BTreeSet::from(["a".to_owned()]);
        let none = Permissions::default;
        for (permissions, wears_supervising_hat, verbs) in [
            (none(), false, "get"),
            (Permissions { wear: hat(), ..none() }, false, "get create patch delete"),
            (Permissions { wear: hat(), ..none() }, true, "get create update patch delete"),
            (Permissions { cosign: hat(), ..none() }, false, "get update"),
            (Permissions { supervise: hat(), ..none() }, false, "get update delete"),
        ] {
            assert_eq!(permissions.verbs_on_bindings(wears_supervising_hat).join(" "), verbs);
        }
    }

    #[test]
    fn binding_with_another_role_or_more_subjects_is_not_hatracks() {
        let own = Permissions::default().roles("bob", false).cluster_binding;
        let bob = own.subjects.unwrap();
        let origin = |role: &RoleRef, subjects: &[Subject]| Grant::all_of(&own.metadata, role, subjects)[0].origin;
        assert_eq!(origin(&own.role_ref, &bob), Origin::Person);
        assert_eq!(origin(&RoleRef { name: "edit".to_owned(), ..own.role_ref.clone() }, &bob), Origin::Other);
        let ada = Subject { name: "ada".to_owned(), ..bob[0].clone() };
        assert_eq!(origin(&own.role_ref, &[bob[0].clone(), ada.clone()]), Origin::Other);
        assert_eq!(origin(&own.role_ref, &[ada]), Origin::Other);
    }

    #[test]
    fn grants_of_runs_and_builds_are_hatracks_only_in_their_namespaces() {
        for file in ["runs/objects.json", "builds/objects.json"] {
            let objects = hatrack_fixtures::released::with(file)[0].objects(file);
            let object = objects.into_iter().find(|object| object["kind"] == "RoleBinding").unwrap();
            let RoleBinding { mut metadata, role_ref, subjects } = serde_json::from_value(object).unwrap();
            let subjects = subjects.unwrap();
            assert_eq!(Grant::all_of(&metadata, &role_ref, &subjects)[0].origin, Origin::Run);

            metadata.namespace = Some("farm".to_owned());
            assert_eq!(Grant::all_of(&metadata, &role_ref, &subjects)[0].origin, Origin::Other);
        }
    }

    #[test]
    fn only_the_binding_that_add_writes_makes_an_administrator() {
        let own = Permissions { admin: true, ..Permissions::default() }.roles("bob", false).admin_binding.unwrap();
        let origin_after = |change: fn(&mut ClusterRoleBinding)| {
            let mut binding = own.clone();
            change(&mut binding);
            Grant::all_of(&binding.metadata, &binding.role_ref, &binding.subjects.unwrap())[0].origin
        };

        assert_eq!(origin_after(|_| {}), Origin::Admin);
        assert_eq!(origin_after(|binding| binding.role_ref.name = "view".to_owned()), Origin::Other);
        assert_eq!(origin_after(|binding| binding.metadata.name = Some(admin_binding_name("ada"))), Origin::Other);
        assert_eq!(origin_after(|binding| binding.metadata.namespace = Some("farm".to_owned())), Origin::Other);
        assert_eq!(origin_after(|binding| binding.subjects.as_mut().unwrap().push(Subject::default())), Origin::Other);
    }
}
