//! The wearer's phones in the list of the machine's adb server.

use std::fmt::Write;

use hatrack_adb::wire::Refusal;
use hatrack_discover::phone::adb::{State, Transport, list};

use crate::request::Selector;

/// adb's text for a phone without a serial number.
const NO_SERIAL: &str = "(no serial number)";

pub struct Phone {
    /// The name in the hat's variables. Lists show it in place of the serial number, which may be missing or that of another phone too.
    pub name: String,
    /// The number of adb's connection to it. Unlike a name, it never comes to mean another phone.
    pub id: u64,
    pub state: String,
    pub is_on_usb: bool,
    /// What follows the serial number in the long list.
    details: String,
}

impl Phone {
    /// Whether adb's `wait-for` finds it (`acquire_one_transport`). A phone on the network stays in the list while it is away.
    pub fn is_connected(&self) -> bool {
        !["offline", "connecting", "authorizing", "unauthorized", "no permissions"].contains(&self.state.as_str())
    }

    /// As `MatchesTarget` of adb: by name, by its host without the port, or by a word of the long list.
    fn is_called(&self, name: &str) -> bool {
        let address = name.strip_prefix("tcp:").unwrap_or(name);
        let host = self.name.rsplit_once(':').map(|(host, _)| host);
        let is_host = host.is_some_and(|host| [host, host.trim_matches(['[', ']'])].contains(&address));
        let is_detail = ["usb:", "product:", "model:", "device:"].iter().any(|key| name.starts_with(key));

        self.name == name
            || (!self.is_on_usb && (self.name == address || is_host))
            || (is_detail && self.details.split(' ').any(|word| word == name))
    }
}

pub struct Phones(Vec<Phone>);

impl Phones {
    /// `list` is the answer to `host:devices-l`. A name that several connections have means none, until the agent has told them apart.
    pub fn of(list: &str, names: &[String]) -> Self {
        let lines: Vec<(Transport, &str)> =
            list.lines().filter_map(|line| Some((list::parse(line).pop()?, line))).collect();
        let phone = |name: &String| {
            let mut found =
                lines.iter().filter(|(known, _)| known.serial == *name || known.bus_address.as_ref() == Some(name));
            let (transport, line) = found.next().filter(|_| found.next().is_none())?;
            let serial = if transport.serial.is_empty() { NO_SERIAL } else { &transport.serial };
            let details = line.trim().strip_prefix(serial)?.trim_start();
            let state = match transport.state {
                State::NoPermissions(_) => "no permissions",
                _ => details.split(' ').next()?,
            };
            Some(Phone {
                name: name.clone(),
                id: transport.id?,
                state: state.to_owned(),
                is_on_usb: transport.bus_address.is_some(),
                details: details.to_owned(),
            })
        };
        Self(names.iter().filter_map(phone).collect())
    }

    /// The text of `adb devices`, or of `adb devices -l`.
    pub fn list(&self, is_long: bool) -> String {
        let mut text = String::new();
        for Phone { name, state, details, .. } in &self.0 {
            _ = if is_long { writeln!(text, "{name:<22} {details}") } else { writeln!(text, "{name}\t{state}") };
        }
        text
    }

    /// Fails if the selector means several.
    pub fn select(self, selector: &Selector) -> Result<Option<Phone>, Refusal> {
        let mut found = self.0.into_iter().filter(|phone| match selector {
            Selector::Any => true,
            Selector::Usb => phone.is_on_usb,
            Selector::Network => !phone.is_on_usb,
            Selector::Name(name) => phone.is_called(name),
            Selector::Id(id) => phone.id == *id,
        });
        match (found.next(), found.next()) {
            (only, None) => Ok(only),
            _ => Err(Refusal("more than one device/emulator".to_owned())),
        }
    }
}

/// adb's own words, which tools look for. The phone of another wearer is as one that does not exist.
pub fn not_found(selector: &Selector) -> Refusal {
    Refusal(match selector {
        Selector::Any => "no devices/emulators found".to_owned(),
        Selector::Usb => "no devices found".to_owned(),
        Selector::Network => "no emulators found".to_owned(),
        Selector::Name(name) => format!("device '{name}' not found"),
        Selector::Id(id) => format!("no device with transport id '{id}'"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIST: &str = "\
        (no serial number)     device usb:1-1 product:a model:b device:c transport_id:1\n\
        TWIN                   device usb:1-2 transport_id:2\n\
        TWIN                   offline usb:1-3 transport_id:3\n\
        LOCKED                 no permissions (user in plugdev group); see [x] usb:1-4 transport_id:4\n\
        10.0.0.7:5555          device product:x transport_id:2 model:y device:z transport_id:5\n";

    fn phones(names: &[&str]) -> Phones {
        Phones::of(LIST, &names.iter().map(|name| (*name).to_owned()).collect::<Vec<_>>())
    }

    #[test]
    fn phones_are_listed_by_the_names_of_the_hat() {
        let listed = phones(&["usb:1-1", "usb:1-3", "LOCKED", "unplugged"]).list(false);
        assert_eq!(listed, "usb:1-1\tdevice\nusb:1-3\toffline\nLOCKED\tno permissions\n");
        assert_eq!(phones(&["usb:1-2"]).list(true), "usb:1-2                device usb:1-2 transport_id:2\n");
    }

    #[test]
    fn name_of_two_phones_means_neither() {
        assert_eq!(phones(&["TWIN"]).list(false), "");
    }

    #[test]
    fn selectors_see_only_the_phones_of_the_hat() {
        let id = |selector| phones(&["usb:1-1", "10.0.0.7:5555"]).select(&selector).map(|found| Some(found?.id));
        assert_eq!((id(Selector::Usb), id(Selector::Network)), (Ok(Some(1)), Ok(Some(5))));
        assert_eq!(id(Selector::Id(2)), Ok(None), "a phone cannot claim the id of another");
        assert_eq!(id(Selector::Name("LOCKED".to_owned())), Ok(None));
        assert!(id(Selector::Any).is_err());
    }

    #[test]
    fn a_phone_of_the_hat_has_all_the_names_that_adb_takes() {
        let id = |name: &str| {
            phones(&["usb:1-1", "10.0.0.7:5555"]).select(&Selector::Name(name.to_owned())).unwrap().map(|it| it.id)
        };

        for name in ["10.0.0.7", "tcp:10.0.0.7", "tcp:10.0.0.7:5555", "model:y"] {
            assert_eq!(id(name), Some(5), "{name}");
        }
        for name in ["10.0.0", "10.0.0.7:5556", "usb", "usb:1-2", "device", "transport_id:1"] {
            assert_eq!(id(name), None, "{name}");
        }
    }
}
