//! Joins the journal and systemd: starts the unit of an order, and records how it ends.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use hatrack_ops::applier::{Applier, Delivery, Step};
use hatrack_ops::config::Config;
use hatrack_ops::journal::MachineState;
use hatrack_ops::line::Outcome;
use hatrack_ops::protocol::{PAGE, Progress, Query, Reply};
use hatrack_ops::refusal::{Reason, Refusal};
use hatrack_service::clock::since_boot;
use hatrack_service::log::FailureLog;
use jiff::Timestamp;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::journal_file::JournalFile;
use crate::systemd::{self, Systemd};

/// Pauses between two looks at a unit: they grow from the first to the second.
const PAUSES: (Duration, Duration) = (Duration::from_millis(10), Duration::from_secs(1));

/// Time that [`Query::Outcome`] waits.
const OUTCOME_TIME: Duration = Duration::from_secs(5);

pub struct Machine {
    pub config: Config,
    /// The number of lines in the journal.
    pub lines: watch::Sender<usize>,
    applier: Mutex<Applier<JournalFile>>,
    /// Held while a unit is started or looked at.
    units: tokio::sync::Mutex<()>,
    refusals: Mutex<BTreeMap<String, u64>>,
    boot: String,
}

impl Machine {
    pub fn open(config: Config) -> Result<Self> {
        let (file, journal) = JournalFile::open(&config.apply.journal)?;
        // The ledger takes from a machine only lines under its own name.
        if let Some(other) =
            journal.entries().first().map(|first| &first.line.machine).filter(|name| **name != config.machine)
        {
            bail!("`{}` is the journal of {other}: move it away, and a new one starts", config.apply.journal.display());
        }
        let boot =
            std::fs::read_to_string("/proc/sys/kernel/random/boot_id").context("failed to read the id of this boot")?;
        Ok(Self {
            lines: watch::Sender::new(journal.entries().len()),
            applier: Mutex::new(Applier::new(config.clone(), journal, file)),
            config,
            units: tokio::sync::Mutex::default(),
            refusals: Mutex::default(),
            boot: boot.trim().to_owned(),
        })
    }

    /// Works on the journal, and announces the lines that this adds.
    pub fn with<T>(&self, work: impl FnOnce(&mut Applier<JournalFile>, MachineState) -> T) -> T {
        let state = MachineState {
            time: Timestamp::now(),
            clock_is_adrift: false,
            boot: self.boot.clone(),
            uptime: since_boot().as_secs(),
            nonce: uuid::Uuid::new_v4().simple().to_string(),
            stopped: self.config.apply.stop_file.try_exists().unwrap_or(true),
        };
        let mut applier = self.applier.lock().unwrap_or_else(PoisonError::into_inner);
        let result = work(&mut applier, state);
        let length = applier.journal().entries().len();
        self.lines.send_if_modified(|lines| std::mem::replace(lines, length) != length);
        result
    }

    /// Refusals since the start of the program, by reason.
    pub fn refusals(&self) -> MutexGuard<'_, BTreeMap<String, u64>> {
        self.refusals.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn count(&self, refusal: &Refusal) {
        tracing::warn!(reason = %refusal.reason, why = refusal.message, "refused");
        *self.refusals().entry(refusal.reason.to_string()).or_default() += 1;
    }

    pub async fn answer(&self, query: Query, root: bool) -> Reply {
        if let Query::Outcome(id) = &query {
            let mut lines = self.lines.subscribe();
            if self.with(|applier, _| applier.journal().progress(id)) == Progress::Running {
                _ = timeout(OUTCOME_TIME, lines.changed()).await;
            }
        }
        self.with(|applier, state| {
            // Questions are answered on a full disk too. `watch` reports the failure.
            _ = applier.catch_up(&state);
            let journal = applier.journal();
            match &query {
                Query::Status => Reply::Status(Box::new(applier.status(&state, root))),
                Query::Lines(after) => {
                    Reply::Lines(journal.entries().iter().skip(*after).take(PAGE).cloned().collect())
                }
                Query::Progress(id) | Query::Outcome(id) => Reply::Progress(journal.progress(id)),
            }
        })
    }

    pub async fn deliver(&self, delivery: &Delivery) -> Result<Progress, Refusal> {
        let (claims, bus) = (delivery.claims(), &self.config.apply.bus);
        let clock_unsynchronized = !claims.is_valid_at(Timestamp::now()) && systemd::clock_unsynchronized(bus).await;
        let _units = self.units.lock().await;
        if let Step::Answer(progress) = self.with(|applier, state| {
            applier.deliver(delivery, &MachineState { clock_is_adrift: clock_unsynchronized, ..state })
        })? {
            return Ok(progress);
        }
        let unit = claims.scope.unit();
        let cleared = async {
            let systemd = Systemd::connect(bus).await?;
            systemd.clear(&unit).await.map(|()| systemd)
        };
        let systemd = cleared.await.map_err(|error| {
            let hint = "`hatrack-keeper check contract` compares the units with the configuration";
            let refusal = Reason::NoUnit.refusal(format!("{unit} cannot start: {error:#}"), hint);
            self.with(|applier, state| applier.refuse(delivery, refusal, &state))
        })?;
        // Once more, because systemd may have taken its time.
        let answer = self.with(|applier, state| {
            let state = MachineState { clock_is_adrift: clock_unsynchronized, ..state };
            match applier.deliver(delivery, &state)? {
                Step::Answer(progress) => Ok(Some(progress)),
                Step::Start(admitted) => applier.start(admitted, &state).map(|()| None),
            }
        })?;
        if let Some(progress) = answer {
            return Ok(progress);
        }
        tracing::info!(id = %claims.jti, unit, "starting");
        if let Err(error) = systemd.start(&unit).await {
            tracing::warn!(%error, unit, "failed to start");
            // Only the answer may have been lost. Then, or if this line cannot be written, `watch` finds the outcome.
            if matches!(systemd.unit_result(&unit).await, Ok(Some(end)) if end.invocation.is_none()) {
                let end = Outcome::Failed.because(&format!("systemd did not start the unit: {error}"));
                _ = self.with(|applier, state| applier.unit_ended(end, &state));
            }
        }
        Ok(self.with(|applier, _| applier.journal().progress(&claims.jti)))
    }

    /// Records what happens without a call. It reads the state of the unit and needs no signal, so it works alike after a crash.
    pub async fn watch(&self) -> Infallible {
        let (mut lines, mut failures) = (self.lines.subscribe(), FailureLog::default());
        loop {
            match self.follow_open_run().await {
                Ok(()) => failures.log_end("the journal is up to date again"),
                Err(error) => failures.log("failed to keep the journal up to date", error.as_ref(), None),
            }
            _ = timeout(PAUSES.1, lines.changed()).await;
        }
    }

    async fn follow_open_run(&self) -> Result<()> {
        let open_unit = || {
            self.with(|applier, state| {
                applier.catch_up(&state).map(|()| applier.journal().open_run().map(|run| run.order.scope.unit()))
            })
        };
        if open_unit()?.is_none() {
            return Ok(());
        }
        let systemd = Systemd::connect(&self.config.apply.bus).await?;
        let mut pause = PAUSES.0;
        loop {
            sleep(pause).await;
            pause = (pause * 3 / 2).min(PAUSES.1);
            let _units = self.units.lock().await;
            let Some(unit) = open_unit()? else { return Ok(()) };
            if let Some(end) = systemd.unit_result(&unit).await?
                && self.with(|applier, state| applier.unit_ended(end, &state))?
            {
                tracing::info!(unit, "ended");
                return systemd.clear(&unit).await;
            }
        }
    }
}
