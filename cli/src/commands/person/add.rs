//! `hatrack person add`.

use std::collections::BTreeSet;

use hatrack_api::hat_policy::{PersonIdentity, throttle};
use hatrack_api::{Hat, HatPolicy, HatPolicySpec};
use kube::ResourceExt;

use super::demotion::Demotion;
use super::kubeconfig::Destination;
use super::manifests;
use crate::args::AddPerson;
use crate::clock;
use crate::cluster::Cluster;
use crate::cluster::kubernetes::{Kubernetes, unless_forbidden};
use crate::errors::CommandError;
use crate::exit::Exit;
use crate::output::Printer;
use crate::people::{Access, Origin, Permissions, Roles, default_spiffe_id};
use crate::view::{bindings, people};

/// The person as the options and the cluster together describe it.
struct Plan {
    known: Option<PersonIdentity>,
    identity: PersonIdentity,
    access: Access,
    permissions: Permissions,
    roles: Roles,
}

pub async fn run(options: &AddPerson, printer: &Printer) -> anyhow::Result<Exit> {
    let cluster = Cluster::open(&options.cluster).await?;
    let policy = cluster.policy().await?;
    match &cluster {
        Cluster::Folder(_) => add_to_folder(&cluster, &policy, options, printer).await?,
        Cluster::Kubernetes(kubernetes) => add(&cluster, kubernetes, &policy, options, printer).await?,
    }
    Ok(Exit::Success)
}

async fn add_to_folder(
    cluster: &Cluster,
    policy: &HatPolicy,
    options: &AddPerson,
    printer: &Printer,
) -> anyhow::Result<()> {
    if options.kubeconfig.write_kubeconfig.is_some() {
        let hint = format!("omit `--write-kubeconfig`: in a folder, `USER={}` selects the person", options.name);
        return Err(CommandError::failed("a folder-based cluster has no kubeconfigs").with_hint(hint).into());
    }
    let (known, identity) = identity(&policy.spec, options)?;
    check_hats(cluster, &cluster.list().await?, options, printer)?;
    if let Some(format) = options.output {
        manifests::print(&serde_json::to_value(policy)?, &identity, None, format, printer)?;
    } else {
        cluster.put_identity(&identity).await?;
        cluster.schedule()?;
        let outcome = outcome(known.as_ref(), known.as_ref() == Some(&identity));
        printer.ok(&format!("{} {outcome}, with the SPIFFE id {}", identity.user, identity.spiffe_id));
    }
    if options.admin || hats(options).next().is_some() || !options.namespace.is_empty() {
        printer.note("a folder-based cluster has no permissions: each person may wear, co-sign and judge every hat");
    }
    Ok(())
}

async fn add(
    cluster: &Cluster,
    kubernetes: &Kubernetes,
    policy: &HatPolicy,
    options: &AddPerson,
    printer: &Printer,
) -> anyhow::Result<()> {
    let user = &options.name;
    let destination = Destination::open(&options.kubeconfig, user, kubernetes)?;
    let (known, identity) = identity(&policy.spec, options)?;
    let (hats, access) = tokio::try_join!(kubernetes.list::<Hat>(), kubernetes.access())?;
    check_hats(cluster, &hats, options, printer)?;
    let before = access.permissions(user);
    let permissions = permissions(before.clone(), options, cluster.namespace());
    let supervises =
        hats.iter().any(|hat| permissions.wear.contains(&hat.name_any()) && !hat.spec.supervises.is_empty());
    let plan = Plan { roles: permissions.roles(user, supervises), known, identity, access, permissions };
    if !options.same_person {
        check_name(kubernetes, &plan, destination.as_ref().is_some_and(Destination::is_new)).await?;
    }
    if let Some(format) = options.output {
        let stored = serde_json::to_value(kubernetes.stored_policy().await?)?;
        return manifests::print(&stored, &plan.identity, Some(&plan.roles), format, printer);
    }
    for namespace in plan.permissions.namespaces.difference(&before.namespaces) {
        if !kubernetes.has_namespace(namespace).await? {
            let hint = format!("run `kubectl create namespace {namespace}`");
            return Err(CommandError::refused(format!("there is no namespace `{namespace}`"), hint).into());
        }
    }
    let incomplete = |_: &anyhow::Error| printer.note("run the same command again to complete it; nothing is lost");
    let demotion = Demotion::of(kubernetes, plan.access.admin_grant(user).filter(|_| !plan.permissions.admin)).await?;
    if let Some(demotion) = &demotion {
        demotion.begin(printer).await.inspect_err(incomplete)?;
    }
    write(kubernetes, &plan, printer).await.inspect_err(incomplete)?;
    let is_same = plan.known.as_ref() == Some(&plan.identity) && before == plan.permissions;
    let outcome = outcome(plan.known.as_ref(), is_same);
    printer.ok(&format!("{user} {outcome}: {}", people::sentence(&plan.identity, &plan.permissions)));
    if options.replace && !plan.permissions.admin {
        name_kept_hats(cluster, &plan, printer).await?;
    }
    if !plan.permissions.admin && !plan.permissions.wear.is_empty() && !restricts_release(policy) {
        printer.note(&format!(
            "{user} can also take off the hats of others there: set spec.restrictRelease of HatPolicy default to prevent that"
        ));
    }
    if let Some(destination) = destination {
        let namespace = options.namespace.first().or(plan.permissions.namespaces.first());
        destination.write(kubernetes, namespace.map(String::as_str), printer).await.inspect_err(incomplete)?;
    }
    if let Some(demotion) = &demotion {
        demotion.finish(printer).await.inspect_err(incomplete)?;
    }
    Ok(())
}

/// Permissions are checked when a hat is requested, so the person keeps those that it has.
async fn name_kept_hats(cluster: &Cluster, plan: &Plan, printer: &Printer) -> anyhow::Result<()> {
    let Plan { identity, permissions, .. } = plan;

    for binding in unless_forbidden(cluster.bindings(None).await)?.unwrap_or_default() {
        let namespace = binding.namespace().unwrap_or_default();
        let hat = &binding.spec.hat;
        let is_allowed = permissions.wear.contains(hat) && permissions.namespaces.contains(&namespace);

        if binding.spec.wearer.spiffe_id == identity.spiffe_id && !bindings::phase(&binding).is_ended() && !is_allowed {
            let command = format!("hatrack release {} -n {namespace}", binding.name_any());
            printer.note(&format!("{} still has a binding for {hat}: `{command}` ends it", identity.user));
        }
    }
    Ok(())
}

/// A policy without a status gets the default of a new cluster when the operator starts.
fn restricts_release(policy: &HatPolicy) -> bool {
    let default = policy.status.as_ref().is_none_or(|status| status.restrict_release_by_default == Some(true));
    policy.spec.restrict_release.unwrap_or(default)
}

fn outcome(known: Option<&PersonIdentity>, is_same: bool) -> &'static str {
    match (known, is_same) {
        (None, _) => "is added",
        (Some(_), true) => "is unchanged",
        (Some(_), false) => "is changed",
    }
}

/// The entry that the policy has for the person, and the one that it is to have.
fn identity(
    policy: &HatPolicySpec,
    options: &AddPerson,
) -> Result<(Option<PersonIdentity>, PersonIdentity), CommandError> {
    let user = &options.name;
    let known = policy.identities.iter().find(|known| known.user == *user);
    let spiffe_id = match (known, &options.spiffe_id) {
        // The hats and limits of the old id would no longer be the person's.
        (Some(known), Some(given)) if known.spiffe_id != *given => {
            let message = format!("{user} already has the SPIFFE id {}", known.spiffe_id);
            return Err(CommandError::refused(message, format!("omit `--spiffe-id`, or remove {user} first")));
        }
        (Some(known), _) => known.spiffe_id.clone(),
        (None, Some(given)) => given.clone(),
        (None, None) => default_spiffe_id(policy.trust_domain.as_deref().unwrap_or(throttle::TRUST_DOMAIN), user),
    };
    // An entry without the flag gets it only by `--authority`.
    let grant_authority = match known {
        _ if options.authority || options.no_authority => Some(options.authority),
        Some(known) => known.grant_authority,
        None => Some(true),
    };
    let gains = known.is_none_or(|known| grant_authority == Some(true) && known.grant_authority != Some(true));
    let mut others = policy.identities.iter().filter(|other| other.user != *user && other.spiffe_id == spiffe_id);
    if let Some(other) = others.next().filter(|_| gains && !(known.is_some() && options.same_person)) {
        let message = format!("the SPIFFE id {spiffe_id} belongs to the user `{}`", other.user);
        let hint = match known {
            Some(_) => "use `--same-person` if both are logins of one person",
            None => "use another name, or `--spiffe-id` for another id",
        };
        return Err(CommandError::refused(message, hint));
    }
    Ok((known.cloned(), PersonIdentity { user: user.clone(), spiffe_id, grant_authority }))
}

fn hats(options: &AddPerson) -> impl Iterator<Item = &String> {
    options.wear.iter().chain(&options.cosign).chain(&options.supervise)
}

/// A verb on a mistyped name would apply to any hat that gets this name later. In Git, the hat can arrive with the same commit.
fn check_hats(cluster: &Cluster, existing: &[Hat], options: &AddPerson, printer: &Printer) -> anyhow::Result<()> {
    let missing = hats(options).filter(|name| existing.iter().all(|hat| hat.name_any() != **name));
    for name in missing.collect::<BTreeSet<_>>() {
        let error = cluster.not_found::<Hat>(name);
        if options.output.is_none() {
            return Err(error.into());
        }
        printer.note(&error.to_string());
    }
    Ok(())
}

fn permissions(before: Permissions, options: &AddPerson, default_namespace: &str) -> Permissions {
    let merged = |old: BTreeSet<String>, new: &[String], replace: bool| -> BTreeSet<String> {
        old.into_iter().filter(|_| !replace).chain(new.iter().cloned()).collect()
    };
    let mut permissions = Permissions {
        admin: options.admin || (before.admin && !options.replace),
        wear: merged(before.wear, &options.wear, options.replace),
        cosign: merged(before.cosign, &options.cosign, options.replace),
        supervise: merged(before.supervise, &options.supervise, options.replace),
        namespaces: merged(before.namespaces, &options.namespace, options.replace && !options.namespace.is_empty()),
    };
    if permissions.namespaces.is_empty() && hats(options).next().is_some() {
        permissions.namespaces.insert(default_namespace.to_owned());
    }
    permissions
}

/// Kubernetes knows a user only by its name. Refuses a name by which one person would get the access of another.
async fn check_name(kubernetes: &Kubernetes, plan: &Plan, gets_certificate: bool) -> anyhow::Result<()> {
    let user = &plan.identity.user;
    let refuse = |message: String| {
        Err(CommandError::refused(message, "use `--same-person` if this is the same person, or else another name")
            .into())
    };
    if plan.known.is_none()
        && let Some(expires) = kubernetes.certificates().await?.get(user).filter(|expires| **expires > clock::now())
    {
        return refuse(format!(
            "an earlier certificate for `{user}` is valid until {expires}, and its holder would get this access too"
        ));
    }
    if !gets_certificate {
        return Ok(());
    }
    let others: Vec<_> = plan.access.grants_to(user, Origin::Other).map(ToString::to_string).collect();
    if !others.is_empty() {
        return refuse(format!("a certificate for `{user}` would also have these grants: {}", others.join(", ")));
    }
    if plan.known.is_some() && plan.access.cluster_role(user).is_none() {
        return refuse(format!("a certificate for `{user}` would act as {}, which exists", plan.identity.spiffe_id));
    }
    Ok(())
}

/// The roles come first, so that a repetition recognizes the identity as its own, and the role bindings last.
async fn write(kubernetes: &Kubernetes, plan: &Plan, printer: &Printer) -> anyhow::Result<()> {
    let (user, kept) = (&plan.identity.user, &plan.permissions.namespaces);
    // Before the new verbs, which must not apply in the namespaces that are taken away.
    for grant in plan.access.grants_to(user, Origin::Person) {
        if grant.namespace.as_ref().is_some_and(|namespace| !kept.contains(namespace)) {
            kubernetes.delete_grant(grant).await?;
        }
    }
    for namespace in plan.access.role_namespaces(user).iter().filter(|namespace| !kept.contains(*namespace)) {
        kubernetes.delete_role(user, Some(namespace)).await?;
    }
    kubernetes.apply_roles(&plan.roles).await?;
    // An entry from Git would get a second owner, and then outlast its removal there.
    if plan.known.as_ref() != Some(&plan.identity) {
        kubernetes.put_identity(&plan.identity).await?;
    }
    kubernetes.bind_roles(&plan.roles).await?;
    if !kubernetes.honours(user, &plan.roles).await? {
        printer.note("the API server does not use the new permissions yet");
    }
    Ok(())
}
