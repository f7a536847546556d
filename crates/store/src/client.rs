//! Asks one store. A wearer reaches it through a port-forward, and a pod by its address.

use std::io::{self, Read};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use futures::future::BoxFuture;
use http::header::{AUTHORIZATION, HOST};
use http::{Method, StatusCode};
use hyper::client::conn::http1::{self, SendRequest};
use hyper_util::rt::TokioIo;
use serde::de::DeserializeOwned;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::{sleep, timeout};

pub use crate::body::Stream;
use crate::body::{self, Body, SILENCE};
use crate::names::STORE;
use crate::wire::{Request, Route};

/// What a store that cannot be reached is said to do. The controller of runs finds it in the cause of an end.
pub const NO_ANSWER: &str = "the store does not answer";

const RETRIES: u32 = 40;
const RETRY_PAUSE: Duration = Duration::from_millis(250);

pub trait Socket: AsyncRead + AsyncWrite + Unpin + Send {}

impl<T: AsyncRead + AsyncWrite + Unpin + Send> Socket for T {}

/// A socket, and what has to live as long as it does.
pub type Connection = (Box<dyn Socket>, Box<dyn Send>);

type Dial = dyn Fn() -> BoxFuture<'static, anyhow::Result<Connection>> + Send + Sync;

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("{reason}")]
    Refused { status: StatusCode, reason: String },
    #[error("{NO_ANSWER}")]
    Unreachable(#[source] Box<dyn std::error::Error + Send + Sync>),
    /// Another attempt would end in the same way.
    #[error(transparent)]
    Failed(anyhow::Error),
}

impl Error {
    pub fn is_transient(&self) -> bool {
        match self {
            Self::Refused { status, .. } => {
                [StatusCode::SERVICE_UNAVAILABLE, StatusCode::TOO_MANY_REQUESTS].contains(status)
            }
            Self::Unreachable(_) => true,
            Self::Failed(_) => false,
        }
    }

    /// Whether the store has no such run, archive or path.
    pub fn is_absent(&self) -> bool {
        matches!(self, Self::Refused { status, .. } if *status == StatusCode::NOT_FOUND)
    }

    pub fn unreachable(source: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> Self {
        Self::Unreachable(source.into())
    }
}

/// Its copies share a connection, and take turns with it.
#[derive(Clone)]
pub struct Client {
    dial: Arc<Dial>,
    key: String,
    idle: Arc<Mutex<Option<SendRequest<Body>>>>,
}

impl Client {
    pub fn new(
        key: String,
        dial: impl Fn() -> BoxFuture<'static, anyhow::Result<Connection>> + Send + Sync + 'static,
    ) -> Self {
        Self { dial: Arc::new(dial), key, idle: Arc::default() }
    }

    /// For a store at an address.
    pub fn at(key: String, address: std::net::SocketAddr) -> Self {
        Self::new(key, move || {
            Box::pin(async move {
                let socket = tokio::net::TcpStream::connect(address).await?;
                socket.set_nodelay(true)?;

                let connection: Connection = (Box::new(socket), Box::new(()));
                Ok(connection)
            })
        })
    }

    /// Waits for a while if the store is busy with other requests of the wearer.
    pub async fn ask(&self, route: &Route, request: &Request) -> Result<Stream, Error> {
        for _ in 0..RETRIES {
            match self.ask_once(route, request).await {
                Err(Error::Refused { status: StatusCode::TOO_MANY_REQUESTS, .. }) => sleep(RETRY_PAUSE).await,
                answer => return answer,
            }
        }
        self.ask_once(route, request).await
    }

    /// The same without waiting.
    pub async fn ask_once(&self, route: &Route, request: &Request) -> Result<Stream, Error> {
        let text = serde_json::to_vec(request).map_err(|error| Error::Failed(error.into()))?;
        let send = |sender| timeout(SILENCE, self.send(sender, Method::POST, route, body::whole(text.clone())));

        // The store closes a connection that is idle. Each request can be repeated.
        let idle = self.idle.lock().unwrap_or_else(PoisonError::into_inner).take();
        if let Some(idle) = idle {
            match send(idle).await.map_err(Error::unreachable)? {
                Err(Error::Unreachable(_)) => {}
                answer => return answer,
            }
        }
        send(self.connect().await?).await.map_err(Error::unreachable)?
    }

    /// The same for an answer that is one line.
    pub async fn query<T: DeserializeOwned>(&self, route: &Route, request: &Request) -> Result<T, Error> {
        let mut answer = self.ask(route, request).await?;
        let value = answer.line().await.map_err(Error::unreachable)?;

        // The connection is free again after the end of the answer.
        _ = answer.chunk().await;
        Ok(value)
    }

    /// Sends the archive of a run, unless the store has it. `sent` counts its bytes.
    pub async fn upload(
        &self,
        route: &Route,
        mut archive: impl Read + Send + 'static,
        sent: &Arc<AtomicU64>,
    ) -> Result<(), Error> {
        if self.query(route, &Request::Offer).await? {
            return Ok(());
        }

        let counter = Arc::clone(sent);
        let body = body::written_by(move |writer| {
            while let length @ 1.. = io::copy(&mut archive.by_ref().take(1 << 18), writer)? {
                counter.fetch_add(length, Ordering::Relaxed);
            }
            Ok(())
        });

        let stalled = async {
            let mut before = None;
            while before.replace(sent.load(Ordering::Relaxed)) != Some(sent.load(Ordering::Relaxed)) {
                sleep(4 * SILENCE).await;
            }
        };
        tokio::select! {
            answer = self.send(self.connect().await?, Method::PUT, route, body) => answer.map(drop),
            () = stalled => Err(Error::unreachable("the upload does not advance")),
        }
    }

    async fn connect(&self) -> Result<SendRequest<Body>, Error> {
        let dialled = timeout(SILENCE, (self.dial)()).await.map_err(Error::unreachable)?;
        let (socket, guard) = dialled.map_err(|error| error.downcast().unwrap_or_else(Error::unreachable))?;
        let (sender, connection) = http1::handshake(TokioIo::new(socket)).await.map_err(Error::unreachable)?;

        tokio::spawn(async move {
            _ = connection.await;
            drop(guard);
        });
        Ok(sender)
    }

    async fn send(
        &self,
        mut sender: SendRequest<Body>,
        method: Method,
        route: &Route,
        body: Body,
    ) -> Result<Stream, Error> {
        let request = http::Request::builder().method(method).uri(route.path()).header(HOST, STORE);
        let request = request.header(AUTHORIZATION, format!("Bearer {}", self.key)).body(body);
        let request = request.map_err(|error| Error::Failed(error.into()))?;

        sender.ready().await.map_err(Error::unreachable)?;
        let response = sender.send_request(request).await.map_err(Error::unreachable)?;
        *self.idle.lock().unwrap_or_else(PoisonError::into_inner) = Some(sender);

        let status = response.status();
        let mut answer = Stream::new(response.into_body());
        if status.is_success() {
            return Ok(answer);
        }

        let reason = answer.chunk().await.map_err(Error::unreachable)?;
        Err(Error::Refused { status, reason: String::from_utf8_lossy(&reason).into_owned() })
    }
}
