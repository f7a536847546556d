//! How each phone stands. It has no I/O.

use std::collections::BTreeMap;

use hatrack_api::cluster_node::{Attribute, Device, DeviceClass, HatAssignment, Health, attribute};

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum State {
    /// It is recorded for the binding with this UID, which may use it.
    Recorded(String),
    /// It is being recorded for a binding, or cleaned after one.
    Busy(Option<String>),
    Failed(String),
    /// It is clean, but cannot be recorded. Only hats without `cleanPhones` get it.
    Unrecordable(String),
}

impl State {
    pub fn problem(&self) -> Option<&str> {
        match self {
            Self::Failed(problem) | Self::Unrecordable(problem) => Some(problem),
            Self::Recorded(_) | Self::Busy(_) => None,
        }
    }
}

/// By the name of the device. A phone without an entry is clean.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct States(pub(super) BTreeMap<String, State>);

impl States {
    /// Whether a hat may start, as far as its phones are concerned.
    pub fn allow(&self, assignment: &HatAssignment) -> bool {
        let own = assignment.clean_phones.filter(|cleans| *cleans).map(|_| State::Recorded(assignment.binding.clone()));
        let state = |phone| self.0.get(phone).filter(|state| !matches!(state, State::Unrecordable(_)));

        Self::phones(assignment).all(|phone| state(phone) == own.as_ref())
    }

    /// Whether the operator could give a phone of an ended hat away before it is clean. `shown` are the devices as the agent publishes them.
    pub fn hold(&self, assignment: &HatAssignment, shown: &[Device]) -> bool {
        let is_usable = |phone: &String| shown.iter().any(|device| device.name == *phone && device.health.is_usable());

        Self::phones(assignment).any(|phone| match self.0.get(phone) {
            Some(State::Recorded(wearer) | State::Busy(Some(wearer))) => *wearer == assignment.binding,
            Some(State::Failed(_)) => is_usable(phone),
            Some(State::Busy(None) | State::Unrecordable(_)) | None => false,
        })
    }

    /// The states that [`Self::mark`] shows.
    pub fn failures(&self) -> Self {
        let failed = self.0.iter().filter(|(_, state)| state.problem().is_some());

        Self(failed.map(|(phone, state)| (phone.clone(), state.clone())).collect())
    }

    /// Says which phones can be cleaned, and makes those unusable that have failed. A phone that is unusable anyway keeps that reason.
    pub fn mark(&self, devices: &mut [Device]) {
        for phone in devices.iter_mut().filter(|device| device.class == DeviceClass::Phone) {
            match self.0.get(&phone.name).filter(|_| phone.health.is_usable()) {
                Some(State::Unrecordable(problem)) => {
                    phone.health = Health::without_cleanup(problem);
                    continue;
                }
                Some(State::Failed(problem)) => phone.health = Health::not_cleaned(problem),
                _ => {}
            }
            phone.attributes.insert(attribute::CLEANUP.to_owned(), Attribute::Bool(true));
        }
    }

    /// The phones among the devices of a hat. The name of a device begins with its class, and is known also while the device is gone.
    pub fn phones(assignment: &HatAssignment) -> impl Iterator<Item = &String> {
        assignment.devices.iter().filter(|name| name.starts_with(DeviceClass::Phone.as_str()))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn hat(cleans: bool) -> HatAssignment {
        let hat = json!({"binding": "ada", "name": "h", "wearer": "w", "phase": "Active", "devices": ["gpu-a", "phone-a"], "cleanPhones": cleans});
        serde_json::from_value(hat).unwrap()
    }

    fn states(state: Option<State>) -> States {
        States(state.map(|state| ("phone-a".to_owned(), state)).into_iter().collect())
    }

    #[test]
    fn no_hat_starts_on_a_phone_of_another_and_none_that_cleans_before_its_record() {
        for (state, allowed) in [
            (None, [true, false]),
            (Some(State::Recorded("ada".to_owned())), [false, true]),
            (Some(State::Recorded("bob".to_owned())), [false, false]),
            (Some(State::Busy(Some("ada".to_owned()))), [false, false]),
            (Some(State::Failed(String::new())), [false, false]),
            (Some(State::Unrecordable(String::new())), [true, false]),
        ] {
            let states = states(state);
            assert_eq!([false, true].map(|cleans| states.allow(&hat(cleans))), allowed, "{states:?}");
        }
    }

    #[test]
    fn a_hat_has_stopped_when_its_phones_are_clean_or_shown_as_unusable() {
        let phone = json!({"name": "phone-a", "class": "phone", "health": {"state": "Ready", "reason": "AdbDevice"}});
        let mut shown = [serde_json::from_value(phone).unwrap()];
        assert!(!states(None).hold(&hat(true), &shown));
        assert!(states(Some(State::Busy(Some("ada".to_owned())))).hold(&hat(true), &shown));

        let failed = states(Some(State::Failed("no room".to_owned())));
        assert!(failed.hold(&hat(true), &shown));

        failed.mark(&mut shown);
        assert!(!failed.hold(&hat(true), &shown));
        assert_eq!(shown[0].health, Health::not_cleaned("no room"));
    }
}
