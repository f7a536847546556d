//! Gatekeeper's policies and the rules of hats over one table of cases.

mod agreement;
mod policies;

/// The time of all cases: 2026-01-31T14:03:20Z.
const NOW: jiff::Timestamp = jiff::Timestamp::constant(1_769_868_200, 0);
