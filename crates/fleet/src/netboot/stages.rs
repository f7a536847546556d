//! How far each machine has come, and what to change if it stops there.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

const MAX_MACHINES: usize = 4096;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Stage {
    Offered,
    /// Its firmware has fetched iPXE.
    Fetched,
    /// iPXE has asked for an address or for its script.
    IpxeRuns,
    LoadsInstaller,
    Reported,
}

/// The furthest stage of each MAC address, and since when it is there.
#[derive(Default)]
pub struct Stages(BTreeMap<String, (Stage, Instant)>);

impl Stages {
    /// A firmware that starts over is still stuck at its furthest stage.
    pub fn reach(&mut self, mac: &str, stage: Stage) {
        if self.0.get(mac).map_or(self.0.len() < MAX_MACHINES, |(earlier, _)| *earlier < stage) {
            self.0.insert(mac.to_owned(), (stage, Instant::now()));
        }
    }

    /// One line for each machine that is stuck. `server` is the address of this computer, and `firewall` says what that must pass.
    pub fn advice(&self, server: &str, firewall: &str) -> Vec<String> {
        let lines = self.0.iter().filter_map(|(mac, (stage, since))| {
            let (minutes, problem) = match stage {
                Stage::Offered => (
                    1,
                    format!(
                        "does not take the offer. If it ignores proxy DHCP, set the router's boot server (option 66) to {server} \
                         and its boot file (option 67) to ipxe.efi. {firewall}"
                    ),
                ),
                Stage::Fetched => (1, "has fetched iPXE, which does not start. Switch its Secure Boot off".to_owned()),
                Stage::IpxeRuns => (
                    1,
                    format!("runs iPXE, which gets no address from the router or does not reach {server}. {firewall}"),
                ),
                Stage::LoadsInstaller => (
                    10,
                    "has loaded the installer, which does not report. Its screen shows whether it lacks memory or an address"
                        .to_owned(),
                ),
                Stage::Reported => return None,
            };
            (since.elapsed() >= Duration::from_mins(minutes)).then(|| format!("{mac} {problem}"))
        });
        lines.collect()
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn advice_fits_the_furthest_stage_and_only_one_blames_secure_boot() {
        let mut stages = Stages::default();
        for (stage, words) in [
            (Stage::Offered, "option 66"),
            (Stage::Fetched, "Secure Boot"),
            (Stage::IpxeRuns, "does not reach 10.0.0.2"),
            (Stage::LoadsInstaller, "does not report"),
        ] {
            stages.reach("m", stage);
            assert!(stages.advice("10.0.0.2", "").is_empty());
            sleep(Duration::from_mins(10)).await;
            stages.reach("m", Stage::Offered);
            let advice = stages.advice("10.0.0.2", "").concat();
            assert!(advice.contains(words), "{advice}");
            assert_eq!(advice.contains("Secure Boot"), stage == Stage::Fetched, "{advice}");
        }
        stages.reach("m", Stage::Reported);
        sleep(Duration::from_hours(1)).await;
        assert!(stages.advice("10.0.0.2", "").is_empty());
    }
}
