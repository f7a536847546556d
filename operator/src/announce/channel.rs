//! A channel on which records are announced.

use std::error::Error;

use hatrack_api::HatSwap;
use hatrack_hats::ticks::Targets;

/// An Event, the log or NATS.
pub trait Channel: Send {
    /// Name in metrics, in the log and in the checkpoint.
    const NAME: &'static str;

    /// Whether the policy has enabled this channel.
    fn is_enabled(&self, targets: &Targets) -> bool;

    /// Announces a record, which may have been announced before.
    fn announce(
        &mut self,
        swap: &HatSwap,
        targets: &Targets,
    ) -> impl Future<Output = Result<AnnounceOutcome, BoxError>> + Send;
}

/// Why a record was not announced. It is tried again.
pub type BoxError = Box<dyn Error + Send + Sync>;

/// The result of an announcement.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AnnounceOutcome {
    Announced,
    /// The record was announced before.
    Duplicate,
    /// The namespace of the binding is gone or refuses Events, or the record has no binding.
    NoRecipient,
}

impl AnnounceOutcome {
    /// The label in metrics.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Announced => "done",
            Self::Duplicate => "known",
            Self::NoRecipient => "pointless",
        }
    }
}
