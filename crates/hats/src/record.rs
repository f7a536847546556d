//! Records (HatSwaps) and their names.

use hatrack_api::{HAT_LABEL, HatSwap, HatSwapSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

/// Name of the record of a binding's `number`th transition. It contains neither event nor time, so that two operators that decide differently
/// create the same name and one of them fails.
pub fn record_name(binding: &str, number: i64) -> String {
    format!("{binding}-{number}")
}

/// Name of the record for a rule that holds a binding after this number of transitions.
pub fn throttled_name(binding: &str, transitions: i64, throttle: &str) -> String {
    format!("{binding}-{transitions}-throttled-{}", throttle.to_ascii_lowercase())
}

/// Splits the name of a transition's record into binding and number. `None` for any other name.
pub(crate) fn parse_record_name(name: &str) -> Option<(&str, i64)> {
    let (binding, number) = name.rsplit_once('-')?;
    let is_canonical = number.bytes().all(|digit| digit.is_ascii_digit()) && !number.starts_with('0');
    Some((binding, number.parse().ok().filter(|_| is_canonical)?))
}

/// A record as an object, with the label for `kubectl get -l`.
pub(crate) fn record(name: String, spec: HatSwapSpec) -> HatSwap {
    let mut swap = HatSwap::new(&name, spec);
    swap.metadata = ObjectMeta {
        name: Some(name),
        namespace: Some(hatrack_api::SYSTEM_NAMESPACE.to_owned()),
        labels: Some([(HAT_LABEL.to_owned(), swap.spec.hat.clone())].into()),
        ..ObjectMeta::default()
    };
    swap
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_names_of_transitions_are_parsed() {
        assert_eq!(parse_record_name(&record_name("4c4c-0042", 17)), Some(("4c4c-0042", 17)));
        for other in [
            &throttled_name("uid", 3, "quorum"),
            "uid-0",
            "uid-07",
            "uid-+7",
            "uid-",
            "uid",
            "uid-99999999999999999999",
        ] {
            assert_eq!(parse_record_name(other), None, "{other}");
        }
    }
}
