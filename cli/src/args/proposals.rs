//! Commands about proposals.

use std::path::PathBuf;
use std::time::Duration;

use clap::{ArgGroup, Args, Subcommand};

use super::options::{ClusterOptions, NamespaceOptions, OutputOptions};
use super::values::{duration_between, object_name, proposal_name};

/// List proposed changes, waiting ones first.
///
/// With a name, shows one proposal in detail, and the difference that it would make to its target.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hatrack proposals
  hatrack proposals web-x7k2p -n lab")]
pub struct Proposals {
    /// Name of the proposal to show
    #[arg(value_name = "PROPOSAL", value_parser = proposal_name)]
    pub name: Option<String>,

    #[command(flatten)]
    pub namespace: NamespaceOptions,
    #[command(flatten)]
    pub cluster: ClusterOptions,
    #[command(flatten)]
    pub output: OutputOptions,
}

/// Propose a change, review it, or carry approved ones out.
#[derive(Debug, Args)]
pub struct Proposal {
    #[command(subcommand)]
    pub verb: ProposalVerb,
}

#[derive(Debug, Subcommand)]
pub enum ProposalVerb {
    /// List the proposals, as `hatrack proposals` does
    #[command(hide = true)]
    List(Proposals),
    Create(CreateProposal),
    Review(ReviewProposal),
    Apply(ApplyProposals),
}

/// Propose to patch or delete an object, and print the name of the proposal.
#[derive(Debug, Args)]
#[command(group(ArgGroup::new("change").required(true)), after_help = "\
Examples:
  hatrack proposal create deployments.apps/web --patch '{\"spec\": {\"replicas\": 3}}' --auto-merge
  hatrack proposal create configmaps/old --delete --rationale \"nothing uses it\"")]
pub struct CreateProposal {
    /// The object to change
    #[arg(value_name = "RESOURCE[.GROUP]/NAME")]
    pub target: String,

    /// A merge patch in JSON or YAML, of at most 16384 characters
    #[arg(long, value_name = "TEXT", group = "change")]
    pub patch: Option<String>,

    /// A file with such a patch
    #[arg(long, value_name = "FILE", group = "change")]
    pub patch_file: Option<PathBuf>,

    /// Delete the object
    #[arg(long, group = "change")]
    pub delete: bool,

    /// Ask for approval without a review if the risk is low; this needs the verb `propose` on the object
    #[arg(long)]
    pub auto_merge: bool,

    /// Reason for the change
    #[arg(long, value_name = "TEXT")]
    pub rationale: Option<String>,

    /// Time after which the proposal expires
    #[arg(long, value_name = "DURATION", default_value = "24h", value_parser = duration_between("1s", "720h"))]
    pub ttl: Duration,

    /// Namespace [default: that of the kubeconfig]
    #[arg(short, long, value_name = "NAME", value_parser = object_name)]
    pub namespace: Option<String>,

    #[command(flatten)]
    pub cluster: ClusterOptions,
}

/// Approve or reject the proposal of another.
///
/// You need the permission to make the change yourself. A review cannot be taken back.
#[derive(Debug, Args)]
#[command(group(ArgGroup::new("decision").required(true)), after_help = "\
Examples:
  hatrack proposal review web-x7k2p -n lab --approve
  hatrack proposal review web-x7k2p -n lab --reject --reason \"the node is full\"")]
pub struct ReviewProposal {
    /// Name of the proposal
    #[arg(value_name = "PROPOSAL", value_parser = proposal_name)]
    pub name: String,

    /// Approve the change
    #[arg(long, group = "decision")]
    pub approve: bool,

    /// End the proposal
    #[arg(long, group = "decision")]
    pub reject: bool,

    /// Review only the proposal with this UID, and not a newer one of the same name
    #[arg(long)]
    pub uid: Option<String>,

    /// Reason for the decision
    #[arg(long, value_name = "TEXT")]
    pub reason: Option<String>,

    /// Namespace [default: that of the kubeconfig]
    #[arg(short, long, value_name = "NAME", value_parser = object_name)]
    pub namespace: Option<String>,

    #[command(flatten)]
    pub cluster: ClusterOptions,
}

/// Carry approved proposals out, with your own permissions.
///
/// A proposal whose change you may not make stays approved, for another applier. Without --watch, the exit code is 1 if a proposal has failed
/// or was left.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hatrack proposal apply -n lab
  hatrack wear executor -- hatrack proposal apply --watch")]
pub struct ApplyProposals {
    /// Continue, and apply each proposal when it is approved
    #[arg(short, long)]
    pub watch: bool,

    /// Namespace [default: that of the kubeconfig]
    #[arg(short, long, value_name = "NAME", value_parser = object_name)]
    pub namespace: Option<String>,

    /// Apply the proposals of all namespaces
    #[arg(short = 'A', long, conflicts_with = "namespace")]
    pub all_namespaces: bool,

    #[command(flatten)]
    pub cluster: ClusterOptions,
}
