//! `hatrack proposal apply`: carries approved proposals out. It can be killed at any point, and several can run at once.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::Context;
use hatrack_api::proposal::{Proposal, ProposalResult};
use hatrack_service::untrusted::clean;
use hatrack_society::change::{self, Step};
use hatrack_society::status_message;
use kube::ResourceExt;
use tokio::time::timeout;

use crate::args::ApplyProposals;
use crate::clock;
use crate::cluster::kind::Kind;
use crate::cluster::kubernetes::{self, Kubernetes};
use crate::cluster::{Cluster, MAX_ATTEMPTS};
use crate::errors::{self, CommandError};
use crate::exit::{Exit, until_terminated};
use crate::hints::apply_manifests;
use crate::output::Printer;
use crate::view::proposals;

/// Time until a proposal that was left is tried again. A hat may have become Active.
const RETRY: Duration = Duration::from_secs(5);

/// Time until the proposals are listed without a change. A watch can go stale.
const RESYNC: Duration = Duration::from_mins(1);

pub async fn run(options: &ApplyProposals, printer: &Printer) -> anyhow::Result<Exit> {
    let cluster = Cluster::open(&options.cluster).await?;
    let kubernetes = super::kubernetes(&cluster)?;
    let namespace =
        (!options.all_namespaces).then(|| options.namespace.as_deref().unwrap_or_else(|| cluster.namespace()));
    let applier = Applier { kubernetes, namespace, user: kubernetes.user().await?, printer };
    if options.watch {
        return until_terminated(applier.follow(&cluster)).await;
    }
    let Pass { applied, failed, left } = applier.pass().await?;
    for error in &left {
        errors::report(error, printer);
    }
    printer.message(&format!("{applied} applied, {failed} failed, {} left", left.len()));
    Ok(if failed == 0 && left.is_empty() { Exit::Success } else { Exit::No })
}

struct Applier<'a> {
    kubernetes: &'a Kubernetes,
    namespace: Option<&'a str>,
    user: String,
    printer: &'a Printer,
}

#[derive(Default)]
struct Pass {
    applied: usize,
    failed: usize,
    /// Why proposals stay approved.
    left: Vec<anyhow::Error>,
}

impl Applier<'_> {
    async fn follow(&self, cluster: &Cluster) -> anyhow::Result<Exit> {
        let mut changes = cluster.watch_in::<Proposal>(self.namespace)?;
        let mut reported = BTreeSet::new();
        loop {
            let left = self.pass().await.map_or_else(|error| vec![error], |pass| pass.left);
            for error in left.iter().filter(|error| !reported.contains(&errors::text(error))) {
                errors::report(error, self.printer);
            }
            reported = left.iter().map(errors::text).collect();
            // The watch only says when to look, and backs off after an error. The next pass reports what is wrong.
            _ = timeout(if left.is_empty() { RESYNC } else { RETRY }, changes.next()).await;
        }
    }

    /// Changes to one target are made in the order of their approval.
    async fn pass(&self) -> anyhow::Result<Pass> {
        let mut approved = self.kubernetes.approved_proposals(self.namespace).await?;
        approved.retain(|proposal| change::is_outstanding(proposal, clock::now()));
        approved.sort_by_key(|proposal| {
            // Times have whole seconds. Within one, the versions give the order.
            let status = proposal.status.clone().unwrap_or_default();
            (status.approved_at, proposal.resource_version().and_then(|version| version.parse::<u64>().ok()))
        });
        let (mut pass, mut blocked) = (Pass::default(), BTreeSet::new());
        for proposal in &approved {
            let (key, target) = (proposal.key(), (&proposal.spec.target.namespace, proposals::target(proposal)));
            let result = if blocked.contains(&target) {
                Err(anyhow::anyhow!("an earlier proposal for its target waits"))
            } else {
                self.apply(proposal).await
            };
            match result.with_context(|| format!("{key} stays approved")) {
                Ok(None) => {}
                Ok(Some(result)) if result.applied => {
                    pass.applied += 1;
                    self.printer.ok(&format!("{key}: {}: {}", target.1, result.message));
                }
                Ok(Some(result)) => {
                    pass.failed += 1;
                    self.printer.no(&format!("{key}: {}: {}", target.1, clean(&result.message)));
                }
                // Another applier was faster.
                Err(_) if self.current(proposal).await.is_ok_and(|current| current.is_none()) => {}
                Err(error) => {
                    pass.left.push(error);
                    blocked.insert(target);
                }
            }
        }
        Ok(pass)
    }

    /// Makes the change, and writes its result. `None` if the proposal has ended meanwhile.
    async fn apply(&self, proposal: &Proposal) -> anyhow::Result<Option<ProposalResult>> {
        if !self.kubernetes.refuses_forgeries(&proposal.namespace().unwrap_or_default()).await? {
            let hint = format!("run `{}`", apply_manifests("agents/policies"));
            return Err(CommandError::refused(
                "the admission policy of proposals is missing, so an approval proves nothing",
                hint,
            )
            .into());
        }
        // A change is not made unless its result can be written.
        self.kubernetes.report_result(proposal, &self.result(true, ""), true).await?;
        let mut attempt = 1;
        let result = loop {
            match self.change(proposal).await? {
                None => return Ok(None),
                Some(Ok(result)) => break result,
                Some(Err(error)) if error.is_conflict() && attempt < MAX_ATTEMPTS => attempt += 1,
                Some(Err(error)) if error.is_conflict() || error.is_transient() || error.lacks_permission() => {
                    return Err(error.into());
                }
                Some(Err(error)) => break self.result(false, &format!("{:#}", anyhow::Error::from(error))),
            }
        };
        self.kubernetes.report_result(proposal, &result, false).await?;
        Ok(Some(result))
    }

    /// The inner error is that of a request for the target.
    async fn change(&self, listed: &Proposal) -> anyhow::Result<Option<Result<ProposalResult, kubernetes::Error>>> {
        let (kubernetes, target) = (self.kubernetes, &listed.spec.target);
        // The target is read before the proposal: if another applier is faster, this one sees its result or gets a conflict.
        let object = kubernetes.target(target).await;
        let Some(proposal) = self.current(listed).await? else { return Ok(None) };
        anyhow::ensure!(change::is_judged(&proposal), "the operator has not seen its last review yet");
        let step = object.map(|object| change::step(&proposal, object.as_ref().map(|object| &object.metadata)));
        Ok(Some(match step {
            Ok(Step::Patch(patch)) => kubernetes
                .patch_target(target, &patch, false)
                .await
                .map(|_| self.result(true, "the target was patched")),
            Ok(Step::Delete) => {
                kubernetes.delete_target(target).await.map(|()| self.result(true, "the target was deleted"))
            }
            Ok(Step::Done(message)) => Ok(self.result(true, message)),
            Ok(Step::Fail(message)) => Ok(self.result(false, message)),
            Err(error) => Err(error),
        }))
    }

    /// The proposal as it is now, unless it has ended or has its result.
    async fn current(&self, listed: &Proposal) -> Result<Option<Proposal>, kubernetes::Error> {
        let current =
            self.kubernetes.get_in::<Proposal>(&listed.namespace().unwrap_or_default(), &listed.name_any()).await?;
        Ok(current.filter(|current| current.uid() == listed.uid() && change::is_outstanding(current, clock::now())))
    }

    fn result(&self, applied: bool, message: &str) -> ProposalResult {
        ProposalResult { by: self.user.clone(), applied, message: status_message(message) }
    }
}
