//! The writes that make a binding Active, without an operator: no decision, no node, no role, no Event.

use anyhow::{Context, Result};
use hatrack_api::hat_binding::FINALIZER;
use hatrack_api::{HatBinding, HatSwap, SYSTEM_NAMESPACE};
use hatrack_testbed::ControlPlane;
use kube::api::{Api, ListParams, Patch, PatchParams};
use serde_json::{Value, json};

use crate::society::{NAMESPACE, Society, connect, create};
use crate::workload::Workload;

pub(crate) struct Replay<'a> {
    society: &'a Society,
    bindings: Api<HatBinding>,
    records: Api<HatSwap>,
    status: Value,
    record: HatSwap,
}

impl<'a> Replay<'a> {
    /// Copies a status and a record that an operator has written. It must not run any more.
    pub(crate) async fn new(plane: &ControlPlane, society: &'a Society) -> Result<Self> {
        let lifetime = std::time::Duration::from_hours(1);
        let operator =
            connect(plane, &plane.client_certificate(hatrack_api::access::OPERATOR_USER, &[], lifetime)?).await?;
        let bindings: Api<HatBinding> = Api::namespaced(operator.clone(), NAMESPACE);
        let records: Api<HatSwap> = Api::namespaced(operator, SYSTEM_NAMESPACE);
        let one = ListParams::default().limit(1);
        let status = json!(bindings.list(&one).await?.items.pop().context("there is no binding to copy")?.status);
        let record = records.list(&one).await?.items.pop().context("there is no record to copy")?;
        Ok(Self { society, bindings, records, status, record })
    }
}

impl Workload for Replay<'_> {
    type Request = HatBinding;

    fn api(&self) -> Api<HatBinding> {
        self.society.api()
    }

    async fn create(&self, name: &str) -> Result<()> {
        let params = PatchParams::apply("hatrack-operator").validation_ignore();
        let only = |field: &str, value: &Value| {
            Patch::Apply(json!({"apiVersion": "society.zeta.io/v1alpha1", "kind": "HatBinding", field: value}))
        };
        self.society.create(name).await?;
        if !self.society.sends_finalizer() {
            self.bindings.patch(name, &params, &only("metadata", &json!({"finalizers": [FINALIZER]}))).await?;
        }
        let metadata = json!({"name": name, "labels": self.record.metadata.labels});
        create(self.records.clone(), json!({"metadata": metadata, "spec": self.record.spec})).await?;
        self.bindings.patch_status(name, &params, &only("status", &self.status)).await?;
        Ok(())
    }

    fn is_placed(binding: &HatBinding) -> bool {
        Society::is_placed(binding)
    }
}
