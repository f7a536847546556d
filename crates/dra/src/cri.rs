//! Stops the containers of a run through the Container Runtime Interface, which works without kubelet and API server. The messages have the
//! fields of `runtime/v1` in `k8s.io/cri-api/pkg/apis` that are used.

use std::collections::HashMap;
use std::path::PathBuf;
use std::time::Duration;

use hatrack_api::run::{self, STOP_SECONDS, container};
use prost::Message;

use crate::grpc::{self, Empty};

const TIMEOUT: Duration = Duration::from_secs(10);

/// States of a container. In any other, it may be running.
const CREATED: i32 = 0;
const EXITED: i32 = 2;

/// The state of a sandbox in which containers can run.
const READY: i32 = 0;

#[derive(Message)]
struct ListSandboxes {
    #[prost(message, optional, tag = "1")]
    filter: Option<SandboxFilter>,
}

#[derive(Message)]
struct SandboxFilter {
    #[prost(map = "string, string", tag = "3")]
    labels: HashMap<String, String>,
}

#[derive(Message)]
struct Sandboxes {
    #[prost(message, repeated, tag = "1")]
    items: Vec<Sandbox>,
}

#[derive(Message)]
struct Sandbox {
    #[prost(string, tag = "1")]
    id: String,
    #[prost(int32, tag = "3")]
    state: i32,
}

/// The request to stop a sandbox, or to remove a container.
#[derive(Message)]
struct Id {
    #[prost(string, tag = "1")]
    id: String,
}

#[derive(Message)]
struct ListContainers {
    #[prost(message, optional, tag = "1")]
    filter: Option<ContainerFilter>,
}

#[derive(Message)]
struct ContainerFilter {
    #[prost(string, tag = "3")]
    sandbox: String,
    #[prost(map = "string, string", tag = "4")]
    labels: HashMap<String, String>,
}

#[derive(Message)]
struct Containers {
    #[prost(message, repeated, tag = "1")]
    containers: Vec<Container>,
}

#[derive(Message)]
struct Container {
    #[prost(string, tag = "1")]
    id: String,
    #[prost(int32, tag = "6")]
    state: i32,
}

#[derive(Message)]
struct StopContainer {
    #[prost(string, tag = "1")]
    id: String,
    #[prost(int64, tag = "2")]
    seconds: i64,
}

pub struct Runtime {
    pub socket: PathBuf,
}

impl Runtime {
    /// Succeeds when the command of a run is dead, and cannot start. Its CDI file must be gone, so that no further container can be created.
    pub async fn stop(&self, binding: &str) -> anyhow::Result<()> {
        let filter = Some(SandboxFilter { labels: [(run::LABEL.to_owned(), binding.to_owned())].into() });
        let sandboxes: Sandboxes =
            self.call("/runtime.v1.RuntimeService/ListPodSandbox", ListSandboxes { filter }).await?;
        for sandbox in sandboxes.items {
            for command in
                self.commands(&sandbox).await?.into_iter().filter(|command| ![CREATED, EXITED].contains(&command.state))
            {
                let (stop, grace) =
                    (StopContainer { id: command.id, seconds: STOP_SECONDS }, STOP_SECONDS.unsigned_abs());
                let limit = TIMEOUT + Duration::from_secs(grace);
                grpc::call::<_, Empty>(&self.socket, "/runtime.v1.RuntimeService/StopContainer", stop, limit).await?;
            }
            // The command can have passed a device to another container, and one that is in the making cannot start afterwards.
            if sandbox.state == READY {
                self.call::<_, Empty>("/runtime.v1.RuntimeService/StopPodSandbox", Id { id: sandbox.id.clone() })
                    .await?;
            }
            for Container { id, state } in self.commands(&sandbox).await? {
                anyhow::ensure!([CREATED, EXITED].contains(&state), "the container {id} has not ended");
                // The runtime refuses this while the container starts.
                if state == CREATED {
                    self.call::<_, Empty>("/runtime.v1.RuntimeService/RemoveContainer", Id { id }).await?;
                }
            }
        }
        Ok(())
    }

    async fn commands(&self, sandbox: &Sandbox) -> anyhow::Result<Vec<Container>> {
        let labels = [("io.kubernetes.container.name".to_owned(), container::COMMAND.to_owned())].into();
        let filter = Some(ContainerFilter { sandbox: sandbox.id.clone(), labels });
        let found: Containers =
            self.call("/runtime.v1.RuntimeService/ListContainers", ListContainers { filter }).await?;
        Ok(found.containers)
    }

    async fn call<Q, A>(&self, method: &'static str, request: Q) -> anyhow::Result<A>
    where
        Q: Message + 'static,
        A: Message + Default + 'static,
    {
        grpc::call(&self.socket, method, request, TIMEOUT).await
    }
}
