//! Follows the list of an adb server. It never starts or stops the server.
//!
//! The crate `adb_client` (3.2) is not used: it blocks without a timeout, starts a server if none answers, supports
//! only short lists, does not report when the last phone is disconnected, and fails on unknown states.

use std::convert::Infallible;
use std::hash::{BuildHasher, RandomState};
use std::net::SocketAddr;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

use super::connection::{Connection, Server};
use super::questions::Questions;
use super::wire::WireError;
use super::{Batteries, Checking, Timing, Transport, View, list};

/// Requests the list once, and checks each phone. One that has not answered within the deadline is silent.
pub async fn ask(server: SocketAddr, deadline: Duration) -> View {
    let end = Instant::now() + deadline;
    let server = Server { address: server, deadline };
    let transports = match timeout_at(end, listed(server)).await {
        Ok(Ok(transports)) => transports,
        Ok(Err(error)) => return View::Unreachable(error.sentence()),
        Err(_) => return View::Unreachable(WireError::Late(deadline).sentence()),
    };
    let mut questions = Questions::new(server, deadline / 8, Checking::default());
    questions.update(transports);
    _ = timeout_at(end, questions.all_answered()).await;
    questions.give_up();
    View::Listed(questions.transports())
}

/// Follows the server's list, with the default checks, until all receivers are dropped.
pub async fn watch(server: SocketAddr, timing: Timing, views: watch::Sender<View>) {
    let outputs = Outputs { views, batteries: watch::Sender::default() };
    watch_with(server, timing, Checking::default(), outputs).await;
}

/// What [`watch_with`] finds.
#[derive(Debug)]
pub struct Outputs {
    /// Changes only when the list or the state of a phone does.
    pub views: watch::Sender<View>,
    /// Changes with each reading.
    pub batteries: watch::Sender<Batteries>,
}

/// Follows the server's list and checks its phones, until all receivers of the views are dropped.
pub async fn watch_with(server: SocketAddr, timing: Timing, checking: Checking, outputs: Outputs) {
    outputs.views.send_if_modified(|view| match view {
        View::NotAsked => {
            *view = View::Pending;
            true
        }
        _ => false,
    });
    tokio::select! {
        () = outputs.views.closed() => {}
        never = follow_for_ever(server, timing, checking, &outputs) => match never {},
    }
}

async fn follow_for_ever(server: SocketAddr, timing: Timing, checking: Checking, outputs: &Outputs) -> Infallible {
    let Outputs { views, batteries } = outputs;
    let server = Server { address: server, deadline: timing.deadline };
    let mut pause = timing.retry;
    loop {
        let Err(error) = follow(server, timing, checking, outputs).await;
        let was_listed = matches!(*views.borrow(), View::Listed(_));
        let why = error.sentence();
        tracing::debug!(server = %server.address, "lost the adb server: {why}");
        batteries.send_replace(Batteries::new());
        publish(views, View::Unreachable(why));
        pause = if was_listed { timing.retry } else { (pause * 2).min(timing.retry_at_most) };
        sleep(jittered(pause)).await;
    }
}

async fn follow(
    server: Server,
    timing: Timing,
    checking: Checking,
    outputs: &Outputs,
) -> Result<Infallible, WireError> {
    let mut tracking = Tracking::open(server).await?;
    let mut questions = Questions::new(Server { deadline: timing.phone_deadline, ..server }, timing.retry, checking);
    let mut checked = Instant::now();
    let mut pause = timing.retry;
    loop {
        // The list is also requested periodically: a server that hangs keeps its connections open, and adb 29 does not
        // report when a phone turns from offline to unauthorized or is lost over TCP.
        let next_check = checked + if questions.is_settled() { timing.check } else { pause };
        tokio::select! {
            transports = tracking.next() => {
                questions.update(transports?);
                (checked, pause) = (Instant::now(), timing.retry);
            }
            () = questions.answered() => {}
            () = sleep_until(next_check) => {
                questions.update(listed(server).await?);
                (checked, pause) = (Instant::now(), (pause * 2).min(timing.check));
            }
        }
        if tracking.has_begun {
            outputs.batteries.send_replace(questions.batteries());
            publish(&outputs.views, View::Listed(questions.transports()));
        }
    }
}

/// The stream of lists; long ones if the server supports them.
struct Tracking {
    server: Server,
    lists: Connection,
    is_long: bool,
    /// Whether a short list has arrived and the full one has not been requested yet.
    is_behind: bool,
    /// Whether a list has arrived.
    has_begun: bool,
}

impl Tracking {
    async fn open(server: Server) -> Result<Self, WireError> {
        check_version(server).await?;
        let (lists, is_long) = match server.open("host:track-devices-l").await {
            Err(WireError::Refused(_)) => (server.open("host:track-devices").await?, false),
            opened => (opened?, true),
        };
        Ok(Self { server, lists, is_long, is_behind: false, has_begun: false })
    }

    /// The next list. It is cancel-safe.
    async fn next(&mut self) -> Result<Vec<Transport>, WireError> {
        if !self.is_behind {
            let list = self.followed().await?;
            if self.is_long {
                self.has_begun = true;
                return Ok(list::parse(&list));
            }
            self.is_behind = true;
        }
        let transports = listed(self.server).await?;
        (self.is_behind, self.has_begun) = (false, true);
        Ok(transports)
    }

    /// The next list of the stream. Only the first one has a deadline; the others arrive after changes.
    async fn followed(&mut self) -> Result<String, WireError> {
        if self.has_begun {
            return self.lists.next_list().await;
        }
        let deadline = self.server.deadline;
        let first = tokio::time::timeout(deadline, self.lists.next_list());
        first.await.map_err(|_| WireError::Late(deadline))?
    }
}

/// The current list; a long one if the server supports it.
async fn listed(server: Server) -> Result<Vec<Transport>, WireError> {
    let list = match server.call("host:devices-l").await {
        Err(WireError::Refused(_)) => server.call("host:devices").await?,
        list => list?,
    };
    Ok(list::parse(&list))
}

/// Every version is supported. Anything without a version is not an adb server.
async fn check_version(server: Server) -> Result<(), WireError> {
    let version = server.call("host:version").await?;
    match u32::from_str_radix(version.trim(), 16) {
        Ok(_) => Ok(()),
        Err(_) => Err(WireError::NotAdb(version)),
    }
}

fn publish(views: &watch::Sender<View>, view: View) {
    views.send_if_modified(|last| {
        let differs = *last != view;
        *last = view;
        differs
    });
}

/// Between half and all of a pause, so that machines that lost the same server do not reconnect at once.
pub(super) fn jittered(pause: Duration) -> Duration {
    let random = RandomState::new().hash_one(()) % 1024;
    pause / 2 + (pause / 2 * u32::try_from(random).unwrap_or(0)) / 1024
}
