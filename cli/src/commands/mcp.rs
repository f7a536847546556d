//! `hatrack mcp`: serves the cluster to AI agents by the Model Context Protocol.

mod answers;
mod server;
mod tools;
mod transport;

use hatrack_api::ClusterNode;
use rmcp::ServiceExt;
use rmcp::service::ServerInitializeError;
use tokio::sync::watch;

use self::server::Server;
use self::transport::Stdio;
use crate::args::Mcp;
use crate::cluster::Cluster;
use crate::exit::Exit;
use crate::hints::cluster_options;
use crate::live::Live;

/// Serves until the client closes stdin. Nothing else may write to stdout.
pub async fn run(options: &Mcp) -> anyhow::Result<Exit> {
    let cluster = Cluster::open(&options.cluster).await?;
    if let Cluster::Folder(folder) = &cluster {
        folder.list::<ClusterNode>()?;
    }
    let mut live = Live::open(cluster, cluster_options(&options.cluster))?;
    let (revision, revisions) = watch::channel(0_u64);
    let server = Server::new(&live, revisions, options);
    let serve = async {
        match Box::pin(server.serve(Stdio::new())).await {
            // A client may only want to know what the server offers.
            Err(ServerInitializeError::ConnectionClosed(_)) => {}
            running => _ = running?.waiting().await?,
        }
        anyhow::Ok(())
    };
    tokio::select! {
        ended = serve => ended?,
        error = follow(&mut live, &revision) => return Err(error),
    }
    live.save();
    Ok(Exit::Success)
}

/// Counts the changes of the cluster until it can no longer be followed.
async fn follow(live: &mut Live, revision: &watch::Sender<u64>) -> anyhow::Error {
    loop {
        if let Err(error) = live.changed().await {
            return error;
        }
        revision.send_modify(|revision| *revision += 1);
    }
}
