//! The record of a run: how it stands, and how it has ended. It is a ConfigMap that only the controller of runs writes.
//!
//! All wearers can list the records, so these have no command and no variables. One record covers all attempts of a run.

use std::fmt;

use hatrack_api::batch::{Batch, Member};
use hatrack_api::hat_binding::ServiceAccountRef;
use hatrack_api::rank::Rank;
use hatrack_api::run::{Files, KEEP_DAYS, Run, RunLimits, Size};
use hatrack_api::{HatBinding, HatSpec};
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::ConfigMap;
use kube::ResourceExt;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::id::Id;
use crate::names::{self, OWNER_LABEL, RECORD_LABEL};
use crate::path::WorkPath;

/// The entry of the ConfigMap.
const ENTRY: &str = "record";

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum State {
    Queued,
    /// It has its hat, and waits for its image or its files.
    Starting,
    Running,
    Succeeded,
    Failed,
    /// Its term has ended.
    TimedOut,
    /// Its machine was drained, has restarted or was lost.
    Interrupted,
    /// Somebody has ended it, or a run before it has not succeeded.
    Cancelled,
}

impl State {
    pub fn is_ended(self) -> bool {
        self > Self::Running
    }
}

impl fmt::Display for State {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

/// The binding of an attempt.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Attempt {
    pub name: String,
    pub uid: String,
}

impl Attempt {
    pub fn of(binding: &HatBinding) -> Self {
        Self { name: binding.name_any(), uid: binding.uid().unwrap_or_default() }
    }
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Record {
    pub id: Id,
    pub name: String,
    pub namespace: String,
    pub hat: String,
    pub wearer: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub account: Option<ServiceAccountRef>,
    /// Its submission. A run of `hatrack run` is one by itself, with the id of the run.
    pub member: Member,
    /// Present if its submission is a multi-node job. Its state, exit code and cause are then those of the whole job.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rank: Option<RankStatus>,
    /// The archive that a store accepts for it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub files: Option<Files>,
    #[serde(default)]
    pub terminal: bool,
    #[serde(flatten)]
    pub grant: Grant,

    pub state: State,
    /// How often it was queued again, and how often that may happen.
    #[serde(default)]
    pub attempt: u32,
    #[serde(default)]
    pub requeue: u32,
    /// `None` between two attempts.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub binding: Option<Attempt>,
    /// The node on which it has last started. `None` if that is not known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// While `node` is not known: the last node on which it was seen to start.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub earlier_node: Option<String>,
    /// Whether a store may have its working folder and its log.
    #[serde(default)]
    pub is_kept: bool,

    pub submitted_at: Timestamp,
    /// The start of the last attempt.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub started_at: Option<Timestamp>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ended_at: Option<Timestamp>,
    /// How long the attempts that have ended have run.
    #[serde(default)]
    pub seconds: i64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub exit_code: Option<i32>,
    /// Why it has ended or was queued again, or why it is slow to start.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cause: Option<String>,
    /// What its log may lack.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub log_gap: Option<String>,
}

/// How one rank of a multi-node job stands by itself.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RankStatus {
    /// Whether its command has been told to stop in the present attempt.
    #[serde(default)]
    pub is_stopping: bool,
    /// Its last end. It stays when the job is queued again, because other ranks may not have seen it yet.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub end: Option<End>,
}

/// The end of one attempt.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct End {
    pub attempt: u32,
    pub state: State,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub exit_code: Option<i32>,
    pub cause: String,
    pub at: Timestamp,
}

/// What the hat grants a run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Grant {
    /// The part of the working folder that the wearer may fetch.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub readable: Option<WorkPath>,
    /// Most bytes of working folder and log.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub disk: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stop_seconds: Option<u32>,
    pub keep_days: u32,
}

impl Grant {
    /// Without its hat, a run gets the least.
    pub fn of(hat: Option<&HatSpec>, run: &Run) -> Self {
        let limits = hat.and_then(|hat| hat.run.as_ref());
        let size = limits.and_then(|limits| limits.sizes.iter().find(|size| size.name == run.size));

        // Co-signers have signed what leaves the run.
        let is_open = run.batch.is_some() || hat.is_some_and(|hat| !hat.needs_cosigners());
        let output = run.output.as_ref().and_then(|output| WorkPath::new(output).ok());

        Self {
            readable: if is_open { Some(WorkPath::default()) } else { output },
            disk: size.and_then(Size::disk_bytes),
            stop_seconds: hat.and_then(HatSpec::stop_seconds),
            keep_days: limits.map_or(KEEP_DAYS, RunLimits::days_kept),
        }
    }
}

/// The id of the run that a binding is an attempt of. `None` unless it asks to be kept.
///
/// The attempts of a run share a working folder. The id therefore covers all that co-signers sign, so that no binding inherits the folder of
/// another command or hat.
pub fn id_of(binding: &HatBinding) -> Option<Id> {
    let run = binding.spec.run.as_ref().filter(|run| run.keep)?;
    if run.batch.is_none() {
        return Some(Id::of(binding.metadata.uid.as_ref()?));
    }

    let mut first = run.clone();
    first.batch.as_mut()?.attempt = 0;

    let spec = &binding.spec;
    let parts = serde_json::to_string(&(&spec.wearer.spiffe_id, binding.namespace(), &spec.hat, first));
    Some(Id::of(&parts.ok()?))
}

impl Record {
    /// The record of a run whose first binding has just been seen.
    pub fn new(binding: &HatBinding, hat: Option<&HatSpec>) -> Option<Self> {
        let id = id_of(binding)?;
        let run = binding.spec.run.as_ref()?;
        let batch = Batch::of(binding);
        let alone = || Member::new(binding.name_any(), id.to_string(), None);
        let member = batch.map_or_else(alone, |batch| batch.member.clone());
        let most_files = hat.and_then(|hat| hat.run.clone()).unwrap_or_default().files_limit();

        Some(Self {
            id,
            name: member.full_name(),
            namespace: binding.namespace()?,
            hat: binding.spec.hat.clone(),
            wearer: binding.spec.wearer.spiffe_id.clone(),
            account: binding.service_account(),
            member,
            rank: Rank::of(binding).map(|_| RankStatus::default()),
            files: run.files.clone().filter(|files| batch.is_some() && files.bytes.unsigned_abs() <= most_files),
            terminal: run.terminal,
            grant: Grant::of(hat, run),
            state: State::Queued,
            attempt: 0,
            requeue: batch.map_or(0, |batch| batch.requeue),
            binding: Some(Attempt::of(binding)),
            node: None,
            earlier_node: None,
            is_kept: false,
            submitted_at: binding.creation_timestamp()?.0,
            started_at: None,
            ended_at: None,
            seconds: 0,
            exit_code: None,
            cause: None,
            log_gap: None,
        })
    }

    /// `None` if the ConfigMap is no record, or one that this version cannot read.
    pub fn read(object: &ConfigMap) -> Option<Self> {
        serde_json::from_str(object.data.as_ref()?.get(ENTRY)?).ok()
    }

    /// Its ConfigMap.
    pub fn object(&self) -> Value {
        let labels = json!({OWNER_LABEL: self.owner(), RECORD_LABEL: self.id});

        json!({"metadata": {"name": names::of_record(&self.id), "labels": labels}, "data": {ENTRY: json!(self).to_string()}})
    }

    /// The id of its wearer.
    pub fn owner(&self) -> Id {
        Id::of(&self.wearer)
    }

    /// Whether an attempt has started, so that the next ones no longer need the files of `--from`.
    pub fn has_own_files(&self) -> bool {
        self.is_kept && (self.node.is_some() || self.earlier_node.is_some())
    }

    /// Whether the binding with this UID is its present attempt.
    pub fn is_at(&self, uid: &str) -> bool {
        let is_open = !self.state.is_ended() && !self.awaits_other_ranks();

        is_open && self.binding.as_ref().is_some_and(|binding| binding.uid == uid)
    }

    /// Whether it is a rank whose own part of the present attempt is over.
    pub fn awaits_other_ranks(&self) -> bool {
        let end = self.rank.as_ref().and_then(|rank| rank.end.as_ref());

        !self.state.is_ended() && end.is_some_and(|end| end.attempt == self.attempt)
    }

    /// Ends the present attempt. A rank only notes that, until the [`job`](crate::job) has an outcome.
    pub fn end_attempt(&mut self, state: State, cause: String, at: Timestamp) {
        let end = End { attempt: self.attempt, state, exit_code: self.exit_code, cause, at };

        match &mut self.rank {
            Some(rank) => *rank = RankStatus { is_stopping: false, end: Some(end) },
            None => self.conclude(end),
        }
    }

    /// Takes the outcome of the present attempt. The run is queued again if it has asked for that, and the end is not its own.
    pub fn conclude(&mut self, End { state, exit_code, cause, at, .. }: End) {
        self.cause = Some(cause);
        self.exit_code = exit_code;

        if matches!(state, State::TimedOut | State::Interrupted) && self.attempt < self.requeue {
            self.state = State::Queued;
            self.attempt += 1;
            self.binding = None;
            self.exit_code = None;
        } else {
            self.state = state;
            self.ended_at = Some(at);
        }
    }

    /// When its working folder and its log are deleted.
    pub fn expires_at(&self) -> Option<Timestamp> {
        self.ended_at?.checked_add(days(self.grant.keep_days)).ok()
    }

    /// Whether they are still there, and go within a day.
    pub fn is_in_last_day(&self, now: Timestamp) -> bool {
        self.expires_at().is_some_and(|time| now < time && time.duration_since(now) < days(1))
    }

    /// When the record is deleted. It outlasts the folder, so that the store finds the time in it.
    pub fn forgotten_at(&self) -> Option<Timestamp> {
        self.ended_at?.checked_add(days(self.grant.keep_days.max(KEEP_DAYS) + 1)).ok()
    }
}

pub(crate) fn days(count: u32) -> SignedDuration {
    SignedDuration::from_hours(24 * i64::from(count))
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    pub fn binding(change: impl FnOnce(&mut Value)) -> HatBinding {
        let batch = json!({"member": {"name": "sweep", "id": "0".repeat(32), "index": 3, "count": 4}, "requeue": 1});
        let run = json!({"image": "a", "size": "small", "command": ["train"], "keep": true, "batch": batch});
        let metadata =
            json!({"name": "sweep-3", "namespace": "default", "uid": "u", "creationTimestamp": "2026-01-01T00:00:00Z"});
        let mut binding = json!({"metadata": metadata, "spec": {"hat": "trainer", "wearer": {"spiffeID": "spiffe://a/ada"}, "run": run}});

        change(&mut binding["spec"]);
        serde_json::from_value(binding).unwrap()
    }

    /// An attempt that waits during an upgrade has to find its record.
    #[test]
    fn only_the_attempts_of_one_command_share_an_id() {
        let first = id_of(&binding(|_| {})).unwrap();
        assert_eq!(first.as_str(), "2ff01aebb67b0c0d7a5eaa6ee1f24038");
        assert_eq!(id_of(&binding(|spec| spec["run"]["batch"]["attempt"] = json!(1))).unwrap(), first);

        let others: [fn(&mut Value); 4] = [
            |spec| spec["hat"] = json!("other"),
            |spec| spec["wearer"]["spiffeID"] = json!("spiffe://a/bob"),
            |spec| spec["run"]["command"] = json!(["plant"]),
            |spec| spec["run"]["batch"]["member"]["index"] = json!(2),
        ];
        assert!(others.into_iter().all(|change| id_of(&binding(change)).unwrap() != first));
    }

    #[test]
    fn a_store_takes_no_archive_beyond_the_limit_of_the_hat() {
        let files = |bytes: u64| {
            let binding = binding(|spec| spec["run"]["files"] = json!({"sha256": "0", "bytes": bytes}));
            Record::new(&binding, None).unwrap().files
        };

        assert!(files(200 << 20).is_some() && files((200 << 20) + 1).is_none());
    }

    #[test]
    fn files_that_have_expired_cannot_be_kept_longer() {
        let mut record = Record::new(&binding(|_| {}), None).unwrap();
        record.end_attempt(State::Failed, String::new(), Timestamp::UNIX_EPOCH);

        let at = |hours| record.is_in_last_day(Timestamp::UNIX_EPOCH + SignedDuration::from_hours(hours));
        assert_eq!([144, 145, 167, 168].map(at), [false, true, true, false]);
    }

    #[test]
    fn a_run_is_queued_again_only_after_an_end_that_is_not_its_own() {
        let after = |states: &[State]| {
            let mut record = Record::new(&binding(|_| {}), None).unwrap();
            for state in states {
                record.end_attempt(*state, String::new(), Timestamp::UNIX_EPOCH);
            }

            assert_eq!(Record::read(&serde_json::from_value(record.object()).unwrap()).unwrap(), record);
            (record.state, record.attempt, record.expires_at().map(|at| at.as_second() / 86_400))
        };

        assert_eq!(after(&[State::TimedOut]), (State::Queued, 1, None));
        assert_eq!(after(&[State::Interrupted, State::TimedOut]), (State::TimedOut, 1, Some(7)));
        assert_eq!(after(&[State::Failed]), (State::Failed, 0, Some(7)));
        assert_eq!(after(&[State::Cancelled]), (State::Cancelled, 0, Some(7)));
    }
}
