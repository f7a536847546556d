//! `hatrack op ask`, `sign` and `refuse`.

use anyhow::Result;
use hatrack_ops::protocol::{HeldRequest, Progress, Reply, Status};
use hatrack_ops::token::{Claims, Kind, LIFETIME};
use hatrack_ops::validated::{Action, Id, Message, Name, list};

use super::{on, outcome};
use crate::args::{AskOp, OpTarget, RefuseOp, SignOp};
use crate::clock;
use crate::errors::CommandError;
use crate::exit::Exit;
use crate::ops::route::Route;
use crate::ops::signing::Sender;
use crate::output::Printer;
use crate::view::ops;

pub async fn ask(target: &OpTarget, options: &AskOp, printer: &Printer) -> Result<Exit> {
    let mut route = Route::open(target).await?;
    let status = route.status().await?;
    let sender = Sender::find(&options.order.signing, &status, &options.scope, printer).await?;
    show_workspace(&route, &status, printer);
    let id = uuid::Uuid::new_v4().simple().to_string().parse()?;
    let mut claims = claims(&status, &id, &options.scope, &options.why);
    if let Some(state) = &options.state {
        claims.expected_state_version.clone_from(state);
    }
    // The keeper is stopped too, and could not say why.
    let reply = if status.stopped {
        Reply::Refused(hatrack_ops::refusal::stopped(&status.machine))
    } else {
        outcome::send(&mut route, &sender.ask(claims.clone()).await?, &id, &options.order, printer).await?
    };
    outcome::report(target, &claims, reply, &options.order, printer)
}

pub async fn sign(target: &OpTarget, options: &SignOp, printer: &Printer) -> Result<Exit> {
    let mut route = Route::open(target).await?;
    let status = route.status().await?;
    let held = find(&status, &options.id, target)?;
    check_scope(&route, target, options, held)?;
    let sender = Sender::find(&options.order.signing, &status, &held.scope, printer).await?;
    let since = route.journal(held.line..status.lines).await?;
    printer.message(ops::to_sign(&status, held, &since, printer.width).trim_end());
    if !options.yes {
        super::confirm("Type `yes` to sign:", "nothing was signed", printer)?;
    }
    // For the state that the person was shown.
    let claims = of_held(&status, held);
    let call = sender.decide(Kind::Order, claims.clone()).await?;
    let reply = outcome::send(&mut route, &call, &held.id, &options.order, printer).await?;
    outcome::report(target, &claims, reply, &options.order, printer)
}

pub async fn refuse(target: &OpTarget, options: &RefuseOp, printer: &Printer) -> Result<Exit> {
    let mut route = Route::open(target).await?;
    let status = route.status().await?;
    let held = find(&status, &options.id, target)?;
    let sender = Sender::find(&options.signing, &status, &held.scope, printer).await?;
    show_workspace(&route, &status, printer);
    let call = sender.decide(Kind::Dismissal, Claims { note: options.why.clone(), ..of_held(&status, held) }).await?;
    let progress = match route.call(&call).await? {
        Reply::Refused(refusal) => return Err(outcome::error(&refusal).into()),
        reply => reply.progress()?,
    };
    if progress != Progress::Dismissed {
        return Err(CommandError::refused(
            "the request is no longer held",
            format!("see `hatrack op log{}`", on(target)),
        )
        .into());
    }
    printer.ok(&format!("refused {} on {}", held.scope, status.machine));
    Ok(Exit::Success)
}

/// A person signs a scope that they have typed or confirmed. The status is not signed, and the NATS server can change it.
fn check_scope(route: &Route, target: &OpTarget, options: &SignOp, held: &HeldRequest) -> Result<(), CommandError> {
    let id = &options.id;
    match &options.scope {
        Some(scope) if *scope != held.scope => Err(CommandError::refused(
            format!("the request {id} is for {}, not for {scope}: nothing was signed", held.scope),
            format!(
                "see `hatrack op held{}`; if the machine itself shows another scope, distrust the way to it",
                on(target)
            ),
        )),
        None if options.yes && route.is_by_nats() => Err(CommandError::failed(
            "by NATS, `--yes` needs the scope of the request: nothing was signed",
        )
        .with_hint(format!(
            "run `hatrack op sign {id} SCOPE --yes{}` with the scope that you expect, or leave out `--yes`",
            on(target)
        ))),
        _ => Ok(()),
    }
}

/// The workspace is part of what is signed, so it is shown if nothing says which one is meant.
fn show_workspace(route: &Route, status: &Status, printer: &Printer) {
    if !route.knows_workspace() {
        let Status { machine, workspace, .. } = status;
        printer
            .note(&format!("{machine} says that it is in the workspace {workspace}; `--workspace NAME` checks that"));
    }
}

fn claims(status: &Status, id: &Id, action: &Action, why: &Message) -> Claims {
    let now = clock::now().as_second();
    Claims {
        aud: status.workspace.clone(),
        sub: status.machine.clone(),
        scope: action.clone(),
        expected_state_version: status.state_version.clone(),
        jti: id.clone(),
        iat: now,
        exp: now + LIFETIME,
        why: why.clone(),
        asker: None,
        rule: None,
        note: None,
        req: None,
    }
}

fn of_held(status: &Status, held: &HeldRequest) -> Claims {
    Claims { asker: Message::lossy(&held.asker), ..claims(status, &held.id, &held.scope, &held.why) }
}

fn find<'a>(status: &'a Status, id: &Name, target: &OpTarget) -> Result<&'a HeldRequest, CommandError> {
    let found: Vec<&HeldRequest> =
        status.held.iter().filter(|held| held.id.as_str().starts_with(id.as_str())).collect();
    match found[..] {
        [held] => Ok(held),
        [] => Err(CommandError::refused(
            format!("no request {id} is held on {}", status.machine),
            format!("`hatrack op held{}` lists those that are; they expire after a day", on(target)),
        )),
        // Not even a whole id wins: an asker could choose the beginning of another's id for its own.
        _ => Err(CommandError::refused(
            format!("{id} is the beginning of several ids: {}", list(found.iter().map(|held| &held.id))),
            "give more of it, and decide the longest first",
        )),
    }
}
