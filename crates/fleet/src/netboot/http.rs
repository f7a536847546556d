//! The HTTP server: iPXE's scripts, the installer, and the reports.

use std::convert::Infallible;
use std::fs;
use std::net::{IpAddr, Ipv4Addr};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result};
use bytes::Bytes;
use hatrack_service::error::{WithHint as _, reason};
use http::{Method, Request, Response, StatusCode};
use http_body_util::{BodyExt as _, Full, Limited};
use hyper::body::{Body as _, Incoming};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::mac_filter::MacFilter;
use super::report::Report;

/// It is fixed, so that waiting installers find the next run.
pub const PORT: u16 = 8469;

const MAX_REPORT: usize = 4 << 20;
const MAX_CONNECTIONS: usize = 64;
/// Enough for twenty machines that load the installer over 100 Mbit/s.
const CONNECTION_TIME: Duration = Duration::from_mins(30);

pub enum HttpEvent {
    /// The machine with this MAC address loads the installer.
    Booting(String),
    Report(IpAddr, Result<Box<Report>, String>),
}

/// It serves until it is dropped.
pub struct Server {
    pub url: String,
    pub events: mpsc::Receiver<HttpEvent>,
    _task: JoinSet<Infallible>,
}

struct Pages {
    filter: Arc<MacFilter>,
    start: Bytes,
    boot: Bytes,
    kernel: Bytes,
    initrd: Bytes,
    events: mpsc::Sender<HttpEvent>,
}

impl Server {
    pub async fn start(address: Ipv4Addr, filter: Arc<MacFilter>, installer: &Path) -> Result<Self> {
        let url = format!("http://{address}:{PORT}");
        let read = |name| {
            let file = installer.join(name);
            fs::read(&file).map(Bytes::from).with_context(|| format!("cannot read {}", file.display()))
        };
        let cmdline = String::from_utf8_lossy(&read("cmdline")?).trim().to_owned();
        let (sender, events) = mpsc::channel(MAX_CONNECTIONS);
        let pages = Pages {
            filter,
            start: format!("#!ipxe\nchain {url}/boot/${{netX/mac:hexhyp}} || exit 1\n").into(),
            boot: format!(
                "#!ipxe\nkernel {url}/kernel initrd=initrd {cmdline} hatrack.netboot={url} hatrack.mac=${{netX/mac}}\n\
                initrd {url}/initrd\nboot\n"
            )
            .into(),
            kernel: read("kernel")?,
            initrd: read("initrd")?,
            events: sender,
        };
        let listener = TcpListener::bind((address, PORT)).await.with_context(|| format!("cannot listen at {url}"));
        let task = JoinSet::from_iter([serve(listener.hint("is another netboot running?")?, Arc::new(pages))]);
        Ok(Self { url, events, _task: task })
    }
}

async fn serve(listener: TcpListener, pages: Arc<Pages>) -> Infallible {
    let mut connections = JoinSet::new();
    loop {
        if connections.len() == MAX_CONNECTIONS {
            connections.join_next().await;
        }
        let Ok((stream, peer)) = listener.accept().await else {
            sleep(Duration::from_millis(100)).await;
            continue;
        };
        let pages = pages.clone();
        connections.spawn(timeout(CONNECTION_TIME, async move {
            let service = service_fn(|request| async {
                let (status, body) = pages.answer(peer.ip(), request).await;
                Response::builder().status(status).body(Full::new(body))
            });
            http1::Builder::new().timer(TokioTimer::new()).serve_connection(TokioIo::new(stream), service).await
        }));
    }
}

impl Pages {
    async fn answer(&self, peer: IpAddr, request: Request<Incoming>) -> (StatusCode, Bytes) {
        let page = match (request.method(), request.uri().path()) {
            (&Method::POST, "/report") => return self.take_report(peer, request.into_body()).await,
            (&Method::GET, "/start") => &self.start,
            (&Method::GET, "/kernel") => &self.kernel,
            (&Method::GET, "/initrd") => &self.initrd,
            (&Method::GET, path) if let Some(mac) = path.strip_prefix("/boot/") => {
                let mac = mac.replace('-', ":");
                // A router that names the boot server sends every machine here.
                if !self.filter.includes(&mac) {
                    return (StatusCode::OK, "#!ipxe\nexit 1\n".into());
                }
                _ = self.events.try_send(HttpEvent::Booting(mac));
                &self.boot
            }
            _ => return (StatusCode::NOT_FOUND, "not found\n".into()),
        };
        (StatusCode::OK, page.clone())
    }

    /// Answers with the ssh keys to let in. A report that finds the queue full comes again.
    async fn take_report(&self, peer: IpAddr, body: Incoming) -> (StatusCode, Bytes) {
        let bytes = if body.size_hint().lower() > MAX_REPORT as u64 {
            None
        } else {
            Limited::new(body, MAX_REPORT).collect().await.ok()
        };
        let report =
            bytes.context("it is cut off, or longer than 4 MiB").and_then(|bytes| Report::parse(&bytes.to_bytes()));
        let report = report.map(Box::new).map_err(|error| reason(&error));
        let (status, text) = match &report {
            Ok(report) => (StatusCode::OK, self.filter.keys_of(&report.mac).cloned().unwrap_or_default()),
            Err(why) => (StatusCode::BAD_REQUEST, why.clone()),
        };
        _ = self.events.try_send(HttpEvent::Report(peer, report));
        (status, text.into())
    }
}
