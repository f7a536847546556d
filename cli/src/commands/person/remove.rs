//! `hatrack person remove`.
//!
//! The person loses the right to make requests before its requests are deleted. Grants of others, or a hat, can still let it make one, or even
//! restore its identity. Requests, grants of hats and identity are therefore removed again and again, until a round finds none.

use std::collections::BTreeSet;
use std::time::Duration;

use hatrack_api::HatPolicySpec;
use hatrack_api::hat_policy::{PersonIdentity, throttle};
use hatrack_service::untrusted::clean;
use hatrack_store::id::Id;
use tokio::time::sleep;

use super::demotion::Demotion;
use super::remains;
use crate::args::RemovePerson;
use crate::cluster::Cluster;
use crate::cluster::kind::Kind;
use crate::cluster::kubernetes::Kubernetes;
use crate::errors::CommandError;
use crate::exit::Exit;
use crate::hints::cluster_options;
use crate::output::{Printer, lines};
use crate::people::{Origin, default_spiffe_id};
use crate::view::bindings;

/// Time for the admission policies to learn that the identity is gone, and for requests that are under way to arrive.
const SETTLE: Duration = Duration::from_secs(1);
const MAX_ROUNDS: usize = 8;

struct Removal<'a> {
    cluster: &'a Cluster,
    user: &'a str,
    /// Absent if the user has no identity, and the one that it would have is another's.
    spiffe_id: Option<String>,
    /// Whether anything of the person was found.
    is_found: bool,
    /// The bindings that had not ended.
    ended: BTreeSet<String>,
    /// The first deletion that has failed. It stops no other.
    failure: Option<anyhow::Error>,
}

pub async fn run(options: &RemovePerson, printer: &Printer) -> anyhow::Result<Exit> {
    let cluster = Cluster::open(&options.cluster).await?;
    let (user, policy) = (options.name.as_str(), cluster.policy().await?.spec);
    let spiffe_id = spiffe_id(&policy, user);
    if options.dry_run {
        return show(&cluster, options, &policy, printer).await;
    }

    let mut removal =
        Removal { cluster: &cluster, user, spiffe_id, is_found: false, ended: BTreeSet::new(), failure: None };
    let incomplete = |_: &anyhow::Error| {
        printer.note(&format!("{user} may still have access: mend the error below, and run this again"));
    };
    let demotion = demotion(&cluster, user).await.inspect_err(incomplete)?;
    if let Some(demotion) = &demotion {
        removal.note(demotion.begin(printer).await.map(|()| true));
    }
    removal.run().await.inspect_err(incomplete)?;
    if removal.is_found {
        let ended: Vec<_> = removal.ended.iter().map(String::as_str).collect();
        let ended =
            if ended.is_empty() { String::new() } else { format!("; deleted its bindings {}", ended.join(", ")) };
        printer.ok(&format!("{user} is removed{ended}"));
    }
    for other in &policy.identities {
        if other.user != user && Some(&other.spiffe_id) == removal.spiffe_id.as_ref() {
            printer.note(&format!("the user `{}` has the same SPIFFE id, and stays", other.user));
        }
    }
    if let Cluster::Kubernetes(kubernetes) = &cluster {
        remains::report(kubernetes, user, printer).await?;
        if removal.is_found {
            remains::list_outside(user, printer);
        }
    }
    if let Some(demotion) = &demotion {
        demotion.finish(printer).await.inspect_err(incomplete)?;
    }
    if removal.is_found { Ok(Exit::Success) } else { Err(unknown(options).into()) }
}

fn unknown(options: &RemovePerson) -> CommandError {
    let hint = format!("run `hatrack person list{}` to list the people", cluster_options(&options.cluster));

    CommandError::refused(format!("there is no person `{}`", options.name), hint)
}

/// Prints what a removal would delete, and what it would leave.
async fn show(
    cluster: &Cluster,
    options: &RemovePerson,
    policy: &HatPolicySpec,
    printer: &Printer,
) -> anyhow::Result<Exit> {
    let user = &options.name;
    let spiffe_id = spiffe_id(policy, user);

    let identity = policy.identities.iter().filter(|known| known.user == *user);
    let mut found: Vec<String> = identity.map(|known| format!("identity {}", known.spiffe_id)).collect();

    for binding in cluster.bindings(None).await? {
        if Some(&binding.spec.wearer.spiffe_id) == spiffe_id.as_ref() {
            found.push(format!("HatBinding {} ({}, {})", binding.key(), binding.spec.hat, bindings::phase(&binding)));
        }
    }

    if let Cluster::Kubernetes(kubernetes) = cluster {
        let grants = kubernetes.access().await?.grants;
        let ours = grants.iter().filter(|grant| grant.user == *user && grant.origin != Origin::Other);
        found.extend(ours.map(ToString::to_string));
        remains::report(kubernetes, user, printer).await?;
    }

    if found.is_empty() {
        return Err(unknown(options).into());
    }
    printer.data(&lines(found.iter().map(|line| format!("would delete {}", clean(line)))))?;
    if !cluster.is_folder() {
        remains::list_outside(user, printer);
    }
    Ok(Exit::Success)
}

async fn demotion<'a>(cluster: &'a Cluster, user: &str) -> anyhow::Result<Option<Demotion<'a>>> {
    let Cluster::Kubernetes(kubernetes) = cluster else { return Ok(None) };
    Demotion::of(kubernetes, kubernetes.access().await?.admin_grant(user)).await
}

/// Without an entry it is the default id, whose hats are still worn if the entry was removed by hand.
fn spiffe_id(policy: &HatPolicySpec, user: &str) -> Option<String> {
    if let Some(known) = policy.identities.iter().find(|known| known.user == user) {
        return Some(known.spiffe_id.clone());
    }
    let default = default_spiffe_id(policy.trust_domain.as_deref().unwrap_or(throttle::TRUST_DOMAIN), user);
    policy.identities.iter().all(|other| other.spiffe_id != default).then_some(default)
}

impl Removal<'_> {
    async fn run(&mut self) -> anyhow::Result<()> {
        match self.cluster {
            Cluster::Folder(_) => {
                self.end_hats().await?;
                self.cluster.schedule()?;
            }
            Cluster::Kubernetes(kubernetes) => self.run_in(kubernetes).await?,
        }
        self.failure.take().map_or(Ok(()), Err)
    }

    async fn run_in(&mut self, kubernetes: &Kubernetes) -> anyhow::Result<()> {
        let (user, access) = (self.user, kubernetes.access().await?);
        for grant in access.grants_to(user, Origin::Person) {
            self.note(kubernetes.delete_grant(grant).await);
        }
        if access.cluster_role(user).is_some() {
            self.note(kubernetes.delete_role(user, None).await);
        }
        for namespace in access.role_namespaces(user) {
            self.note(kubernetes.delete_role(user, Some(&namespace)).await);
        }
        let mut was_found = self.is_found;
        for _ in 0..MAX_ROUNDS {
            let mut is_found = self.end_hats().await?;
            // The operator deletes those of hats only while it runs, and that of a run stays for a day.
            let access = kubernetes.access().await?;
            for grant in access.grants_to(user, Origin::Hat).chain(access.grants_to(user, Origin::Run)) {
                is_found |= self.note(kubernetes.delete_grant(grant).await);
            }
            if self.failure.is_some() || !(is_found || was_found) {
                return self.delete_keys(kubernetes).await;
            }
            was_found = !kubernetes.has_forgotten(user).await?;
            sleep(SETTLE).await;
        }
        let hint =
            format!("run `kubectl get rolebindings,clusterrolebindings -A -o wide` to find the grants of {user}");
        Err(CommandError::failed(format!("the identity, requests or grants of {user} keep coming back"))
            .with_hint(hint)
            .into())
    }

    /// Deletes the key for the stores and the values of `--secret`, unless another user has the same SPIFFE id.
    async fn delete_keys(&mut self, kubernetes: &Kubernetes) -> anyhow::Result<()> {
        let identities = self.cluster.policy().await?.spec.identities;
        let own = self.spiffe_id.as_ref().filter(|id| identities.iter().all(|other| other.spiffe_id != **id));

        if let Some(owner) = own.map(|id| Id::of(id))
            && kubernetes.has_store().await?
        {
            self.note(kubernetes.delete_store_access(&owner).await);
        }
        Ok(())
    }

    /// Deletes the bindings, then the identity, by which a repetition finds them. Returns whether there was any.
    async fn end_hats(&mut self) -> anyhow::Result<bool> {
        let (mut is_found, mut is_complete) = (false, true);
        for binding in self.cluster.bindings(None).await? {
            if Some(&binding.spec.wearer.spiffe_id) != self.spiffe_id.as_ref()
                || binding.metadata.deletion_timestamp.is_some()
            {
                continue;
            }
            is_found = true;
            is_complete &= self.note(self.cluster.release(&binding).await.map(|()| true));
            if !bindings::phase(&binding).is_ended() {
                self.ended.insert(binding.key());
            }
        }
        if is_complete {
            is_found |= self.note(self.cluster.remove_identity(self.user).await);
        } else if let Some(known) =
            self.cluster.policy().await?.spec.identities.into_iter().find(|known| known.user == self.user)
        {
            // A hat that cannot be taken off must at least give no authority.
            let powerless = PersonIdentity { grant_authority: Some(false), ..known };
            self.note(self.cluster.put_identity(&powerless).await.map(|()| true));
        }
        Ok(is_found)
    }

    /// Notes the result of a deletion, and returns whether it has deleted something.
    fn note(&mut self, deleted: Result<bool, impl Into<anyhow::Error>>) -> bool {
        let deleted = deleted.unwrap_or_else(|error| {
            self.failure.get_or_insert(error.into());
            false
        });
        self.is_found |= deleted;
        deleted
    }
}
