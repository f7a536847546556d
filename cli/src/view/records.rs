//! Formats the records of runs.

use std::collections::{BTreeMap, HashMap, HashSet};

use anstyle::Style;
use hatrack_api::HatBinding;
use hatrack_api::run::COMMAND_ENDED;
use hatrack_store::record::{Record, State};
use jiff::tz::TimeZone;
use jiff::{SignedDuration, Timestamp};
use serde::Serialize;

use super::table::{Cell, Column, Table};
use super::{age, bindings, wearer};
use crate::forecast::start::{Start, Starts};
use crate::output::style;

/// The longest time between two runs of an array that is being submitted.
const SUBMISSION: SignedDuration = SignedDuration::from_mins(2);

/// The form for programs.
#[derive(Serialize)]
pub struct Document<'a> {
    schema: &'static str,
    runs: Vec<Entry<'a>>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Entry<'a> {
    id: &'a str,
    name: &'a str,
    namespace: &'a str,
    hat: &'a str,
    wearer: &'a str,
    array: Option<&'a str>,
    array_id: Option<&'a str>,
    index: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    job: Option<Job<'a>>,
    state: State,
    exit_code: Option<i32>,
    cause: Option<&'a str>,
    node: Option<&'a str>,
    attempt: u32,
    submitted_at: Timestamp,
    started_at: Option<Timestamp>,
    ended_at: Option<Timestamp>,
    expires_at: Option<Timestamp>,
    log_gap: Option<&'a str>,
}

/// The multi-node job of a rank.
#[derive(Serialize)]
struct Job<'a> {
    name: &'a str,
    id: &'a str,
    rank: Option<u32>,
    nodes: Option<u32>,
}

pub fn entry(record: &Record) -> Entry<'_> {
    let member = &record.member;
    let index = member.index.filter(|_| record.rank.is_none());

    Entry {
        id: record.id.as_str(),
        name: &record.name,
        namespace: &record.namespace,
        hat: &record.hat,
        wearer: &record.wearer,
        array: index.map(|_| member.name.as_str()),
        array_id: index.map(|_| member.id.as_str()),
        index,
        job: record.rank.as_ref().map(|_| Job {
            name: &member.name,
            id: &member.id,
            rank: member.index,
            nodes: member.count,
        }),
        state: record.state,
        exit_code: record.exit_code,
        cause: record.cause.as_deref(),
        node: record.node.as_deref(),
        attempt: record.attempt,
        submitted_at: record.submitted_at,
        started_at: record.started_at,
        ended_at: record.ended_at,
        expires_at: expiry(record),
        log_gap: record.log_gap.as_deref(),
    }
}

pub fn document(records: &[Record]) -> Document<'_> {
    Document { schema: "hatrack.runs/v1", runs: records.iter().map(entry).collect() }
}

fn expiry(record: &Record) -> Option<Timestamp> {
    record.expires_at().filter(|_| record.is_kept)
}

const fn style_of(state: State) -> Style {
    match state {
        State::Running | State::Succeeded => style::SUCCESS,
        State::Queued | State::Starting => style::WARNING,
        State::Failed | State::TimedOut | State::Interrupted => style::ERROR,
        State::Cancelled => style::DIM,
    }
}

/// `attempt 2 of 3`, for a run that was queued again.
pub fn attempt(record: &Record) -> Option<String> {
    (record.attempt > 0).then(|| format!("attempt {} of {}", record.attempt + 1, record.requeue + 1))
}

/// How long a run has run, in all its attempts.
pub fn time(record: &Record, now: Timestamp) -> Option<String> {
    let present = record.started_at?.duration_until(now).as_secs().max(0);
    let seconds =
        record.seconds + if record.state == State::Running && !record.awaits_other_ranks() { present } else { 0 };

    Some(age::between(Timestamp::UNIX_EPOCH, Timestamp::from_second(seconds).ok()?))
}

/// `Failed with 3: the command has ended`.
pub fn outcome(record: &Record) -> String {
    let code = record.exit_code.map(|code| format!(" with {code}")).unwrap_or_default();
    let cause = record.cause.as_ref().map(|cause| format!(": {cause}")).unwrap_or_default();

    format!("{}{code}{cause}", record.state)
}

/// `30 Queued, 3 Running, 7 Succeeded`.
fn counts<'a>(records: impl IntoIterator<Item = &'a Record>) -> String {
    let mut counts: BTreeMap<State, usize> = BTreeMap::new();
    for record in records {
        *counts.entry(record.state).or_default() += 1;
    }

    counts.iter().map(|(state, count)| format!("{count} {state}")).collect::<Vec<_>>().join(", ")
}

/// A multi-node job counts once.
pub fn summary<'a>(records: impl IntoIterator<Item = &'a Record>) -> String {
    let mut jobs = HashSet::new();
    let runs: Vec<&Record> =
        records.into_iter().filter(|it| it.rank.is_none() || jobs.insert((&it.wearer, &it.member.id))).collect();

    match runs.len() {
        0 => "no runs".to_owned(),
        count => format!("{count} run{}: {}", if count == 1 { "" } else { "s" }, counts(runs)),
    }
}

/// Says so if these runs of an array are not all of it, and the others are no longer being submitted.
pub fn gap<'a>(array: impl IntoIterator<Item = &'a Record>, now: Timestamp) -> Option<String> {
    let array: Vec<&Record> = array.into_iter().collect();
    let last = array.iter().max_by_key(|record| record.submitted_at)?;
    let count = last.member.count.filter(|count| *count as usize > array.len())?;

    // The first run stays queued until its files have arrived, and the others follow then.
    let is_sending = array.len() == 1 && last.state == State::Queued;
    (now.duration_since(last.submitted_at) > SUBMISSION && !is_sending).then(|| {
        let lacking = count as usize - array.len();
        format!("{lacking} of its {count} runs were never submitted, or were removed")
    })
}

pub struct Listing<'a> {
    /// They tell why a run waits.
    pub bindings: &'a [HatBinding],
    pub starts: &'a Starts,
    /// Whether an array or a multi-node job is one row.
    pub folds: bool,
    pub wide: bool,
    pub now: Timestamp,
}

/// A run, an array or a multi-node job.
pub struct Row<'a> {
    pub id: &'a str,
    pub name: &'a str,
    /// Whether it stands for an array or a job.
    pub is_folded: bool,
    /// The record with its outcome. An array has none.
    pub single: Option<&'a Record>,
    pub state: String,
    pub nodes: Option<String>,
    pub start: Option<Start>,
    pub expires: Option<String>,
    pub why: String,
}

impl Listing<'_> {
    pub fn table(&self, records: &[Record]) -> Table {
        let mut table = Table::new([
            Column::text("NAME"),
            Column::text("WEARER").cut_to(12).spare(4),
            Column::text("HAT").spare(5),
            Column::text("STATE"),
            Column::number("EXIT"),
            Column::text("NODE").spare(2),
            Column::number("TIME").spare(1),
            Column::text("SUBMITTED").spare(3),
            Column::text("STARTS"),
            Column::text("EXPIRES"),
            Column::text("ID"),
            Column::text("WHY").cut_to(24).free(),
        ]);
        let has_others = records.iter().any(|record| record.wearer != records[0].wearer);
        let requests = self.requests();

        for runs in self.rows(records) {
            let first = runs[0];
            let row = self.row(&runs, &requests);

            table.row([
                Cell::plain(row.name),
                Cell::optional((has_others || self.wide).then(|| wearer::short(&first.wearer))),
                Cell::plain(&first.hat),
                Cell::new(row.state, row.single.map_or(style::PLAIN, |record| style_of(record.state))),
                Cell::optional(row.single.and_then(|record| record.exit_code).map(|code| code.to_string())),
                Cell::optional(row.nodes),
                Cell::optional(row.single.and_then(|record| time(record, self.now))),
                Cell::plain(age::ago(first.submitted_at, self.now)),
                Cell::optional(row.start.map(|start| start.short(self.now, &TimeZone::system()))),
                Cell::optional(row.expires),
                Cell::optional(self.wide.then_some(row.id)),
                Cell::plain(row.why),
            ]);
        }
        table
    }

    /// The bindings by UID.
    pub fn requests(&self) -> HashMap<&str, &HatBinding> {
        self.bindings.iter().filter_map(|binding| Some((binding.metadata.uid.as_deref()?, binding))).collect()
    }

    /// `runs` is one of [`Self::rows`].
    pub fn row<'r>(&self, runs: &[&'r Record], requests: &HashMap<&str, &HatBinding>) -> Row<'r> {
        let first = runs[0];
        let is_folded = self.folds && first.member.index.is_some();
        let is_array = is_folded && first.rank.is_none();
        let nodes: Vec<&str> = runs.iter().filter_map(|record| record.node.as_deref()).collect();
        let queued = runs.iter().find(|record| record.state == State::Queued);
        let waiting = queued.and_then(|record| request_of(record, requests));

        Row {
            id: if is_folded { &first.member.id } else { first.id.as_str() },
            name: if is_folded { &first.member.name } else { &first.name },
            is_folded,
            single: Some(first).filter(|_| !is_array),
            state: if is_array { counts(runs.iter().copied()) } else { first.state.to_string() },
            nodes: (!is_array && !nodes.is_empty()).then(|| nodes.join(",")),
            start: waiting.and_then(|binding| self.start(binding)),
            expires: runs.iter().filter_map(|record| expiry(record)).min().map(|time| self.expires(time)),
            why: self.why(runs, is_array, waiting),
        }
    }

    /// The runs of each row.
    pub fn rows<'r>(&self, records: impl IntoIterator<Item = &'r Record>) -> Vec<Vec<&'r Record>> {
        let mut rows: Vec<Vec<&Record>> = Vec::new();
        let mut positions = HashMap::new();

        for record in records {
            let key = (&record.wearer, if self.folds { record.member.id.as_str() } else { record.id.as_str() });
            let position = *positions.entry(key).or_insert(rows.len());
            rows.resize_with(rows.len().max(position + 1), Vec::new);
            rows[position].push(record);
        }
        rows
    }

    fn start(&self, binding: &HatBinding) -> Option<Start> {
        self.starts.get(binding.metadata.uid.as_ref()?).filter(|start| **start != Start::Now).cloned()
    }

    fn expires(&self, time: Timestamp) -> String {
        if time <= self.now { "expired".to_owned() } else { format!("in {}", age::between(self.now, time)) }
    }

    fn why(&self, row: &[&Record], is_array: bool, waiting: Option<&HatBinding>) -> String {
        let first = row[0];
        let waits = waiting.map(|binding| bindings::why(binding, self.now));

        let parts = if is_array {
            let count = first.member.count.filter(|count| *count as usize > row.len());
            let failed = row.iter().find(|record| record.state.is_ended() && record.state != State::Succeeded);
            let failed = failed.or_else(|| row.iter().find(|record| doubt(record).is_some()));
            [
                gap(row.iter().copied(), self.now)
                    .or(count.map(|count| format!("{} of its {count} runs so far", row.len()))),
                failed.map(|record| format!("{}: {}", record.name, outcome(record))),
                waits,
            ]
        } else {
            let cause = if first.state == State::Succeeded {
                row.iter().find_map(|rank| doubt(rank))
            } else {
                first.cause.as_deref()
            };
            [attempt(first), cause.map(str::to_owned), waits]
        };
        parts.into_iter().flatten().filter(|part| !part.is_empty()).collect::<Vec<_>>().join("; ")
    }
}

/// What was wrong with the hat of a run that has succeeded. `adb shell` ends with 0 when its phone is lost.
fn doubt(record: &Record) -> Option<&str> {
    let cause = record.cause.as_deref().filter(|_| record.state == State::Succeeded)?;

    cause.strip_prefix(COMMAND_ENDED)?.strip_prefix("; ")
}

fn request_of<'a>(record: &Record, by_uid: &HashMap<&str, &'a HatBinding>) -> Option<&'a HatBinding> {
    by_uid.get(record.binding.as_ref()?.uid.as_str()).copied()
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn an_array_has_a_gap_once_nothing_more_is_submitted() {
        let member = json!({"name": "a", "id": "0", "index": 0, "count": 3});
        let record = json!({"id": "0".repeat(32), "name": "a", "namespace": "a", "hat": "a", "wearer": "a", "member": member,
            "keepDays": 7, "state": "Queued", "submittedAt": Timestamp::UNIX_EPOCH});
        let record: Record = from_value(record).unwrap();
        let after = |runs, seconds| gap(vec![&record; runs], Timestamp::from_second(seconds).unwrap());

        assert_eq!(after(2, 600).unwrap(), "1 of its 3 runs were never submitted, or were removed");
        assert_eq!([after(2, 60), after(1, 600), after(3, 600)], [None, None, None]);
    }

    fn record(fields: serde_json::Value) -> Record {
        let mut record = json!({"id": "0".repeat(32), "name": "a-0", "namespace": "a", "hat": "a", "wearer": "a", "keepDays": 7,
            "member": {"name": "a", "id": "0", "index": 0, "count": 2}, "state": "Succeeded", "submittedAt": Timestamp::UNIX_EPOCH});

        record.as_object_mut().unwrap().extend(from_value::<serde_json::Map<_, _>>(fields).unwrap());
        from_value(record).unwrap()
    }

    fn row(records: &[Record]) -> String {
        let listing =
            Listing { bindings: &[], starts: &Starts::new(), folds: true, wide: false, now: Timestamp::UNIX_EPOCH };

        anstream::adapter::strip_str(&listing.table(records).render(None, false, 0)).to_string()
    }

    #[test]
    fn an_array_names_the_phone_that_a_success_has_lost() {
        let careless = record(json!({"name": "a-1", "cause": format!("{COMMAND_ENDED}; phone-a missing")}));
        let row = row(&[record(json!({"cause": COMMAND_ENDED})), careless]);

        assert!(row.contains("2 Succeeded") && row.contains("a-1: ") && row.contains("phone-a missing"), "{row}");
    }

    #[test]
    fn a_multi_node_job_is_one_run() {
        let ranks =
            ["n", "m"].map(|node| record(json!({"rank": {}, "node": node, "state": "Failed", "cause": "rank 1: bug"})));
        let row = row(&ranks);

        assert!(
            row.lines().count() == 1 && row.starts_with("a ") && row.contains(" n,m ") && row.contains("rank 1: bug"),
            "{row}"
        );
        assert_eq!(summary(&ranks), "1 run: 1 Failed");
    }
}
