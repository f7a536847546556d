//! What the bridge knows of a machine, and the answers that follow from it. An order for a stale state is refused by the machine.

use std::time::Duration;

use anyhow::{Result, ensure};
use hatrack_ops::line::Event;
use hatrack_ops::protocol::{PAGE, Progress, Query, Reply, Status};
use hatrack_ops::refusal::Reason;
use hatrack_ops::token;
use hatrack_ops::validated::Name;
use hatrack_service::untrusted::clean_to;
use jiff::Timestamp;
use serde_json::{Value, json};

use super::journal_copy::JournalCopy;
use crate::mesh::{Cursor, MAX_FINDINGS, Report, Settings, Update, short_hash};

/// With a short period, three lost polls are no sign of a dead machine.
const MIN_SILENCE: Duration = Duration::from_mins(30);

pub struct Replica {
    pub copy: JournalCopy,
    /// False from sending a token until the next complete poll: the machine may have taken it.
    pub is_settled: bool,
    /// Whether the last poll reached the end of the journal.
    is_complete: bool,
    settings: Option<Settings>,
    heard: Option<(Timestamp, Report)>,
}

impl Replica {
    pub fn new(copy: JournalCopy) -> Self {
        Self { copy, is_settled: false, is_complete: false, settings: None, heard: None }
    }

    pub fn cursor(&self) -> Cursor {
        let head = self.copy.journal().entries().last().map(|entry| short_hash(entry).to_owned());
        Cursor { head, settings: self.settings.as_ref().map(|settings| settings.digest) }
    }

    pub fn update(&mut self, workspace: &Name, machine: &Name, update: Update) -> Result<()> {
        let Update { report, lines, more, settings } = update;
        if let Some(Settings { status, .. }) = &settings {
            ensure!(
                status.machine == *machine && status.workspace == *workspace,
                "the machine that answers is {} in the workspace {}",
                status.machine,
                status.workspace
            );
            self.settings = settings;
        }
        ensure!(!more || !lines.is_empty(), "the machine announces lines, and sends none");
        self.is_complete = false;
        self.copy.extend(lines)?;
        (self.is_complete, self.is_settled, self.heard) = (!more, !more, Some((Timestamp::now(), report)));
        Ok(())
    }

    /// The value of `status.mesh` in the machine's ClusterNode.
    pub fn report(&self, period: Duration) -> Option<Value> {
        let (time, Report { devices, findings }) = self.heard.as_ref()?;
        let counts = devices.map(|devices| devices.map(|(usable, present)| Some(format!("{usable}/{present}"))));
        let [gpus, phones, accelerators] = counts.unwrap_or_default();
        Some(json!({
            "heardAt": format!("{time:.0}"), "periodSeconds": period.as_secs(),
            "gpus": gpus, "phones": phones, "accelerators": accelerators,
            "findings": findings.as_ref().map(|text| clean_to(text, MAX_FINDINGS)),
        }))
    }

    fn settings(&self) -> Option<&Status> {
        self.settings.as_ref().filter(|_| self.is_complete).map(|settings| &settings.status)
    }

    /// A keeper takes its turn for a machine whose status it gets, so one that has been silent for long has none.
    pub fn answer(&self, query: &Query, period: Duration) -> Reply {
        let journal = self.copy.journal();
        // This frees a turn also while the machine is silent.
        if let Query::Progress(id) | Query::Outcome(id) = query
            && let ended @ Progress::Ended { .. } = journal.progress(id)
        {
            return Reply::Progress(ended);
        }
        let Some((settings, (heard, _))) = self.settings().zip(self.heard.as_ref()) else { return not_heard() };
        match query {
            Query::Status if Timestamp::now().duration_since(*heard).unsigned_abs() > MIN_SILENCE.max(period * 3) => {
                Reply::Unanswered(format!("no report by radio since {heard:.0}"))
            }
            Query::Status => Reply::Status(Box::new(Status {
                state_version: journal.state_version().to_owned(),
                lines: journal.entries().len(),
                stopped: journal.is_stopped(),
                persons_only: journal.is_circuit_open(),
                root: false,
                running: journal.open_run().map(|run| run.order.scope.clone()),
                held: journal.held().to_vec(),
                heard_at: Some(*heard),
                ..settings.clone()
            })),
            Query::Lines(after) => Reply::Lines(journal.entries().iter().skip(*after).take(PAGE).cloned().collect()),
            Query::Progress(id) | Query::Outcome(id) => match journal.progress(id) {
                // A keeper would conclude that a reboot has never begun, and order the next.
                Progress::Unknown | Progress::Held(_) if !self.is_settled => unsettled(),
                progress => Reply::Progress(progress),
            },
        }
    }

    /// The reply to a token that is not to be sent: it would waste airtime, or it has expired, which a machine without a clock cannot tell.
    pub fn intercept(&self, token: &str, now: Timestamp) -> Option<Reply> {
        let Some(settings) = self.settings() else { return Some(not_heard()) };
        let claims = match token::verify(token, settings.signers.values().map(|signer| (signer.key, ()))) {
            Ok(((), _, claims)) => claims,
            Err(refusal) => return Some(Reply::Refused(refusal)),
        };
        let journal = self.copy.journal();
        let is_taken = journal.entries().iter().any(|entry| match &entry.line.event {
            Event::Started { order, .. } | Event::Held(order) | Event::Dismissed(order) => {
                order.proof.as_ref().is_some_and(|proof| proof.token == token)
            }
            _ => false,
        });
        if is_taken {
            Some(Reply::Progress(journal.progress(&claims.jti)))
        } else if claims.is_valid_at(now) {
            None
        } else if self.is_settled {
            Some(Reply::Refused(Reason::OutOfTime.refusal(
                "the token has expired or is not valid yet, by the clock of the bridge",
                "ask again; if it is new, correct the clock of the sender or of the bridge",
            )))
        } else {
            Some(unsettled())
        }
    }
}

fn not_heard() -> Reply {
    Reply::Unanswered(
        "the bridge has not received the machine's journal yet: `journalctl -u hatrack-bridge` there says why"
            .to_owned(),
    )
}

fn unsettled() -> Reply {
    Reply::Unanswered("a token was sent by radio, and the machine has not reported since".to_owned())
}
