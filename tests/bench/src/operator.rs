//! The operator under measurement, and what it takes to know 1,000 machines.

use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::Result;
use futures::future::try_join_all;
use hatrack_api::access::OPERATOR_USER;
use hatrack_api::{GROUP, VERSION};
use hatrack_testbed::ControlPlane;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::process::{Process, memory, peak_memory, program};
use crate::society::{Society, Wearer};
use crate::table::Table;
use crate::workload::burst;

const MACHINES: usize = 1000;
const BINDINGS: usize = 360;

/// The Leases of machines on paper are renewed by nobody.
const FOR_EVER: &str = "lease = \"1h\"\n";

/// Measures the start of an operator in a cluster that is in use.
pub(crate) async fn measure(table: &mut Table, plane: &ControlPlane) -> Result<()> {
    let society = Society::install(plane, Wearer::ServiceAccount).await?;
    society.join(MACHINES).await?;
    let operator = Operator::at_rest(plane, &society).await?;
    burst(&society, BINDINGS).await?;
    drop(operator);
    let bare = bare_lists(&society).await?.as_secs_f64();
    let began = Instant::now();
    let operator = Operator::start(plane, FOR_EVER)?;
    operator.knows_everything().await?;
    let known = began.elapsed().as_secs_f64();
    let beside =
        format!("{known:.3} s; {bare:.3} s to list them and {BINDINGS} bindings unparsed; elsewhere: nfd-master 54 s");
    table.at_most("start -> 1,000 machines known", 1.1, known / bare, "times", beside);
    table.at_most("memory at 1,000 machines (RSS)", 100.0, operator.resident_megabytes()?, "MB", String::new());
    Ok(())
}

/// The time that the API server takes to send the large kinds that an operator has to know, side by side.
async fn bare_lists(society: &Society) -> Result<Duration> {
    let ours = ["clusternodes", "hatbindings", "hatswaps"].map(|kind| format!("/apis/{GROUP}/{VERSION}/{kind}"));
    let others = [
        "/apis/coordination.k8s.io/v1/leases",
        "/apis/rbac.authorization.k8s.io/v1/roles",
        "/apis/rbac.authorization.k8s.io/v1/rolebindings",
    ];
    let began = Instant::now();
    try_join_all(
        ours.iter().map(String::as_str).chain(others).map(async |path| {
            anyhow::Ok(society.admin().request_text(http::Request::get(path).body(Vec::new())?).await?)
        }),
    )
    .await?;
    Ok(began.elapsed())
}

/// A running operator with its own certificate; it ends with this value.
pub(crate) struct Operator {
    process: Process,
    port: u16,
}

impl Operator {
    /// Starts it with these lines in the table `[nodes]`.
    pub(crate) fn start(plane: &ControlPlane, nodes: &str) -> Result<Self> {
        let identity = plane.client_certificate(OPERATOR_USER, &[], Duration::from_hours(1))?;
        let kubeconfig = plane.kubeconfig_for(&identity)?;
        let port = std::net::TcpListener::bind("127.0.0.1:0")?.local_addr()?.port();
        let file = plane.folder().join("operator.toml");
        std::fs::write(&file, format!("listen = \"127.0.0.1:{port}\"\n[nodes]\n{nodes}"))?;
        let mut command = Command::new(program("HATRACK_OPERATOR")?);
        command.args(["run", "--config"]).arg(&file).arg("--kubeconfig").arg(&kubeconfig);
        Ok(Self { process: Process::start(&mut command)?, port })
    }

    /// Starts it for machines on paper, and waits until it has nothing to do.
    pub(crate) async fn at_rest(plane: &ControlPlane, society: &Society) -> Result<Self> {
        society.policy(&serde_json::json!({"nodeGraceSeconds": 3600})).await?;
        let operator = Self::start(plane, FOR_EVER)?;
        operator.leads().await?;
        operator.knows_everything().await?;
        society.has_conditions().await?;
        Ok(operator)
    }

    /// Waits until a page says so.
    async fn says(&self, path: &str, wanted: impl Fn(&str) -> bool) -> Result<()> {
        loop {
            if self.page(path).await.is_ok_and(|answer| wanted(&answer)) {
                return Ok(());
            }
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    }

    /// A whole answer, with its head.
    async fn page(&self, path: &str) -> Result<String> {
        let mut stream = TcpStream::connect(("127.0.0.1", self.port)).await?;
        stream.write_all(format!("GET {path} HTTP/1.1\r\nHost: bench\r\nConnection: close\r\n\r\n").as_bytes()).await?;
        let mut answer = String::new();
        stream.read_to_string(&mut answer).await?;
        Ok(answer)
    }

    /// Waits until it leads.
    pub(crate) async fn leads(&self) -> Result<()> {
        self.says("/metrics", |text| text.contains("hatrack_operator_leads 1")).await
    }

    /// Waits until it has seen every object.
    pub(crate) async fn knows_everything(&self) -> Result<()> {
        self.says("/readyz", |text| text.starts_with("HTTP/1.1 200")).await
    }

    pub(crate) fn peak_megabytes(&self) -> Result<f64> {
        peak_memory(self.process.pid())
    }

    pub(crate) fn resident_megabytes(&self) -> Result<f64> {
        Ok(memory(self.process.pid())?.0)
    }
}
