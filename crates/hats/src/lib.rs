//! The rules of hats: who may wear which hat, when, and on which node. No I/O and no clock: the time is an argument.
//!
//! * [`decide`](decide()) returns the actions for a [`World`] at a [`Moment`]. The operator, dry runs and clusters in a folder all use it.
//! * [`decide_endings`] and [`lapses`] take authority back without a complete [`World`].
//! * [`batches`] says which of them can be carried out side by side.
//! * [`World::apply`] applies an action after it was carried out.
//! * [`throttles`] has the rules for requests, [`placement`] the choice of nodes, [`lifecycle`] the transitions.
//!
//! Missing data holds a request, and never admits it.

pub mod action;
pub mod authority;
pub mod batches;
pub mod conflicts;
mod cooldown;
pub mod decide;
pub mod explain;
mod gangs;
pub mod graph;
pub mod health;
pub mod lapses;
pub mod lifecycle;
mod moment;
pub mod new_hats;
mod objects;
mod periods;
pub mod placement;
pub mod probation;
pub mod quorum;
mod record;
pub mod record_cache;
mod record_index;
mod request;
pub mod requirements;
mod reservations;
pub mod retention;
pub mod succession;
pub mod supervision;
pub mod throttles;
pub mod ticks;
mod turns;
mod types;
pub mod umwelts;
mod unused;
pub mod world;

pub use action::{Action, Plan, Uid};
pub use decide::{decide, decide_at_most, decide_by, decide_endings, obstacles, why};
pub use moment::Moment;
pub use periods::Periods;
pub use types::Listed;
pub use world::World;
