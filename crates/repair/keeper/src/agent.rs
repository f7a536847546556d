//! What the agent of this machine knows: whether the API server answers, and who wears which hat.

use std::time::Duration;
use std::{fs, io};

use anyhow::{Context, Result, anyhow};
use hatrack_ops::config::Agent;
use hatrack_ops::validated::Name;
use hatrack_service::file::{self, MAX_SIZE};
use http_body_util::{BodyExt, Limited};
use hyper_util::rt::TokioIo;
use jiff::Timestamp;
use serde::Deserialize;
use tokio::net::TcpStream;
use tokio::time::timeout;

const TIMEOUT: Duration = Duration::from_secs(20);
const MAX_BODY: usize = 1 << 20;

/// Whether the status is a success, and the body.
pub async fn http_get(agent: &Agent, path: &str) -> Result<(bool, String)> {
    let get = async {
        let stream = TokioIo::new(TcpStream::connect(agent.address).await?);
        let (mut sender, connection) = hyper::client::conn::http1::handshake(stream).await?;
        tokio::spawn(connection);
        let request = http::Request::get(path).header(http::header::HOST, "localhost").body(String::new())?;
        let (head, body) = sender.send_request(request).await?.into_parts();
        let body = Limited::new(body, MAX_BODY).collect().await.map_err(|error| anyhow!(error))?;
        anyhow::Ok((head.status.is_success(), String::from_utf8_lossy(&body.to_bytes()).into_owned()))
    };
    timeout(TIMEOUT, get).await.unwrap_or_else(|late| Err(late.into())).context("the agent does not answer")
}

/// For how long the API server has been away, by the agent's metrics. `None` unless that is long enough to count.
pub fn api_away(agent: &Agent, metrics: &str) -> Result<Option<Duration>> {
    let seconds = metrics.lines().find_map(|line| line.strip_prefix("hatrack_agent_api_away_seconds ")?.parse().ok());
    let away = seconds.and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
    let away = away.context("the agent does not say whether the API server answers")?;
    Ok((away >= agent.api_away_after.get()).then_some(away))
}

/// The file of a wearer (`docs/wearing.md`).
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Worn {
    wearer: String,
    phase: String,
    expires_at: Option<Timestamp>,
}

/// Whether somebody wears a hat on this machine, with its full authority.
pub async fn wears(agent: &Agent, spiffe_id: &str, hat: &Name) -> Result<bool> {
    // The files of an agent that has died stay, however long ago the hat has ended.
    http_get(agent, "/healthz").await?;
    let folder = agent.hats.join(hat.as_str());
    let read = || {
        for entry in fs::read_dir(&folder)? {
            let path = entry?.path();
            if path.extension().is_some_and(|extension| extension == "json") {
                let Worn { wearer, phase, expires_at } = serde_json::from_slice(&file::read(&path, MAX_SIZE)?)?;
                if wearer == spiffe_id && phase == "Active" && expires_at.is_none_or(|end| end > Timestamp::now()) {
                    return Ok(true);
                }
            }
        }
        io::Result::Ok(false)
    };
    match read() {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        other => other.with_context(|| format!("`{}` cannot be read", folder.display())),
    }
}
