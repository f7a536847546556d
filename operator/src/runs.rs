//! The controllers of runs and of builds. Each has a service account and a namespace of its own (`k8s/runs`, `k8s/builds`), because the
//! operator creates no pods.
//!
//! | module | job |
//! |---|---|
//! | [`begin`] | creates the record of a run, and the Job of an Active binding, suspended |
//! | [`tend`] | takes a Job from there to its deletion |
//! | [`objects`] | the Job, the claim and the wearer's role |
//! | [`kept`](mod@kept), [`access`] | the pod of a run whose files stay on its node, and the wearer's key for them |
//! | [`phones`], [`phones_pod`] | the tunnel from the pod to the phones of its hat |
//! | [`ranks`] | the network and the common start of a multi-node job |
//! | [`records`], [`outcome`] | how a run stands, for as long as its files stay |
//! | [`queue`] | the runs without a Job: `--after`, `--requeue`, and those that never start; the common end of a multi-node job |
//! | [`runner`], [`peaks`] | the pod of a build, and the memory that it has needed |
//! | [`state`] | why a run waits, and why it has ended |
//! | [`requests`] | reads and writes the API server |
//!
//! Watches only say when to reconcile. Each step reads its objects from the API server and writes what they lack, so the process can end
//! between any two writes. A run starts at most once, because a finalizer keeps its Job for as long as its binding exists.

mod access;
mod begin;
mod container;
mod kept;
mod objects;
mod outcome;
mod owner;
mod peaks;
mod phones;
mod phones_pod;
mod queue;
mod ranks;
mod records;
mod requests;
mod runner;
mod state;
mod tend;

use std::process::ExitCode;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::{FutureExt, StreamExt};
use hatrack_api::HatBinding;
use hatrack_api::run::{self, Kind};
use hatrack_client::Decoded;
use hatrack_service::log::chain;
use hatrack_store::names::{self, RECORD_LABEL};
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{ConfigMap, Pod};
use kube::core::PartialObjectMeta;
use kube::runtime::controller::{self, Action, Controller};
use kube::runtime::reflector::{self, ObjectRef};
use kube::runtime::{WatchStreamExt, watcher};
use kube::{Api, ResourceExt};
use tokio::sync::Notify;

use self::begin::Beginner;
pub use self::objects::Origin;
use self::queue::Queue;
pub use self::requests::Requests;
pub use self::state::is_over;
pub use self::tend::{ended_at, kept};
use crate::api_error::{ApiError, Reason};
use crate::arguments::Runs;
use crate::config;

/// Time until an object is reconciled again after an error.
const RETRY: Duration = Duration::from_secs(3);

/// Number of objects of a kind that are reconciled at the same time.
const CONCURRENCY: u16 = 8;

/// Runs until SIGTERM or SIGINT.
pub fn run(options: &Runs, kind: Kind) -> anyhow::Result<ExitCode> {
    crate::controller::run(&options.log, reconcile(options, kind).map(Ok))
}

async fn reconcile(options: &Runs, kind: Kind) {
    type Metadata<K> = Api<Decoded<PartialObjectMeta<K>>>;
    let requests = Arc::new(Requests::new(options.kubeconfig.clone(), kind));
    let (client, namespace) = (requests.client.clone(), kind.namespace());
    let all = watcher::Config::default().timeout(config::Api::default().watch_seconds());
    let ours = all.clone().labels(run::LABEL);
    let limits = controller::Config::default().concurrency(CONCURRENCY);
    let job_of = move |binding: &str| ObjectRef::new(&run::name_of(binding)).within(namespace);

    let changed = Arc::new(Notify::new());
    let (records, writer) = reflector::store();
    let helper_image = options.helper_image.clone();
    let bindings = Controller::new(Api::<Decoded<HatBinding>>::all(client.clone()), all.clone());
    let beginner = Beginner {
        requests: (*requests).clone(),
        helper_image,
        records: records.clone(),
        bindings: bindings.store(),
        served: Mutex::default(),
    };

    let queue =
        Queue { requests: (*requests).clone(), records, bindings: bindings.store(), changed: Arc::clone(&changed) };
    let bindings = bindings.with_config(limits.clone()).run(
        async |binding, beginner: Arc<Beginner>| beginner.reconcile(&binding).await,
        move |binding, error, _| retry(&*binding, error, kind),
        Arc::new(beginner),
    );

    // Builds have no records.
    let records =
        watcher(Api::<ConfigMap>::namespaced(client.clone(), names::NAMESPACE), all.clone().labels(RECORD_LABEL));
    let records = records.default_backoff().reflect(writer).take(if kind == Kind::Command { usize::MAX } else { 0 });
    let records = records.map(|event| event.err().map(controller::Error::QueueError));

    let jobs = Controller::new(Metadata::<Job>::namespaced(client.clone(), namespace), ours.clone())
        .with_config(limits)
        .watches(Metadata::<Pod>::namespaced(client.clone(), namespace), ours, move |pod| {
            pod.labels().get(run::LABEL).map(|binding| job_of(binding))
        })
        .watches(Metadata::<HatBinding>::all(client), all, move |binding| binding.uid().map(|uid| job_of(&uid)))
        .run(
            async |job, requests: Arc<Requests>| tend::reconcile(&requests, &job.name_any()).await.map(Action::requeue),
            move |job, error, _| retry(&*job, error, kind),
            requests,
        );

    tracing::info!("reconciling {}s", kind.noun());
    let all = [bindings.map(Result::err).boxed_local(), jobs.map(Result::err).boxed_local(), records.boxed_local()];
    let errors = futures::stream::select_all(all).inspect(|_| changed.notify_one());

    tokio::select! {
        () = crate::controller::drive(errors, |error| hint(error, kind)) => {}
        () = queue.run(), if kind == Kind::Command => {}
    }
}

/// The operator's hints are about its own credentials and manifests.
fn hint(error: &ApiError, kind: Kind) -> Option<&'static str> {
    match error.reason() {
        Reason::Forbidden | Reason::NotFound if kind == Kind::Build => {
            Some("run `hatrack manifests crds builds | kubectl apply -f -` with this version")
        }
        Reason::Forbidden | Reason::NotFound => {
            Some("run `hatrack manifests crds policies runs | kubectl apply -f -` with this version")
        }
        Reason::Credentials | Reason::Unauthorized => {
            Some("run it in its pod, or set --kubeconfig to a kubeconfig of its service account in society-system")
        }
        _ => error.hint(),
    }
}

fn retry(object: &impl ResourceExt, error: &ApiError, kind: Kind) -> Action {
    // Kubernetes writes the status of a Job at the same time, and that change brings the next attempt.
    if !matches!(error.reason(), Reason::Conflict | Reason::AlreadyExists) {
        let (namespace, name) = (object.namespace(), object.name_any());
        tracing::warn!(namespace, name, error = chain(error), hint = hint(error, kind), "failed to reconcile a run");
    }
    Action::requeue(RETRY)
}
