//! Waits for the outcome of a request, and reports it.

use std::time::Duration;

use anyhow::{Context, Result, anyhow};
use hatrack_ops::line::Outcome;
use hatrack_ops::protocol::{Call, Progress, Query, Reply};
use hatrack_ops::refusal::Refusal;
use hatrack_ops::token::Claims;
use hatrack_ops::validated::Id;
use hatrack_service::backoff::ExponentialBackoff;
use hatrack_service::untrusted::clean;
use serde_json::json;
use tokio::time::{Instant, sleep, timeout};

use super::on;
use crate::args::{Format, OpTarget, OrderOptions};
use crate::errors::CommandError;
use crate::exit::Exit;
use crate::ops::route::Route;
use crate::output::Printer;
use crate::view::ops::{self, short};

/// Time for a machine to answer again, as after a reboot.
const PATIENCE: Duration = Duration::from_mins(15);

/// A call by NATS takes longer only while its receiver says that the token is on its way, as by radio.
const SLOW_CALL: Duration = Duration::from_secs(35);

/// Makes the call, and follows the operation that it starts.
pub async fn send(route: &mut Route, call: &Call, id: &Id, options: &OrderOptions, printer: &Printer) -> Result<Reply> {
    let sent = async {
        match deliver(route, call, id, printer).await? {
            Reply::Progress(Progress::Running) if !options.no_wait => {
                wait(route, id, printer).await.map(Reply::Progress)
            }
            Reply::Unanswered(why) => Err(anyhow!(clean(&why))),
            reply => Ok(reply),
        }
    };
    sent.await.with_context(|| {
        format!("no outcome of the request {}; if it has arrived, `hatrack op log` shows it", short(id))
    })
}

async fn deliver(route: &mut Route, call: &Call, id: &Id, printer: &Printer) -> Result<Reply> {
    let is_by_nats = route.is_by_nats();
    let mut reply = Box::pin(route.call(call));
    if is_by_nats {
        if let Ok(reply) = timeout(SLOW_CALL, &mut reply).await {
            return reply;
        }
        printer.note(&format!("{} is on its way, for up to 10 minutes; Ctrl-C ends only the waiting", short(id)));
    }
    reply.await
}

async fn wait(route: &mut Route, id: &Id, printer: &Printer) -> Result<Progress> {
    let mut backoff = ExponentialBackoff::new(Duration::from_millis(200), Duration::from_secs(15));
    let (mut answered, mut has_told) = (Instant::now(), false);
    loop {
        match route.call(&Call::Query(Query::Outcome(id.clone()))).await.and_then(|reply| Ok(reply.progress()?)) {
            Ok(Progress::Running) => answered = Instant::now(),
            Err(_) if answered.elapsed() < PATIENCE => sleep(backoff.next_delay()).await,
            ended => return ended,
        }
        if !std::mem::replace(&mut has_told, true) {
            printer.note(&format!("{} has started; Ctrl-C ends only the waiting", short(id)));
        }
    }
}

pub fn error(refusal: &Refusal) -> CommandError {
    CommandError::refused(clean(&refusal.message), clean(&refusal.hint))
}

pub fn report(
    target: &OpTarget,
    claims: &Claims,
    reply: Reply,
    options: &OrderOptions,
    printer: &Printer,
) -> Result<Exit> {
    let answer = match reply {
        Reply::Refused(refusal) => Err(refusal),
        reply => Ok(reply.progress()?),
    };
    let id = if let Ok(Progress::Held(held)) = &answer { &held.id } else { &claims.jti };
    let document = json!({
        "schema": "hatrack.op/v1", "id": id, "machine": claims.sub, "scope": claims.scope,
        "progress": answer.as_ref().ok(), "refusal": answer.as_ref().err(),
    });
    let format = options.output.output;
    let is_printed = printer.structured(format, &document)?;
    let progress = answer.as_ref().map_err(error)?;
    if !is_printed {
        let scope = target.on.as_ref().map(|_| &claims.scope);
        printer.data(
            &(if format == Format::Name { id.to_string() } else { ops::progress(id, progress, scope, &on(target)) }
                + "\n"),
        )?;
    }
    Ok(match progress {
        Progress::Running => Exit::Success,
        Progress::Ended { end, .. } if end.outcome == Outcome::Done => Exit::Success,
        Progress::Ended { end, .. } => {
            if let Some(invocation) = end.invocation.as_ref().filter(|_| end.outcome != Outcome::Skipped) {
                printer.hint(&format!(
                    "`journalctl _SYSTEMD_INVOCATION_ID={invocation}` on {} shows its output",
                    claims.sub
                ));
            }
            Exit::No
        }
        Progress::Held(_) | Progress::Dismissed | Progress::Expired => Exit::No,
        Progress::Unknown => Exit::Error,
    })
}
