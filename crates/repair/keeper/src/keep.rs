//! The keeper: turns each request into an order or a hold. Both go into the journal of the machine concerned, so the keeper stores nothing,
//! and held requests can be signed while it is stopped.

mod disruption_lock;
mod requesters;

use std::cell::RefCell;
use std::convert::Infallible;
use std::time::Instant;

use anyhow::{Context, Result, ensure};
use futures::future::select_all;
use hatrack_ops::config::{self, Config};
use hatrack_ops::key::PrivateKey;
use hatrack_ops::policy::{Condition, Judgement, Policy};
use hatrack_ops::protocol::{Call, Progress, Query, Reply};
use hatrack_ops::refusal::{Reason, Refusal};
use hatrack_ops::token::{Claims, Kind};
use hatrack_ops::validated::{Message, Name};
use hatrack_transport::nats::{Nats, Stream};
use hatrack_transport::socket;
use jiff::Timestamp;

use self::disruption_lock::DisruptionLock;
use self::requesters::{Quota, Requester, Requesters};
use crate::{agent, settings};

struct Keeper<'a> {
    config: &'a Config,
    settings: &'a config::Keeper,
    policy: Policy,
    key: PrivateKey,
    requesters: Requesters<'a>,
    /// The newest connection.
    nats: RefCell<Option<Nats>>,
}

pub async fn run(config: &Config) -> Result<Infallible> {
    let settings = config.keeper.as_ref().context("this machine has no keeper: set hatrack.ops.keeper.enable")?;
    let keeper = Keeper {
        config,
        settings,
        policy: settings::valid_policy(&settings.policy, config)?,
        key: key(config, settings)
            .with_context(|| format!("failed to use the key `{}`", settings.key_file.display()))?,
        requesters: Requesters::new(config, settings.requests_per_minute),
        nats: RefCell::default(),
    };
    let listener = socket::listen(&settings.socket).await?;
    tokio::spawn(hatrack_service::systemd::report(String::new));
    tracing::info!("taking requests");
    Ok(tokio::select! {
        never = socket::serve(listener, async |call, user| reply(keeper.answer(call, user).await)) => never,
        never = Nats::stay_connected(config, async |nats| keeper.session(nats).await) => never,
    })
}

fn key(config: &Config, settings: &config::Keeper) -> Result<PrivateKey> {
    let key: PrivateKey = hatrack_service::text::read(&settings.key_file)?.parse()?;
    ensure!(
        config.signers.values().any(|signer| signer.keeper && signer.key == key.public()),
        "no keeper among the signers has it: hatrack.ops.keeper.publicKey must be `{}`",
        key.public()
    );
    Ok(key)
}

/// A refusal is an answer. After any other error the request may come again.
fn reply(result: Result<Reply>) -> Reply {
    result.unwrap_or_else(|error| {
        tracing::warn!(error = format!("{error:#}"), "a request was not passed on");
        error.downcast().map_or_else(|error| Reply::Unanswered(format!("{error:#}")), Reply::Refused)
    })
}

impl Keeper<'_> {
    fn machines(&self) -> impl Iterator<Item = &Name> {
        let own = &self.config.machine;
        self.settings.machines.iter().filter(move |machine| *machine != own).chain([own])
    }

    async fn session(&self, nats: &Nats) -> Result<Infallible> {
        self.nats.replace(Some(nats.clone()));
        let answer = async |token| reply(self.take_signed(token).await);
        select_all(self.machines().map(|machine| Box::pin(nats.serve_queue(Stream::Requests, machine, &answer))))
            .await
            .0
    }

    fn nats(&self) -> Result<Nats> {
        self.nats.borrow().clone().context("the keeper has no connection to NATS")
    }

    async fn answer(&self, call: Call, user: u32) -> Result<Reply> {
        match call {
            Call::Ask(claims) => self.take(&self.requesters.by_user(user)?, Claims { req: None, ..*claims }).await,
            Call::Request(token) => self.take_signed(token).await,
            Call::Forward(machine, query) => {
                self.keeps(&self.config.workspace, &machine)?;
                self.call(&machine, &Call::Query(query)).await
            }
            Call::Query(_) | Call::Deliver(_) | Call::Unsigned(..) => Err(Reason::Malformed
                .refusal("the keeper takes only requests", "a person decides, with a signer's key")
                .into()),
        }
    }

    async fn take_signed(&self, token: String) -> Result<Reply> {
        let (requester, claims) = self.requesters.by_token(&token)?;
        self.take(&requester, Claims { req: Some(token), ..claims }).await
    }

    fn keeps(&self, workspace: &Name, machine: &Name) -> Result<(), Refusal> {
        if *workspace == self.config.workspace && self.machines().any(|kept| kept == machine) {
            return Ok(());
        }
        Err(Reason::WrongMachine.refusal(
            format!("the keeper of {} does not judge requests for {machine} in {workspace}", self.config.machine),
            "ask the keeper of that machine, or add it to hatrack.ops.keeper.machines",
        ))
    }

    /// Id, times and state version stay those of the request, so a request that comes again gives the same order.
    async fn take(&self, requester: &Requester<'_>, request: Claims) -> Result<Reply> {
        self.keeps(&request.aud, &request.sub)?;
        self.count(requester, &request).await?;
        let claims = Claims { asker: Message::lossy(&requester.name), rule: None, note: None, ..request };
        let confirm = async |condition: &Condition| {
            self.confirm(condition, requester, &claims.sub).await.map_err(|error| format!("{error:#}"))
        };
        let judgement = self.policy.judge(&requester.name, &claims.sub, &claims.scope, confirm).await;
        tracing::info!(id = %claims.jti, asker = requester.name, scope = %claims.scope, ?judgement, "judged");
        match judgement {
            Judgement::Sign(rule) => Box::pin(self.order(claims, rule)).await,
            Judgement::Hold(why) => self.hold(claims, &why).await,
        }
    }

    /// Journals show signed requests, so anybody may send one again, also to a keeper that has started since. That must not use up
    /// its requester's limit. The requester, in turn, may sign new requests with a known id.
    async fn count(&self, requester: &Requester<'_>, request: &Claims) -> Result<()> {
        let mut quota = Quota::New;
        if request.req.is_some() && !self.requesters.has_counted(requester, request) {
            let progress = self.call(&request.sub, &Call::Query(Query::Progress(request.jti.clone()))).await?;
            if progress.progress()? != Progress::Unknown {
                quota = Quota::KnownId;
            } else if !request.is_valid_at(Timestamp::now()) {
                quota = Quota::Expired;
            }
        }
        Ok(self.requesters.count(requester, request, quota, Instant::now())?)
    }

    /// Fails unless the condition is known to be met.
    async fn confirm(&self, condition: &Condition, requester: &Requester<'_>, machine: &Name) -> Result<()> {
        ensure!(*machine == self.config.machine, "a keeper sees that only on its own machine");
        let agent = self.config.agent.as_ref().context("this machine has no agent that could tell")?;
        match condition {
            Condition::ApiAway => {
                let away = agent::api_away(agent, &agent::http_get(agent, "/metrics").await?.1)?;
                ensure!(away.is_some(), "the API server has not been away for {}", agent.api_away_after);
            }
            Condition::Hat(hat) => {
                let id = requester.spiffe_id.with_context(|| format!("{} has no spiffeID", requester.name))?;
                ensure!(agent::wears(agent, id, hat).await?, "{id} does not wear it here");
            }
        }
        Ok(())
    }

    async fn order(&self, claims: Claims, rule: Name) -> Result<Reply> {
        let machine = &claims.sub;
        let status = self.call(machine, &Call::Query(Query::Status)).await?.status()?;
        if status.persons_only {
            return self.hold(claims, "the last two operations did not succeed").await;
        }
        let mut lock = None;
        if status.operations.get(claims.scope.operation()).is_some_and(|operation| operation.disruptive) {
            match async { DisruptionLock::acquire(self.nats()?, &claims).await }.await {
                Ok(acquired) => lock = Some(acquired),
                Err(error) => return self.hold(claims, &format!("keepers take turns at this, and {error:#}")).await,
            }
        }
        let order = Claims { rule: Some(rule), ..claims.clone() }.sign(Kind::Order, &self.key);
        let reply = self.call(machine, &Call::Deliver(order)).await?;
        if let Some(lock) = lock.filter(|_| !matches!(reply, Reply::Progress(Progress::Running) | Reply::Unanswered(_)))
        {
            lock.release().await;
        }
        Ok(reply)
    }

    async fn hold(&self, claims: Claims, why: &str) -> Result<Reply> {
        let hold = Claims { note: Message::lossy(why), ..claims };
        self.call(&hold.sub, &Call::Deliver(hold.sign(Kind::Hold, &self.key))).await
    }

    async fn call(&self, machine: &Name, call: &Call) -> Result<Reply> {
        if *machine == self.config.machine {
            socket::call(&self.config.apply.socket, call).await
        } else {
            Box::pin(self.nats()?.call(machine, call)).await
        }
    }
}
