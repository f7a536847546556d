//! Releases of NixOS, and the end of their security fixes.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use jiff::civil::Date;
use jiff::tz::TimeZone;
use jiff::{Timestamp, ToSpan as _};

use crate::terminal::say;

const STEPS: &str = "see docs/day-2.md of hatrack, \"Move to the next release of NixOS\"";

/// A release such as 26.05, by the first day of its month.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Release(Date);

impl Release {
    /// YY.05 has fixes until the end of December, and YY.11 until the end of June.
    fn last_day(self) -> Date {
        self.0.saturating_add(7.months()).last_of_month()
    }
}

impl FromStr for Release {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let month = Date::strptime("%Y.%m.%d", format!("20{text}.01")).ok().map(Self);
        month.filter(|release| release.to_string() == text).ok_or("a release of NixOS is written like 26.05")
    }
}

impl fmt::Display for Release {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{:02}.{:02}", self.0.year() % 100, self.0.month())
    }
}

/// Warns once of each release that has a month of fixes left, or less.
pub fn warn<'a>(releases: impl Iterator<Item = &'a str>) {
    let today = Timestamp::now().to_zoned(TimeZone::UTC).date();
    releases.collect::<BTreeSet<_>>().into_iter().filter_map(|release| warning(release, today)).for_each(say);
}

fn warning(release: &str, today: Date) -> Option<String> {
    let Ok(last_day) = release.parse().map(Release::last_day) else {
        return Some(format!("warning: cannot tell how long NixOS {release} gets security fixes: {STEPS}"));
    };
    if today < last_day.saturating_sub(1.month()) {
        return None;
    }

    let state = if today > last_day { "has had no security fixes since" } else { "gets security fixes only until" };
    Some(format!("warning: NixOS {release} {state} {last_day}: {STEPS}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn warning_begins_a_month_before_the_last_day_and_stays() {
        for (release, today, expected) in [
            ("26.05", "2026-11-29", None),
            ("26.05", "2026-11-30", Some("gets security fixes only until 2026-12-31")),
            ("26.05", "2026-12-31", Some("gets security fixes only until 2026-12-31")),
            ("26.05", "2027-01-01", Some("has had no security fixes since 2026-12-31")),
            ("26.11", "2026-06-15", None),
            ("26.11", "2027-05-29", None),
            ("26.11", "2027-05-30", Some("gets security fixes only until 2027-06-30")),
            ("26.11", "2031-01-01", Some("has had no security fixes since 2027-06-30")),
        ] {
            let expected = expected.map(|state| format!("warning: NixOS {release} {state}: {STEPS}"));
            assert_eq!(warning(release, today.parse().unwrap()), expected);
        }
    }

    #[test]
    fn other_text_is_no_release_and_is_not_taken_for_a_supported_one() {
        for text in ["", "unstable", "26.13", "26.5", "2026.05", "26.05pre", "26.05\"; x = \""] {
            assert!(text.parse::<Release>().is_err(), "{text}");
            assert!(warning(text, Date::ZERO).unwrap().starts_with("warning: cannot tell"));
        }
    }

    #[test]
    fn manual_has_the_section_that_the_warning_names() {
        let title = STEPS.split('"').nth(1).unwrap();
        let page = std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/day-2.md")).unwrap();
        assert!(page.contains(&format!("\n## {title}\n")));
    }
}
