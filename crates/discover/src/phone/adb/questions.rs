//! Asks each phone for its properties once per connection, and checks it for as long as it stays connected.
//!
//! Each connection has a task of its own, so that a phone that hangs delays no other.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::sync::mpsc;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::sleep;

use super::check::{self, Check, Checks};
use super::client::jittered;
use super::connection::Server;
use super::{Batteries, Checking, Properties, State, Transport, properties};
use crate::phone::battery::Battery;

/// The longest time between two checks of a phone that is booting.
const WHILE_BOOTING: Duration = Duration::from_secs(5);

/// A connection to a phone. The number changes when the phone reconnects over USB.
type Line = (Option<u64>, String);

/// What the task of a connection has found.
#[derive(Debug)]
struct Answer {
    line: Line,
    task: tokio::task::Id,
    properties: Option<Properties>,
    check: Check,
    battery: Option<Battery>,
}

/// A connection in the state `device`.
#[derive(Debug)]
struct Asked {
    task: AbortHandle,
    check: Check,
    battery: Option<Battery>,
}

/// The newest list, and what its phones have answered.
#[derive(Debug)]
pub(super) struct Questions {
    asker: Asker,
    answers: mpsc::Receiver<Answer>,
    list: Vec<Transport>,
    told: BTreeMap<Line, Properties>,
    asked: BTreeMap<Line, Asked>,
    tasks: JoinSet<()>,
}

impl Questions {
    /// `retry` is the wait after the first failure. It doubles with each further one, up to the interval of the checks.
    pub(super) fn new(server: Server, retry: Duration, checking: Checking) -> Self {
        let (sender, answers) = mpsc::channel(1);
        let asker = Asker { server, retry, checking, answers: sender };
        Self { asker, answers, list: Vec::new(), told: BTreeMap::new(), asked: BTreeMap::new(), tasks: JoinSet::new() }
    }

    /// Stores a new list. After a connection broke, the phone is queried again, because another phone may have the same
    /// address. Until then, the old properties are kept.
    pub(super) fn update(&mut self, list: Vec<Transport>) {
        self.list = list;
        let is_listed = |line: &Line| self.list.iter().any(|transport| line_of(transport) == *line);
        self.told.retain(|line, _| is_listed(line));
        let is_ready = |line: &Line| self.list.iter().any(|t| t.state == State::Device && line_of(t) == *line);
        self.asked.extract_if(.., |line, _| !is_ready(line)).for_each(|(_, asked)| asked.task.abort());
        while self.tasks.try_join_next().is_some() {}
        for transport in self.list.iter().filter(|transport| transport.state == State::Device) {
            self.asked.entry(line_of(transport)).or_insert_with_key(|line| {
                let task = self.tasks.spawn(self.asker.clone().run(line.clone()));
                Asked { task, check: Check::Pending, battery: None }
            });
        }
    }

    /// Waits until a check has ended; forever without phones. It is cancel-safe.
    pub(super) async fn answered(&mut self) {
        let Some(answer) = self.answers.recv().await else { return };
        // The last answer of a task can arrive after its connection is gone.
        let Some(asked) = self.asked.get_mut(&answer.line).filter(|asked| asked.task.id() == answer.task) else {
            return;
        };
        (asked.check, asked.battery) = (answer.check, answer.battery);
        self.told.extend(answer.properties.map(|properties| (answer.line, properties)));
    }

    /// Waits until all phones have answered.
    pub(super) async fn all_answered(&mut self) {
        while self.asked.values().any(|asked| matches!(asked.check, Check::Pending | Check::Silent)) {
            self.answered().await;
        }
    }

    /// Counts the phones that have not answered yet as silent.
    pub(super) fn give_up(&mut self) {
        for asked in self.asked.values_mut().filter(|asked| asked.check == Check::Pending) {
            asked.check = Check::Silent;
        }
    }

    /// Whether no phone is in a temporary state.
    pub(super) fn is_settled(&self) -> bool {
        let passes =
            |state: &State| matches!(state, State::Offline | State::Authorizing | State::Connecting | State::Unknown);
        !self.list.iter().any(|transport| passes(&transport.state))
    }

    /// The newest list with the known properties and checks.
    pub(super) fn transports(&self) -> Vec<Transport> {
        let with_answer = |transport: &Transport| {
            let line = line_of(transport);
            let check = self.asked.get(&line).map(|asked| asked.check.clone());
            Transport { told: self.told.get(&line).cloned(), check, ..transport.clone() }
        };
        self.list.iter().map(with_answer).collect()
    }

    /// The newest readings.
    pub(super) fn batteries(&self) -> Batteries {
        let mut batteries = Batteries::new();
        for transport in &self.list {
            if let Some(battery) = self.asked.get(&line_of(transport)).and_then(|asked| asked.battery) {
                batteries.extend(transport.names().map(|name| (name.to_owned(), battery)));
            }
        }
        batteries
    }
}

fn line_of(transport: &Transport) -> Line {
    (transport.id, transport.serial.clone())
}

/// What the task of a connection needs.
#[derive(Debug, Clone)]
struct Asker {
    server: Server,
    retry: Duration,
    checking: Checking,
    answers: mpsc::Sender<Answer>,
}

impl Asker {
    /// Runs until it is aborted, or until the device turns out not to be a phone.
    async fn run(self, line: Line) {
        let Checking { interval, limits } = self.checking;
        let mut checks = Checks::new(limits);
        let (mut has_told, mut has_failed, mut retry) = (false, true, self.retry);
        loop {
            let Some((properties, check, battery)) = self.ask(&line, has_told, &mut checks).await else {
                // A phone that worked gets a second chance, because a busy one can be slow once.
                if std::mem::replace(&mut has_failed, true) {
                    self.send(&line, None, Check::Silent, None).await;
                }
                sleep(jittered(retry.min(interval))).await;
                retry = retry.saturating_mul(2).min(interval);
                continue;
            };
            let is_of_other = properties.as_ref().is_some_and(Properties::is_of_other);
            let pause = if check == Check::Booting { interval.min(WHILE_BOOTING) } else { interval };
            self.send(&line, properties, check, battery).await;
            if is_of_other {
                return;
            }
            (has_told, has_failed, retry) = (true, false, self.retry);
            // The jitter spreads the checks of phones that were connected together.
            sleep(jittered(pause)).await;
        }
    }

    async fn ask(
        &self,
        line: &Line,
        has_told: bool,
        checks: &mut Checks,
    ) -> Option<(Option<Properties>, Check, Option<Battery>)> {
        let transport = match line {
            (Some(id), _) => format!("host:transport-id:{id}"),
            (None, serial) => format!("host:transport:{serial}"),
        };
        let command =
            if has_told { check::COMMAND.to_owned() } else { format!("{}; {}", properties::COMMAND, check::COMMAND) };
        let output = self.server.shell(&transport, &command).await;
        let output =
            output.inspect_err(|error| tracing::debug!(phone = line.1, "failed to check a phone: {error}")).ok()?;
        let (check, battery) = checks.evaluate(&output)?;
        Some(((!has_told).then(|| Properties::parse(&output)), check, battery))
    }

    async fn send(&self, line: &Line, properties: Option<Properties>, check: Check, battery: Option<Battery>) {
        // Fails only while this task is being aborted.
        _ = self.answers.send(Answer { line: line.clone(), task: tokio::task::id(), properties, check, battery }).await;
    }
}
