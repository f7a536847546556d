//! `hatrack person list`.

use std::collections::{BTreeMap, BTreeSet};

use hatrack_client::EXPIRY_NOTICE;
use hatrack_service::untrusted::clean;
use serde::Serialize;

use crate::args::{Format, ListPeople};
use crate::clock;
use crate::cluster::Cluster;
use crate::exit::Exit;
use crate::output::{Printer, lines};
use crate::people::Origin;
use crate::view::people::{self, Person};

const SCHEMA: &str = "hatrack.people/v1";

/// The output for programs.
#[derive(Serialize)]
struct Document<'a> {
    schema: &'static str,
    people: &'a [Person],
}

pub async fn run(options: &ListPeople, printer: &Printer) -> anyhow::Result<Exit> {
    let found = find(&Cluster::open(&options.cluster).await?, printer).await?;
    warn_of_expiries(&found, printer);

    let output = &options.output;
    if printer.structured(output.output, &Document { schema: SCHEMA, people: &found })? {
        return Ok(Exit::Success);
    }
    let text = match output.output {
        Format::Name => lines(found.iter().map(|person| clean(&person.user))),
        format => {
            let wide = format == Format::Wide;
            people::table(&found, clock::now(), wide).render(printer.width.filter(|_| !wide), !output.no_headers, 0)
        }
    };
    printer.data(&text)?;
    if found.is_empty() {
        printer.message("no people");
    }
    Ok(Exit::Success)
}

fn warn_of_expiries(found: &[Person], printer: &Printer) {
    let now = clock::now();

    for Person { user, certificate_expires, .. } in found {
        if let Some(expires) = certificate_expires.filter(|expires| expires.duration_since(now) <= EXPIRY_NOTICE) {
            printer.note(&format!("{}: `{}` renews it", people::expiry(user, expires, now), people::renewal(user)));
        }
    }
}

/// Everybody who has an identity or the grants of a person, by name.
async fn find(cluster: &Cluster, printer: &Printer) -> anyhow::Result<Vec<Person>> {
    let identities = cluster.policy().await?.spec.identities;
    let (access, certificates) = match cluster {
        Cluster::Folder(_) => (None, BTreeMap::new()),
        Cluster::Kubernetes(kubernetes) => match tokio::try_join!(kubernetes.access(), kubernetes.certificates()) {
            Ok((access, certificates)) => (Some(access), certificates),
            Err(error) if error.is_forbidden() => {
                printer.note("you may not read the roles and certificates of people: showing only their identities");
                (None, BTreeMap::new())
            }
            Err(error) => return Err(error.into()),
        },
    };
    let grants = access.iter().flat_map(|access| &access.grants);
    let granted = grants.filter(|grant| matches!(grant.origin, Origin::Person | Origin::Admin));
    let users: BTreeSet<&String> =
        identities.iter().map(|identity| &identity.user).chain(granted.map(|grant| &grant.user)).collect();
    let person = |user: &String| {
        let identity = identities.iter().find(|identity| identity.user == *user);
        Person {
            user: user.clone(),
            spiffe_id: identity.map(|identity| identity.spiffe_id.clone()),
            grant_authority: identity.is_some_and(|identity| identity.grant_authority == Some(true)),
            permissions: access.as_ref().map(|access| access.permissions(user)),
            other_grants: access
                .as_ref()
                .map(|access| access.grants_to(user, Origin::Other).map(ToString::to_string).collect()),
            certificate_expires: certificates.get(user).copied(),
        }
    };
    Ok(users.into_iter().map(person).collect())
}
