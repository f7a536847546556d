//! Formats people and their permissions.

use std::collections::BTreeSet;

use hatrack_api::hat_policy::PersonIdentity;
use k8s_openapi::jiff::Timestamp;
use serde::Serialize;

use super::table::{Cell, Column, Table};
use super::{age, wearer};
use crate::output::style;
use crate::people::Permissions;

/// A line of `hatrack person list`, also for programs.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Person {
    pub user: String,
    /// Absent if the user has the grants of a person, but no identity.
    #[serde(rename = "spiffeID", skip_serializing_if = "Option::is_none")]
    pub spiffe_id: Option<String>,
    pub grant_authority: bool,
    /// Absent in a folder, and if the roles may not be read. So is the next field.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub permissions: Option<Permissions>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub other_grants: Option<Vec<String>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub certificate_expires: Option<Timestamp>,
}

pub fn table(people: &[Person], now: Timestamp, wide: bool) -> Table {
    let mut table = Table::new([
        Column::text("USER").cut_to(12),
        Column::text("IDENTITY").cut_to(12).spare(2),
        Column::text("AUTHORITY"),
        Column::text("ADMIN"),
        Column::text("WEAR").cut_to(12),
        Column::text("COSIGN").cut_to(12),
        Column::text("SUPERVISE").cut_to(12),
        Column::text("NAMESPACES").cut_to(12),
        Column::text("CERTIFICATE").spare(1),
        Column::text("OTHER GRANTS").spare(3),
    ]);
    for person in people {
        let permissions = person.permissions.clone().unwrap_or_default();
        let others = person.other_grants.as_ref().filter(|grants| !grants.is_empty());
        table.row([
            Cell::plain(&person.user),
            match &person.spiffe_id {
                Some(id) if wide => Cell::plain(id),
                Some(id) => Cell::plain(wearer::short(id)),
                None => Cell::new("missing", style::ERROR),
            },
            Cell::plain(if person.grant_authority { "yes" } else { "no" }),
            Cell::optional(permissions.admin.then_some("yes")),
            Cell::plain(joined(&permissions.wear, ",")),
            Cell::plain(joined(&permissions.cosign, ",")),
            Cell::plain(joined(&permissions.supervise, ",")),
            Cell::plain(joined(&permissions.namespaces, ",")),
            match person.certificate_expires {
                Some(expires) if expires <= now => Cell::new("expired", style::WARNING),
                expires => Cell::optional(expires.map(|expires| format!("{} left", age::between(now, expires)))),
            },
            Cell::optional(others.map(|grants| if wide { grants.join(", ") } else { grants.len().to_string() })),
        ]);
    }
    table
}

/// `people/bob may wear trainer and co-sign repair in farm`.
pub fn sentence(identity: &PersonIdentity, permissions: &Permissions) -> String {
    let id = wearer::short(&identity.spiffe_id);
    if permissions.admin {
        return format!("{id} administers the cluster, and may wear every hat");
    }

    let verbs = [("wear", &permissions.wear), ("co-sign", &permissions.cosign), ("judge", &permissions.supervise)];
    let parts: Vec<_> = verbs
        .iter()
        .filter(|(_, hats)| !hats.is_empty())
        .map(|(verb, hats)| format!("{verb} {}", joined(hats, ", ")))
        .collect();
    let without = if identity.grant_authority == Some(true) { "" } else { ", without the authority of its hats" };
    if parts.is_empty() {
        return format!("{id} may only look{without}");
    }
    format!("{id} may {} in {}{without}", parts.join(" and "), joined(&permissions.namespaces, ", "))
}

fn joined(names: &BTreeSet<String>, separator: &str) -> String {
    names.iter().map(String::as_str).collect::<Vec<_>>().join(separator)
}

/// `the certificate of bob expires in 13d, at 2026-01-31T12:00:00Z`.
pub fn expiry(user: &str, expires: Timestamp, now: Timestamp) -> String {
    if expires <= now {
        format!("the certificate of {user} expired at {expires}")
    } else {
        format!("the certificate of {user} expires in {}, at {expires}", age::between(now, expires))
    }
}

/// The command that gives a person a new certificate.
pub fn renewal(user: &str) -> String {
    format!("hatrack person add {} --write-kubeconfig NEW-FILE", shlex::try_quote(user).unwrap_or_default())
}
