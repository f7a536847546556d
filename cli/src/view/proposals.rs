//! Formats proposals.

use std::cmp::Reverse;

use hatrack_api::proposal::{Proposal, ProposalPhase};
use hatrack_ops::protocol::HeldRequest;
use hatrack_ops::validated::Message;
use hatrack_service::untrusted::{clean, quote};
use hatrack_society::{gate, risk};
use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt;
use serde_json::Value;
use similar::TextDiff;

use super::table::{Cell, Column, Table};
use super::{age, ops, wearer};
use crate::output::lines;
use crate::output::style::{self, paint};

/// In the place of the phase, for a request of `hatrack op`.
pub const HELD: &str = "Held";

pub fn phase(proposal: &Proposal) -> ProposalPhase {
    proposal.status.as_ref().map(|status| status.phase).unwrap_or_default()
}

pub fn why(proposal: &Proposal) -> &str {
    proposal.status.as_ref().map_or("no operator has judged it yet", |status| &status.message)
}

/// `deployments.apps/web`.
pub fn target(proposal: &Proposal) -> String {
    let target = &proposal.spec.target;
    match target.group_and_version() {
        ("", _) => format!("{}/{}", target.resource, target.name),
        (group, _) => format!("{}.{group}/{}", target.resource, target.name),
    }
}

/// `patch deployments.apps/web`.
pub fn change(proposal: &Proposal) -> String {
    format!("{} {}", proposal.spec.action.to_string().to_lowercase(), target(proposal))
}

/// The proposal in a command: `web-x7k2p -n lab`.
pub fn argument(proposal: &Proposal) -> String {
    format!("{} -n {}", proposal.name_any(), proposal.namespace().unwrap_or_default())
}

/// Those that wait for a review, then those that wait for an applier, then the others; the newest first.
pub fn waiting_first(proposals: &[Proposal]) -> Vec<&Proposal> {
    let mut sorted: Vec<_> = proposals.iter().collect();
    sorted.sort_by_key(|proposal| {
        let phase = phase(proposal);
        (phase != ProposalPhase::Pending, !phase.is_open(), Reverse(proposal.creation_timestamp()))
    });
    sorted
}

/// Held requests of `hatrack op` wait for a person too, and come first.
pub fn table<'a>(
    held: impl IntoIterator<Item = &'a HeldRequest>,
    proposals: impl IntoIterator<Item = &'a Proposal>,
    wide: bool,
    now: Timestamp,
) -> Table {
    let mut table = Table::new([
        Column::text("NAMESPACE").spare(2),
        Column::text("NAME"),
        Column::text("PHASE"),
        Column::number("RISK"),
        Column::text("CHANGE").cut_to(26),
        Column::text("PROPOSER").spare(1),
        Column::number("AGE").spare(3),
        Column::text("EXPIRES").spare(4),
        Column::text("WHY").cut_to(16).free(),
        Column::text("RATIONALE").cut_to(16).spare(5).free(),
        Column::text("REVIEWS").cut_to(16).spare(7).free(),
        Column::text("PATCH").cut_to(16).spare(6).free(),
    ]);
    for HeldRequest { id, scope, asker, why, note, since, .. } in held {
        let none = || Cell::optional(None::<String>);
        table.row([
            none(),
            Cell::plain(ops::short(id)),
            Cell::new(HELD, style::WARNING),
            none(),
            Cell::plain(scope.as_str()),
            Cell::plain(asker),
            Cell::plain(age::between(now.min(*since), now)),
            none(),
            Cell::optional(note.as_ref().map(Message::as_str)),
            Cell::optional(wide.then_some(why.as_str())),
            none(),
            none(),
        ]);
    }
    for proposal in proposals {
        let (spec, phase) = (&proposal.spec, phase(proposal));
        let style = match phase {
            ProposalPhase::Pending | ProposalPhase::Approved => style::WARNING,
            ProposalPhase::Applied => style::SUCCESS,
            ProposalPhase::Failed => style::ERROR,
            ProposalPhase::Rejected | ProposalPhase::Expired => style::DIM,
        };
        table.row([
            Cell::optional(proposal.namespace()),
            Cell::plain(proposal.name_any()),
            Cell::new(phase.to_string(), style),
            Cell::optional(proposal.status.as_ref().map(|status| format!("{}%", status.risk))),
            Cell::plain(change(proposal)),
            Cell::plain(wearer::short(&spec.proposer)),
            Cell::optional(proposal.creation_timestamp().map(|created| age::between(created.0.min(now), now))),
            Cell::optional(
                (wide && phase.is_open())
                    .then(|| format!("in {}", age::between(now, gate::expires_at(proposal).max(now)))),
            ),
            Cell::plain(why(proposal)),
            Cell::optional(wide.then_some(&spec.rationale)),
            Cell::optional(wide.then(|| reviews(proposal))),
            Cell::optional(wide.then(|| {
                risk::patch(spec).map_or_else(|_| spec.patch.clone(), |patch| Value::Object(patch).to_string())
            })),
        ]);
    }
    table
}

/// Reasons are quoted, so that none looks like a further review.
fn reviews(proposal: &Proposal) -> String {
    let reviews = proposal.spec.reviews.iter().map(|review| {
        let reason = review.reason.as_ref().map(|reason| format!(" {}", quote(reason, usize::MAX))).unwrap_or_default();
        format!("{}: {}{reason}", wearer::short(&review.by), review.decision)
    });
    reviews.collect::<Vec<_>>().join("; ")
}

/// One proposal, with nothing cut.
pub fn report(proposal: &Proposal, now: Timestamp) -> String {
    let mut facts = table([], [proposal], true, now).facts();
    facts.extend(proposal.status.as_ref().and_then(|status| Some(("APPLIER", clean(&status.result.as_ref()?.by)))));
    lines(
        facts
            .iter()
            .map(|(name, value)| format!("{}{value}", paint(style::HEADING, &format!("{:11}", name.to_lowercase())))),
    )
}

/// A unified diff of two manifests, with a heading.
pub fn difference(before: &str, after: &str) -> String {
    let diff = TextDiff::from_lines(before, after).unified_diff().to_string();
    let line = |line: &str| match line.chars().next() {
        Some('+') => paint(style::SUCCESS, &clean(line)),
        Some('-') => paint(style::ERROR, &clean(line)),
        _ => clean(line),
    };
    let heading = if diff.is_empty() { "The target would not change." } else { "Difference" };
    format!("\n{}\n{}", paint(style::HEADING, heading), lines(diff.lines().map(line)))
}

pub fn to_review(proposals: &[Proposal]) -> usize {
    proposals.iter().filter(|proposal| phase(proposal) == ProposalPhase::Pending).count()
}

/// `3 proposals, 1 to review`.
pub fn summary(proposals: &[Proposal]) -> String {
    let noun = if proposals.len() == 1 { "proposal" } else { "proposals" };
    format!("{} {noun}, {} to review", proposals.len(), to_review(proposals))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn reviewer_sees_invisible_characters() {
        let (text, shown) = ("a\u{202e}\u{200b}\u{e0041}\u{9b}", r"a\u{202e}\u{200b}\u{e0041}\u{9b}");
        let spec = json!({
            "proposer": "scout", "target": {"apiVersion": "v1", "resource": "configmaps", "name": "a"}, "action": "Patch",
            "patch": json!({"data": {"key": text}}).to_string(), "rationale": text,
            "reviews": [{"by": "spiffe://lab/people/ada", "decision": "Reject", "reason": text}],
        });
        let report = report(&Proposal::new("a", serde_json::from_value(spec).unwrap()), Timestamp::UNIX_EPOCH);
        assert_eq!(report.matches(shown).count(), 3, "{report}");
        assert!(difference("key: a\n", &format!("key: {text}\n")).contains(&format!("+key: {shown}")));
    }
}
