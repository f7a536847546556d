//! The state of a job, from the calls of lenders. It has no I/O and no clock.

use std::time::Duration;

use hatrack_service::Period;
use hatrack_service::untrusted::clean_to;

use crate::protocol::{Answer, Call, End, Job, MAX_OUTPUT, PULL_TIME, Report};

const MAX_FAILURES: u8 = 3;

/// A lender is lost after this time without a report.
const SILENCE: Duration = Duration::from_secs(30);

/// Ticks that are further apart mean that this computer has slept.
const LONGEST_TICK: Duration = Duration::from_secs(10);

/// Time for the output to arrive after the command has ended.
const DELIVERY_TIME: Duration = Duration::from_mins(15);

const NOT_DONE: u8 = 1;
const KILLED: u8 = 137;

/// What the user gets.
#[derive(Debug, PartialEq, Eq)]
pub enum Event {
    Note(String),
    Stdout(Vec<u8>),
    Stderr(Vec<u8>),
    /// The output so far is that of an attempt which was cut short.
    Restart,
    /// The output is whole.
    Complete,
}

struct Attempt {
    lender: String,
    id: u32,
    /// The sequence number of the next report.
    next: u64,
    bytes: usize,
    has_image: bool,
    has_stdout: bool,
    began: Duration,
    heard: Duration,
}

pub struct Attempts {
    job: Job,
    timeout: Period,
    queued: Duration,
    ticked: Duration,
    is_cut_off: bool,
    current: Option<Attempt>,
    /// The lenders that have declined it.
    unfit: Vec<String>,
    failures: u8,
    exit_code: Option<u8>,
    events: Vec<Event>,
}

impl Attempts {
    pub const fn new(job: Job, timeout: Period, now: Duration) -> Self {
        Self {
            job,
            timeout,
            queued: now,
            ticked: now,
            is_cut_off: false,
            current: None,
            unfit: Vec::new(),
            failures: 0,
            exit_code: None,
            events: Vec::new(),
        }
    }

    pub const fn is_running(&self) -> bool {
        self.current.is_some()
    }

    pub fn lender(&self) -> Option<&str> {
        self.current.as_ref().map(|attempt| attempt.lender.as_str())
    }

    pub const fn exit_code(&self) -> Option<u8> {
        self.exit_code
    }

    pub fn events(&mut self) -> impl Iterator<Item = Event> {
        self.events.drain(..)
    }

    pub fn answer(&mut self, lender: &str, call: Call, now: Duration) -> Answer {
        match call {
            Call::Offer if self.is_running() || self.unfit.iter().any(|name| name == lender) => Answer::Stop,
            Call::Offer => Answer::Job(self.job.clone()),
            Call::Report(report) => self.take(lender, report, now),
        }
    }

    fn take(&mut self, lender: &str, report: Report, now: Duration) -> Answer {
        if !self.is_running() && report.sequence == 0 {
            self.events.push(Event::Note(format!("{lender} takes the job, and gets the image")));
            let lender = lender.to_owned();
            self.current = Some(Attempt {
                lender,
                id: report.attempt,
                next: 0,
                bytes: 0,
                has_image: false,
                has_stdout: false,
                began: now,
                heard: now,
            });
        }
        let is_its =
            |own: &&mut Attempt| own.lender == lender && own.id == report.attempt && report.sequence <= own.next;
        let Some(attempt) = self.current.as_mut().filter(is_its) else { return Answer::Stop };
        attempt.heard = now;
        if report.sequence < attempt.next {
            return Answer::Continue;
        }
        attempt.next += 1;
        attempt.has_stdout |= !report.stdout.is_empty();
        attempt.bytes += report.stdout.len() + report.stderr.len();
        if attempt.bytes > MAX_OUTPUT {
            self.end(End::Failed("it sends more output than a job can have".to_owned()), now);
            return Answer::Stop;
        }
        if let Some(memory) = report.memory.filter(|_| !attempt.has_image) {
            attempt.has_image = true;
            let limits = format!("{} MiB of memory, for at most {}", memory >> 20, self.job.time_limit);
            self.events.push(Event::Note(format!("on {lender} with {limits}")));
        }
        self.events.extend((!report.stdout.is_empty()).then_some(Event::Stdout(report.stdout)));
        self.events.extend((!report.stderr.is_empty()).then_some(Event::Stderr(report.stderr)));
        if let Some(end) = report.end {
            self.end(end, now);
        }
        Answer::Continue
    }

    /// `is_reached` says whether the server has just answered. A lender's silence counts only while it could have been heard.
    pub fn tick(&mut self, is_reached: bool, now: Duration) {
        let has_slept = now.saturating_sub(std::mem::replace(&mut self.ticked, now)) > LONGEST_TICK;
        if self.is_cut_off == is_reached {
            self.is_cut_off = !is_reached;
            let note = if is_reached { "the queue answers again" } else { "the queue does not answer: trying again" };
            self.events.push(Event::Note(note.to_owned()));
        }
        let Some(attempt) = &mut self.current else { return self.wait(now) };
        if has_slept || !is_reached {
            attempt.heard = now;
        }
        if now > attempt.began + PULL_TIME + self.job.time_limit.get() + self.job.grace.get() + DELIVERY_TIME {
            self.end(End::Failed("it has not ended the job in time".to_owned()), now);
        } else if now >= attempt.heard + SILENCE {
            self.end(End::Failed(format!("it has been silent for {SILENCE:?}")), now);
        }
    }

    fn wait(&mut self, now: Duration) {
        if now.saturating_sub(self.queued) >= self.timeout.get() {
            self.finish(NOT_DONE, format!("no lender has finished the job within {}", self.timeout));
        }
    }

    fn end(&mut self, end: End, now: Duration) {
        let Some(Attempt { lender, began, has_stdout, .. }) = self.current.take() else { return };
        let after = Period::from_secs(now.saturating_sub(began).as_secs().max(1));
        let cause = match end {
            End::Exited(code) => {
                // A mistyped command must not empty an earlier result.
                self.events.extend((code == 0 || has_stdout).then_some(Event::Complete));
                return self.finish(code, format!("ended with {code} after {after} on {lender}"));
            }
            End::Limit(limit) => {
                return self.finish(KILLED, format!("killed on {lender} at its limit of {}", clean_to(&limit, 100)));
            }
            End::Interrupted => format!("the owner of {lender} needs the computer"),
            End::Declined(why) => {
                self.unfit.push(lender.clone());
                format!("{lender} declines the job: {}", clean_to(&why, 500))
            }
            End::Failed(why) => {
                self.failures += 1;
                format!("failure {} of {MAX_FAILURES}, on {lender}: {}", self.failures, clean_to(&why, 500))
            }
        };
        if self.failures == MAX_FAILURES {
            return self.finish(NOT_DONE, format!("{cause}; the job is given up"));
        }
        self.events.extend([Event::Note(format!("{cause}; the job waits again")), Event::Restart]);
        self.wait(now);
    }

    fn finish(&mut self, code: u8, line: String) {
        self.exit_code = Some(code);
        self.events.push(Event::Note(line));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn at(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    /// bob has taken the job at the time 0.
    fn taken() -> Attempts {
        let (image, minute) =
            (format!("a.example/b@sha256:{}", "0".repeat(64)).parse().unwrap(), Period::from_secs(60));
        let job = Job { image, command: Vec::new(), time_limit: minute, grace: minute };
        let mut attempts = Attempts::new(job, Period::from_secs(9000), at(0));
        assert!(continues(&mut attempts, "bob", Report::default()));
        attempts.events.clear();
        attempts
    }

    fn continues(attempts: &mut Attempts, lender: &str, report: Report) -> bool {
        matches!(attempts.answer(lender, Call::Report(report), attempts.ticked), Answer::Continue)
    }

    #[test]
    fn only_the_next_report_of_the_current_attempt_is_shown() {
        let mut attempts = taken();
        let answers = [("bob", 0, 1), ("bob", 0, 1), ("eve", 0, 2), ("eve", 0, 0), ("bob", 1, 2), ("bob", 0, 3)].map(
            |(lender, attempt, sequence)| {
                continues(&mut attempts, lender, Report { attempt, sequence, stdout: vec![7], ..Report::default() })
            },
        );
        assert_eq!(answers, [true, true, false, false, false, false]);
        assert_eq!(attempts.events, [Event::Stdout(vec![7])]);
        assert!(matches!(attempts.answer("eve", Call::Offer, at(0)), Answer::Stop));
    }

    #[test]
    fn silence_counts_only_while_the_sender_can_hear() {
        let mut attempts = taken();
        (1..100).for_each(|time| attempts.tick(false, at(time)));
        (500..530).for_each(|time| attempts.tick(true, at(time)));
        assert!(attempts.is_running());
        attempts.tick(true, at(530));
        assert_eq!((attempts.is_running(), attempts.failures), (false, 1));
        assert!(!continues(&mut attempts, "bob", Report { sequence: 1, ..Report::default() }));
    }

    #[test]
    fn a_lender_cannot_exceed_the_limits() {
        let (mut talkative, mut slow) = (taken(), taken());
        assert!(!continues(
            &mut talkative,
            "bob",
            Report { sequence: 1, stderr: vec![0; MAX_OUTPUT + 1], ..Report::default() }
        ));
        for sequence in 1..2000 {
            slow.tick(true, at(sequence));
            assert_eq!(continues(&mut slow, "bob", Report { sequence, ..Report::default() }), sequence <= 32 * 60);
        }
        assert_eq!((talkative.failures, slow.failures), (1, 1));
    }

    #[test]
    fn a_declined_job_waits_for_another_lender() {
        let mut attempts = taken();
        attempts.end(End::Declined(String::new()), at(1));
        let answers = ["bob", "eve"].map(|lender| attempts.answer(lender, Call::Offer, at(2)));
        assert!(matches!(answers, [Answer::Stop, Answer::Job(_)]) && attempts.failures == 0);
    }

    #[test]
    fn a_failure_without_stdout_is_no_result() {
        for code in [0, 127] {
            let mut attempts = taken();
            attempts.end(End::Exited(code), at(1));
            assert_eq!(attempts.events.contains(&Event::Complete), code == 0);
        }
    }

    #[test]
    fn interruptions_end_only_with_the_timeout() {
        let mut attempts = taken();
        attempts.end(End::Interrupted, at(1));
        for time in [2, 3, 4, 8999, 9000] {
            attempts.answer("bob", Call::Report(Report { end: Some(End::Interrupted), ..Report::default() }), at(time));
            assert_eq!(attempts.exit_code(), (time == 9000).then_some(NOT_DONE));
        }
    }
}
