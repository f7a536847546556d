//! Merges records, Events and proposals.

use std::collections::{HashMap, HashSet};

use hatrack_api::{GROUP, Proposal};
use hatrack_store::record::Record as RunRecord;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Event;
use kube::ResourceExt;
use serde::Serialize;

use super::records::{Record, Worn, by_binding};
use crate::view::proposals;

/// Something that has happened.
#[derive(Debug, Default, Serialize)]
pub struct Entry {
    pub time: Timestamp,
    /// `record`, `event`, `proposal` or `run`.
    pub source: &'static str,
    /// The name of the record, Event or proposal.
    pub name: String,
    /// One word: the event of a record, the reason of an Event, `Proposed`, `Approved`, or the state of a run.
    pub what: String,
    /// What it is about: `HatBinding farm/repair-x7k2p`.
    pub about: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hat: Option<String>,
    /// The wearer or the proposer.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub wearer: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub devices: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// Others may have written it.
    pub message: String,
}

type Transitions<'a> = HashMap<&'a str, Vec<&'a Record>>;

/// The oldest first. Within a second, records are in the order in which they were written.
pub fn merge(mut records: Vec<Record>, events: Vec<Event>, proposals: &[Proposal], runs: &[RunRecord]) -> Vec<Entry> {
    // A folder does not store that order. There the older binding comes first, as it is usually the one that makes room.
    records.sort_by_key(|record| record.time);
    let mut ranks = HashMap::new();
    records.sort_by_cached_key(|record| {
        let next = ranks.len();
        let rank = *ranks.entry(record.binding.uid.clone()).or_insert(next);
        (record.time, record.version, rank, record.number, !record.is_transition())
    });
    let transitions = by_binding(&records);
    let mut entries: Vec<Entry> = records.iter().map(|record| of_record(record, &transitions)).collect();
    // The operator announces each record in an Event of the same name.
    let announced: HashSet<&str> = records.iter().map(|record| record.name.as_str()).collect();
    let others = events.into_iter().filter(|event| !announced.contains(event.name_any().as_str()));
    entries.extend(others.filter_map(|event| of_event(event, &transitions)));
    entries.extend(proposals.iter().flat_map(of_proposal));
    entries.extend(runs.iter().filter_map(of_run));
    entries.sort_by_key(|entry| entry.time);
    entries
}

fn of_run(run: &RunRecord) -> Option<Entry> {
    Some(Entry {
        time: run.ended_at?,
        source: "run",
        name: run.name.clone(),
        what: run.state.to_string(),
        about: format!("Run {}/{}", run.namespace, run.name),
        hat: Some(run.hat.clone()),
        wearer: Some(run.wearer.clone()),
        node: run.node.clone(),
        reason: run.exit_code.map(|code| format!("Exit{code}")),
        message: run.cause.clone().unwrap_or_default(),
        ..Entry::default()
    })
}

fn of_record(record: &Record, transitions: &Transitions<'_>) -> Entry {
    // A hat that is taken off was worn where the transition before has put it.
    let before = || {
        let all = transitions.get(record.binding.uid.as_str()).filter(|_| record.is_transition())?;
        let index = all.binary_search_by_key(&record.number.checked_sub(1)?, |earlier| earlier.number).ok()?;
        all[index].worn.as_ref()
    };
    let worn = record.worn.as_ref().or_else(before);
    Entry {
        time: record.time,
        source: "record",
        name: record.name.clone(),
        what: record.event.to_string(),
        about: format!("HatBinding {}/{}", record.binding.namespace, record.binding.name),
        hat: Some(record.hat.clone()),
        wearer: Some(record.wearer.clone()),
        node: worn.and_then(|worn| worn.node.clone()),
        devices: worn.map(|worn| worn.devices.clone()).unwrap_or_default(),
        reason: record.reason.clone(),
        message: record.message.clone(),
    }
}

/// The last time that an Event was seen.
pub fn time_of(event: &Event) -> Option<Timestamp> {
    let series = event.series.as_ref().and_then(|series| series.last_observed_time.as_ref());
    let precise = series.or(event.event_time.as_ref()).map(|time| time.0);
    precise.or(event.last_timestamp.as_ref().or(event.metadata.creation_timestamp.as_ref()).map(|time| time.0))
}

fn of_event(event: Event, transitions: &Transitions<'_>) -> Option<Entry> {
    let (time, about) = (time_of(&event)?, event.involved_object);
    let (kind, name) = (about.kind.unwrap_or_default(), about.name.unwrap_or_default());
    let all = about.uid.and_then(|uid| transitions.get(uid.as_str())).map_or(&[][..], Vec::as_slice);
    let earlier = &all[..all.partition_point(|record| record.time <= time)];
    let worn: Option<&Worn> = earlier.iter().rev().find_map(|record| record.worn.as_ref());
    let named = |kinds: &[&str]| kinds.contains(&kind.as_str()).then(|| name.clone());
    // The reason of an approved certificate request only says who has asked.
    let (what, reason) = match kind.as_str() {
        "CertificateSigningRequest" => (event.action, event.reason),
        _ => (event.reason, None),
    };
    let related =
        event.related.filter(|related| related.kind.as_deref() == Some("ClusterNode")).and_then(|node| node.name);
    let namespace = about.namespace.filter(|namespace| !namespace.is_empty());
    Some(Entry {
        time,
        source: "event",
        name: event.metadata.name.unwrap_or_default(),
        what: what.unwrap_or_default(),
        reason,
        hat: all.first().map(|record| record.hat.clone()).or_else(|| named(&["Hat"])),
        wearer: all.first().map(|record| record.wearer.clone()),
        node: worn.and_then(|worn| worn.node.clone()).or_else(|| named(&["ClusterNode", "Node"])).or(related),
        about: format!("{kind} {}{name}", namespace.map(|namespace| namespace + "/").unwrap_or_default()),
        message: event.message.unwrap_or_default(),
        ..Entry::default()
    })
}

/// A proposal stores only two times, so the reason of both entries is its present phase.
fn of_proposal(proposal: &Proposal) -> impl Iterator<Item = Entry> {
    let target = &proposal.spec.target;
    let named =
        |resource| (target.group_and_version().0 == GROUP && target.resource == resource).then(|| target.name.clone());
    let approved = proposal.status.as_ref().and_then(|status| status.approved_at.clone());
    let steps = [
        ("Proposed", proposal.creation_timestamp(), proposal.spec.rationale.as_str()),
        ("Approved", approved, proposals::why(proposal)),
    ];
    steps.into_iter().filter_map(move |(what, time, words)| {
        Some(Entry {
            time: time?.0,
            source: "proposal",
            name: proposal.name_any(),
            what: what.to_owned(),
            about: format!("Proposal {}/{}", proposal.namespace().unwrap_or_default(), proposal.name_any()),
            hat: named("hats"),
            wearer: Some(proposal.spec.proposer.clone()),
            node: named("clusternodes"),
            reason: Some(format!("Now{}", proposals::phase(proposal))),
            message: format!("{}: {words}", proposals::change(proposal)),
            ..Entry::default()
        })
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_enrollment_belongs_to_its_node() {
        let event = json!({"metadata": {"name": "a"}, "eventTime": "2026-01-01T00:00:00.000000Z", "action": "Approved", "reason": "Machine",
            "involvedObject": {"kind": "CertificateSigningRequest", "name": "a"}, "related": {"kind": "ClusterNode", "name": "gpu-2"}});
        let entries = merge(Vec::new(), vec![serde_json::from_value(event).unwrap()], &[], &[]);
        assert_eq!((entries[0].what.as_str(), entries[0].node.as_deref()), ("Approved", Some("gpu-2")));
    }
}
