//! What an adb client asks of its server (AOSP `packages/modules/adb`: `sockets.cpp`, and `handle_host_request` in `adb.cpp`).
//!
//! The gate never passes a request for the server on: it writes its own. A mistake here can refuse a request, but cannot widen one.

/// Which phone a request means.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Selector {
    /// The only one.
    Any,
    /// The only one on USB.
    Usb,
    /// The only one on the network.
    Network,
    /// As in `adb -s`.
    Name(String),
    /// As in `adb -t`.
    Id(u64),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Request {
    /// For the server.
    Host(Selector, Service),
    /// For the server, and not known here.
    Unknown,
    /// For the phone that the connection has selected.
    Phone,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Service {
    Version,
    HostFeatures,
    List {
        is_long: bool,
    },
    Track {
        is_long: bool,
    },
    /// Selects the phone for the next request. `tport` answers with its id.
    Select {
        tells_id: bool,
    },
    SerialNumber,
    /// A request with a text for an answer.
    Query(&'static str),
    /// `via` is the kind of connection. A state is one of adb's lists, `any` or `disconnect`.
    WaitFor {
        via: Selector,
        states: Vec<String>,
    },
    Forwarding(Forwarding),
    /// [`STAY`].
    Stay,
}

/// `adb forward`. Sockets are in adb's form: `tcp:8080`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Forwarding {
    Add { local: String, remote: String, may_replace: bool },
    Remove { local: String },
    RemoveAll,
    List,
}

/// hatrack's own request, which only keeps its session open.
pub const STAY: &str = "host:hatrack-stay";

/// hatrack's own request for a session that answers one [question](Service::is_question) after the other.
pub(crate) const QUESTIONS: &str = "host:hatrack-questions";

impl Service {
    /// Whether it changes nothing, and has one text for an answer.
    pub(crate) fn is_question(&self) -> bool {
        match self {
            Self::Version | Self::HostFeatures | Self::List { .. } | Self::SerialNumber => true,
            Self::Query(query) => *query != "reconnect",
            _ => false,
        }
    }
}

const QUERIES: [&str; 4] = ["features", "get-state", "get-devpath", "reconnect"];

impl Request {
    pub fn parse(request: &[u8]) -> Self {
        // The server also takes these after a phone was selected.
        match request.strip_prefix(b"host") {
            Some(rest) => str::from_utf8(rest).ok().and_then(of_host).unwrap_or(Self::Unknown),
            None => Self::Phone,
        }
    }
}

impl Selector {
    /// A request about this phone.
    pub fn request(&self, service: &str) -> String {
        match self {
            Self::Any => format!("host:{service}"),
            Self::Usb => format!("host-usb:{service}"),
            Self::Network => format!("host-local:{service}"),
            Self::Name(name) => format!("host-serial:{name}:{service}"),
            Self::Id(id) => format!("host-transport-id:{id}:{service}"),
        }
    }

    fn of_kind(word: &str) -> Option<Self> {
        match word {
            "any" => Some(Self::Any),
            "usb" => Some(Self::Usb),
            "local" => Some(Self::Network),
            _ => None,
        }
    }
}

/// `text` follows `host`.
fn of_host(text: &str) -> Option<Request> {
    let (kind, rest) = text.split_once(':')?;
    let about = |selector: Selector, text: &str| Some(Request::Host(selector, service(text)?));
    match kind {
        "" => selection(rest).or_else(|| about(Selector::Any, rest)),
        "-usb" => about(Selector::Usb, rest),
        "-local" => about(Selector::Network, rest),
        "-transport-id" => rest.split_once(':').and_then(|(id, rest)| about(Selector::Id(id.parse().ok()?), rest)),
        // A name may have colons: `10.0.0.7:5555`, `usb:3-1.2`.
        "-serial" => rest.match_indices(':').find_map(|(at, _)| {
            let service = service(&rest[at + 1..])?;
            Some(Request::Host(Selector::Name(rest[..at].to_owned()), service))
        }),
        _ => None,
    }
}

fn selection(text: &str) -> Option<Request> {
    let named = |name: &str| Some(Selector::Name(name.to_owned()));
    let selector = match text.split_once(':') {
        Some(("tport", rest)) => rest.strip_prefix("serial:").map_or_else(|| Selector::of_kind(rest), named),
        Some(("transport", name)) => named(name),
        Some(("transport-id", id)) => id.parse().ok().map(Selector::Id),
        Some(_) => None,
        None => text.strip_prefix("transport-").and_then(Selector::of_kind),
    };
    Some(Request::Host(selector?, Service::Select { tells_id: text.starts_with("tport") }))
}

fn service(text: &str) -> Option<Service> {
    if let Some(rest) = text.strip_prefix("wait-for-") {
        let (via, states) = rest.split_once('-')?;
        let states = states.split('-').map(str::to_owned).collect();
        return Some(Service::WaitFor { via: Selector::of_kind(via)?, states });
    }
    match text {
        "version" => Some(Service::Version),
        "host-features" => Some(Service::HostFeatures),
        "devices" | "devices-l" => Some(Service::List { is_long: text.ends_with("-l") }),
        "track-devices" | "track-devices-l" => Some(Service::Track { is_long: text.ends_with("-l") }),
        "get-serialno" => Some(Service::SerialNumber),
        "hatrack-stay" => Some(Service::Stay),
        _ => match QUERIES.into_iter().find(|query| *query == text) {
            Some(query) => Some(Service::Query(query)),
            None => forwarding(text).map(Service::Forwarding),
        },
    }
}

pub(crate) fn forwarding(text: &str) -> Option<Forwarding> {
    match text.split_once(':') {
        Some(("forward", rest)) => {
            let kept = rest.strip_prefix("norebind:");
            let (local, remote) = kept.unwrap_or(rest).split_once(';')?;
            Some(Forwarding::Add { local: local.to_owned(), remote: remote.to_owned(), may_replace: kept.is_none() })
        }
        Some(("killforward", local)) => Some(Forwarding::Remove { local: local.to_owned() }),
        None if text == "killforward-all" => Some(Forwarding::RemoveAll),
        None if text == "list-forward" => Some(Forwarding::List),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn parse(text: &str) -> Request {
        Request::parse(text.as_bytes())
    }

    #[test]
    fn names_keep_their_colons() {
        for name in ["R58M1", "10.0.0.7:5555", "[fd00::7]:5555", "usb:3-1.2", "adb-A (2)._adb-tls-connect._tcp"] {
            let named = || Selector::Name(name.to_owned());
            assert_eq!(parse(&named().request("get-state")), Request::Host(named(), Service::Query("get-state")));
            let add = Forwarding::Add { local: "tcp:1".to_owned(), remote: "jdwp:2".to_owned(), may_replace: false };
            let forward = parse(&named().request("forward:norebind:tcp:1;jdwp:2"));
            assert_eq!(forward, Request::Host(named(), Service::Forwarding(add)));
            for (prefix, tells_id) in [("host:tport:serial", true), ("host:transport", false)] {
                assert_eq!(parse(&format!("{prefix}:{name}")), Request::Host(named(), Service::Select { tells_id }));
            }
        }
    }

    #[test]
    fn each_selector_is_read_as_it_is_written() {
        for selector in [Selector::Any, Selector::Usb, Selector::Network, Selector::Id(7)] {
            assert_eq!(parse(&selector.request("get-serialno")), Request::Host(selector, Service::SerialNumber));
        }
        assert_eq!(parse(STAY), Request::Host(Selector::Any, Service::Stay));
    }

    proptest! {
        #[test]
        fn nothing_that_the_server_would_take_goes_to_a_phone(rest in "(:|-serial|-usb|-transport-id|kill|tport|7|é|\\x00){0,8}", tail: Vec<u8>) {
            prop_assert_ne!(parse(&format!("host{rest}")), Request::Phone);
            prop_assert_ne!(Request::parse(&[b"host", rest.as_bytes(), &tail].concat()), Request::Phone);
        }
    }
}
