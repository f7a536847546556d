//! Names that were released and have a successor. `tests/released/compile` compiles their users.

#![allow(deprecated, reason = "the aliases use each other")]

use std::time::Duration;

use tracing_subscriber::filter::Targets;

use crate::backoff::ExponentialBackoff;
use crate::log::{self, FailureLog, Format};

/// The former name of [`ExponentialBackoff`].
#[deprecated(note = "renamed to `ExponentialBackoff`")]
pub type Pause = ExponentialBackoff;

impl ExponentialBackoff {
    /// The delay after another failure.
    #[deprecated(note = "renamed to `next_delay`")]
    pub fn again(&mut self) -> Duration {
        self.next_delay()
    }
}

/// The former name of [`FailureLog`].
#[deprecated(note = "renamed to `FailureLog`")]
pub type Trouble = FailureLog;

/// Starts logging to standard error. Call this once.
#[deprecated(note = "use `Options::init`")]
pub fn begin(format: Format, filter: Targets) {
    log::init(format, filter);
}

/// The former name of [`crate::systemd`].
#[deprecated(note = "renamed to `systemd`, and `tell` to `notify`")]
pub mod manager {
    use sd_notify::NotifyState;

    pub use crate::systemd::report;

    /// Sends a notification. Without systemd this does nothing.
    pub fn tell(state: &[NotifyState]) {
        crate::systemd::notify(state);
    }
}

/// The former name of [`crate::endpoints`].
#[deprecated(note = "renamed to `endpoints`, `Pages` to `Endpoints`, and `doubts` to `problems`")]
pub mod pages {
    use std::fmt;
    use std::sync::Arc;

    use tokio::net::TcpListener;

    pub use crate::endpoints::listen;
    use crate::endpoints::{self, Endpoints};

    /// Content of the endpoints.
    pub trait Pages: Send + Sync + 'static {
        /// The metrics as text (OpenMetrics 1.0).
        fn metrics(&self) -> impl Future<Output = Result<String, fmt::Error>> + Send;

        /// Reasons why the program is not ready; empty if it is.
        fn doubts(&self) -> Vec<String>;
    }

    struct Adapter<P>(Arc<P>);

    impl<P: Pages> Endpoints for Adapter<P> {
        async fn metrics(&self) -> Result<String, fmt::Error> {
            self.0.metrics().await
        }

        fn problems(&self) -> Vec<String> {
            self.0.doubts()
        }
    }

    /// Serves the endpoints forever.
    pub async fn serve(listener: TcpListener, pages: Arc<impl Pages>) {
        endpoints::serve(listener, Arc::new(Adapter(pages))).await;
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpStream;

    use super::*;

    struct Unready;

    impl pages::Pages for Unready {
        async fn metrics(&self) -> Result<String, std::fmt::Error> {
            Ok("up 1\n".to_owned())
        }

        fn doubts(&self) -> Vec<String> {
            vec!["no lease".to_owned()]
        }
    }

    #[tokio::test]
    async fn pages_are_served_as_endpoints() {
        let listener = pages::listen(([127, 0, 0, 1], 0).into()).await.unwrap();
        let address = listener.local_addr().unwrap();
        tokio::spawn(pages::serve(listener, Arc::new(Unready)));
        for (path, status, body) in [("/metrics", "200", "up 1\n"), ("/readyz", "503", "no lease\n")] {
            let (mut stream, mut answer) = (TcpStream::connect(address).await.unwrap(), String::new());
            stream.write_all(format!("GET {path} HTTP/1.0\r\n\r\n").as_bytes()).await.unwrap();
            stream.read_to_string(&mut answer).await.unwrap();
            assert!(answer.split(' ').nth(1) == Some(status) && answer.ends_with(body), "{answer}");
        }
    }

    #[test]
    fn pause_doubles() {
        let mut pause = Pause::new(Duration::from_secs(2), Duration::from_secs(8));
        for longest in [2.0, 4.0, 8.0, 8.0] {
            assert!((longest / 2.0..=longest).contains(&pause.again().as_secs_f64()));
        }
    }
}
