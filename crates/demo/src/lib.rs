//! The simulated rack of `hatrack try --rack`: its machines, its hats, the colleagues who compete for them, and when a machine fails.
//!
//! It makes no decision about a hat, and reads neither a file nor the clock. The command line writes it into a folder, and runs the real
//! scheduler there. This crate is a part of the command line. Its items are not a stable interface.

pub mod colleagues;
pub mod hats;
pub mod machines;
pub mod outages;
