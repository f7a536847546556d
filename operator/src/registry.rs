//! The token service of the registry. It runs beside zot (`k8s/builds`), which does only what a token of this service allows.
//!
//! | route | module | answer |
//! |---|---|---|
//! | `/token` | [`access`], [`key`] | a token, as Docker's registry protocol asks for one |
//! | `/status`, `/metrics` | [`status`] | whether builds can work, and have left nothing behind |
//! | `/healthz` | | `ok`, from when zot can read the public key |
//!
//! zot could check the tokens of service accounts itself, but would then let no machine pull without one.

mod access;
mod key;
mod status;

use std::process::ExitCode;
use std::sync::Arc;

use anyhow::Context;
use bytes::Bytes;
use hatrack_api::run::Kind;
use hatrack_service::endpoints::serve_with;
use hatrack_service::log::chain;
use http::{HeaderValue, Method, Request, Response, StatusCode, header};
use http_body_util::Full;
use jiff::Timestamp;
use serde_json::json;
use tokio::net::TcpListener;

use self::access::Refusal;
use self::key::Key;
use self::status::Inspector;
use crate::arguments::Tokens;
use crate::runs::Requests;

const JSON: &str = "application/json";

struct Service {
    key: Key,
    requests: Requests,
    inspector: Inspector,
}

/// Runs until SIGTERM or SIGINT.
pub fn run(options: &Tokens) -> anyhow::Result<ExitCode> {
    let key = Key::open(&options.private_key, &options.public_key)?;
    let listener = std::net::TcpListener::bind(options.listen)
        .and_then(|listener| listener.set_nonblocking(true).map(|()| listener))
        .with_context(|| format!("failed to listen on {}", options.listen))?;
    crate::controller::run(&options.log, async {
        let requests = Requests::new(options.kubeconfig.clone(), Kind::Build);
        let service = Arc::new(Service { key, requests, inspector: Inspector::new(&options.registry)? });
        tracing::info!(address = %listener.local_addr()?, "serving tokens");
        let answer = move |request: Request<_>| {
            let service = Arc::clone(&service);
            async move { Box::pin(service.answer(request.map(drop))).await }
        };
        serve_with(TcpListener::from_std(listener)?, answer).await;
        Ok(())
    })
}

impl Service {
    async fn answer(&self, request: Request<()>) -> Response<Full<Bytes>> {
        // Clients try the POST of OAuth first, and use GET after this status.
        if request.method() != Method::GET {
            return failure(StatusCode::METHOD_NOT_ALLOWED, "only GET is supported");
        }
        let status = || self.inspector.status(&self.key, &self.requests);
        match request.uri().path() {
            "/token" => self.token(&request).await,
            "/status" => response(StatusCode::OK, JSON, json!(status().await).to_string()),
            "/metrics" => response(StatusCode::OK, status::OPEN_METRICS, status::metrics(&status().await)),
            "/healthz" => response(StatusCode::OK, "text/plain", "ok\n".to_owned()),
            _ => failure(StatusCode::NOT_FOUND, "not found: use /token, /status, /metrics or /healthz"),
        }
    }

    async fn token(&self, request: &Request<()>) -> Response<Full<Bytes>> {
        let credential = request.headers().get(header::AUTHORIZATION).map(HeaderValue::as_bytes);
        match access::own_repositories(&self.requests, credential).await {
            Ok(own) => {
                let granted = access::grant(request.uri().query().unwrap_or_default(), &own);
                response(StatusCode::OK, JSON, json!(self.key.issue(&granted, Timestamp::now())).to_string())
            }
            Err(Refusal::Denied(why)) => failure(StatusCode::UNAUTHORIZED, why),
            Err(Refusal::Unknown(error)) => {
                tracing::warn!(error = chain(&error), "failed to check the credential of a runner");
                failure(StatusCode::SERVICE_UNAVAILABLE, "the token service cannot ask the API server")
            }
        }
    }
}

fn failure(status: StatusCode, message: &str) -> Response<Full<Bytes>> {
    response(status, JSON, json!({"details": message}).to_string())
}

fn response(status: StatusCode, content_type: &'static str, text: String) -> Response<Full<Bytes>> {
    let mut response = Response::new(Full::new(text.into()));
    *response.status_mut() = status;
    response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(content_type));
    // An idle connection would take the place of another node's.
    response.headers_mut().insert(header::CONNECTION, HeaderValue::from_static("close"));
    response
}
