//! Authority: the roles that a wearer gets.
//!
//! * The wearer's service account gets them, or a person whom the policy lists with `grantAuthority` (`grantee`).
//! * Active has all rules of the hat. Warmup and Probation have only their reading verbs. Other phases have nothing, nor has a
//!   binding that cannot be read.
//! * Rules apply in the namespaces that the hat names, except system namespaces. If it names none, they apply in the whole cluster for a wearer with
//!   a quorum (or the bootstrap exception), and in the binding's own namespace for all others.
//! * No rule can be used to gain more authority. `*` as a verb stands for seven plain verbs; `escalate`, `bind`, `impersonate`, `approve` and `sign`
//!   are dropped, as are tokens of service accounts. API groups that control access are read-only. `k8s/policies/operator-fence.yaml` enforces the
//!   same.
//! * `*` as a resource reads everything except secrets and token reviews. RBAC has no exceptions, so the resources of known groups are listed. In an
//!   unknown group it stays `*`; in a group that controls access it is dropped, and so is `pods/*`.
//! * Cluster-wide rules also apply in the system namespaces, so they include neither secrets nor ways into pods. A hat that needs those has to name
//!   its namespaces. `crates/api/` and the policies enforce the same.
//! * While a supervising hat is Active, its wearer may `supervise` and `cosign` the hats directly below it, and read all records: RBAC cannot filter
//!   them by hat.

mod grantee;

use std::collections::{BTreeMap, BTreeSet};

use hatrack_api::hat::{Authority, AuthorityRule};
use hatrack_api::hat_binding::{HatBindingStatus, Phase};
use hatrack_api::{GROUP, Hat, HatBinding, SYSTEM_NAMESPACE, build, enrollment, peer, run};
use k8s_openapi::api::rbac::v1::PolicyRule;

use self::grantee::{Ungranted, grantee};
pub(crate) use self::grantee::{has_lost_its_users, is_unlisted, may_have_grants};
use crate::objects::status_of;
use crate::quorum;
pub use crate::types::{Grant, Grantee, Scope};
use crate::world::{Id, World};

pub(crate) const READING: [&str; 3] = ["get", "list", "watch"];
/// The verbs that `*` stands for.
const ALL_VERBS: [&str; 7] = ["create", "delete", "get", "list", "patch", "update", "watch"];
/// Prefixes of verbs that give more authority. There are several `impersonate` verbs.
const ESCALATING: [&str; 6] = ["escalate", "bind", "impersonate", "approve", "sign", "attest"];
/// Creating a token allows acting as its service account.
const TOKENS: &str = "serviceaccounts/token";
/// API groups that control access.
const ACCESS_GROUPS: [&str; 5] = [
    "rbac.authorization.k8s.io",
    "admissionregistration.k8s.io",
    "certificates.k8s.io",
    "authentication.k8s.io",
    "authorization.k8s.io",
];
/// Never granted cluster-wide, because that includes the system namespaces.
const NAMESPACED_ONLY: [&str; 5] = ["secrets", "pods/exec", "pods/attach", "pods/ephemeralcontainers", "nodes/proxy"];
/// The resources that `*` stands for in known groups: all except secrets and token reviews.
const KNOWN_RESOURCES: [(&str, &[&str]); 6] = [
    (
        "",
        &[
            "configmaps",
            "endpoints",
            "events",
            "limitranges",
            "namespaces",
            "nodes",
            "persistentvolumeclaims",
            "persistentvolumes",
            "pods",
            "pods/log",
            "pods/status",
            "podtemplates",
            "replicationcontrollers",
            "resourcequotas",
            "serviceaccounts",
            "services",
        ],
    ),
    ("apps", &["controllerrevisions", "daemonsets", "deployments", "replicasets", "statefulsets"]),
    ("batch", &["cronjobs", "jobs"]),
    ("networking.k8s.io", &["ingressclasses", "ingresses", "networkpolicies"]),
    ("storage.k8s.io", &["storageclasses", "volumeattachments"]),
    (GROUP, &["clusternodes", "hatbindings", "hatpolicies", "hats", "hatswaps"]),
];

/// Nothing is granted in system namespaces.
pub fn is_system(namespace: &str) -> bool {
    [
        SYSTEM_NAMESPACE,
        run::NAMESPACE,
        run::STORE_NAMESPACE,
        build::NAMESPACE,
        build::REGISTRY_NAMESPACE,
        peer::NAMESPACE,
        enrollment::NAMESPACE,
    ]
    .contains(&namespace)
        || namespace.starts_with("kube-")
}

/// The authority of a binding in its phase, if anybody gets it: namespaces, and the rules as granted.
pub fn effective(hat: Option<&Hat>, binding: &HatBinding, status: &HatBindingStatus) -> Option<Authority> {
    let hat = hat.filter(|_| status.phase.is_worn())?;
    let is_full = status.phase == Phase::Active;
    let scopes = scopes(hat, binding, status);
    let rules = rules(&hat.spec.authority, is_full, scopes.contains(&Scope::Cluster));
    let namespaces = scopes.into_iter().filter_map(|scope| match scope {
        Scope::Namespace(namespace) => Some(namespace),
        Scope::Cluster => None,
    });
    Some(Authority { namespaces: namespaces.collect(), rules })
}

/// The rules as they are granted, each for one API group. `is_full`: to an Active wearer. `is_everywhere`: in the whole cluster.
pub fn rules(authority: &Authority, is_full: bool, is_everywhere: bool) -> Vec<AuthorityRule> {
    let rules = authority.rules.iter().filter_map(|rule| project(rule, is_full)).flatten();
    rules.filter_map(|rule| if is_everywhere { cluster_wide(rule) } else { Some(rule) }).collect()
}

/// What the status of a binding shows: the authority that is granted, or why nobody gets it. A hat without authority needs nobody.
pub(crate) fn granted(
    world: &World,
    id: &Id,
    binding: &HatBinding,
    status: &HatBindingStatus,
) -> Result<Option<Authority>, Ungranted> {
    let hat = world.hat(&binding.spec.hat).filter(|_| status.phase.is_worn() && world.unreadable_binding(id).is_none());
    let Some(hat) = hat else { return Ok(None) };
    match grantee(world, binding) {
        Ok(_) => Ok(effective(Some(hat), binding, status)),
        Err(_) if hat.spec.authority.rules.is_empty() && hat.spec.supervises.is_empty() => Ok(None),
        Err(ungranted) => Err(ungranted),
    }
}

/// A hat can become quorum-gated while it is worn. A wearer without a quorum then keeps its own namespace.
fn scopes(hat: &Hat, binding: &HatBinding, status: &HatBindingStatus) -> Vec<Scope> {
    let gated = hat.spec.throttles.as_ref().and_then(|throttles| throttles.quorum_gated) == Some(true);
    let named = &hat.spec.authority.namespaces;
    if named.is_empty() && gated && quorum::granted(status).is_some() {
        return vec![Scope::Cluster];
    }
    let own = binding.metadata.namespace.iter();
    let mut namespaces: Vec<&String> = if named.is_empty() { own.collect() } else { named.iter().collect() };
    namespaces.sort_unstable();
    namespaces.dedup();
    let granted = namespaces.into_iter().filter(|namespace| !is_system(namespace));
    granted.map(|namespace| Scope::Namespace(namespace.clone())).collect()
}

/// The part of a rule that may be granted cluster-wide.
fn cluster_wide(mut rule: AuthorityRule) -> Option<AuthorityRule> {
    rule.resources.retain(|resource| !NAMESPACED_ONLY.contains(&resource.as_str()));
    (!rule.resources.is_empty()).then_some(rule)
}

/// The part of a rule that may be granted, one rule for each API group.
fn project(rule: &AuthorityRule, full: bool) -> Option<Vec<AuthorityRule>> {
    let core = [String::new()];
    let groups: &[String] = if rule.api_groups.is_empty() { &core } else { &rule.api_groups };
    let groups: BTreeSet<&str> = groups
        .iter()
        .flat_map(|group| {
            if group == "*" { KNOWN_RESOURCES.iter().map(|(known, _)| *known).collect() } else { vec![group.as_str()] }
        })
        .collect();
    let projected: Vec<AuthorityRule> = groups.into_iter().filter_map(|group| in_group(rule, group, full)).collect();
    (!projected.is_empty()).then_some(projected)
}

fn in_group(rule: &AuthorityRule, group: &str, full: bool) -> Option<AuthorityRule> {
    let all = rule.resources.iter().any(|resource| resource == "*");
    let only_reads = !full || all || ACCESS_GROUPS.contains(&group);
    let wanted = rule.verbs.iter().flat_map(|verb| if verb == "*" { ALL_VERBS.to_vec() } else { vec![verb.as_str()] });
    let verbs: BTreeSet<&str> = wanted
        .filter(|verb| {
            if only_reads {
                READING.contains(verb)
            } else {
                !ESCALATING.iter().any(|escalating| verb.starts_with(escalating))
            }
        })
        .collect();
    let known = KNOWN_RESOURCES.iter().find(|(known, _)| *known == group).map(|(_, resources)| *resources);
    let named = rule.resources.iter().map(String::as_str).filter(|name| !name.contains('*') && *name != TOKENS);
    let resources: BTreeSet<&str> = match known {
        Some(known) if all => known.iter().copied().collect(),
        None if all && !ACCESS_GROUPS.contains(&group) => ["*"].into(),
        _ => named.collect(),
    };
    let owned = |words: BTreeSet<&str>| -> Vec<String> { words.into_iter().map(str::to_owned).collect() };
    (!verbs.is_empty() && !resources.is_empty()).then(|| AuthorityRule {
        verbs: owned(verbs),
        resources: owned(resources),
        api_groups: vec![group.to_owned()],
    })
}

/// The grants that a binding should have in its current phase.
pub(crate) fn grants(world: &World, id: &Id, binding: &HatBinding) -> Vec<Grant> {
    let status = status_of(binding);
    let Some(hat) = world.hat(&binding.spec.hat) else { return vec![] };
    let authority = effective(Some(hat), binding, status).filter(|_| world.unreadable_binding(id).is_none());
    let Some(authority) = authority else { return vec![] };
    let Ok(grantee) = grantee(world, binding) else { return vec![] };
    let rules: Vec<PolicyRule> = authority.rules.into_iter().map(policy_rule).collect();
    let mut by_scope: BTreeMap<Scope, Vec<PolicyRule>> = BTreeMap::new();
    for scope in scopes(hat, binding, status) {
        by_scope.entry(scope).or_default().extend(rules.iter().cloned());
    }
    if status.phase == Phase::Active && !hat.spec.supervises.is_empty() {
        by_scope.entry(Scope::Cluster).or_default().extend(supervising(&hat.spec.supervises));
    }
    let grants = by_scope.into_iter().filter(|(_, rules)| !rules.is_empty());
    grants
        .map(|(scope, rules)| Grant {
            binding: id.to_string(),
            hat: binding.spec.hat.clone(),
            scope,
            rules,
            subject: grantee.clone().into(),
        })
        .collect()
}

fn policy_rule(rule: AuthorityRule) -> PolicyRule {
    PolicyRule {
        api_groups: Some(rule.api_groups),
        resources: Some(rule.resources),
        verbs: rule.verbs,
        ..PolicyRule::default()
    }
}

fn supervising(hats: &[String]) -> [PolicyRule; 2] {
    let owned = |words: &[&str]| -> Vec<String> { words.iter().map(|word| (*word).to_owned()).collect() };
    let group = Some(vec![GROUP.to_owned()]);
    [
        PolicyRule {
            api_groups: group.clone(),
            resources: Some(owned(&["hats"])),
            resource_names: Some(hats.to_vec()),
            verbs: owned(&["cosign", "supervise"]),
            ..PolicyRule::default()
        },
        PolicyRule {
            api_groups: group,
            resources: Some(owned(&["hatswaps"])),
            verbs: owned(&READING),
            ..PolicyRule::default()
        },
    ]
}
