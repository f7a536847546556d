//! Phones on the network. adb forgets one that stays away for a minute, and all of them when its server restarts.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::connection::Server;
use super::{State, Transport, View, list};

/// The port of `adb tcpip`, and of `adb connect` without one.
const DEFAULT_PORT: u16 = 5555;

/// The longest attribute of a device.
const MAX_LENGTH: usize = 64;

/// How long `adb connect` may take. It waits 10 s for a phone that has accepted the connection.
const DEADLINE: Duration = Duration::from_secs(30);

/// So many looks in a row at a phone that is offline end its connection. adb tries again by itself, but not after a failed handshake.
const OFFLINE_LOOKS: u32 = 6;

/// Where a phone listens, in the form in which adb lists it: `10.0.0.7:5555`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub struct Address(String);

/// A text that is no [`Address`].
#[derive(Debug, thiserror::Error)]
#[error(
    "a phone needs an IP address or a host name, with a port unless that is 5555, in at most {MAX_LENGTH} characters"
)]
#[non_exhaustive]
pub struct InvalidAddress;

impl TryFrom<String> for Address {
    type Error = InvalidAddress;

    fn try_from(text: String) -> Result<Self, InvalidAddress> {
        let without_port = || text.trim_matches(['[', ']']).parse().map(|ip: IpAddr| SocketAddr::new(ip, DEFAULT_PORT));
        let address = match text.parse::<SocketAddr>().or_else(|_| without_port()) {
            Ok(address) => (address.port() != 0).then(|| address.to_string()),
            Err(_) => by_name(&text),
        };

        address.filter(|address| address.len() <= MAX_LENGTH).map(Self).ok_or(InvalidAddress)
    }
}

fn by_name(text: &str) -> Option<String> {
    let (host, port) = text.split_once(':').map_or((text, Ok(DEFAULT_PORT)), |(host, port)| (host, port.parse()));
    let is_name = host.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-.".contains(&byte))
        && host.bytes().any(|byte| byte.is_ascii_alphabetic());

    port.ok().filter(|port| is_name && *port != 0).map(|port| format!("{host}:{port}"))
}

/// Adds each address that the server does not list, as a phone that is offline.
pub fn add_silent(view: &mut View, addresses: &[Address]) {
    let View::Listed(transports) = view else { return };

    for Address(address) in addresses {
        if transports.iter().all(|transport| transport.serial != *address) {
            transports.push(Transport { serial: address.clone(), state: State::Offline, ..Transport::default() });
        }
    }
}

/// Looks at the server's list after each `period`, and connects the phones that it lacks. A silent one delays no other.
pub async fn keep_connected(server: SocketAddr, addresses: Vec<Address>, period: Duration) {
    let server = Server { address: server, deadline: DEADLINE };
    let mut phones: BTreeMap<String, Attempts> =
        addresses.into_iter().map(|Address(address)| (address, Attempts::default())).collect();

    loop {
        if let Ok(listed) = server.call("host:devices").await {
            let transports = list::parse(&listed);

            for (address, attempts) in &mut phones {
                let state = transports.iter().find(|transport| transport.serial == *address).map(|it| &it.state);
                if let Some(verb) = attempts.next(state) {
                    attempts.running.spawn(request(server, format!("host:{verb}:{address}")));
                }
            }
        }
        sleep(period).await;
    }
}

#[derive(Default)]
struct Attempts {
    running: JoinSet<()>,
    offline_looks: u32,
}

impl Attempts {
    /// What to ask of the server now. `state` is `None` if that does not list the phone.
    fn next(&mut self, state: Option<&State>) -> Option<&'static str> {
        self.running.try_join_next();
        self.offline_looks =
            if matches!(state, Some(State::Offline | State::Connecting)) { self.offline_looks + 1 } else { 0 };

        match state {
            _ if !self.running.is_empty() => None,
            None => Some("connect"),
            Some(_) => (self.offline_looks >= OFFLINE_LOOKS).then_some("disconnect"),
        }
    }
}

/// The next list shows whether it has worked.
async fn request(server: Server, request: String) {
    let answer = server.call(&request).await.unwrap_or_else(|error| error.sentence());

    tracing::debug!(request, answer, "asked the adb server about a phone on the network");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_is_written_as_adb_lists_it() {
        let of = |text: &str| Address::try_from(text.to_owned()).ok().map(|address| address.0);

        for (text, listed) in [
            ("10.0.0.7", "10.0.0.7:5555"),
            ("10.0.0.7:1", "10.0.0.7:1"),
            ("fd00::7", "[fd00::7]:5555"),
            ("[fd00::7]:1", "[fd00::7]:1"),
            ("phone-7.lan", "phone-7.lan:5555"),
        ] {
            assert_eq!(of(text).as_deref(), Some(listed));
        }
        for wrong in ["", "10.0.0.256", "10.0.0.7:0", "10.0.0.0/24", "a:b", "vsock:3:5555", "a b", &"a".repeat(60)] {
            assert_eq!(of(wrong), None, "{wrong}");
        }
    }

    #[test]
    fn only_a_phone_that_stays_offline_is_disconnected() {
        let mut attempts = Attempts::default();
        let mut looks =
            |state: Option<State>, count| (0..count).filter_map(|_| attempts.next(state.as_ref())).collect::<Vec<_>>();

        assert_eq!(looks(None, 1), ["connect"]);
        for state in [State::Device, State::Unauthorized] {
            assert!(looks(Some(State::Offline), 5).is_empty());
            assert!(looks(Some(state), 10).is_empty());
        }
        assert_eq!(looks(Some(State::Offline), 6), ["disconnect"]);
    }
}
