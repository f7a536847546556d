//! Whether programs of the owner use the processor, such as a build that was left running.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::Result;

use super::cgroup::{self, Cgroup};

/// The time over which the load is averaged.
const WINDOW: Duration = Duration::from_secs(10);

pub struct Load {
    percent: u8,
    cores: u32,
    /// The start of the window, and the processor time of others until then.
    start: Option<(Instant, Duration)>,
    is_high: bool,
}

impl Load {
    pub fn new(percent: u8) -> Self {
        let cores = std::thread::available_parallelism().ok().and_then(|cores| cores.get().try_into().ok());
        Self { percent, cores: cores.unwrap_or(1), start: None, is_high: false }
    }

    pub fn is_high(&mut self, own: &Cgroup) -> Result<bool> {
        let now = Instant::now();
        if self.start.is_none_or(|(start, _)| now - start >= WINDOW) {
            let all = cgroup::processor_time(Path::new(cgroup::ROOT))?;
            self.add(now, all.saturating_sub(cgroup::processor_time(own.service())?));
        }
        Ok(self.is_high)
    }

    fn add(&mut self, now: Instant, others: Duration) {
        if let Some((start, before)) = self.start.replace((now, others)) {
            let capacity = (now - start) * self.cores;
            self.is_high = others.saturating_sub(before).min(capacity) * 100 > capacity * self.percent.into();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn load_is_the_share_of_all_cores_in_the_last_window() {
        let (mut load, mut now) = (Load { cores: 4, ..Load::new(25) }, Instant::now());
        let answers = [500, 510, 521, 521].map(|seconds| {
            now += WINDOW;
            load.add(now, Duration::from_secs(seconds));
            load.is_high
        });
        assert_eq!(answers, [false, false, true, false]);
    }
}
