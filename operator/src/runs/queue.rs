//! Looks after the runs that have no Job: lets the next attempt or a run with `--after` go, and ends the record of one that never starts. It also
//! gives the ranks of a multi-node job their common end.
//!
//! It goes through all records and bindings whenever one has changed. A write depends on the version that was seen, and an absence is confirmed
//! by the API server, so a watch that lags causes no harm.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt, stream};
use hatrack_api::batch::{self, Batch, Member, READY};
use hatrack_api::hat_binding::Phase;
use hatrack_api::hat_policy::NAME;
use hatrack_api::{HatBinding, HatPolicy, run};
use hatrack_client::Decoded;
use hatrack_service::log::chain;
use hatrack_store::dependency::{Verdict, verdict};
use hatrack_store::id::Id;
use hatrack_store::job::{self, Step};
use hatrack_store::names::{NAMESPACE, OWNER_LABEL, RECORD_LABEL};
use hatrack_store::record::{self, Attempt, Record, State};
use jiff::Timestamp;
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::ListParams;
use kube::runtime::reflector::Store;
use kube::{Resource, ResourceExt};
use serde_json::json;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout};

use super::records::Stored;
use super::requests::Requests;
use super::{CONCURRENCY, RETRY, access, ranks, state};
use crate::api_error::{ApiError, Reason};

/// The least and the most time between two rounds.
const PAUSE: Duration = Duration::from_millis(250);
const PERIOD: Duration = Duration::from_secs(30);

pub struct Queue {
    pub requests: Requests,
    pub records: Store<ConfigMap>,
    pub bindings: Store<Decoded<HatBinding>>,
    /// Notified after each change of a record, a binding or a Job.
    pub changed: Arc<Notify>,
}

impl Queue {
    pub async fn run(self) {
        _ = tokio::join!(self.records.wait_until_ready(), self.bindings.wait_until_ready());

        let mut policy = (None, None);
        let mut checked_at: Option<Instant> = None;
        loop {
            let began = Instant::now();
            let records: Vec<Stored> = self.records.state().iter().filter_map(|object| Stored::of(object)).collect();
            let mut has_failed = !self.round(&records).await;

            if checked_at.is_none_or(|time| time.elapsed() >= PERIOD) {
                checked_at = Some(began);
                has_failed |= !report(self.follow_identities(&records, &mut policy).await, "the wearers");
            }

            // Many records must not take all the time.
            sleep(began.elapsed().clamp(PAUSE, RETRY)).await;
            _ = timeout(if has_failed { RETRY } else { PERIOD }, self.changed.notified()).await;
        }
    }

    /// Returns whether all went well.
    async fn round(&self, records: &[Stored]) -> bool {
        let cached = self.bindings.state();
        let whole =
            cached.iter().filter_map(|it| if let Decoded::Whole(binding) = &**it { Some(binding) } else { None });
        let round = Round::new(&self.requests, records, whole);

        let tended = records.iter().map(async |stored| report(round.tend(stored).await, &stored.record.name));
        stream::iter(tended).buffer_unordered(CONCURRENCY.into()).fold(true, async |all, one| all && one).await
    }

    /// Somebody who is added again, or gets a second user name, reaches its results without another run. Somebody who is removed does not.
    ///
    /// `known` is the UID and the generation of the policy at the last time.
    async fn follow_identities(
        &self,
        records: &[Stored],
        known: &mut (Option<String>, Option<i64>),
    ) -> Result<(), ApiError> {
        let Some(policy) = self.requests.whole::<HatPolicy>(NAME).await? else { return Ok(()) };
        let version = (policy.metadata.uid, policy.metadata.generation);
        if *known == version {
            return Ok(());
        }

        let of_people = records.iter().map(|stored| &stored.record).filter(|record| record.account.is_none());
        let mut people: HashSet<String> = of_people.map(|record| record.wearer.clone()).collect();
        people.extend(access::people(&self.requests).await?);

        for person in people {
            access::ensure(&self.requests, &person, None).await?;
        }
        *known = version;
        Ok(())
    }
}

/// Returns whether it went well. After a conflict, the change that has caused it brings the next round.
fn report(result: Result<(), ApiError>, name: &str) -> bool {
    let Err(error) = result else { return true };

    if !matches!(error.reason(), Reason::Conflict | Reason::AlreadyExists) {
        tracing::warn!(
            name,
            error = chain(&error),
            hint = super::hint(&error, run::Kind::Command),
            "failed to tend a queued run"
        );
    }
    false
}

/// A wearer and the id of its submission.
type Submission<'a> = (&'a str, &'a str);

struct Round<'a> {
    requests: &'a Requests,
    by_uid: HashMap<&'a str, &'a HatBinding>,
    /// The bindings of each submission, by the index in its array.
    submitted: HashMap<Submission<'a>, HashMap<Option<u32>, Vec<&'a HatBinding>>>,
    recorded: HashMap<Submission<'a>, Vec<&'a Record>>,
    verdicts: HashMap<(&'a str, &'a Member), Verdict>,
    /// The runs whose files one that waits begins with, by wearer and id.
    sources: HashSet<(&'a str, &'a str)>,
    /// The submissions that a run still waits for.
    awaited: HashSet<Submission<'a>>,
    now: Timestamp,
}

impl<'a> Round<'a> {
    fn new(requests: &'a Requests, records: &'a [Stored], bindings: impl Iterator<Item = &'a HatBinding>) -> Self {
        let mut recorded: HashMap<Submission<'_>, Vec<&Record>> = HashMap::new();
        for Stored { record, .. } in records {
            recorded.entry((&record.wearer, &record.member.id)).or_default().push(record);
        }

        let started = records.iter().map(|stored| &stored.record).filter(|record| record.has_own_files());
        let started: HashSet<_> =
            started.map(|it| (it.wearer.as_str(), it.member.id.as_str(), it.member.index)).collect();

        let mut round = Self {
            requests,
            by_uid: HashMap::new(),
            submitted: HashMap::new(),
            recorded,
            verdicts: HashMap::new(),
            sources: HashSet::new(),
            awaited: HashSet::new(),
            now: Timestamp::now(),
        };
        for binding in bindings {
            round.by_uid.extend(binding.metadata.uid.as_deref().map(|uid| (uid, binding)));
            let Some(batch) = Batch::of(binding) else { continue };

            let wearer = binding.spec.wearer.spiffe_id.as_str();
            let members = round.submitted.entry((wearer, &batch.member.id)).or_default();
            members.entry(batch.member.index).or_default().push(binding);

            if is_live(binding) && !started.contains(&(wearer, batch.member.id.as_str(), batch.member.index)) {
                round.sources.extend(batch.from.iter().map(|from| (wearer, from.id.as_str())));
            }
            if batch.attempt == 0 && is_live(binding) {
                round.awaited.extend(batch::awaited(binding).iter().map(|awaited| (wearer, awaited.id.as_str())));
            }
            for awaited in &batch.after {
                let found = round.recorded.get(&(wearer, awaited.id.as_str())).into_iter().flatten().copied();
                round.verdicts.entry((wearer, awaited)).or_insert_with(|| verdict(awaited, found));
            }
        }
        round
    }

    /// The bindings that may be attempts of a run. Their ids are still to be checked.
    fn candidates(&self, record: &'a Record) -> impl Iterator<Item = &'a HatBinding> {
        let members = self.submitted.get(&(record.wearer.as_str(), record.member.id.as_str()));
        let found = members.and_then(|members| members.get(&record.member.index)).into_iter().flatten().copied();

        found.filter(|binding| binding.metadata.deletion_timestamp.is_none())
    }

    async fn tend(&self, stored: &'a Stored) -> Result<(), ApiError> {
        let record = &stored.record;
        let is_own = |binding: &&HatBinding| record::id_of(binding).as_ref() == Some(&record.id);

        if record.state.is_ended() {
            // The last attempt may still be stopping, and has a Job that ends it.
            let is_unused =
                |binding: &&HatBinding| binding.status.as_ref().is_none_or(|status| status.bound_at.is_none());
            for unused in self.candidates(record).filter(is_unused).filter(is_own) {
                self.requests.delete(unused).await?;
            }
            return self.keep_or_forget(stored).await;
        }

        match self.step_of_rank(record) {
            Step::Conclude(end) => return stored.clone().change(self.requests, |record| record.conclude(end)).await,
            Step::Stop => return self.stop_rank(stored).await,
            Step::Wait if record.awaits_other_ranks() => return Ok(()),
            Step::Wait => {}
        }

        let Some(attempt) = &record.binding else {
            let is_next =
                |binding: &&HatBinding| Batch::of(binding).is_some_and(|batch| batch.attempt == record.attempt);
            let Some(next) = self.candidates(record).filter(is_next).find(is_own) else {
                return self.end(stored, State::Cancelled, "its next attempt was withdrawn".to_owned()).await;
            };
            return stored.clone().change(self.requests, |record| record.binding = Some(Attempt::of(next))).await;
        };

        match self.by_uid.get(attempt.uid.as_str()).filter(|binding| is_live(binding)) {
            Some(binding) if batch::waits_for_runs(binding) => self.let_go(stored, binding).await,
            Some(_) => Ok(()),
            None => self.end_unless_begun(stored, attempt).await,
        }
    }

    fn step_of_rank(&self, record: &'a Record) -> Step {
        let submitted = self.recorded.get(&(record.wearer.as_str(), record.member.id.as_str()));
        let Some(submitted) = submitted.filter(|_| record.rank.is_some()) else { return Step::Wait };

        let is_rank =
            |other: &&Record| other.rank.is_some() && other.hat == record.hat && other.namespace == record.namespace;
        job::next_step(record, &submitted.iter().copied().filter(is_rank).collect::<Vec<_>>())
    }

    /// Ends a rank because another has not succeeded. One that has a Job gets the time to save its work.
    async fn stop_rank(&self, stored: &Stored) -> Result<(), ApiError> {
        let requests = self.requests;

        if let Some(attempt) = &stored.record.binding {
            match requests.get::<Job>(&run::name_of(&attempt.uid)).await? {
                Some(job) if job.annotations().contains_key(ranks::STOP) => return Ok(()),
                Some(job) => return requests.annotate(&job, json!({ranks::STOP: "true"})).await.map(drop),
                None => {}
            }

            let binding = requests.binding(&stored.record.namespace, &attempt.name, &attempt.uid).await?;
            if let Some(Decoded::Whole(binding)) = binding.filter(|it| it.meta().deletion_timestamp.is_none()) {
                requests.delete(&binding).await?;
            }
        }
        self.end(stored, State::Cancelled, state::with_other_rank(None)).await
    }

    /// The files and the outcome of an ended run stay while another one needs them.
    async fn keep_or_forget(&self, stored: &Stored) -> Result<(), ApiError> {
        let record = &stored.record;
        let is_source = self.sources.contains(&(&record.wearer, record.id.as_str()));
        let is_awaited = self.awaited.contains(&(&record.wearer, &record.member.id));

        if is_source && record.is_in_last_day(self.now) {
            stored.clone().change(self.requests, |record| record.grant.keep_days += 1).await
        } else if !is_awaited && record.forgotten_at().is_some_and(|time| time <= self.now) {
            stored.delete(self.requests).await
        } else {
            Ok(())
        }
    }

    async fn end(&self, stored: &Stored, state: State, cause: String) -> Result<(), ApiError> {
        tracing::info!(name = stored.record.name, cause, "a queued run has ended");

        stored.clone().change(self.requests, |record| record.end_attempt(state, cause, self.now)).await
    }

    /// Marks a binding as ready, once the runs before it have succeeded.
    async fn let_go(&self, stored: &'a Stored, binding: &'a HatBinding) -> Result<(), ApiError> {
        let record = &stored.record;

        let mut is_met = true;
        for awaited in batch::awaited(binding) {
            let known = self.verdicts.get(&(record.wearer.as_str(), awaited)).cloned().unwrap_or(Verdict::Waits);
            match if known == Verdict::Missing { self.confirm(record, awaited).await? } else { known } {
                Verdict::Met => {}
                Verdict::Waits | Verdict::Missing => is_met = false,
                Verdict::Never(reason) => {
                    return self.end(stored, State::Cancelled, format!("it can never start: {reason}")).await;
                }
            }
        }

        if is_met {
            let ready = json!({"metadata": {"annotations": {READY: "true"}}});
            self.requests.within(&record.namespace).patch(binding, ready).await?;
        }
        Ok(())
    }

    /// A record is missing for good if no binding is left from which it could be made.
    async fn confirm(&self, record: &Record, awaited: &Member) -> Result<Verdict, ApiError> {
        let is_awaited = |binding: &&HatBinding| {
            let is_named = |uid: &String| Id::of(uid).as_str() == awaited.id;
            let member = Batch::of(binding).map(|batch| &batch.member);
            member.map_or_else(|| binding.metadata.uid.as_ref().is_some_and(is_named), |member| member.id == awaited.id)
        };
        let own = self.by_uid.values().copied().filter(|binding| binding.spec.wearer.spiffe_id == record.wearer);
        if own.filter(is_awaited).any(|binding| Batch::of(binding).is_none_or(|batch| batch.attempt == 0)) {
            return Ok(Verdict::Waits);
        }

        let params = ListParams::default().labels(&format!("{OWNER_LABEL}={},{RECORD_LABEL}", record.owner()));
        let objects: Vec<ConfigMap> = self.requests.within(NAMESPACE).list(&params).await?;
        let records: Vec<Record> = objects.iter().filter_map(Record::read).collect();

        Ok(match verdict(awaited, records.iter()) {
            Verdict::Missing => Verdict::Never(format!("{} is gone, or some of its runs are", awaited.full_name())),
            known => known,
        })
    }

    /// Ends an attempt whose binding is over, unless it has a Job, which knows more.
    async fn end_unless_begun(&self, stored: &Stored, attempt: &Attempt) -> Result<(), ApiError> {
        let requests = self.requests;
        let binding = requests.binding(&stored.record.namespace, &attempt.name, &attempt.uid).await?;
        let binding = binding.map(Decoded::or_rest).transpose().map_err(ApiError::Unreadable)?;
        if binding.as_ref().is_some_and(is_live) || requests.get::<Job>(&run::name_of(&attempt.uid)).await?.is_some() {
            return Ok(());
        }

        let (state, cause) = match binding
            .as_ref()
            .and_then(|binding| binding.status.as_ref())
            .map(|status| status.phase)
        {
            _ if stored.record.state != State::Queued => (State::Interrupted, "its Job is gone".to_owned()),
            Some(Phase::Expired) => (State::TimedOut, format!("{} before the command could start", state::TERM_ENDED)),
            Some(Phase::Revoked) => (State::Cancelled, "the hat was revoked before the command has started".to_owned()),
            _ => (State::Cancelled, "the request was withdrawn before the command has started".to_owned()),
        };
        self.end(stored, state, cause).await?;

        match binding.filter(|binding| binding.metadata.deletion_timestamp.is_none() && binding.spec.run.is_some()) {
            Some(ended) => requests.delete(&ended).await,
            None => Ok(()),
        }
    }
}

fn is_live(binding: &HatBinding) -> bool {
    let has_ended = binding.status.as_ref().is_some_and(|status| status.phase.is_ended());

    !has_ended && binding.metadata.deletion_timestamp.is_none() && binding.spec.run.is_some()
}
