//! Runs the store of a node, in its pod.

use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::Path;
use std::sync::Arc;

use anyhow::Context;
use hatrack_entrypoint::PROGRAM;
use hatrack_store::names::{NAMESPACE, PORT};
use hatrack_store::server::{Settings, Store, Sweeper};
use kube::{Api, Config};
use tokio::net::TcpListener;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use crate::args::ServeStore;
use crate::clock;
use crate::exit::Exit;

pub async fn run(options: &ServeStore) -> anyhow::Result<Exit> {
    options.log.init();
    hatrack_client::install_tls()?;
    let config = Config::incluster().context("failed to find the API server: the store runs only in its pod")?;
    let client = hatrack_client::connect_as_configured(config)?;

    let settings = Settings { folder: options.folder.clone(), node: options.node.clone(), share: options.share };
    let store = Store::open(settings, Api::namespaced(client, NAMESPACE))?;
    store.install(&Path::new("/bin").join(PROGRAM))?;

    // The first takes IPv4 too, where the node has IPv6 at all.
    let addresses = [SocketAddr::from((Ipv6Addr::UNSPECIFIED, PORT)), SocketAddr::from((Ipv4Addr::UNSPECIFIED, PORT))];
    let listener = TcpListener::bind(&addresses[..]).await.context("failed to listen")?;
    tracing::info!(node = options.node, "keeping the files of runs");

    let mut sweeper = Sweeper::new(Arc::clone(&store));
    tokio::spawn(store.serve(listener));
    loop {
        let sweep = move || {
            sweeper.sweep(clock::now());
            sweeper
        };
        sweeper = spawn_blocking(sweep).await?;
        sleep(options.period).await;
    }
}
