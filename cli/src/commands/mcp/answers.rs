//! The answers of the tools that need the live cluster. They fail while the API server is away.

use std::fmt::Write;

use anstream::adapter::strip_str;
use hatrack_api::pheromone::{PheromoneSpec, default_half_life, default_intensity};
use hatrack_api::proposal::default_ttl;
use hatrack_api::run::Kind as RunKind;
use hatrack_api::umwelt::includes;
use hatrack_api::{Agent, ClusterNode, Hat, HatBinding, Pheromone, Proposal, Umwelt};
use hatrack_service::untrusted::{clean_to, quote};
use jiff::tz::TimeZone;
use kube::ResourceExt;
use serde_json::Value;

use super::tools::{History, Propose, Runs, Signal, Wear};
use crate::args::{HistoryFilter, IdentityOptions, duration, object_key, object_name, past_time, signal_type};
use crate::clock;
use crate::cluster::Cluster;
use crate::cluster::kind::{Kind, Namespaced};
use crate::cluster::request::HatRequest;
use crate::commands::proposal::create::{self, Draft};
use crate::commands::{release, run, runs, signal, wear, why};
use crate::forecast::start::Effort;
use crate::history;
use crate::identity::{self, Identity};
use crate::view::records::{self, Listing};
use crate::view::resources::Resource;
use crate::view::screen::Panel;
use crate::view::table::MAX_QUOTED;
use crate::view::{self, bindings, wearer};

/// Most hats for which the API server is asked about the permission.
const MAX_HATS: usize = 50;

/// Most rows of a history.
const MAX_ROWS: usize = 50;

/// Whether the cluster has the object of a resource right now.
pub async fn exists(cluster: &Cluster, resource: &Resource) -> anyhow::Result<bool> {
    async fn has<K: Namespaced>(cluster: &Cluster, key: &str) -> anyhow::Result<bool> {
        let (namespace, name) = split(cluster, key)?;
        Ok(cluster.get_in::<K>(&namespace, &name).await?.is_some())
    }
    match resource {
        Resource::Node(name) => Ok(cluster.get::<ClusterNode>(name).await?.is_some()),
        Resource::Hat(name) => Ok(cluster.get::<Hat>(name).await?.is_some()),
        Resource::Binding(key) => has::<HatBinding>(cluster, key).await,
        Resource::Society(Panel::Agents, Some(key)) => has::<Agent>(cluster, key).await,
        Resource::Society(Panel::Proposals, Some(key)) => has::<Proposal>(cluster, key).await,
        Resource::Society(_, Some(key)) => has::<Pheromone>(cluster, key).await,
        Resource::Status | Resource::Nodes | Resource::Hats | Resource::Bindings | Resource::Society(_, None) => {
            Ok(true)
        }
    }
}

pub async fn why(cluster: &Cluster, key: &str) -> anyhow::Result<String> {
    let (namespace, name) = split(cluster, key)?;
    let mut answer = why::answer(cluster, &namespace, &name).await?;
    shorten(&mut answer);
    // JSON quotes each text.
    Ok(format!("{answer:#}"))
}

pub async fn whoami(cluster: &Cluster, options: &IdentityOptions) -> anyhow::Result<String> {
    let me = identity::of(cluster, options).await?;
    let mut text = format!("you are {} ({})\n", wearer::short(&me.spiffe_id), me.spiffe_id);
    let now = clock::now();
    for binding in cluster.bindings(None).await?.iter().filter(|binding| is_live(binding, &me)) {
        let status = binding.status.clone().unwrap_or_default();
        let term = bindings::term(&status, now).map(|term| format!(", {term}")).unwrap_or_default();
        _ = writeln!(text, "{}: {} is {}{term}{}", binding.spec.hat, binding.key(), status.phase, reason(binding));
    }
    let ceiling = affordances(cluster, &me).await;
    let mut afforded: Vec<_> = cluster.list::<Hat>().await?.iter().map(ResourceExt::name_any).collect();
    afforded.retain(|hat| ceiling.as_ref().is_none_or(|entries| entries.iter().any(|entry| includes(entry, hat))));
    let (mut hats, unchecked) = (Vec::new(), afforded.len().saturating_sub(MAX_HATS));
    for hat in afforded.into_iter().take(MAX_HATS) {
        if cluster.may_wear(&hat).await? {
            hats.push(hat);
        }
    }
    hats.extend((unchecked > 0).then(|| format!("perhaps some of {unchecked} more that were not checked")));
    let hats = if hats.is_empty() { "none".to_owned() } else { hats.join(", ") };
    Ok(format!("{text}hats that you may ask for: {hats}\n"))
}

pub async fn runs(cluster: &Cluster, asked: Runs) -> anyhow::Result<String> {
    let kubernetes = run::kubernetes(cluster, RunKind::Command)?;
    let found = match &asked.name {
        Some(key) => {
            let (namespace, name) = split(cluster, key)?;
            crate::runs::existing(cluster, Some(&namespace), &name).await?
        }
        None => runs::listed(cluster, kubernetes, false).await?,
    };

    let last = &found[found.len().saturating_sub(MAX_ROWS)..];
    let (bindings, starts) = runs::queue(cluster, last).await;
    let listing = Listing { bindings: &bindings, starts: &starts, folds: false, wide: false, now: clock::now() };
    Ok(format!(
        "live; {}\n{}",
        records::summary(&found),
        strip_str(&listing.table(last).quoted().render(None, true, 0))
    ))
}

pub async fn history(cluster: &Cluster, asked: History) -> anyhow::Result<String> {
    let filter = HistoryFilter {
        hat: asked.hat.map(|hat| checked("hat", &hat, object_name)).transpose()?,
        wearer: asked.wearer,
        agent: asked.agent.map(|agent| checked("agent", &agent, object_key)).transpose()?,
        node: asked.node.map(|node| checked("node", &node, object_name)).transpose()?,
        since: asked.since.map(|since| checked("since", &since, past_time)).transpose()?,
        until: asked.until.map(|until| checked("until", &until, past_time)).transpose()?,
    };
    let (table, notes) = if asked.usage {
        let usage = history::usage(cluster, &filter).await?;
        let (shown, others) = usage.sums.split_at(usage.sums.len().min(MAX_ROWS));
        let more = (!others.is_empty()).then(|| format!("{} more rows: name a hat or a wearer", others.len()));
        (view::history::usage(shown), more.into_iter().chain(view::history::usage_notes(&usage)).collect())
    } else {
        let timeline = history::timeline(cluster, &filter, Some(MAX_ROWS)).await?;
        (view::history::timeline(&timeline.entries, false), view::history::timeline_notes(&timeline))
    };
    let (now, table) = (clock::now().to_zoned(TimeZone::system()), table.quoted().render(None, true, 0));
    Ok(format!("live; now is {}\n{}\n{}", now.strftime("%F %T %:z"), notes.join("\n"), strip_str(&table)))
}

pub async fn wear(cluster: &Cluster, options: &IdentityOptions, asked: Wear) -> anyhow::Result<String> {
    let name = checked("hat", &asked.hat, object_name)?;
    let term = asked.term.map(|term| checked("for", &term, duration)).transpose()?;
    let me = identity::of(cluster, options).await?;
    let hat = cluster.get::<Hat>(&name).await?.ok_or_else(|| cluster.not_found::<Hat>(&name))?;
    let namespace = cluster.namespace().to_owned();
    let request = HatRequest {
        namespace,
        hat: name,
        term: wear::request::granted_term(cluster, &hat, term).await?,
        spiffe_id: me.spiffe_id,
        account: me.account,
        ..HatRequest::default()
    };
    let (binding, _) = wear::ask(cluster, &request).await?;
    let start = wear::start::expected(cluster, &binding, Effort::Quick)
        .await
        .map(|start| wear::start::sentence(&binding.spec.hat, &start));
    let start = start.map(|sentence| format!("\n{}", quote(&sentence, MAX_QUOTED))).unwrap_or_default();
    Ok(format!("{} is {}{}{start}", binding.key(), bindings::phase(&binding), reason(&binding)))
}

/// The column WHY as the end of a sentence.
fn reason(binding: &HatBinding) -> String {
    let why = bindings::why(binding, clock::now());
    if why.is_empty() { why } else { format!(": {}", quote(&why, MAX_QUOTED)) }
}

pub async fn release(cluster: &Cluster, key: &str) -> anyhow::Result<String> {
    let (namespace, name) = split(cluster, key)?;
    let binding = release::withdraw(cluster, &namespace, &name).await?;
    Ok(release::describe(&binding))
}

pub async fn signal(cluster: &Cluster, options: &IdentityOptions, arguments: Signal) -> anyhow::Result<String> {
    let type_ = checked("type", &arguments.type_, signal_type)?;
    let target = arguments.to.map(|to| checked("to", &to, object_name)).transpose()?;
    // The API server accepts only the user as the author.
    let source = match cluster {
        Cluster::Folder(_) => identity::of(cluster, options).await?.spiffe_id,
        Cluster::Kubernetes(_) => identity::author(cluster, cluster.namespace()).await?,
    };
    let spec = PheromoneSpec {
        type_,
        source,
        target,
        payload: arguments.message,
        emitted_at: None,
        initial_intensity: default_intensity(),
        half_life_minutes: arguments.half_life_minutes.unwrap_or(default_half_life()),
    };
    signal::emit(cluster, cluster.namespace(), spec).await
}

pub async fn propose(cluster: &Cluster, arguments: Propose) -> anyhow::Result<String> {
    let Propose { target, patch, delete, rationale, auto_merge } = arguments;
    anyhow::ensure!(patch.is_some() != delete, "give either `patch` or `delete`");
    let draft = Draft { target, patch, auto_merge, rationale, ttl_seconds: default_ttl() };
    let key = create::propose(cluster, cluster.namespace(), draft).await?.key();
    Ok(format!("{key} is proposed: `look` at `proposals` with this name for its risk and its phase"))
}

/// The affordances of the user's Umwelt; `None` if it has none, or the user cannot read it. The operator enforces them in any case.
async fn affordances(cluster: &Cluster, me: &Identity) -> Option<Vec<String>> {
    let account = me.account.as_ref()?;
    let name = cluster.get_in::<Agent>(&account.namespace, &account.name).await.ok()??.spec.umwelt?;
    let umwelt = cluster.get_in::<Umwelt>(&account.namespace, &name).await.ok()?;
    Some(umwelt.map(|umwelt| umwelt.spec.affordances).unwrap_or_default())
}

fn is_live(binding: &HatBinding, me: &Identity) -> bool {
    binding.spec.wearer.spiffe_id == me.spiffe_id && !bindings::phase(binding).is_ended()
}

/// Namespace and name. Without a namespace, that of the kubeconfig.
fn split(cluster: &Cluster, key: &str) -> anyhow::Result<(String, String)> {
    let (namespace, name) = checked("binding", key, object_key)?;
    Ok((namespace.unwrap_or_else(|| cluster.namespace().to_owned()), name))
}

/// Checks an argument as the command line does. A name becomes a path in a folder, and a part of a URL in Kubernetes.
pub fn checked<T>(argument: &str, text: &str, parse: impl FnOnce(&str) -> Result<T, String>) -> anyhow::Result<T> {
    parse(text).map_err(|rule| anyhow::anyhow!("invalid value {} for `{argument}`: {rule}", quote(text, MAX_QUOTED)))
}

/// Cleans and cuts all texts in an answer.
fn shorten(value: &mut Value) {
    match value {
        Value::String(text) => *text = clean_to(text, MAX_QUOTED),
        Value::Array(values) => values.iter_mut().for_each(shorten),
        Value::Object(fields) => fields.values_mut().for_each(shorten),
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}
