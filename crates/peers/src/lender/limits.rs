//! How much one peer may ask of the lender.

use std::collections::{HashMap, VecDeque};
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;

use tokio::time::Instant;

/// Each request leaves records in the lender's cluster.
pub const MAX_REQUESTS_PER_HOUR: usize = 60;

/// What is counted while it lasts.
#[derive(PartialEq, Eq, Hash)]
pub enum Use {
    /// By the name of the peer.
    Connection(String),
    /// The other calls, so that a peer with all its connections can still give the hat back.
    Call(String),
    /// By the name of the binding.
    Follower(String),
}

#[derive(Default)]
pub struct Limits {
    uses: Mutex<HashMap<Use, Weak<()>>>,
    requests: Mutex<HashMap<String, VecDeque<Instant>>>,
}

impl Limits {
    /// Counts a use until the result is dropped. `None` if there are `most` already.
    pub fn take(&self, what: Use, most: usize) -> Option<Arc<()>> {
        let mut uses = self.uses.lock().unwrap_or_else(PoisonError::into_inner);
        uses.retain(|_, holders| holders.strong_count() > 0);
        let holder = uses.get(&what).and_then(Weak::upgrade).unwrap_or_default();
        uses.insert(what, Arc::downgrade(&holder));
        (Arc::strong_count(&holder) <= most).then_some(holder)
    }

    /// Counts a new request, unless the peer has made too many.
    pub fn admits_request(&self, peer: &str, now: Instant) -> bool {
        let mut requests = self.requests.lock().unwrap_or_else(PoisonError::into_inner);
        let times = requests.entry(peer.to_owned()).or_default();
        times.retain(|time| now - *time < Duration::from_hours(1));
        let is_admitted = times.len() < MAX_REQUESTS_PER_HOUR;
        times.extend(is_admitted.then_some(now));
        is_admitted
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_use_counts_for_its_peer_until_it_ends() {
        let limits = Limits::default();
        let take = |peer: &str| limits.take(Use::Call(peer.to_owned()), 2);
        let (first, _second) = (take("a").unwrap(), take("a").unwrap());
        assert!(take("a").is_none() && take("b").is_some());
        drop(first);
        assert!(take("a").is_some());
    }

    #[test]
    fn a_request_counts_for_its_peer_for_an_hour() {
        let (limits, start) = (Limits::default(), Instant::now());
        assert!((0..MAX_REQUESTS_PER_HOUR).all(|_| limits.admits_request("a", start)));
        assert!(!limits.admits_request("a", start + Duration::from_mins(59)) && limits.admits_request("b", start));
        assert!(limits.admits_request("a", start + Duration::from_hours(1)));
    }
}
