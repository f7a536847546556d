//! Agents, signals and proposals in Kubernetes.

use hatrack_api::agent::HealthReport;
use hatrack_api::proposal::{ProposalResult, Review};
use hatrack_api::{Agent, GROUP, Proposal, VERSION};
use hatrack_client::Decoded;
use hatrack_society::gate::{CANARY_REFUSED, canary};
use kube::api::{ListParams, Patch, PatchParams, PostParams};
use kube::{Api, ResourceExt};
use serde_json::json;

use super::{Error, FIELD_MANAGER, Kubernetes, failed, within};
use crate::cluster::kind::{Kind, Namespaced};

impl Kubernetes {
    fn api_in<K: Namespaced>(&self, namespace: Option<&str>) -> Api<Decoded<K>> {
        within(&self.client, namespace)
    }

    pub fn watch_api_in<K: Namespaced>(&self, namespace: Option<&str>) -> Api<Decoded<K>> {
        within(&self.watch_client, namespace)
    }

    /// Whether the cluster has the resource type of a kind.
    pub async fn serves<K: Kind>(&self) -> Result<bool, Error> {
        let served = self.client.list_api_group_resources(&format!("{GROUP}/{VERSION}")).await;
        Ok(served
            .map_err(failed("list the resource types"))?
            .resources
            .iter()
            .any(|found| found.name == K::plural(&())))
    }

    pub async fn list_in<K: Namespaced>(&self, namespace: Option<&str>) -> Result<Vec<K>, Error> {
        self.list_of(&self.api_in(namespace)).await
    }

    pub async fn get_in<K: Namespaced>(&self, namespace: &str, name: &str) -> Result<Option<K>, Error> {
        self.get_of(&self.api_in(Some(namespace)), name).await
    }

    /// Creates an object with a name that begins with its current one.
    pub async fn create_in<K: Namespaced>(&self, namespace: &str, mut object: K) -> Result<K, Error> {
        object.meta_mut().generate_name = object.meta_mut().name.take();
        let params = PostParams { field_manager: Some(FIELD_MANAGER.to_owned()), ..PostParams::default() };
        Api::namespaced(self.client.clone(), namespace).create(&params, &object).await.map_err(failed(K::CREATE))
    }

    pub async fn report_health(&self, namespace: &str, agent: &str, report: &HealthReport) -> Result<(), Error> {
        let (agents, patch) =
            (self.api_in::<Agent>(Some(namespace)), Patch::Merge(json!({"status": {"health": report}})));
        agents
            .patch_status(agent, &PatchParams::default(), &patch)
            .await
            .map(drop)
            .map_err(failed("write the health of the agent"))
    }

    /// Fails with a conflict if the proposal has changed since it was read.
    pub async fn add_review(&self, proposal: &Proposal, review: &Review) -> Result<(), Error> {
        let reviews: Vec<_> = proposal.spec.reviews.iter().chain([review]).collect();
        let patch = Patch::Merge(
            json!({"metadata": {"resourceVersion": proposal.resource_version()}, "spec": {"reviews": reviews}}),
        );
        let proposals = self.api_in::<Proposal>(proposal.namespace().as_deref());
        proposals
            .patch(&proposal.name_any(), &PatchParams::default(), &patch)
            .await
            .map(drop)
            .map_err(failed("add the review"))
    }

    pub async fn approved_proposals(&self, namespace: Option<&str>) -> Result<Vec<Proposal>, Error> {
        let approved = ListParams::default().fields("status.phase=Approved");
        Ok(self.flaws.whole(self.api_in(namespace).list(&approved).await.map_err(failed(Proposal::LIST))?.items))
    }

    /// Whether the admission policy of proposals is enforced.
    pub async fn refuses_forgeries(&self, namespace: &str) -> Result<bool, Error> {
        let dry_run = PostParams { dry_run: true, ..PostParams::default() };
        match Api::namespaced(self.client.clone(), namespace).create(&dry_run, &canary()).await {
            Err(kube::Error::Api(status)) if status.message.contains(CANARY_REFUSED) => Ok(true),
            answer => answer.map(|_| false).map_err(failed("test the admission policy")),
        }
    }

    pub async fn report_result(
        &self,
        proposal: &Proposal,
        result: &ProposalResult,
        dry_run: bool,
    ) -> Result<(), Error> {
        let (params, patch) =
            (PatchParams { dry_run, ..PatchParams::default() }, Patch::Merge(json!({"status": {"result": result}})));
        let proposals = self.api_in::<Proposal>(proposal.namespace().as_deref());
        proposals
            .patch_status(&proposal.name_any(), &params, &patch)
            .await
            .map(drop)
            .map_err(failed("write the result"))
    }
}
