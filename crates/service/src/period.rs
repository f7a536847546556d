//! Durations in configuration files and in messages.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use jiff::SignedDuration;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error};

/// A duration above zero, written as `10s`, `1m 30s` or `250ms`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Period(Duration);

impl Period {
    pub const fn from_secs(seconds: u64) -> Self {
        Self(Duration::from_secs(seconds))
    }

    pub const fn from_millis(milliseconds: u64) -> Self {
        Self(Duration::from_millis(milliseconds))
    }

    pub const fn get(self) -> Duration {
        self.0
    }
}

impl fmt::Display for Period {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let signed = SignedDuration::try_from(self.0).unwrap_or(SignedDuration::MAX);
        write!(f, "{signed:#}")
    }
}

impl fmt::Debug for Period {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl Serialize for Period {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Period {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(D::Error::custom)
    }
}

impl FromStr for Period {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let signed: SignedDuration =
            text.parse().map_err(|_| format!("`{text}` is not a duration such as `10s` or `5m`"))?;
        let length = Duration::try_from(signed).ok().filter(|length| !length.is_zero());
        length.map(Self).ok_or_else(|| format!("`{text}` must be above zero"))
    }
}

/// A number of seconds in the largest exact unit: `90m`.
pub fn seconds(seconds: i64) -> String {
    let units = [(86_400, 'd'), (3600, 'h'), (60, 'm')];
    let whole = units.into_iter().find(|(unit, _)| seconds > 0 && seconds % unit == 0);

    whole.map_or_else(|| format!("{seconds}s"), |(unit, letter)| format!("{}{letter}", seconds / unit))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_formatted_in_the_largest_exact_unit() {
        for (length, words) in [(0, "0s"), (90, "90s"), (60, "1m"), (5400, "90m"), (28_800, "8h"), (172_800, "2d")] {
            assert_eq!(seconds(length), words);
        }
    }

    #[test]
    fn period_keeps_its_text() {
        for text in ["10s", "1m 30s", "250ms", "5m", "1h"] {
            let period: Period = serde_json::from_value(text.into()).unwrap();
            assert_eq!(period.to_string(), text);
        }
        for bad in ["", "0s", "-1s", "10", "1 month"] {
            assert!(serde_json::from_value::<Period>(bad.into()).is_err(), "{bad}");
        }
    }
}
