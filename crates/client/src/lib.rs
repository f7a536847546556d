//! Connection to the API server, shared by the programs. Its clients never parse `managedFields`.

mod credentials;
mod decoded;
pub mod kubeconfig;
mod managed_fields;
mod plugin;

use std::time::Duration;

use hyper_util::client::legacy::Client as HyperClient;
use hyper_util::client::legacy::connect::{Connect, HttpConnector};
use hyper_util::rt::TokioExecutor;
use kube::Client;
use kube::client::{Body, ClientBuilder, ConfigExt};
use tower::util::{MapErrLayer, MapResponseLayer};
use tower::{BoxError, ServiceBuilder};

pub use self::credentials::{Credentials, CredentialsError, Source};
pub use self::decoded::{Decoded, Flaw, Unreadable};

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

/// TCP connections with `TCP_NODELAY`. Without it, as in kube's own client, a request after a small one takes 40 ms longer.
pub fn tcp() -> HttpConnector {
    let mut tcp = HttpConnector::new();
    tcp.enforce_http(false);
    tcp.set_nodelay(true);
    tcp.set_connect_timeout(Some(CONNECT_TIMEOUT));
    tcp
}

/// A client for the server of `config` that connects with `connector`.
///
/// # Errors
/// When the credentials in `config` are invalid.
pub fn connect<C>(config: &kube::Config, connector: C) -> kube::Result<Client>
where
    C: Connect + Clone + Send + Sync + 'static,
{
    let http = HyperClient::builder(TokioExecutor::new()).pool_idle_timeout(IDLE_TIMEOUT).build::<_, Body>(connector);
    let service = ServiceBuilder::new()
        .layer(config.base_uri_layer())
        .map_err(plugin::request_error)
        .option_layer(config.auth_layer()?)
        .map_err(BoxError::from)
        .map_response(managed_fields::remove)
        .service(http);
    Ok(ClientBuilder::new(service, "default").build())
}

/// A client with kube's own connection, which has the proxy, the timeouts and the retries of `config`.
///
/// # Errors
/// When the credentials in `config` are invalid.
pub fn connect_as_configured(config: kube::Config) -> kube::Result<Client> {
    let builder = ClientBuilder::try_from(config)?.with_layer(&MapErrLayer::new(plugin::request_error));
    Ok(builder.with_layer(&MapResponseLayer::new(managed_fields::remove)).build())
}
