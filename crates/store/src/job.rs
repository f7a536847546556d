//! The ranks of a multi-node job have one outcome.
//!
//! Each rank first notes its own end in its record. Any end but a success stops the others. When all have ended, each record takes the outcome
//! that follows from these ends, so the controller can be killed between any two writes.

use hatrack_api::rank::ANOTHER_RANK;
use jiff::SignedDuration;

use crate::record::{End, Record, State};

/// A rank that is told to stop may close its connections so long before it is dead, which makes the others fail.
const TEARDOWN: SignedDuration = SignedDuration::from_mins(1);

/// What is to be done with a rank that has no outcome yet.
#[derive(Debug, PartialEq, Eq)]
pub enum Step {
    Wait,
    /// Another rank has not succeeded.
    Stop,
    Conclude(End),
}

/// `ranks` are the records of the job that exist, with `own`.
pub fn next_step(own: &Record, ranks: &[&Record]) -> Step {
    // A rank that is further has seen all ends of this attempt.
    let ends = ranks.iter().filter_map(|rank| {
        let end = rank.rank.as_ref()?.end.as_ref().filter(|end| end.attempt >= own.attempt || rank.state.is_ended())?;
        Some((rank.member.index.unwrap_or(0), end))
    });
    let ends: Vec<(u32, &End)> = ends.collect();
    let first =
        ends.iter().filter(|(_, end)| end.state != State::Succeeded).min_by_key(|(rank, end)| (order(end), *rank));

    let Some((_, own_end)) = ends.iter().find(|(rank, _)| Some(*rank) == own.member.index) else {
        let is_stopping =
            |rank: &&Record| rank.attempt == own.attempt && rank.rank.as_ref().is_some_and(|it| it.is_stopping);
        let follows = ranks.iter().filter(|rank| rank.id != own.id).any(is_stopping);
        return if first.is_some() || follows { Step::Stop } else { Step::Wait };
    };

    // A record can be removed only after its end.
    let has_all = own.member.count.is_some_and(|count| ranks.len() >= count as usize)
        || ranks.iter().any(|rank| rank.state.is_ended());
    if ends.len() < ranks.len() || !(has_all || first.is_some()) {
        return Step::Wait;
    }

    let at = ends.iter().map(|(_, end)| end.at).fold(own_end.at, Ord::max);
    Step::Conclude(match first {
        None => End { at, ..(*own_end).clone() },
        Some((_, first)) if first.state != State::Failed && ends.iter().all(|(_, end)| end.cause == first.cause) => {
            End { at, ..(*first).clone() }
        }
        Some((rank, first)) => End { at, cause: format!("rank {rank}: {}", first.cause), ..(*first).clone() },
    })
}

/// The first cause is the lowest. The loss of a machine is noticed late, after the ranks that it has left alone may have failed.
fn order(end: &End) -> impl Ord + use<> {
    let lead = if end.state == State::Failed { SignedDuration::ZERO } else { TEARDOWN };

    (end.cause.contains(ANOTHER_RANK), end.state != State::Interrupted, end.at.saturating_sub(lead).unwrap_or(end.at))
}

/// The rank that a job's cause names.
pub fn blamed_rank(cause: &str) -> Option<u32> {
    cause.strip_prefix("rank ")?.split_once(": ")?.0.parse().ok()
}

#[cfg(test)]
mod tests {
    use State::{Cancelled, Failed, Interrupted, Queued, Succeeded, TimedOut};
    use jiff::Timestamp;
    use serde_json::json;

    use super::*;
    use crate::record::tests::binding;

    /// Each rank with its end, the cause of that, and its second.
    fn job(ends: &[Option<(State, &str, i64)>]) -> Vec<Record> {
        let rank = |(number, end): (usize, &Option<(State, &str, i64)>)| {
            let binding = binding(|spec| {
                spec["run"]["batch"]["multiNode"] = json!(true);
                spec["run"]["batch"]["member"]["index"] = json!(number);
                spec["run"]["batch"]["member"]["count"] = json!(2);
            });

            let mut record = Record::new(&binding, None).unwrap();
            if let Some((state, cause, second)) = end {
                record.end_attempt(*state, (*cause).to_owned(), Timestamp::from_second(*second).unwrap());
            }
            record
        };
        ends.iter().enumerate().map(rank).collect()
    }

    fn step(job: &[Record], rank: usize) -> Step {
        next_step(&job[rank], &job.iter().collect::<Vec<_>>())
    }

    /// The ranks conclude one after the other.
    fn outcome(ends: [(State, &str, i64); 2]) -> (State, String) {
        let mut job = job(&ends.map(Some));
        for rank in 0..2 {
            let Step::Conclude(end) = step(&job, rank) else { panic!("rank {rank} has no outcome") };
            job[rank].conclude(end);
        }

        assert_eq!((job[0].state, job[0].attempt), (job[1].state, job[1].attempt));
        (job[1].state, job[1].cause.clone().unwrap())
    }

    #[test]
    fn a_rank_is_stopped_by_any_other_end_than_a_success() {
        let steps = |ends| [0, 1].map(|rank| step(&job(ends), rank));

        assert_eq!(steps(&[Some((Succeeded, "", 0)), None]), [Step::Wait, Step::Wait]);
        assert_eq!(steps(&[Some((Failed, "", 0)), None]), [Step::Wait, Step::Stop]);

        let mut drained = job(&[None, None]);
        drained[0].rank.as_mut().unwrap().is_stopping = true;
        assert_eq!([0, 1].map(|rank| step(&drained, rank)), [Step::Wait, Step::Stop]);
    }

    #[test]
    fn the_outcome_is_that_of_the_first_cause() {
        for (ends, state, cause) in [
            ([(Succeeded, "ended", 1), (Succeeded, "ended", 2)], Succeeded, "ended"),
            ([(Succeeded, "ended", 1), (Failed, "ended", 2)], Failed, "rank 1: ended"),
            ([(Failed, "reset", 2), (Failed, "bug", 1)], Failed, "rank 1: bug"),
            ([(Cancelled, ANOTHER_RANK, 1), (Failed, "bug", 2)], Failed, "rank 1: bug"),
            ([(Failed, "reset", 1), (Interrupted, "lost", 900)], Queued, "rank 1: lost"),
            ([(Failed, "reset", 1), (TimedOut, "term", 9)], Queued, "rank 1: term"),
            ([(Failed, "bug", 1), (TimedOut, "term", 900)], Failed, "rank 0: bug"),
            ([(Cancelled, "released", 1), (Cancelled, "released", 2)], Cancelled, "released"),
        ] {
            assert_eq!(outcome(ends), (state, cause.to_owned()), "{ends:?}");
        }
        assert_eq!(["rank 1: bug", "released"].map(blamed_rank), [Some(1), None]);
    }

    #[test]
    fn a_job_without_a_record_of_each_rank_can_fail_but_not_succeed() {
        assert_eq!(step(&job(&[Some((Succeeded, "", 0))]), 0), Step::Wait);
        assert!(matches!(step(&job(&[Some((Cancelled, "", 0))]), 0), Step::Conclude(_)));
    }

    #[test]
    fn an_earlier_attempt_does_not_stop_the_next() {
        let mut job = job(&[Some((TimedOut, "", 0)); 2]);
        let Step::Conclude(end) = step(&job, 0) else { panic!("no outcome") };
        job[0].conclude(end);

        assert_eq!(step(&job, 0), Step::Wait);
    }
}
