//! Who asks, and how often.

use std::cell::RefCell;
use std::collections::HashMap;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use hatrack_ops::config::Config;
use hatrack_ops::refusal::{Reason, Refusal};
use hatrack_ops::token::{self, Claims, Kind};
use nix::unistd::User;

pub struct Asker<'a> {
    /// `persona:NAME` or `asker:NAME`.
    pub name: String,
    pub spiffe_id: Option<&'a str>,
}

pub struct Askers<'a> {
    config: &'a Config,
    per_minute: usize,
    /// The requests of the last minute, by asker.
    recent: RefCell<HashMap<String, Vec<(Instant, Claims)>>>,
}

impl<'a> Askers<'a> {
    pub fn new(config: &'a Config, per_minute: usize) -> Self {
        Self { config, per_minute, recent: RefCell::default() }
    }

    /// The persona that runs as a user. It has no key that it could leak.
    pub fn by_user(&self, id: u32) -> Result<Asker<'a>> {
        let user = User::from_uid(id.into()).with_context(|| format!("failed to look up the user {id}"))?;
        let user = user.map_or_else(|| id.to_string(), |user| user.name);
        let (name, persona) = self.config.personas.iter().find(|(_, persona)| persona.user == user).ok_or_else(|| {
            let hint = "a person adds a signer's key to ssh-agent, or acts as root; a service is defined in hatrack.personas";
            Reason::UnknownSender.refusal(format!("the user {user} is no persona"), hint)
        })?;
        Ok(Asker { name: format!("persona:{name}"), spiffe_id: persona.spiffe_id.as_deref() })
    }

    /// The asker that has signed a request.
    pub fn by_token(&self, token: &str) -> Result<(Asker<'a>, Claims), Refusal> {
        let keys = self.config.askers.iter().map(|(name, asker)| (asker.key, (name, asker)));
        let ((name, asker), Kind::Request, claims) = token::verify(token, keys)? else {
            return Err(token::malformed("it is not a request"));
        };
        Ok((Asker { name: format!("asker:{name}"), spiffe_id: asker.spiffe_id.as_deref() }, claims))
    }

    /// Counts a request. One that is delivered again counts once.
    pub fn count(&self, asker: &Asker<'_>, request: &Claims) -> Result<(), Refusal> {
        let mut all = self.recent.borrow_mut();
        let recent = all.entry(asker.name.clone()).or_default();
        recent.retain(|(time, earlier)| time.elapsed() < Duration::from_mins(1) && earlier != request);
        if recent.len() >= self.per_minute {
            let message = format!("{} has reached its limit of requests: {} in a minute", asker.name, self.per_minute);
            return Err(Reason::Limit.refusal(message, "wait a minute"));
        }
        recent.push((Instant::now(), request.clone()));
        Ok(())
    }
}
