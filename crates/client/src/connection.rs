//! The way of a request to the API server: credentials, TLS and TCP.

use std::time::Duration;

use bytes::Bytes;
use http::{Request, Response};
use hyper_timeout::TimeoutConnector;
use hyper_util::client::legacy::Client as HyperClient;
use hyper_util::client::legacy::connect::{Connect, HttpConnector};
use hyper_util::rt::TokioExecutor;
use kube::Client;
use kube::client::retry::RetryPolicy;
use kube::client::{Body, ClientBuilder, ConfigExt};
use tower::retry::RetryLayer;
use tower::{BoxError, Service, ServiceBuilder};

use crate::{managed_fields, plugin};

/// Shorter than the idle timeout of the API server, longer than the time between two renewals of a Lease.
const IDLE_TIMEOUT: Duration = Duration::from_mins(1);

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// Selects the TLS implementation of the process. Call this once, before the first connection.
///
/// # Errors
/// When another one was selected before.
pub fn install_tls() -> anyhow::Result<()> {
    let installed = rustls::crypto::ring::default_provider().install_default();
    installed.map_err(|_| anyhow::anyhow!("failed to install the TLS implementation"))
}

/// TCP connections with `TCP_NODELAY`. Without it, as in kube's own client, a small write waits until the one before is acknowledged.
pub fn tcp() -> HttpConnector {
    let mut tcp = HttpConnector::new();
    tcp.enforce_http(false);
    tcp.set_nodelay(true);
    tcp.set_connect_timeout(Some(CONNECT_TIMEOUT));
    tcp
}

/// A client for the server of `config` that connects with `connector`. The caller limits the time of its requests, and repeats them.
///
/// # Errors
/// When the credentials in `config` are invalid.
pub fn connect<C>(config: &kube::Config, connector: C) -> kube::Result<Client>
where
    C: Connect + Clone + Send + Sync + 'static,
{
    Ok(ClientBuilder::new(service(config, connector)?, "default").build())
}

/// A client with the namespace, the timeouts and the retries of `config`.
///
/// # Errors
/// When the credentials in `config` are invalid, or it names a proxy, which must not be bypassed.
pub fn connect_as_configured(mut config: kube::Config) -> kube::Result<Client> {
    if let Some(proxy) = config.proxy_url.take() {
        return Err(kube::Error::ProxyProtocolUnsupported { proxy_url: Box::new(proxy) });
    }
    let mut tcp = tcp();
    tcp.set_connect_timeout(None);
    // Its limit for connecting includes the handshake of TLS.
    let mut connector = TimeoutConnector::new(config.rustls_https_connector_with_connector(tcp)?);
    connector.set_connect_timeout(config.connect_timeout);
    connector.set_read_timeout(config.read_timeout);
    connector.set_write_timeout(config.write_timeout);
    connector.set_reset_reader_on_write(config.reset_reader_on_write);
    let retries = config.default_retry.then(|| RetryLayer::new(RetryPolicy::server_retry()));
    let service = ServiceBuilder::new().option_layer(retries).service(service(&config, connector)?);
    Ok(ClientBuilder::new(service, config.default_namespace).build())
}

fn service<C>(
    config: &kube::Config,
    connector: C,
) -> kube::Result<
    impl Service<
        Request<Body>,
        Response = Response<impl hyper::body::Body<Data = Bytes, Error = hyper::Error> + use<C>>,
        Error = BoxError,
        Future: Send,
    > + Clone
    + use<C>,
>
where
    C: Connect + Clone + Send + Sync + 'static,
{
    let http = HyperClient::builder(TokioExecutor::new()).pool_idle_timeout(IDLE_TIMEOUT).build::<_, Body>(connector);
    Ok(ServiceBuilder::new()
        .layer(config.base_uri_layer())
        .map_err(plugin::request_error)
        .option_layer(config.auth_layer()?)
        .layer(config.extra_headers_layer()?)
        .map_err(BoxError::from)
        .map_response(managed_fields::remove)
        .service(http))
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
    use tokio::net::TcpListener;

    use super::*;

    /// Answers one request with each status, and returns the heads of the requests.
    async fn serve(listener: TcpListener, statuses: &[u16]) -> Vec<String> {
        let mut heads = Vec::new();
        for status in statuses {
            let (mut stream, mut head) = (BufReader::new(listener.accept().await.unwrap().0), String::new());
            while stream.read_line(&mut head).await.unwrap() > 2 {}
            let answer = format!("HTTP/1.1 {status} \r\nconnection: close\r\ncontent-length: 0\r\n\r\n");
            stream.write_all(answer.as_bytes()).await.unwrap();
            heads.push(head);
        }
        heads
    }

    async fn server() -> (TcpListener, kube::Config) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/below", listener.local_addr().unwrap());
        let mut config = kube::Config::new(url.parse().unwrap());
        // The machine may have no certificates of authorities.
        config.accept_invalid_certs = true;
        (listener, config)
    }

    async fn status(client: &Client) -> u16 {
        client.send(Request::get("/version").body(Body::empty()).unwrap()).await.unwrap().status().as_u16()
    }

    #[tokio::test]
    async fn busy_server_is_asked_again_only_if_configured() {
        for (default_retry, statuses, expected) in [(true, &[429, 200][..], 200), (false, &[429], 429)] {
            let (listener, mut config) = server().await;
            config.default_retry = default_retry;
            let client = connect_as_configured(config).unwrap();
            let (heads, status) = tokio::join!(serve(listener, statuses), status(&client));
            assert_eq!(status, expected);
            assert!(heads.iter().all(|head| head.starts_with("GET /below/version ")), "{heads:?}");
        }
    }

    #[tokio::test]
    async fn impersonation_and_namespace_of_the_kubeconfig_apply() {
        let (listener, mut config) = server().await;
        (config.auth_info.impersonate, config.default_namespace) = (Some("ada".to_owned()), "lab".to_owned());
        let clients = [connect(&config, tcp()).unwrap(), connect_as_configured(config).unwrap()];
        let (heads, ..) = tokio::join!(serve(listener, &[200, 200]), status(&clients[0]), status(&clients[1]));
        assert!(heads.iter().all(|head| head.contains("impersonate-user: ada")), "{heads:?}");
        assert_eq!(clients[1].default_namespace(), "lab");
    }

    #[tokio::test]
    async fn proxy_is_not_bypassed() {
        let (_, mut config) = server().await;
        config.proxy_url = Some("http://127.0.0.1:1".parse().unwrap());
        assert!(matches!(connect_as_configured(config), Err(kube::Error::ProxyProtocolUnsupported { .. })));
    }
}
