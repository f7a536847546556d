//! `hatrack borrow`.

mod follow;
mod offers;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use hatrack_peers::login::Login;
use hatrack_peers::protocol::{Call, MAX_CONNECTIONS};
use hatrack_service::error::{WithHint, reason, refusal};
use hatrack_tunnel::relay;
use tokio::net::TcpListener;
use tokio::sync::{Semaphore, mpsc, watch};
use tokio::time::{sleep, timeout};

use self::follow::{Follower, Progress};
use super::wear::private_folder;
use super::wear::process::{self, Process, Signals};
use crate::args::Borrow;
use crate::errors;
use crate::exit::Exit;
use crate::output::Printer;

/// How long a new connection waits while the login is made again or the hat moves.
const PAUSE_LIMIT: Duration = Duration::from_mins(1);

const RELEASE_TIMEOUT: Duration = Duration::from_secs(30);

pub async fn run(options: &Borrow, printer: &Printer) -> anyhow::Result<Exit> {
    let mut signals = Signals::open()?;
    let folder = private_folder::create("ssh")?;
    let login = Arc::new(Login::new(&options.from, options.host_key, options.key.as_deref(), folder)?);
    let Some(hat) = &options.hat else {
        return tokio::select! {
            listed = offers::list(&login, &options.output, printer) => listed,
            code = signals.next() => Ok(Exit::Code(code)),
        };
    };
    // These fail before the request, after which a cooldown would follow.
    process::must_exist(&options.command)?;
    let wanted = SocketAddr::new(options.bind, options.port);
    let listener = TcpListener::bind(wanted).await.with_context(|| format!("failed to listen on {wanted}"));
    let listener = listener.hint("choose another `--port`, or leave it out for a free one")?;
    let address = listener.local_addr()?;
    let (mut follower, progress) = Follower::start(&login, hat, address, printer)?;
    let mut command = None;
    let ended = tokio::select! {
        exit = work(options, address, progress.clone(), &mut command, &mut signals) => exit,
        error = follower.until_ended() => Err(error),
        () = serve(listener, &login, &progress, printer) => Ok(Exit::Error),
    };
    let exit = ended.unwrap_or_else(|error| errors::report(&error, printer));
    // The first may be the one that has ended the command.
    let two_signals = async { (signals.next().await, signals.next().await) };
    tokio::select! {
        () = give_back(&login, &mut follower, hat, printer) => {}
        _ = two_signals => stays_on(hat, "interrupted", printer),
    }
    drop(follower);
    match &mut command {
        Some(command) => Ok(Exit::Code(command.stop(options.stop_timeout).await?)),
        None => Ok(exit),
    }
}

/// Waits for the hat, and then for the command or a signal.
async fn work(
    options: &Borrow,
    address: SocketAddr,
    mut progress: watch::Receiver<Progress>,
    command: &mut Option<Process>,
    signals: &mut Signals,
) -> anyhow::Result<Exit> {
    let hat = options.hat.clone().unwrap_or_default();
    tokio::select! {
        biased;
        _ = progress.wait_for(|progress| progress.is_active) => {}
        code = signals.next() => return Ok(Exit::Code(code)),
        () = sleep(options.timeout.unwrap_or(Duration::MAX)) => {
            return Err(refusal(format!("timed out waiting for {hat}"), "try again later, or give a longer `--timeout`"));
        }
    }
    if options.command.is_empty() {
        signals.next().await;
        return Ok(Exit::Success);
    }
    let environment = vec![("HATRACK_HAT", hat), ("HATRACK_ADDRESS", address.to_string())];
    Ok(Exit::Code(command.insert(Process::start(&options.command, environment, None)?).wait(signals).await?))
}

/// Runs until it is dropped, which ends the connections.
async fn serve(listener: TcpListener, login: &Arc<Login>, progress: &watch::Receiver<Progress>, printer: &Printer) {
    let (failed, mut failures) = mpsc::channel(1);
    let places = Arc::new(Semaphore::new(MAX_CONNECTIONS));
    let accepting = relay::accept(listener, |client| {
        let (login, mut progress, failed) = (Arc::clone(login), progress.clone(), failed.clone());
        let place = Arc::clone(&places).try_acquire_owned().ok();
        let connection = async move {
            let _place =
                place.with_context(|| format!("a peer has at most {MAX_CONNECTIONS} connections at a time"))?;
            let active = timeout(PAUSE_LIMIT, progress.wait_for(|progress| progress.is_active));
            let uid = active.await.ok().and_then(|progress| progress.ok()?.uid.clone());
            login.connect(uid.context("the hat is not Active")?, client).await
        };
        async move {
            if let Err(error) = connection.await {
                _ = failed.send(reason(&error)).await;
            }
        }
    });
    let reporting = async {
        let mut last = String::new();
        while let Some(why) = failures.recv().await {
            if why != last {
                printer.note(&format!("a connection was closed: {why}"));
            }
            last = why;
        }
    };
    tokio::join!(accepting, reporting);
}

async fn give_back(login: &Login, follower: &mut Follower<'_>, hat: &str, printer: &Printer) {
    let Some(uid) = follower.binding().await else { return };
    let release = async { login.further(&Call::Release(uid))?.next().await };
    match timeout(RELEASE_TIMEOUT, release).await.context("the lender does not answer").flatten() {
        _ if follower.has_ended => {}
        Ok(_) if follower.was_active => printer.ok(&format!("{hat} is given back")),
        Ok(_) => printer.note("the request is withdrawn"),
        Err(error) => stays_on(hat, &reason(&error), printer),
    }
}

fn stays_on(hat: &str, why: &str, printer: &Printer) {
    printer.note(&format!("{hat} was not given back: {why}"));
    printer.hint("it ends with its term; to end it sooner, borrow it again and press Ctrl-C");
}
