//! The store of one node.
//!
//! | module | job |
//! |---|---|
//! | `records` | who has which key, and which run is whose |
//! | `answers`, `log`, `upload` | the requests |
//! | `tree` | opens and lists what a command has made, whatever links it has |
//! | `volume` | the folders on the node |
//! | `sweep` | measures the folders, and deletes those that have expired |

mod answers;
mod log;
mod records;
mod sweep;
mod tree;
mod upload;
mod volume;

use std::collections::HashMap;
use std::convert::Infallible;
use std::io;
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use http::header::{AUTHORIZATION, CONNECTION};
use http::{HeaderValue, Method, Response, StatusCode};
use http_body_util::{BodyExt, Limited};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use k8s_openapi::api::core::v1::ConfigMap;
use kube::Api;
use tokio::net::TcpListener;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};

use self::records::Records;
pub use self::sweep::Sweeper;
use self::volume::Volume;
use crate::body::{self, Body, SILENCE, Stream};
use crate::id::Id;
use crate::wire::{MAX_REQUEST, Request, Route};

/// Most connections of all wearers' computers, which arrive on loopback, and of one pod.
const FORWARDED_CONNECTIONS: usize = 256;
const CONNECTIONS_OF_A_POD: usize = 4;

/// Most requests of one wearer at a time. Each has a thread, and can have [`MAX_REQUEST`] bytes.
pub const REQUESTS_OF_A_WEARER: usize = 48;

/// Most of those that wait for news in a log. Further readers get what is there after a pause, so that they hold up no other request.
const WAITING_REQUESTS: usize = 32;
const PAUSE: Duration = Duration::from_secs(1);

pub struct Settings {
    /// Where the node's folder is mounted.
    pub folder: PathBuf,
    pub node: String,
    /// Percentage of the disk that one wearer may fill.
    pub share: u8,
}

pub struct Store {
    volume: Volume,
    records: Records,
    node: String,
    share: u8,
    /// Bytes that each wearer keeps here, as last measured, and those of the uploads since.
    usage: Mutex<HashMap<Id, u64>>,
    requests: Mutex<HashMap<Id, Arc<Semaphore>>>,
}

/// An answer that is no.
#[derive(Debug)]
struct Refusal(StatusCode, String);

impl Refusal {
    fn new(status: StatusCode, reason: impl Into<String>) -> Self {
        Self(status, reason.into())
    }
}

impl From<io::Error> for Refusal {
    fn from(error: io::Error) -> Self {
        Self(StatusCode::INTERNAL_SERVER_ERROR, format!("the store cannot use its disk: {error}"))
    }
}

impl Store {
    /// Creates the folders. `records` is the namespace of the records.
    pub fn open(settings: Settings, records: Api<ConfigMap>) -> anyhow::Result<Arc<Self>> {
        let Settings { folder, node, share } = settings;
        let volume = Volume::create(folder)?;
        let records = Records::new(records);

        Ok(Arc::new(Self { volume, records, node, share, usage: Mutex::default(), requests: Mutex::default() }))
    }

    /// Puts `hatrack-entrypoint` where the runs find it.
    pub fn install(&self, program: &std::path::Path) -> anyhow::Result<()> {
        self.volume.install(program)
    }

    pub async fn serve(self: Arc<Self>, listener: TcpListener) -> Infallible {
        let mut places: HashMap<IpAddr, Arc<Semaphore>> = HashMap::new();

        loop {
            let Ok((socket, peer)) = listener.accept().await else {
                // Out of file descriptors.
                sleep(Duration::from_millis(100)).await;
                continue;
            };

            let peer = peer.ip().to_canonical();
            let most = if peer.is_loopback() { FORWARDED_CONNECTIONS } else { CONNECTIONS_OF_A_POD };
            places.retain(|_, places| Arc::strong_count(places) > 1);
            let free = places.entry(peer).or_insert_with(|| Arc::new(Semaphore::new(most)));
            let Ok(place) = Arc::clone(free).try_acquire_owned() else { continue };

            let store = Arc::clone(&self);
            tokio::spawn(async move {
                let service = service_fn(|request| Arc::clone(&store).respond(request));
                let mut server = http1::Builder::new();
                server.timer(TokioTimer::new()).header_read_timeout(SILENCE);

                _ = socket.set_nodelay(true);
                _ = server.serve_connection(TokioIo::new(socket), service).await;
                drop(place);
            });
        }
    }

    async fn respond(self: Arc<Self>, request: http::Request<Incoming>) -> Result<Response<Body>, Infallible> {
        let (status, body) = match self.answer(request).await {
            Ok(body) => (StatusCode::OK, body),
            Err(Refusal(status, reason)) => (status, body::whole(reason)),
        };

        let mut response = Response::new(body);
        *response.status_mut() = status;
        if status == StatusCode::TOO_MANY_REQUESTS {
            // Somebody who has to wait leaves the connection to others.
            response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
        }
        Ok(response)
    }

    /// The permit lasts as long as the request's thread, which can outlive its connection.
    fn admit(&self, owner: &Id) -> Result<OwnedSemaphorePermit, Refusal> {
        let mut requests = self.requests.lock().unwrap_or_else(PoisonError::into_inner);
        let free = requests.entry(owner.clone()).or_insert_with(|| Arc::new(Semaphore::new(REQUESTS_OF_A_WEARER)));

        Arc::clone(free).try_acquire_owned().map_err(|_| {
            let reason = format!("the store is answering {REQUESTS_OF_A_WEARER} requests of yours already");
            Refusal(StatusCode::TOO_MANY_REQUESTS, reason)
        })
    }

    async fn answer(self: Arc<Self>, request: http::Request<Incoming>) -> Result<Body, Refusal> {
        let invalid = |reason: String| Refusal(StatusCode::BAD_REQUEST, format!("the request is invalid: {reason}"));
        let (head, body) = request.into_parts();
        let route = Route::parse(head.uri.path()).ok_or_else(|| invalid("it names no run".to_owned()))?;

        let key = head.headers.get(AUTHORIZATION).and_then(|value| value.as_bytes().strip_prefix(b"Bearer "));
        let record = self.records.of(&route, key.unwrap_or_default()).await?;
        let mut permit = self.admit(&route.owner)?;

        if head.method == Method::PUT {
            let archive = Stream::new(body);
            let received = spawn_blocking(move || (self.receive(&record, archive), permit)).await;
            received.map_err(io::Error::other)?.0?;
            return Ok(body::whole(""));
        }

        let text = timeout(SILENCE, Limited::new(body, MAX_REQUEST).collect()).await;
        let text = text.map_err(|error| invalid(error.to_string()))?.map_err(|error| invalid(error.to_string()))?;
        let mut request = Request::parse(&text.to_bytes()).map_err(invalid)?;

        if let Request::Log { wait: wait @ true, .. } = &mut request
            && REQUESTS_OF_A_WEARER - permit.semaphore().available_permits() > WAITING_REQUESTS
        {
            *wait = false;
            drop(permit);
            sleep(PAUSE).await;
            permit = self.admit(&route.owner)?;
        }

        // A record that was read a moment ago may not show the end yet.
        let record = if request == Request::Remove { self.records.fresh(&route).await? } else { record };
        let prepared = spawn_blocking(move || self.reply(&record, request).map(|reply| (reply, permit))).await;
        let (reply, permit) = prepared.map_err(io::Error::other)??;

        Ok(body::written_by(move |writer| {
            let _permit = permit;
            reply(writer)
        }))
    }
}
