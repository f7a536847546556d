//! Who asks, and how often.

use std::cell::RefCell;
use std::collections::HashMap;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use hatrack_ops::config::Config;
use hatrack_ops::refusal::{Reason, Refusal};
use hatrack_ops::token::{self, Claims, Kind};
use nix::unistd::User;

/// How long a request is remembered: longer than it can be valid.
const MEMORY: Duration = Duration::from_mins(15);

/// A persona of this machine, or an asker that signs its requests.
pub struct Requester<'a> {
    /// `persona:NAME` or `asker:NAME`.
    pub name: String,
    pub spiffe_id: Option<&'a str>,
}

pub struct Requesters<'a> {
    config: &'a Config,
    per_minute: usize,
    /// By requester.
    counted: RefCell<HashMap<String, Vec<Counted>>>,
}

struct Counted {
    request: Claims,
    time: Instant,
    quota: Quota,
}

/// The requests that count together. Anybody can send an old request again, so those have limits of their own.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Quota {
    New,
    Expired,
    /// The machine has a request with this id.
    KnownId,
}

impl<'a> Requesters<'a> {
    pub fn new(config: &'a Config, per_minute: usize) -> Self {
        Self { config, per_minute, counted: RefCell::default() }
    }

    /// The persona that runs as a user. It has no key that it could leak.
    pub fn by_user(&self, id: u32) -> Result<Requester<'a>> {
        let user = User::from_uid(id.into()).with_context(|| format!("failed to look up the user {id}"))?;
        let user = user.map_or_else(|| id.to_string(), |user| user.name);
        let (name, persona) = self.config.personas.iter().find(|(_, persona)| persona.user == user).ok_or_else(|| {
            let hint = "a person adds a signer's key to ssh-agent, or acts as root; a service is defined in hatrack.personas";
            Reason::UnknownSender.refusal(format!("the user {user} is no persona"), hint)
        })?;
        Ok(Requester { name: format!("persona:{name}"), spiffe_id: persona.spiffe_id.as_deref() })
    }

    /// The asker that has signed a request.
    pub fn by_token(&self, token: &str) -> Result<(Requester<'a>, Claims), Refusal> {
        let keys = self.config.askers.iter().map(|(name, asker)| (asker.key, (name, asker)));
        let ((name, asker), Kind::Request, claims) = token::verify(token, keys)? else {
            return Err(token::malformed("it is not a request"));
        };
        Ok((Requester { name: format!("asker:{name}"), spiffe_id: asker.spiffe_id.as_deref() }, claims))
    }

    pub fn has_counted(&self, requester: &Requester<'_>, request: &Claims) -> bool {
        self.counted
            .borrow()
            .get(&requester.name)
            .is_some_and(|all| all.iter().any(|earlier| earlier.request == *request))
    }

    /// Counts a request, unless it comes again.
    pub fn count(
        &self,
        requester: &Requester<'_>,
        request: &Claims,
        quota: Quota,
        now: Instant,
    ) -> Result<(), Refusal> {
        if self.has_counted(requester, request) {
            return Ok(());
        }
        let mut all = self.counted.borrow_mut();
        let counted = all.entry(requester.name.clone()).or_default();
        counted.retain(|earlier| now - earlier.time < MEMORY);
        let alike =
            counted.iter().filter(|earlier| earlier.quota == quota && now - earlier.time < Duration::from_mins(1));
        if alike.count() >= self.per_minute {
            let what = match quota {
                Quota::New => "requests",
                Quota::Expired => "expired requests",
                Quota::KnownId => "requests with a known id",
            };
            let message =
                format!("{} has reached its limit of {what}: {} in a minute", requester.name, self.per_minute);
            return Err(Reason::Limit.refusal(message, "wait a minute"));
        }
        counted.push(Counted { request: request.clone(), time: now, quota });
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn request_counts_only_in_the_minute_of_its_first_arrival() {
        let config = from_value(json!({"workspace": "home", "machine": "gpu-1"})).unwrap();
        let (requesters, requester) =
            (Requesters::new(&config, 1), Requester { name: "asker:pod".to_owned(), spiffe_id: None });
        let start = Instant::now();
        let is_taken = |id: &str, seconds| {
            let claims = json!({"aud": "home", "sub": "gpu-1", "scope": "restart:a", "jti": id, "why": "x",
                "expected_state_version": "", "iat": 0, "exp": 0});
            requesters
                .count(&requester, &from_value(claims).unwrap(), Quota::New, start + Duration::from_secs(seconds))
                .is_ok()
        };
        assert!(is_taken("request-1", 0) && !is_taken("request-2", 59) && is_taken("request-1", 59));
        assert!(is_taken("request-1", 600) && is_taken("request-2", 600) && !is_taken("request-3", 601));
    }
}
