//! A cluster with one hat, and machines on paper with eight GPUs each.

use std::fmt::Debug;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::Result;
use hatrack_api::cluster_node::NodeLease;
use hatrack_api::hat_binding::{FINALIZER, Phase};
use hatrack_api::{ClusterNode, Hat, HatBinding, HatPolicy, SYSTEM_NAMESPACE};
use hatrack_testbed::{ControlPlane, Identity, unique};
use k8s_openapi::api::core::v1::{ConfigMap, Node};
use kube::Client;
use kube::api::{Api, ListParams, Patch, PatchParams, PostParams};
use kube::client::ConfigExt;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::sample::per_second;
use crate::workload::{Workload, write_all};

pub(crate) const NAMESPACE: &str = "default";
pub(crate) const NODE_PREFIX: &str = "node-";
/// Of each machine.
pub(crate) const GPUS: usize = 8;
pub(crate) const HAT: &str = "bench";
const BARE_WRITES: usize = 2000;

/// Who asks for the hat.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Wearer {
    Person,
    /// Gets a role as well.
    ServiceAccount,
}

pub(crate) struct Society {
    admin: Client,
    wearer: Wearer,
    /// Those of a new request.
    finalizers: &'static [&'static str],
}

impl Society {
    /// Nothing waits but for the operator.
    pub(crate) async fn install(plane: &ControlPlane, wearer: Wearer) -> Result<Self> {
        plane.install(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../../k8s")).await?;
        let admin = connect(plane, &plane.admin_identity()?).await?;
        let society = Self { admin, wearer, finalizers: &[FINALIZER] };
        society
            .policy(&json!({"throttles": {"cooldownSeconds": 0, "warmupSeconds": 0, "maxBindingsPerWearer": 100_000,
                "maxNewHatsPerDay": 100_000}}))
            .await?;
        let selectors = ["device.capacity.memory.compareTo(quantity('24Gi')) >= 0", "device.attributes.model == 'L4'"];
        let spec = json!({"authority": {"rules": [{"verbs": ["get"], "resources": ["pods"]}]},
            "requirements": {"devices": [{"name": "gpu", "class": "gpu", "selectors": selectors}]}});
        let hat = Hat::new(HAT, serde_json::from_value(spec)?);
        Api::<Hat>::all(society.admin.clone()).create(&PostParams::default(), &hat).await?;
        Ok(society)
    }

    /// Its requests are those of a manifest without the finalizer, not those of `hatrack wear`.
    pub(crate) fn without_finalizer(self) -> Self {
        Self { finalizers: &[], ..self }
    }

    pub(crate) const fn sends_finalizer(&self) -> bool {
        !self.finalizers.is_empty()
    }

    pub(crate) const fn admin(&self) -> &Client {
        &self.admin
    }

    /// Changes the limits of the cluster.
    pub(crate) async fn policy(&self, spec: &Value) -> Result<()> {
        let policies: Api<HatPolicy> = Api::all(self.admin.clone());
        let change = Patch::Merge(json!({"spec": spec}));
        policies.patch("default", &PatchParams::default(), &change).await?;
        Ok(())
    }

    /// Empty ConfigMaps that the API server stores in a second when nobody does anything else.
    pub(crate) async fn bare_writes(&self) -> Result<f64> {
        let maps: Api<ConfigMap> = Api::namespaced(self.admin.clone(), NAMESPACE);
        let began = Instant::now();
        write_all((0..BARE_WRITES).map(|_| create(maps.clone(), json!({"metadata": {"name": unique("bare")}}))))
            .await?;
        Ok(per_second(BARE_WRITES, began.elapsed()))
    }

    /// Registers machines that are Nodes of Kubernetes too.
    pub(crate) async fn join(&self, machines: usize) -> Result<()> {
        write_all((0..machines).map(|number| async move {
            self.machine(number).await?;
            let status = json!({"capacity": {"cpu": "64", "memory": "256Gi", "pods": "110"}});
            let node = json!({"metadata": {"name": node_name(number)}, "status": status});
            create(Api::<Node>::all(self.admin.clone()), node).await
        }))
        .await
    }

    /// Registers a machine.
    pub(crate) async fn machine(&self, number: usize) -> Result<()> {
        let name = node_name(number);
        let nodes: Api<ClusterNode> = Api::all(self.admin.clone());
        let spec = json!({"class": "gpu-worker", "hardwareID": name});
        nodes.create(&PostParams::default(), &ClusterNode::new(&name, serde_json::from_value(spec)?)).await?;
        let status = Patch::Merge(json!({"status": {"devices": (0..GPUS).map(gpu).collect::<Vec<Value>>()}}));
        nodes.patch_status(&name, &PatchParams::default(), &status).await?;
        let leases: Api<NodeLease> = Api::namespaced(self.admin.clone(), SYSTEM_NAMESPACE);
        let lease = json!({"metadata": {"name": name}, "spec": {"holderIdentity": name, "renewTime": "2026-01-01T00:00:00.000000Z"}});
        leases.create(&PostParams::default(), &serde_json::from_value(lease)?).await?;
        Ok(())
    }

    /// Waits until the operator has written the conditions of every machine.
    pub(crate) async fn has_conditions(&self) -> Result<()> {
        let nodes: Api<ClusterNode> = Api::all(self.admin.clone());
        let is_written = |node: &ClusterNode| node.status.as_ref().is_some_and(|status| status.conditions.is_some());
        while !nodes.list(&ListParams::default()).await?.iter().all(is_written) {
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
        Ok(())
    }
}

impl Workload for Society {
    type Request = HatBinding;

    fn api(&self) -> Api<HatBinding> {
        Api::namespaced(self.admin.clone(), NAMESPACE)
    }

    async fn create(&self, name: &str) -> Result<()> {
        let wearer = match self.wearer {
            Wearer::Person => json!({"spiffeID": format!("spiffe://cluster.local/people/{name}")}),
            Wearer::ServiceAccount => json!({"spiffeID": format!("spiffe://cluster.local/ns/{NAMESPACE}/sa/{name}"),
                "serviceAccountRef": {"namespace": NAMESPACE, "name": name}}),
        };
        let metadata = json!({"name": name, "finalizers": self.finalizers});
        create(self.api(), json!({"metadata": metadata, "spec": {"hat": HAT, "wearer": wearer}})).await
    }

    fn is_placed(binding: &HatBinding) -> bool {
        binding.status.as_ref().is_some_and(|status| status.phase == Phase::Active)
    }
}

/// A client with the connections of hatrack's programs.
pub(crate) async fn connect(plane: &ControlPlane, identity: &Identity) -> Result<Client> {
    let config = plane.config_for(identity).await?;
    Ok(hatrack_client::connect(&config, config.rustls_https_connector_with_connector(hatrack_client::tcp())?)?)
}

pub(crate) async fn create<K: Clone + Debug + Serialize + DeserializeOwned>(api: Api<K>, object: Value) -> Result<()> {
    api.create(&PostParams::default(), &serde_json::from_value(object)?).await?;
    Ok(())
}

pub(crate) fn node_name(number: usize) -> String {
    format!("{NODE_PREFIX}{number}")
}

pub(crate) fn gpu(number: usize) -> Value {
    json!({"name": format!("gpu-{number}"), "class": "gpu", "capacity": {"memory": {"value": "24Gi"}},
        "attributes": {"model": {"string": "L4"}, "vendor": {"string": "nvidia"}, "pciBusID": {"string": format!("0000:0{number}:00.0")},
            "serial": {"string": unique("serial")}},
        "health": {"state": "Ready", "reason": "NvmlReport", "message": ""}})
}
