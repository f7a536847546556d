//! Formats bindings.

use std::cmp::{Ordering, Reverse};

use anstyle::Style;
use hatrack_api::HatBinding;
use hatrack_api::access::AUTHORIZED;
use hatrack_api::batch::{self, Batch};
use hatrack_api::hat_binding::{Cosignature, HatBindingStatus, Phase, VerdictAction, condition};
use hatrack_hats::supervision::current_verdict;
use hatrack_service::untrusted::quote;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use k8s_openapi::jiff::Timestamp;
use k8s_openapi::jiff::tz::TimeZone;
use kube::ResourceExt;

use super::table::{Cell, Column, Table};
use super::{age, health, order, runs, wearer};
use crate::cluster::kind::Kind;
use crate::forecast::start::{Start, Starts};
use crate::output::style::{self, paint};

/// The phase of a binding. `Pending` if it has no status yet.
pub fn phase(binding: &HatBinding) -> Phase {
    binding.status.as_ref().map(|status| status.phase).unwrap_or_default()
}

pub const fn style_of(phase: Phase) -> Style {
    match phase {
        Phase::Active => style::SUCCESS,
        Phase::Warmup | Phase::Pending => style::WARNING,
        Phase::Probation | Phase::Revoked => style::ERROR,
        Phase::Expired | Phase::Released => style::DIM,
    }
}

pub fn find<'a>(binding: &'a HatBinding, kind: &str) -> Option<&'a Condition> {
    binding.status.as_ref()?.conditions.iter().find(|condition| condition.type_ == kind)
}

/// Whether somebody gets permissions by a binding now.
pub fn has_authority(binding: &HatBinding) -> bool {
    binding.status.as_ref().is_some_and(|status| status.effective_authority.is_some())
}

/// Why nobody gets the authority of a worn hat, with the remedy.
pub fn lack_of_authority(binding: &HatBinding) -> Option<&str> {
    find(binding, AUTHORIZED).filter(|found| found.status == "False").map(|found| found.message.as_str())
}

/// What is wrong on the node, why a request waits, and why the wearer has no full authority. Empty if there is nothing to explain.
pub fn why(binding: &HatBinding, now: Timestamp) -> String {
    let problem = health::of_binding(binding).map(|problem| health::words(&problem)).unwrap_or_default();
    let parts = [&problem, &phase_reason(binding, now), lack_of_authority(binding).unwrap_or_default()];
    parts.into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join("; ")
}

/// Whether a request is for a further attempt of a run, and is needed only if that is queued again.
pub fn is_spare(binding: &HatBinding) -> bool {
    batch::waits_for_runs(binding) && Batch::of(binding).is_some_and(|batch| batch.attempt > 0)
}

/// Why a binding is in its phase. Empty if there is nothing to explain.
pub fn phase_reason(binding: &HatBinding, now: Timestamp) -> String {
    let status = binding.status.as_ref();
    let leaving = if binding.metadata.deletion_timestamp.is_some() { "is being released" } else { "" };
    let [warmup, probation] = if has_authority(binding) {
        ["read-only for", "read-only"]
    } else {
        ["the warmup ends in", "no authority, on probation"]
    };
    match phase(binding) {
        phase if !leaving.is_empty() && !phase.is_ended() => leaving.to_owned(),
        Phase::Pending => match find(binding, condition::ADMITTED).filter(|admitted| admitted.status == "False") {
            Some(admitted) => admitted.message.clone(),
            None => "the scheduler has not decided yet".to_owned(),
        },
        Phase::Warmup => status
            .and_then(|status| status.warmup_ends_at.as_ref())
            .map_or_else(String::new, |ends| format!("{warmup} {}", age::between(now, ends.0.max(now)))),
        Phase::Probation => match verdict(binding, VerdictAction::Probation) {
            Some(verdict) => format!("{probation} {verdict}"),
            None => format!("{probation}; `hatrack hats {}` shows the verdicts", binding.spec.hat),
        },
        Phase::Revoked => verdict(binding, VerdictAction::Revoke).unwrap_or_default(),
        Phase::Active | Phase::Expired | Phase::Released => String::new(),
    }
}

/// `by farm/lead: harmful`, if the binding has such a verdict.
fn verdict(binding: &HatBinding, action: VerdictAction) -> Option<String> {
    let verdict = current_verdict(binding, Timestamp::MAX).with(action)?;

    Some(verdict_words(&verdict.by, verdict.reason.as_deref()))
}

pub fn verdict_words(by: &str, reason: Option<&str>) -> String {
    format!("by {}{}", wearer::short(by), reason.map(|reason| format!(": {reason}")).unwrap_or_default())
}

/// The co-signers with time and evidence: `farm/ann, 3h ago: "reviewed"`.
pub fn cosigners(binding: &HatBinding, now: Timestamp) -> Vec<String> {
    let words = |entry: &Cosignature| {
        let who = wearer::short(&entry.spiffe_id);
        let ago = entry.signed_at.as_ref().map(|at| format!(", {} ago", age::between(at.0.min(now), now)));
        let evidence = entry.attestation.as_ref().map(|evidence| format!(": {}", quote(evidence, usize::MAX)));
        format!("{who}{}{}", ago.unwrap_or_default(), evidence.unwrap_or_default())
    };
    binding.spec.cosigned_by.iter().map(words).collect()
}

/// The order of the states: ended, worn, waiting, unhealthy.
fn rank(binding: &HatBinding) -> u8 {
    match phase(binding) {
        _ if health::is_unhealthy(binding) => 3,
        phase if phase.is_ended() => 0,
        phase if phase.is_worn() => 1,
        _ => 2,
    }
}

/// Sorts by state: ended, worn, waiting, unhealthy.
pub fn sort(bindings: &mut [HatBinding]) {
    let by_key = |a: &HatBinding, b: &HatBinding| -> Ordering { order::natural(&a.key(), &b.key()) };
    bindings.sort_by(|a, b| rank(a).cmp(&rank(b)).then_with(|| by_key(a, b)));
}

/// The bindings by name: unhealthy, waiting, worn, ended.
pub fn waiting_first(bindings: &[HatBinding]) -> Vec<&HatBinding> {
    order::sorted(bindings, |binding| (Reverse(rank(binding)), binding.key()))
}

/// What a table knows about the starts of requests, beside their reservations.
#[derive(Clone, Copy)]
pub struct Expected<'a> {
    pub starts: &'a Starts,
    pub zone: &'a TimeZone,
}

impl Expected<'_> {
    /// The reservation comes first, because the forecast may be some seconds old.
    pub fn start(&self, binding: &HatBinding, now: Timestamp) -> Option<Start> {
        let predicted = || self.starts.get(binding.metadata.uid.as_ref()?).cloned();
        let start = Start::promised(binding, now).or_else(predicted)?;

        (phase(binding) == Phase::Pending && !matches!(start, Start::Now | Start::Open)).then_some(start)
    }
}

/// A table in which names have their namespaces only if there are several.
pub fn table<'a>(bindings: impl IntoIterator<Item = &'a HatBinding>, wide: bool, now: Timestamp) -> Table {
    table_with(bindings, Expected { starts: &Starts::new(), zone: &TimeZone::system() }, wide, now)
}

/// The same with a forecast.
pub fn table_with<'a>(
    bindings: impl IntoIterator<Item = &'a HatBinding>,
    expected: Expected<'_>,
    wide: bool,
    now: Timestamp,
) -> Table {
    let bindings: Vec<&HatBinding> = bindings.into_iter().collect();
    let mut namespaces: Vec<_> = bindings.iter().map(|binding| binding.namespace()).collect();
    namespaces.dedup();
    table_of(bindings, namespaces.len() > 1, expected, wide, now)
}

/// A table in which all names have their namespaces.
pub fn full_table<'a>(
    bindings: impl IntoIterator<Item = &'a HatBinding>,
    starts: &Starts,
    wide: bool,
    now: Timestamp,
) -> Table {
    table_of(bindings, true, Expected { starts, zone: &TimeZone::system() }, wide, now)
}

fn table_of<'a>(
    bindings: impl IntoIterator<Item = &'a HatBinding>,
    with_namespace: bool,
    expected: Expected<'_>,
    wide: bool,
    now: Timestamp,
) -> Table {
    let bindings: Vec<&HatBinding> = bindings.into_iter().collect();
    let has_runs = bindings.iter().any(|binding| binding.spec.run.is_some());
    let has_starts = bindings.iter().any(|binding| expected.start(binding, now).is_some());

    // In a queue it matters most whose turn it is.
    let mut columns = vec![
        Column::text("NAME"),
        Column::text("HAT"),
        Column::text("WEARER").cut_to(12).spare(if has_starts { 1 } else { 2 }),
        Column::text("PHASE"),
        Column::text("NODE"),
        Column::number("SINCE").spare(3),
        Column::text("UNTIL").spare(if has_starts { 2 } else { 1 }),
    ];
    if wide {
        let [devices, cosigners, requested, expires, uid] =
            ["DEVICES", "COSIGNED-BY", "REQUESTED-AT", "EXPIRES-AT", "UID"].map(Column::text);
        columns.extend([devices.spare(4), cosigners.spare(5), requested.spare(6), expires.spare(7), uid.spare(8)]);
    }
    columns.extend(has_starts.then(|| Column::text("STARTS")));
    columns.extend(has_runs.then(|| Column::text("RUNS").cut_to(16).free()));
    columns.push(Column::text("WHY").cut_to(24).free());
    let mut table = Table::new(columns);
    for binding in bindings {
        let mut cells = row(binding, with_namespace, wide, now);
        let start = || expected.start(binding, now).map(|start| start.short(now, expected.zone));
        cells.extend(has_starts.then(|| Cell::optional(start())));
        cells.extend(has_runs.then(|| Cell::optional(binding.spec.run.as_ref().map(runs::short_command))));
        cells.push(Cell::plain(why(binding, now)));
        table.row(cells);
    }
    table
}

/// A table without the reasons of waiting requests.
pub fn short_table(bindings: &[HatBinding], now: Timestamp) -> Table {
    let columns = ["HAT", "WEARER", "PHASE", "NODE", "UNTIL", "DEVICES"].map(Column::text);
    let [hat, who, phase, node, until, devices] = columns;
    let mut table = Table::new([hat, who, phase, node, until, devices.cut_to(12).spare(1)]);
    for binding in bindings {
        let status = binding.status.clone().unwrap_or_default();
        let ends = match status.phase {
            Phase::Warmup => phase_reason(binding, now),
            _ => self::until(&status, now),
        };
        table.row([
            Cell::plain(&binding.spec.hat),
            Cell::plain(wearer::short(&binding.spec.wearer.spiffe_id)),
            Cell::new(status.phase.as_str(), style_of(status.phase)),
            Cell::optional(status.node_name),
            Cell::plain(ends),
            Cell::plain(status.devices.join(" ")),
        ]);
    }
    table
}

/// The cells before the texts of others.
fn row(binding: &HatBinding, with_namespace: bool, wide: bool, now: Timestamp) -> Vec<Cell> {
    let status = binding.status.clone().unwrap_or_default();
    let phase = status.phase;
    let mut cells = vec![
        Cell::plain(if with_namespace { binding.key() } else { binding.name_any() }),
        Cell::plain(&binding.spec.hat),
        Cell::plain(wearer::short(&binding.spec.wearer.spiffe_id)),
        Cell::new(phase.as_str(), if health::is_unhealthy(binding) { style::ERROR } else { style_of(phase) }),
        Cell::optional(status.node_name.clone()),
        Cell::optional(since(binding, &status).map(|since| age::between(since, now))),
        Cell::plain(until(&status, now)),
    ];
    if wide {
        let cosigners = binding.spec.cosigned_by.iter().map(|entry| wearer::short(&entry.spiffe_id));
        cells.extend([
            Cell::plain(status.devices.join(" ")),
            Cell::plain(cosigners.collect::<Vec<_>>().join(" ")),
            Cell::optional(binding.spec.requested_at.as_ref().map(|at| at.0.to_string())),
            Cell::optional(status.expires_at.as_ref().map(|ends| ends.0.to_string())),
            Cell::optional(binding.uid()),
        ]);
    }
    cells
}

/// The time of the request, of putting the hat on, or of its end.
fn since(binding: &HatBinding, status: &HatBindingStatus) -> Option<Timestamp> {
    let created = binding.metadata.creation_timestamp.as_ref();
    let since = match status.phase {
        phase if phase.is_ended() => status.ended_at.as_ref(),
        phase if phase.is_worn() => status.bound_at.as_ref(),
        _ => created,
    };
    since.or(created).map(|time| time.0)
}

/// The end of the term: `in 59m`.
pub fn until(status: &HatBindingStatus, now: Timestamp) -> String {
    match (&status.expires_at, status.phase.is_worn()) {
        (_, false) => String::new(),
        (None, true) => "no end".to_owned(),
        (Some(ends), true) => format!("in {}", age::between(now, ends.0.max(now))),
    }
}

/// The term of a worn hat within a sentence: `the term ends in 59m`.
pub fn term(status: &HatBindingStatus, now: Timestamp) -> Option<String> {
    let limited = |_| format!("the term ends {}", until(status, now));
    status
        .phase
        .is_worn()
        .then(|| status.expires_at.as_ref().map_or_else(|| "without a time limit".to_owned(), limited))
}

/// `12 bindings: 7 Active, 2 Warmup, 3 Pending`.
pub fn summary(bindings: &[HatBinding]) -> String {
    let noun = if bindings.len() == 1 { "binding" } else { "bindings" };
    let count = |wanted| bindings.iter().filter(|binding| phase(binding) == wanted).count();
    let counts = Phase::ALL.map(|phase| (count(phase), phase)).into_iter().filter(|(count, _)| *count > 0);
    let words: Vec<_> = counts.map(|(count, phase)| paint(style_of(phase), &format!("{count} {phase}"))).collect();
    let unhealthy = match bindings.iter().filter(|binding| health::is_unhealthy(binding)).count() {
        0 => String::new(),
        count => format!(" · {}", paint(style::ERROR, &format!("{count} unhealthy"))),
    };
    match bindings.len() {
        0 => "no bindings".to_owned(),
        count => format!("{count} {noun}: {}{unhealthy}", words.join(", ")),
    }
}

pub fn appeared(binding: &HatBinding, now: Timestamp) -> String {
    let who = wearer::short(&binding.spec.wearer.spiffe_id);
    let why = why(binding, now);
    let why = if why.is_empty() { why } else { format!("; {why}") };
    format!("new: {who} requests {}; {}{why}", binding.spec.hat, phase(binding))
}

/// The differences between two versions of a binding, as one line. Empty if none of them is relevant.
pub fn changes(old: &HatBinding, new: &HatBinding, now: Timestamp) -> String {
    let (before, after) = (old.status.clone().unwrap_or_default(), new.status.clone().unwrap_or_default());
    let mut words = vec![];
    let is_new_phase = before.phase != after.phase;
    if is_new_phase {
        let node = after.node_name.as_ref().filter(|_| after.phase.is_worn());
        let place = node.map(|node| format!(" on {node}")).unwrap_or_default();
        words.push(format!("{} -> {}{place}", before.phase, after.phase));
    } else if before.node_name != after.node_name {
        words.push(format!("on {}", after.node_name.as_deref().unwrap_or("no node")));
    } else if let (Some(old), Some(new)) = (&before.expires_at, &after.expires_at)
        && new.0 > old.0
    {
        words.push(format!("renewed until {}", new.0));
    }
    let signed = new.spec.cosigned_by.len().saturating_sub(old.spec.cosigned_by.len());
    let signers = new.spec.cosigned_by.iter().rev().take(signed);
    words.extend(signers.map(|entry| format!("co-signed by {}", wearer::short(&entry.spiffe_id))));
    let reason = phase_reason(new, now);
    // The reason of a warmup contains the remaining time, which always differs.
    if (is_new_phase || after.phase == Phase::Pending) && reason != phase_reason(old, now) && !reason.is_empty() {
        words.push(reason);
    }
    if let Some(start) = Start::promised(new, now).filter(|_| before.reservation != after.reservation) {
        words.push(format!("start: {}", start.phrase(now, &TimeZone::system())));
    }
    words.extend(new_problems(old, new));
    words.join("; ")
}

/// The changes of a binding that have no record: its health, and whether somebody gets its authority.
pub fn new_problems(old: &HatBinding, new: &HatBinding) -> Vec<String> {
    let mut words = Vec::new();
    match (health::of_binding(old), health::of_binding(new)) {
        (before, Some(after)) if before.as_ref() != Some(&after) => words.push(health::words(&after)),
        (Some((reason, _)), None) if health::is_fault(reason) && phase(new).is_worn() => {
            words.push(format!("no longer {reason}"));
        }
        _ => {}
    }
    words.extend(lack_of_authority(new).filter(|lack| lack_of_authority(old) != Some(lack)).map(str::to_owned));
    words
}
