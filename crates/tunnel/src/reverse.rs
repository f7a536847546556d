//! `adb reverse` between proxy and gate. The gate never learns where a reverse leads, and the wearer never names a socket of the machine.
//!
//! ```text
//!   proxy                                          gate
//!   reverse:hatrack:[norebind:]SOCKET        ──>   lets the phone listen
//!                                            <──   OKAY, and a `Listening`
//!                                            <──   a byte for each connection of the phone
//!   reverse:hatrack-take:TICKET, once more   ──>   OKAY, and that connection
//!   the end of the first session             ──>   removes the listener
//! ```
//!
//! An older gate refuses both requests, as it does all that begin with `reverse`.

use serde::{Deserialize, Serialize};

pub const LISTEN: &str = "reverse:hatrack:";
pub const TAKE: &str = "reverse:hatrack-take:";

/// Before a socket, it keeps a listener that exists.
pub const NO_REBIND: &str = "norebind:";

#[derive(Serialize, Deserialize)]
pub struct Listening {
    /// The port, if the phone has named one.
    pub port: Option<u16>,
    /// What the phone's list shows as the target.
    pub target: String,
    /// Takes a connection. The phone does not learn it.
    pub ticket: String,
}
