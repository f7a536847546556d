//! Requests to an adb server, for the tunnel and the clean-up of phones. It is not a stable interface.

pub mod reverse;
mod server;
pub mod wire;

pub use self::server::{SMALL_MESSAGE, Server};
