//! Follows a request at the lender, tells the user of each change, and logs in again after a broken connection.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::anyhow;
use hatrack_peers::login::{DENIED, Login, MAX_TEXT, Replies};
use hatrack_peers::protocol::{Call, Reply};
use hatrack_service::backoff::ExponentialBackoff;
use hatrack_service::error::{reason, refusal};
use hatrack_service::untrusted::clean_to;
use jiff::{SignedDuration, Timestamp};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use super::offers::warn_of_expiry;
use crate::output::{Printer, style};
use crate::view::age;

/// How long the lender may be away.
const OUTAGE_LIMIT: Duration = Duration::from_mins(10);

const BACKOFF: ExponentialBackoff = ExponentialBackoff::new(Duration::from_millis(500), Duration::from_secs(15));

/// How long an interrupted borrower waits to learn whether its request was made.
const FIRST_REPLY: Duration = Duration::from_secs(2);

#[derive(Default)]
pub struct Progress {
    pub uid: Option<String>,
    pub is_active: bool,
}

pub struct Follower<'a> {
    login: &'a Login,
    replies: Replies,
    hat: &'a str,
    address: SocketAddr,
    printer: &'a Printer,
    progress: watch::Sender<Progress>,
    /// The last reason to wait that was shown.
    shown: Option<String>,
    pub was_active: bool,
    pub has_ended: bool,
}

impl<'a> Follower<'a> {
    pub fn start(
        login: &'a Login,
        hat: &'a str,
        address: SocketAddr,
        printer: &'a Printer,
    ) -> anyhow::Result<(Self, watch::Receiver<Progress>)> {
        let (replies, (progress, receiver)) =
            (login.first(&Call::Wear(hat.to_owned()))?, watch::channel(Progress::default()));
        Ok((
            Self { login, replies, hat, address, printer, progress, shown: None, was_active: false, has_ended: false },
            receiver,
        ))
    }

    /// The UID of the binding, if the lender has made one.
    pub async fn binding(&mut self) -> Option<String> {
        let known = self.progress.borrow().uid.clone();
        if known.is_some() || self.has_ended {
            return known;
        }
        match timeout(FIRST_REPLY, self.replies.next()).await.ok()?.ok()? {
            Reply::Waiting { uid, .. } | Reply::Active { uid, .. } => Some(uid),
            _ => None,
        }
    }

    /// Why the hat has ended, or was not granted.
    pub async fn until_ended(&mut self) -> anyhow::Error {
        let error = loop {
            let shown = self.next().await.and_then(|reply| self.show(reply));
            if let Err(error) = shown {
                break error;
            }
        };
        self.has_ended = true;
        error
    }

    async fn next(&mut self) -> anyhow::Result<Reply> {
        let (mut backoff, mut since) = (BACKOFF, None);
        loop {
            let error = match self.replies.next().await {
                Ok(reply) => return Ok(reply),
                Err(error) => error,
            };
            let Some(uid) = self.progress.borrow().uid.clone() else { return Err(error) };
            if reason(&error).contains(DENIED) {
                return Ok(Reply::ended("the lender does not take your key any more"));
            }
            if since.get_or_insert_with(Instant::now).elapsed() > OUTAGE_LIMIT {
                return Err(error);
            }
            self.wait(uid.clone(), format!("reconnecting: {}", reason(&error)));
            sleep(backoff.next_delay()).await;
            self.replies = self.login.first(&Call::Follow(uid))?;
        }
    }

    fn show(&mut self, reply: Reply) -> anyhow::Result<()> {
        let hat = self.hat;
        match reply {
            Reply::Waiting { uid, why } => self.wait(uid, why),
            Reply::Active { uid, seconds_left, access_ends } => {
                if !self.progress.send_replace(Progress { uid: Some(uid), is_active: true }).is_active {
                    let end = Timestamp::UNIX_EPOCH + SignedDuration::from_secs(seconds_left.into());
                    let left = age::between(Timestamp::UNIX_EPOCH, end);
                    warn_of_expiry(access_ends, self.printer);
                    self.printer.ok(&format!("{hat} is Active for {left}, on {}; Ctrl-C gives it back", self.address));
                    (self.shown, self.was_active) = (None, true);
                }
            }
            Reply::Ended { why } => {
                let (what, hint) = match self.progress.borrow().uid {
                    Some(_) => ("has ended", "run this again for a new term, or ask the lender"),
                    None => ("is refused", "try again later, or leave out the hat to list what you may borrow"),
                };
                return Err(refusal(format!("{hat} {what}: {}", clean_to(&why, MAX_TEXT)), hint));
            }
            _ => return Err(anyhow!("{} has answered another question", self.login.destination)),
        }
        Ok(())
    }

    fn wait(&mut self, uid: String, why: String) {
        self.progress.send_replace(Progress { uid: Some(uid), is_active: false });
        if self.shown.as_ref() != Some(&why) {
            self.printer.labelled(style::WARNING, "waiting:", &clean_to(&why, MAX_TEXT));
            self.shown = Some(why);
        }
    }
}
