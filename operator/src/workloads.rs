//! The workload controller: the reconcilers of Agents and Memories. It runs as a service account of its own (`k8s/agents`).
//!
//! Watches only say when to reconcile. Each reconciler reads its objects from the API server, so that a stale cache deletes nothing.

mod agents;
mod memories;
mod writer;

use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use futures::{FutureExt, StreamExt};
use hatrack_api::{Agent, Memory};
use hatrack_client::Decoded;
use hatrack_service::log::chain;
use hatrack_society::MANAGED_BY;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::core::PartialObjectMeta;
use kube::runtime::controller::{self, Action, Controller};
use kube::runtime::reflector::ObjectRef;
use kube::runtime::watcher;
use kube::{Api, ResourceExt};

use self::writer::{Problem, Writer};
use crate::api_error::{ApiError, Reason};
use crate::arguments::Workloads;
use crate::client::client;
use crate::config;
use crate::metrics::Metrics;

/// Time until an object is reconciled again without a change. A compost may have ended.
const RESYNC: Duration = Duration::from_mins(10);

/// The same after a problem.
const RETRY: Duration = Duration::from_secs(15);

/// Number of objects of a kind that are reconciled at the same time.
const CONCURRENCY: u16 = 4;

/// Runs until SIGTERM or SIGINT.
pub fn run(options: &Workloads) -> anyhow::Result<ExitCode> {
    crate::controller::run(&options.log, reconcile(options).map(Ok))
}

/// The watches of Agents read only metadata, so one whose template cannot be parsed fails alone.
async fn reconcile(options: &Workloads) {
    type Metadata<K> = Api<Decoded<PartialObjectMeta<K>>>;
    let api = config::Api { kubeconfig: options.kubeconfig.clone(), ..config::Api::default() };
    let client = client(&api, Metrics::new().requests.clone());
    let writer = Arc::new(Writer {
        client: client.clone(),
        timeout: api.request_timeout.get(),
        probe_image: options.probe_image.clone(),
    });
    let all = watcher::Config::default().timeout(api.watch_seconds());
    let ours = all.clone().labels(&format!("{}={}", MANAGED_BY.0, MANAGED_BY.1));
    let limits = controller::Config::default().concurrency(CONCURRENCY);

    let agents = Controller::new(Metadata::<Agent>::all(client.clone()), all.clone())
        .with_config(limits.clone())
        .owns(Metadata::<Deployment>::all(client.clone()), ours.clone())
        .watches(Api::<Decoded<Memory>>::all(client.clone()), all.clone(), |memory| {
            Some(ObjectRef::new(owner(&memory)?).within(&memory.namespace()?))
        })
        .run(
            async |agent, writer: Arc<Writer>| {
                agents::reconcile(&writer, &agent.namespace().unwrap_or_default(), &agent.name_any()).await?;
                Ok(Action::requeue(RESYNC))
            },
            |agent, problem, _| retry("Agent", &*agent, problem),
            Arc::clone(&writer),
        );

    let memories = Controller::new(Api::<Decoded<Memory>>::all(client.clone()), all.clone()).with_config(limits);
    let known = memories.store();
    let memories = memories
        .watches(Metadata::<PersistentVolumeClaim>::all(client.clone()), ours, |claim| {
            Some(ObjectRef::new(&claim.name_any()).within(&claim.namespace()?))
        })
        .watches(Metadata::<Agent>::all(client), all, move |agent| {
            let owned = known.state_filter(|memory| {
                owner(memory) == Some(&agent.name_any()) && memory.namespace() == agent.namespace()
            });
            owned.into_iter().map(|memory| ObjectRef::from_obj(&*memory))
        })
        .run(
            async |memory, writer: Arc<Writer>| {
                memories::reconcile(&writer, &memory.namespace().unwrap_or_default(), &memory.name_any()).await?;
                Ok(Action::requeue(RESYNC))
            },
            |memory, problem, _| retry("Memory", &*memory, problem),
            writer,
        );

    tracing::info!("reconciling agents and memories");
    let errors =
        futures::stream::select(agents.map(Result::err).boxed_local(), memories.map(Result::err).boxed_local());
    crate::controller::drive(errors, hint).await;
}

/// The operator's hints are about its own credentials and manifests.
fn hint(error: &ApiError) -> Option<&'static str> {
    match error.reason() {
        Reason::Forbidden | Reason::NotFound => {
            Some("run `hatrack manifests agents | kubectl apply -f -` with this version")
        }
        Reason::Credentials | Reason::Unauthorized => Some(
            "run it in its pod, or set --kubeconfig to a kubeconfig of the service account society-system/hatrack-workloads",
        ),
        _ => error.hint(),
    }
}

fn owner(memory: &Decoded<Memory>) -> Option<&str> {
    match memory {
        Decoded::Whole(memory) => Some(&memory.spec.owner),
        Decoded::Unreadable(_) => None,
    }
}

fn retry(kind: &str, object: &impl ResourceExt, problem: &Problem) -> Action {
    tracing::warn!(
        kind,
        namespace = object.namespace(),
        name = object.name_any(),
        error = chain(problem),
        "failed to reconcile"
    );
    Action::requeue(RETRY)
}
