//! The wall clock. Nothing else in this crate reads it (`cli/clippy.toml`).
//!
//! `HATRACK_CLOCK` names a file with a time. The clock then stands at that time until the file changes. Such a clock is for folder-based
//! clusters alone: with it, a token or an order could outlive its limit, and a command could outlive the term of its hat.

use std::path::{Path, PathBuf};
use std::sync::{Mutex, OnceLock, PoisonError};
use std::time::Duration;

use jiff::Timestamp;

const VARIABLE: &str = "HATRACK_CLOCK";

/// The time in unit tests: 2026-01-31T14:03:20Z.
const IN_UNIT_TESTS: Timestamp = Timestamp::constant(1_769_868_200, 0);

/// How soon a wait notices that the system's clock has jumped, as it does after a suspend.
const SYSTEM_POLL: Duration = Duration::from_secs(1);

/// How soon a wait notices that the file has changed.
const FILE_POLL: Duration = Duration::from_millis(20);

static SET: OnceLock<SetClock> = OnceLock::new();

struct SetClock {
    file: PathBuf,
    /// Holds while the file is being rewritten.
    last: Mutex<Timestamp>,
}

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("failed to read the time in `{}`, which {VARIABLE} names", file.display())]
    Unreadable { file: PathBuf, source: Box<dyn std::error::Error + Send + Sync> },
    #[error("{VARIABLE} sets the clock, but {0} needs the real time")]
    NotReal(&'static str),
}

impl Error {
    pub fn hint(&self) -> String {
        match self {
            Self::Unreadable { .. } => {
                format!("write a time such as `2026-01-31T14:03:00Z` into the file, or unset {VARIABLE}")
            }
            Self::NotReal(_) => format!("unset {VARIABLE}; it works only with `--cluster DIR`"),
        }
    }
}

/// Sets the clock, if the environment asks for that.
pub fn init() -> Result<(), Error> {
    if let Some(file) = std::env::var_os(VARIABLE).filter(|file| !file.is_empty()).map(PathBuf::from) {
        let last = Mutex::new(read(&file)?);
        SET.get_or_init(|| SetClock { file, last });
    }
    Ok(())
}

fn read(file: &Path) -> Result<Timestamp, Error> {
    let read = || Ok(hatrack_service::text::read(file)?.trim().parse()?);
    read().map_err(|source| Error::Unreadable { file: file.to_owned(), source })
}

#[expect(clippy::disallowed_methods, reason = "this is the clock")]
pub fn now() -> Timestamp {
    match SET.get() {
        Some(clock) => {
            let mut last = clock.last.lock().unwrap_or_else(PoisonError::into_inner);
            *last = read(&clock.file).unwrap_or(*last);
            *last
        }
        None if cfg!(test) => IN_UNIT_TESTS,
        None => Timestamp::now(),
    }
}

/// Fails if the clock is set. `what` needs the real time.
pub fn must_be_real(what: &'static str) -> Result<(), Error> {
    if SET.get().is_some() { Err(Error::NotReal(what)) } else { Ok(()) }
}

/// Waits until the clock has reached a time.
pub async fn sleep_until(time: Timestamp) {
    let poll = if SET.get().is_some() { FILE_POLL } else { SYSTEM_POLL };
    while let Some(left) = Duration::try_from(time.duration_since(now())).ok().filter(|left| !left.is_zero()) {
        tokio::time::sleep(left.min(poll)).await;
    }
}

/// The result of a future, or `None` if the clock reaches the time first.
pub async fn timeout_at<T>(time: Timestamp, future: impl Future<Output = T>) -> Option<T> {
    tokio::select! {
        biased;
        result = future => Some(result),
        () = sleep_until(time) => None,
    }
}
