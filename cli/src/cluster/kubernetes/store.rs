//! Reaches the records of runs, the keys of wearers, and the stores.

use std::collections::BTreeMap;

use anyhow::Context;
use futures::Stream;
use hatrack_api::run;
use hatrack_store::client::{self, Client, Connection};
use hatrack_store::id::Id;
use hatrack_store::names::{self, KEY, NAMESPACE, OWNER_LABEL, PORT, RECORD_LABEL, STORE_PODS, StorePod};
use hatrack_store::record::Record;
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::{ConfigMap, Namespace, Pod, Secret};
use k8s_openapi::api::rbac::v1::Role;
use kube::Api;
use kube::api::{DeleteParams, ListParams, Patch, PatchParams};
use kube::runtime::watcher;
use serde_json::json;

use super::pages::pages;
use super::runs::Forwarding;
use super::{Error, Kubernetes, delete, failed};

impl Kubernetes {
    fn run_records_api(&self) -> Api<ConfigMap> {
        Api::namespaced(self.client.clone(), NAMESPACE)
    }

    fn wearer_secrets_api(&self) -> Api<Secret> {
        Api::namespaced(self.client.clone(), run::NAMESPACE)
    }

    /// Whether the component for runs has stores. It lets everybody read their namespace.
    pub async fn has_store(&self) -> Result<bool, Error> {
        let found = Api::<Namespace>::all(self.client.clone()).get_opt(NAMESPACE).await;

        match found.map_err(failed("look for the store of runs")) {
            Err(error) if error.lacks_role() => Ok(false),
            found => Ok(found?.is_some()),
        }
    }

    /// The records of one wearer, or of all. A wearer may read them from its first run on.
    pub async fn run_records(&self, owner: Option<&Id>) -> Result<Vec<Record>, Error> {
        let labels =
            owner.map_or_else(|| RECORD_LABEL.to_owned(), |owner| format!("{RECORD_LABEL},{OWNER_LABEL}={owner}"));
        let read = |objects: Vec<ConfigMap>| objects.into_iter().filter_map(|object| Record::read(&object));

        pages(&self.run_records_api(), ListParams::default().labels(&labels), "list the records of runs", read).await
    }

    pub async fn run_record(&self, run: &Id) -> Result<Option<Record>, Error> {
        let found = self.run_records_api().get_opt(&names::of_record(run)).await;

        Ok(found.map_err(failed("read the record of the run"))?.as_ref().and_then(Record::read))
    }

    pub fn watch_run_records(&self) -> impl Stream<Item = watcher::Result<watcher::Event<ConfigMap>>> + use<> {
        watcher(Api::namespaced(self.watch_client.clone(), NAMESPACE), watcher::Config::default().labels(RECORD_LABEL))
    }

    pub async fn delete_run_record(&self, run: &Id) -> Result<(), Error> {
        let name = names::of_record(run);

        delete(&self.run_records_api(), &name, &DeleteParams::default(), "delete the record of the run").await.map(drop)
    }

    pub async fn stores(&self) -> Result<Vec<StorePod>, Error> {
        stores(&Api::namespaced(self.client.clone(), NAMESPACE), &ListParams::default()).await
    }

    /// `None` if the wearer was removed.
    pub async fn store_key(&self, owner: &Id) -> Result<Option<String>, Error> {
        let found = self.wearer_secrets_api().get_opt(&names::of_wearer(owner)).await;
        let key = found.map_err(failed("read your key for the stores"))?.and_then(|secret| secret.data?.remove(KEY));

        Ok(key.and_then(|key| String::from_utf8(key.0).ok()))
    }

    /// Adds values to a wearer's own Secret, or replaces them.
    pub async fn write_secrets(&self, owner: &Id, values: &BTreeMap<String, ByteString>) -> Result<(), Error> {
        let patch = Patch::Merge(json!({"data": values}));
        let patched = self.wearer_secrets_api().patch(&names::secrets_of(owner), &PatchParams::default(), &patch).await;

        patched.map(drop).map_err(failed("write your secrets"))
    }

    /// Deletes the key and the secrets of a wearer. Returns whether there was any.
    pub async fn delete_store_access(&self, owner: &Id) -> Result<bool, Error> {
        const ACTION: &str = "delete the key and the secrets of the person's runs";
        let name = names::of_wearer(owner);
        let any = DeleteParams::default();

        let deleted = [
            delete(&self.run_records_api(), &name, &any, ACTION).await?,
            delete(&self.wearer_secrets_api(), &name, &any, ACTION).await?,
            delete(&self.wearer_secrets_api(), &names::secrets_of(owner), &any, ACTION).await?,
            delete(&Api::<Role>::namespaced(self.client.clone(), run::NAMESPACE), &name, &any, ACTION).await?,
        ];
        Ok(deleted.contains(&true))
    }

    /// A client for the store of a node. It finds the pod anew for each connection, because that has another name after an upgrade.
    pub fn store_client(&self, node: &str, key: String) -> Client {
        let pods: Api<Pod> = Api::namespaced(self.watch_client.clone(), NAMESPACE);
        let node = node.to_owned();

        Client::new(key, move || Box::pin(connect(pods.clone(), node.clone())))
    }
}

async fn stores(pods: &Api<Pod>, params: &ListParams) -> Result<Vec<StorePod>, Error> {
    let found = pods.list(&params.clone().labels(STORE_PODS)).await.map_err(failed("list the stores"))?;

    Ok(found.iter().filter_map(StorePod::of).collect())
}

async fn connect(pods: Api<Pod>, node: String) -> anyhow::Result<Connection> {
    // An API server that has just started knows no role.
    let judged = |error: Error| -> anyhow::Error {
        if error.is_unauthorized() { client::Error::Failed(error.into()).into() } else { error.into() }
    };

    let found = stores(&pods, &ListParams::default().fields(&format!("spec.nodeName={node}"))).await.map_err(judged)?;
    let store = found.first().with_context(|| format!("no store runs on {node}"))?;

    let forwarded = pods.portforward(&store.name, &[PORT]).await;
    let mut forwarder = forwarded.map_err(failed("reach the store")).map_err(judged)?;
    let socket = forwarder.take_stream(PORT).context("the connection has no such port")?;
    Ok((Box::new(socket), Box::new(Forwarding(forwarder))))
}
