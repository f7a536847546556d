//! When a machine of the rack fails. The two Raspberry Pis take turns, so that the camera has to move each time.

use jiff::{SignedDuration, Timestamp};

/// In seconds since the rack was created.
const FIRST: i64 = 45;
const LENGTH: i64 = 75;
const PERIOD: i64 = 240;

const MACHINES: [&str; 2] = ["pi-1", "pi-2"];

/// The state of the rack at a moment.
#[derive(Debug, PartialEq, Eq)]
pub struct Outage {
    /// The machine that is down, if any.
    pub machine: Option<&'static str>,
    /// When that changes.
    pub until: Timestamp,
}

pub fn at(created: Timestamp, now: Timestamp) -> Outage {
    let since_first = now.as_second() - created.as_second() - FIRST;
    let round = since_first.div_euclid(PERIOD);
    let is_down = round >= 0 && since_first.rem_euclid(PERIOD) < LENGTH;

    let next = if is_down { round * PERIOD + LENGTH } else { (round + 1).max(0) * PERIOD };
    let until = created.saturating_add(SignedDuration::from_secs(FIRST + next)).unwrap_or(Timestamp::MAX);
    Outage { machine: is_down.then(|| MACHINES[usize::from(round % 2 == 1)]), until }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_pis_fail_in_turn() {
        let time = |second: i64| Timestamp::from_second(1000 + second).unwrap();

        for (second, machine, until) in [
            (-900, None, 45),
            (0, None, 45),
            (45, Some("pi-1"), 120),
            (119, Some("pi-1"), 120),
            (120, None, 285),
            (285, Some("pi-2"), 360),
            (525, Some("pi-1"), 600),
        ] {
            assert_eq!(at(time(0), time(second)), Outage { machine, until: time(until) }, "{second}");
        }
    }
}
