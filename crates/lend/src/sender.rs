//! `hatrack-lend run`: keeps a job in the queue until a lender has finished it.

mod attempts;
mod output;

use std::convert::Infallible;
use std::io::IsTerminal;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use async_nats::{Client, Message, RequestErrorKind, Subscriber};
use futures::StreamExt;
use hatrack_service::clock::since_boot;
use hatrack_service::error::refusal;
use serde_json::Value;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::{mpsc, watch};
use tokio::time::timeout;

use self::attempts::{Attempts, Event};
use self::output::Output;
use crate::account::{Account, Role, TIMEOUT};
use crate::arguments::Run;
use crate::config::Home;
use crate::protocol::{Answer, Job};

/// Time between two looks at the queue.
const PERIOD: Duration = Duration::from_secs(2);

pub async fn run(home: &Home, options: &Run) -> Result<ExitCode> {
    let Run { time_limit, grace, .. } = *options;
    let job = Job { image: options.image.clone(), command: options.command.clone(), time_limit, grace };
    job.check()?;
    let server = home.config()?.server;
    let client = Account::read(home, Role::Sender)?.connect(&server).await?;
    let mut interrupted = Box::pin(interruption()?);
    let output = Output::open(options.output.as_deref())?;

    let id = format!("{:016x}", fastrand::u64(..));
    let (calls, subject) =
        (client.subscribe(format!("call.*.{id}")).await?, format!("job.{}.{id}", options.platform.name()));
    let stored = client.request(subject.clone(), "".into()).await;
    let stored = stored.map_err(|error| {
        refusal(format!("failed to queue the job: {error}"), "check that your key is in hatrack.lending.senders")
    })?;
    if let Some(why) = serde_json::from_slice::<Value>(&stored.payload)?["error"]["description"].as_str() {
        bail!("the queue takes no more jobs: {why}");
    }
    output.show(Event::Note(format!("waiting for an idle computer with linux/{}", options.platform.name())));

    let mut sender = Sender { client, calls, attempts: Attempts::new(job, options.timeout, since_boot()) };
    let followed = tokio::select! {
        code = sender.follow(&subject, &output) => Ok(code),
        code = &mut interrupted => Err(code),
    };
    let code = followed.unwrap_or_else(|code| {
        output.show(Event::Note("the job is withdrawn".to_owned()));
        code
    });
    let again = interruption()?;
    tokio::select! {
        (_, closed) = async { tokio::join!(timeout(TIMEOUT, sender.leave()), output.close()) } => closed?,
        code = again => return Ok(code.into()),
    }
    Ok(code.into())
}

/// Listens from now on. The result is the exit code for the signal.
fn interruption() -> Result<impl Future<Output = u8>> {
    let listen = |kind| signal(kind).context("failed to listen for signals");
    let (mut interrupt, mut terminate) = (listen(SignalKind::interrupt())?, listen(SignalKind::terminate())?);
    // With nohup, stderr is no terminal, and the signal must stay ignored.
    let mut hangup = std::io::stderr().is_terminal().then(|| listen(SignalKind::hangup())).transpose()?;
    Ok(async move {
        tokio::select! {
            Some(()) = async { hangup.as_mut()?.recv().await } => 129,
            _ = interrupt.recv() => 130,
            _ = terminate.recv() => 143,
        }
    })
}

struct Sender {
    client: Client,
    calls: Subscriber,
    attempts: Attempts,
}

impl Sender {
    /// Returns the exit code.
    async fn follow(&mut self, subject: &str, output: &Output) -> u8 {
        let ((contact, mut contacts), waits) = (mpsc::channel(1), watch::Sender::new(true));
        let mut queueing = Box::pin(keep_queued(self.client.clone(), subject, waits.subscribe(), contact));
        loop {
            tokio::select! {
                never = &mut queueing => match never {},
                Some(is_reached) = contacts.recv() => self.attempts.tick(is_reached, since_boot()),
                Some(message) = self.calls.next() => {
                    let lender = caller(&message);
                    let call = serde_json::from_slice(&message.payload);
                    let answer = call.map_or(Answer::Stop, |call| self.attempts.answer(lender, call, since_boot()));
                    self.reply(message, &answer).await;
                }
                // Closing the output gives the error.
                () = output.failed() => return 2,
            }
            self.attempts.events().for_each(|event| output.show(event));
            if let Some(code) = self.attempts.exit_code() {
                return code;
            }
            let is_waiting = !self.attempts.is_running();
            waits.send_if_modified(|was| std::mem::replace(was, is_waiting) != is_waiting);
        }
    }

    /// A lender repeats a call whose answer is lost.
    async fn reply(&self, call: Message, answer: &Answer) {
        if let (Some(subject), Ok(answer)) = (call.reply, serde_json::to_vec(answer)) {
            _ = timeout(TIMEOUT, self.client.publish(subject, answer.into())).await;
        }
    }

    /// Stops a job that still runs. A lender that misses the last answer waits until the grace is over.
    async fn leave(&mut self) {
        let mut lender = self.attempts.lender();
        while lender.is_some()
            && let Some(call) = self.calls.next().await
        {
            lender.take_if(|name| *name == caller(&call));
            self.reply(call, &Answer::Stop).await;
        }
        is_answered(&self.client, "ping").await;
    }
}

fn caller(call: &Message) -> &str {
    call.subject.split('.').nth(1).unwrap_or_default()
}

/// Puts the job into the queue while it waits, and tells each time whether the server has answered.
async fn keep_queued(
    client: Client,
    subject: &str,
    mut waits: watch::Receiver<bool>,
    contact: mpsc::Sender<bool>,
) -> Infallible {
    loop {
        _ = timeout(PERIOD, waits.changed()).await;
        let subject = if *waits.borrow_and_update() { subject } else { "ping" };
        _ = contact.send(is_answered(&client, subject).await).await;
    }
}

/// Nobody listens on `ping`, and the server says so.
async fn is_answered(client: &Client, subject: &str) -> bool {
    let answer = timeout(TIMEOUT, client.request(subject.to_owned(), "".into())).await;
    answer.is_ok_and(|answer| answer.err().is_none_or(|error| error.kind() == RequestErrorKind::NoResponders))
}
