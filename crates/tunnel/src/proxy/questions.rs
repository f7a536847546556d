//! Each adb command first asks for the version and the features. These questions share one session, because a new one starts three processes.

use std::io;
use std::time::{Duration, Instant};

use hatrack_adb::wire::{self, HEADER};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::Mutex;
use tokio::time::timeout;

use crate::request::QUESTIONS;
use crate::ssh::{Session, Ssh};

/// How long a refusal counts.
const RETRY: Duration = Duration::from_mins(1);

/// How long a question waits for those before it. If the machine's server hangs, each takes a minute.
const TURN: Duration = Duration::from_secs(2);

#[derive(Default)]
pub struct Questions(Mutex<Channel>);

#[derive(Default)]
enum Channel {
    #[default]
    Closed,
    Open(Box<Session>),
    /// The gate is an older one, or the hat was not Active.
    Refused(Instant),
}

impl Questions {
    /// The answer as the client gets it. `None` if the question needs a session of its own, which then also tells what is wrong.
    pub async fn ask(&self, ssh: &Ssh, request: &[u8]) -> Option<Vec<u8>> {
        let mut channel = timeout(TURN, self.0.lock()).await.ok()?;

        // A session that is left in the middle of an answer is not used again.
        let mut session = match std::mem::take(&mut *channel) {
            Channel::Open(session) => session,
            Channel::Refused(at) if at.elapsed() < RETRY => {
                *channel = Channel::Refused(at);
                return None;
            }
            Channel::Closed | Channel::Refused(_) => {
                let mut session = Box::new(ssh.session().await.ok()?);
                if wire::ask(&mut session.stream, QUESTIONS).await.is_err() {
                    *channel = Channel::Refused(Instant::now());
                    return None;
                }
                session
            }
        };

        let answer = exchange(&mut session, request).await.ok()?;
        *channel = Channel::Open(session);
        Some(answer)
    }
}

/// `OKAY` and `FAIL` are both followed by a text.
async fn exchange(session: &mut Session, request: &[u8]) -> io::Result<Vec<u8>> {
    let mut status = [0; HEADER];
    session.stream.write_all(&wire::block(request)).await?;
    session.stream.read_exact(&mut status).await?;

    Ok([status.as_slice(), &wire::block(wire::read_block(&mut session.stream).await?)].concat())
}
