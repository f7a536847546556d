//! Unary calls of gRPC on Unix sockets.

use std::convert::Infallible;
use std::path::Path;
use std::time::Duration;
use std::{fs, io};

use anyhow::Context;
use http::uri::PathAndQuery;
use http::{Request, Response, Uri};
use hyper::body::Incoming;
use hyper_util::rt::{TokioExecutor, TokioIo};
use prost::Message;
use tokio::net::{UnixListener, UnixStream};
use tonic::Status;
use tonic::body::Body;
use tonic_prost::ProstCodec;

/// A message without fields, or one whose fields do not matter.
#[derive(Clone, Message)]
pub struct Empty {}

/// Serves a socket in the place of an earlier process.
pub fn listen(path: &Path) -> io::Result<UnixListener> {
    path.parent().map_or(Ok(()), fs::create_dir_all)?;
    _ = fs::remove_file(path);
    UnixListener::bind(path)
}

/// Passes each call to `route`. It ends only with an error of the socket.
pub async fn serve<F>(
    listener: UnixListener,
    route: impl Fn(Request<Incoming>) -> F + Clone + Send + 'static,
) -> io::Result<Infallible>
where
    F: Future<Output = Response<Body>> + Send + 'static,
{
    loop {
        let (stream, route) = (listener.accept().await?.0, route.clone());
        let service = hyper::service::service_fn(move |request| {
            let response = route(request);
            async { Ok::<_, Infallible>(response.await) }
        });
        tokio::spawn(async move {
            let server = hyper::server::conn::http2::Builder::new(TokioExecutor::new());
            if let Err(error) = server.serve_connection(TokioIo::new(stream), service).await {
                tracing::debug!(%error, "a connection has ended");
            }
        });
    }
}

/// Decodes a call, and encodes what `method` answers.
pub async fn answer<Q, A, F>(request: Request<Incoming>, mut method: impl FnMut(Q) -> F) -> Response<Body>
where
    Q: Message + Default + 'static,
    A: Message + 'static,
    F: Future<Output = A>,
{
    let service = tower::service_fn(move |request: tonic::Request<Q>| {
        let answer = method(request.into_inner());
        async { Ok::<_, Status>(tonic::Response::new(answer.await)) }
    });
    tonic::server::Grpc::new(ProstCodec::<A, Q>::default()).unary(service, request).await
}

/// The answer to a call of any other method.
pub fn unknown() -> Response<Body> {
    Status::unimplemented("").into_http()
}

/// Calls a method, on a connection of its own.
pub async fn call<Q, A>(socket: &Path, method: &'static str, request: Q, limit: Duration) -> anyhow::Result<A>
where
    Q: Message + 'static,
    A: Message + Default + 'static,
{
    let called = async {
        let stream = TokioIo::new(UnixStream::connect(socket).await?);
        let (mut sender, connection) = hyper::client::conn::http2::handshake(TokioExecutor::new(), stream).await?;
        tokio::spawn(connection);
        let service = tower::service_fn(move |request: Request<Body>| sender.send_request(request));
        let mut client = tonic::client::Grpc::with_origin(service, Uri::from_static("http://localhost"));
        let (path, codec) = (PathAndQuery::from_static(method), ProstCodec::<Q, A>::default());
        let answer = client.unary(tonic::Request::new(request), path, codec).await;
        answer.map(tonic::Response::into_inner).map_err(|status| anyhow::anyhow!("{}", status.message()))
    };
    let answer = tokio::time::timeout(limit, called).await.unwrap_or_else(|_| Err(anyhow::anyhow!("no answer")));
    answer.with_context(|| format!("failed to call {method} at {}", socket.display()))
}
