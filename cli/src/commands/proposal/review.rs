//! `hatrack proposal review`.

use hatrack_api::proposal::{Proposal, Review, ReviewDecision};
use kube::ResourceExt;

use crate::args::ReviewProposal;
use crate::cluster::{Cluster, MAX_ATTEMPTS};
use crate::errors::CommandError;
use crate::exit::Exit;
use crate::identity;
use crate::output::Printer;
use crate::view::{proposals, wearer};

pub async fn run(options: ReviewProposal, printer: &Printer) -> anyhow::Result<Exit> {
    let cluster = Cluster::open(&options.cluster).await?;
    let kubernetes = super::kubernetes(&cluster)?;
    let namespace = options.namespace.as_deref().unwrap_or_else(|| cluster.namespace());
    let by = identity::own(&cluster).await?;
    let (me, key) = (wearer::short(&by), format!("{namespace}/{}", options.name));
    let (decision, done) =
        if options.approve { (ReviewDecision::Approve, "approved") } else { (ReviewDecision::Reject, "rejected") };
    let review = Review { by, decision, reason: options.reason };
    let (mut attempt, mut uid) = (1, options.uid);
    loop {
        let proposal = kubernetes.get_in::<Proposal>(namespace, &options.name).await?;
        let proposal = proposal.ok_or_else(|| cluster.not_found::<Proposal>(&key))?;
        if uid.is_some() && uid != proposal.uid() {
            return Err(
                CommandError::refused(format!("{key} was replaced by another proposal"), "look at it again").into()
            );
        }
        match proposal.spec.reviews.iter().find(|known| known.by == review.by) {
            Some(known) if known.decision == decision => {
                printer.ok(&format!("{me} has already {done} {key}"));
                return Ok(Exit::Success);
            }
            Some(_) => {
                let hint = "a review cannot be taken back; another reviewer can reject a proposal until it is applied";
                return Err(CommandError::refused(format!("{me} has already reviewed {key}"), hint).into());
            }
            None => {}
        }
        let phase = proposals::phase(&proposal);
        if !phase.is_open() {
            return Err(CommandError::refused(
                format!("{key} has ended: it is {phase}"),
                "a further change needs a new proposal",
            )
            .into());
        }
        match kubernetes.add_review(&proposal, &review).await {
            Err(error) if error.is_conflict() && attempt < MAX_ATTEMPTS => {
                (attempt, uid) = (attempt + 1, proposal.uid());
            }
            added => {
                added?;
                printer.ok(&format!("{me} has {done} {key}: {}", proposals::change(&proposal)));
                return Ok(Exit::Success);
            }
        }
    }
}
