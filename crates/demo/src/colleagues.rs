//! The other wearers of the rack. Together they want more GPUs and phones than it has, and each asks again when a term has ended.

use hatrack_api::HatSpec;
use hatrack_api::hat_binding::DeviceCount;

/// A service account, and the request that it keeps making.
#[derive(Debug, Clone, Copy)]
pub struct Colleague {
    pub name: &'static str,
    pub hat: &'static str,
    /// How many of the hat's devices it wants.
    devices: i64,
    /// The percentage of the hat's term that it wants. The terms differ, so that they do not end together.
    term: i64,
}

/// In the order of their first requests.
pub const ALL: [Colleague; 7] = [
    Colleague { name: "ada", hat: "trainer", devices: 4, term: 90 },
    Colleague { name: "bob", hat: "trainer", devices: 2, term: 50 },
    Colleague { name: "cleo", hat: "trainer", devices: 2, term: 75 },
    Colleague { name: "dana", hat: "trainer", devices: 4, term: 65 },
    Colleague { name: "ci", hat: "phone-tester", devices: 12, term: 85 },
    Colleague { name: "qa", hat: "phone-tester", devices: 12, term: 60 },
    Colleague { name: "door", hat: "camera", devices: 1, term: 100 },
];

impl Colleague {
    /// The devices and the term in seconds that it asks for. The user may have edited the hat.
    pub fn wishes(&self, hat: &HatSpec) -> (Vec<DeviceCount>, Option<i64>) {
        let offered = hat.requirements.iter().flat_map(|requirements| &requirements.devices);
        let devices = offered
            .map(|offer| DeviceCount { name: offer.name.clone(), count: offer.count.unwrap_or(1).min(self.devices) });
        let term = hat.term_seconds.filter(|seconds| *seconds > 0);

        (devices.collect(), term.map(|seconds| (seconds.saturating_mul(self.term) / 100).max(1)))
    }

    /// The name of its binding.
    pub fn binding(&self) -> String {
        format!("{}-{}", self.hat, self.name)
    }
}
