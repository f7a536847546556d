//! Counts requests to the API server by verb and outcome, and times its outages.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;

use super::outcome::{Failure, tls_error};

/// Requests to the API server by verb and outcome.
#[derive(Debug, Clone, Default)]
pub struct Requests {
    pub counts: Family<RequestLabels, Counter>,
    /// When the first of the requests failed that have all had no answer, or a 5xx.
    away_since: Arc<Mutex<Option<Instant>>>,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
pub struct RequestLabels {
    verb: &'static str,
    outcome: &'static str,
}

impl Requests {
    /// Counts a finished request.
    pub fn count(&self, verb: &'static str, failure: Option<&Failure>) {
        let outcome = failure.map_or("ok", Failure::label);
        self.counts.get_or_create(&RequestLabels { verb, outcome }).inc();
        let mut since = self.away_since();
        match failure {
            // The server runs, and a restart would not make the two trust each other.
            Some(Failure::Unreachable(cause)) if tls_error(cause.as_ref()).is_some() => *since = None,
            Some(Failure::Unreachable(_) | Failure::Timeout(_)) => _ = since.get_or_insert_with(Instant::now),
            Some(Failure::Server { status, .. }) if status.is_server_error() => {
                since.get_or_insert_with(Instant::now);
            }
            Some(Failure::Broken(_)) => {}
            _ => *since = None,
        }
    }

    /// For how long the API server has been away. One that asks for patience is not.
    pub fn away(&self) -> Duration {
        self.away_since().map_or(Duration::ZERO, |since| since.elapsed())
    }

    fn away_since(&self) -> MutexGuard<'_, Option<Instant>> {
        self.away_since.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use http::StatusCode;

    use super::*;

    #[test]
    fn only_silence_and_server_errors_count_as_away() {
        let answer = |status| Some(Failure::of_response(StatusCode::from_u16(status).unwrap(), None, b""));
        let distrust = std::io::Error::other(rustls::Error::from(rustls::CertificateError::Expired));
        for (failure, stays) in [
            (answer(503), true),
            (Some(Failure::Unreachable(distrust.into())), false),
            (answer(403), false),
            (answer(405), false),
            (answer(429), false),
            (None, false),
        ] {
            let requests = Requests::default();
            requests.count("get", Some(&Failure::Timeout(Duration::ZERO)));
            let since = requests.away_since().unwrap();
            requests.count("get", failure.as_ref());
            assert_eq!(*requests.away_since(), stays.then_some(since), "{failure:?}");
        }
    }
}
