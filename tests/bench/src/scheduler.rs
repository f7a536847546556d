//! The peer: kube-scheduler, which gives the same GPUs to pods by ResourceClaims (Dynamic Resource Allocation).

use std::process::Command;

use anyhow::Result;
use hatrack_testbed::{ControlPlane, kube_scheduler};
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::api::resource::v1::{DeviceClass, ResourceClaim, ResourceSlice};
use kube::{Api, Client};
use serde_json::{Value, json};

use crate::process::Process;
use crate::society::{GPUS, NAMESPACE, create, gpu, node_name};
use crate::workload::{Workload, write_all};

const DRIVER: &str = "gpu.example.com";

pub(crate) struct Scheduler {
    admin: Client,
    _process: Process,
}

impl Scheduler {
    /// Publishes the GPUs of so many machines, whose Nodes exist, and starts it.
    pub(crate) async fn start(plane: &ControlPlane, admin: &Client, machines: usize) -> Result<Self> {
        create(Api::<DeviceClass>::all(admin.clone()), json!({"metadata": {"name": "gpu"}, "spec": {}})).await?;
        write_all((0..machines).map(|number| create(Api::<ResourceSlice>::all(admin.clone()), slice(number)))).await?;
        let mut command = Command::new(kube_scheduler()?);
        command.arg("--kubeconfig").arg(plane.kubeconfig_for(&plane.admin_identity()?)?);
        // Its default of 50 requests per second would be all that is measured.
        command.args(["--kube-api-qps=5000", "--kube-api-burst=5000", "--leader-elect=false", "--secure-port=0"]);
        Ok(Self { admin: admin.clone(), _process: Process::start(&mut command)? })
    }
}

fn slice(number: usize) -> Value {
    let name = node_name(number);
    let device =
        |gpu: Value| json!({"name": gpu["name"], "attributes": gpu["attributes"], "capacity": gpu["capacity"]});
    let devices: Vec<Value> = (0..GPUS).map(gpu).map(device).collect();
    let pool = json!({"name": name, "generation": 1, "resourceSliceCount": 1});
    json!({"metadata": {"name": name}, "spec": {"driver": DRIVER, "nodeName": name, "pool": pool, "devices": devices}})
}

impl Workload for Scheduler {
    type Request = Pod;

    fn api(&self) -> Api<Pod> {
        Api::namespaced(self.admin.clone(), NAMESPACE)
    }

    /// The claim has the selectors of the hat.
    async fn prepare(&self, name: &str) -> Result<()> {
        let selectors = [
            format!("device.capacity['{DRIVER}'].memory.compareTo(quantity('24Gi')) >= 0"),
            format!("device.attributes['{DRIVER}'].model == 'L4'"),
        ];
        let selectors = selectors.map(|expression| json!({"cel": {"expression": expression}}));
        let request = json!({"name": "gpu", "exactly": {"deviceClassName": "gpu", "selectors": selectors}});
        let claim = json!({"metadata": {"name": name}, "spec": {"devices": {"requests": [request]}}});
        create(Api::<ResourceClaim>::namespaced(self.admin.clone(), NAMESPACE), claim).await
    }

    async fn create(&self, name: &str) -> Result<()> {
        // No kubelet removes the taint that a new Node gets.
        let spec = json!({"containers": [{"name": "work", "image": "none"}], "automountServiceAccountToken": false,
            "tolerations": [{"operator": "Exists"}], "resourceClaims": [{"name": "gpu", "resourceClaimName": name}]});
        create(self.api(), json!({"metadata": {"name": name}, "spec": spec})).await
    }

    fn is_placed(pod: &Pod) -> bool {
        pod.spec.as_ref().is_some_and(|spec| spec.node_name.is_some())
    }
}
