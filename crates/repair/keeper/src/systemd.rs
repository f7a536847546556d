//! The units of operations, over D-Bus (org.freedesktop.systemd1(5)).

use std::collections::HashMap;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use hatrack_ops::line::{End, Outcome};
use hatrack_ops::validated::{Message, hex};
use serde::Serialize;
use tokio::time::{Instant, sleep, timeout};
use zbus::{Connection, DynamicType, OwnedObjectPath, OwnedVariant, connection};

const SERVICE: Option<&str> = Some("org.freedesktop.systemd1");
const PROPERTIES: Option<&str> = Some("org.freedesktop.DBus.Properties");

const TIMEOUT: Duration = Duration::from_mins(1);

/// Exit statuses of `modules/repair/operation.sh`. A unit that `ExecCondition=` skips is unloaded at once, and leaves nothing to read.
const SKIPPED: i32 = 75;
const TERMINATED: i32 = 143;

/// A row of `ListUnits`.
type Row = (String, String, String, String, String, String, OwnedObjectPath, u32, String, OwnedObjectPath);

struct Unit {
    is_loaded: bool,
    is_busy: bool,
    state: String,
    path: OwnedObjectPath,
}

pub struct Systemd(Connection);

impl Systemd {
    pub async fn connect(bus: &str) -> Result<Self> {
        let builder = connection::Builder::address(bus).method_timeout(TIMEOUT);
        let connected = async { anyhow::Ok(timeout(TIMEOUT, Box::pin(builder.build())).await??) };
        connected.await.map(Self).with_context(|| format!("failed to connect to systemd at {bus}"))
    }

    async fn manager(&self, method: &str, body: &(impl Serialize + DynamicType)) -> Result<zbus::Message> {
        let manager = Some("org.freedesktop.systemd1.Manager");
        Ok(self.0.call_method(SERVICE, "/org/freedesktop/systemd1", manager, method, body).await?)
    }

    async fn unit(&self, name: &str) -> Result<Unit> {
        let mut rows: Vec<Row> = self.manager("ListUnitsByNames", &(vec![name],)).await?.body().deserialize()?;
        let (_, _, load, state, _, _, path, job, ..) =
            rows.pop().context("systemd does not take the name of the unit")?;
        let is_busy = job != 0 || !["active", "inactive", "failed"].contains(&state.as_str());
        Ok(Unit { is_loaded: load == "loaded", is_busy, state, path })
    }

    /// Removes the outcome of a unit's last run, which could otherwise pass for that of the next.
    pub async fn clear(&self, name: &str) -> Result<()> {
        let mut unit = self.unit(name).await?;
        ensure!(!unit.is_busy, "somebody has started it by hand, and it still runs");
        let began = Instant::now();
        while unit.state != "inactive" {
            match unit.state.as_str() {
                _ if began.elapsed() > TIMEOUT => bail!("its last run does not stop"),
                _ if unit.is_busy => sleep(Duration::from_millis(10)).await,
                "failed" => _ = self.manager("ResetFailedUnit", &(name,)).await?,
                _ => _ = self.manager("StopUnit", &(name, "replace")).await?,
            }
            unit = self.unit(name).await?;
        }
        ensure!(unit.is_loaded, "systemd has no such unit");
        Ok(())
    }

    pub async fn start(&self, name: &str) -> Result<()> {
        self.manager("StartUnit", &(name, "fail")).await.map(drop)
    }

    /// How a unit has ended; `None` while it runs. The result of its job would not do: a job whose `Condition…=` is unmet counts as done.
    pub async fn unit_result(&self, name: &str) -> Result<Option<End>> {
        let unit = self.unit(name).await?;
        if unit.is_busy {
            return Ok(None);
        }
        // All interfaces in one call, so that the properties are of one moment.
        let answer = self.0.call_method(SERVICE, unit.path.as_str(), PROPERTIES, "GetAll", &("",)).await?;
        let mut all: HashMap<String, OwnedVariant> = answer.body().deserialize()?;
        let mut take = |name: &str| all.remove(name).with_context(|| format!("systemd does not tell {name}"));
        let (state, result) = (String::try_from(take("ActiveState")?)?, String::try_from(take("Result")?)?);
        let (status, said) = (i32::try_from(take("ExecMainStatus")?)?, String::try_from(take("StatusText")?)?);
        let invocation = hex(&Vec::<u8>::try_from(take("InvocationID")?)?).parse().ok();
        let (outcome, message) = match (state.as_str(), result.as_str(), status) {
            ("active", _, SKIPPED) => (Outcome::Skipped, said),
            ("active", ..) => (Outcome::Done, said),
            ("inactive", ..) => (Outcome::Interrupted, "its unit was stopped, or never started".to_owned()),
            ("failed", "timeout", _) => (Outcome::Failed, "it took longer than its timeout".to_owned()),
            ("failed", "signal", _) | ("failed", _, TERMINATED) => {
                (Outcome::Interrupted, "its unit was stopped".to_owned())
            }
            ("failed", ..) if said.is_empty() => (Outcome::Failed, format!("its unit ended with {result} {status}")),
            ("failed", ..) => (Outcome::Failed, said),
            _ => return Ok(None),
        };
        Ok(Some(End { outcome, message: Message::lossy(&message), invocation }))
    }

    /// The names of the operations that have a unit.
    pub async fn operations(&self) -> Result<Vec<String>> {
        let answer =
            self.manager("ListUnitFilesByPatterns", &(Vec::<&str>::new(), vec!["hatrack-op-*@.service"])).await?;
        let files: Vec<(String, String)> = answer.body().deserialize()?;
        let usable = files.iter().filter(|(_, state)| !state.starts_with("masked"));
        Ok(usable
            .filter_map(|(path, _)| Some(path.rsplit_once("/hatrack-op-")?.1.strip_suffix("@.service")?.to_owned()))
            .collect())
    }

    pub async fn failed_units(&self) -> Result<Vec<String>> {
        let rows: Vec<Row> = self.manager("ListUnitsFiltered", &(vec!["failed"],)).await?.body().deserialize()?;
        Ok(rows.into_iter().map(|row| row.0).collect())
    }
}

/// Whether systemd-timedated says that the clock is not synchronized. Without its answer the clock counts as right, so that tokens expire.
pub async fn clock_unsynchronized(bus: &str) -> bool {
    const TIMEDATE: &str = "org.freedesktop.timedate1";
    let synchronized = async {
        let (Systemd(bus), property) = (Systemd::connect(bus).await?, (TIMEDATE, "NTPSynchronized"));
        let answer =
            bus.call_method(Some(TIMEDATE), "/org/freedesktop/timedate1", PROPERTIES, "Get", &property).await?;
        anyhow::Ok(bool::try_from(answer.body().deserialize::<OwnedVariant>()?)?)
    };
    matches!(synchronized.await, Ok(false))
}
