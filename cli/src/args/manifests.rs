//! `hatrack manifests`.

use clap::{Args, ValueEnum};

/// Print the Kubernetes manifests of this version of hatrack.
///
/// Several components are printed in the order in which they must be applied, and each object once. A new cluster needs `crds` first,
/// because kubectl looks up all kinds before it applies anything.
///
/// `limits` and `hats` are starting points that people change with `kubectl edit`. Applying them again keeps those changes: kubectl reports an
/// error for each hat that was changed, and applies the rest. Leave them out of an upgrade.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hatrack manifests crds | kubectl apply -f -
  kubectl wait --for=condition=Established crd --all
  hatrack manifests | kubectl apply -f -

After an upgrade:
  hatrack manifests crds policies rbac | kubectl apply -f -

For Argo CD:
  hatrack manifests core agents > k8s/hatrack.yaml")]
pub struct Manifests {
    /// Components to print
    #[arg(value_name = "COMPONENT", value_enum, default_value = "core")]
    pub components: Vec<Component>,
}

/// In the order in which they are applied. A whole stands before its parts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub enum Component {
    /// What every cluster needs: the next six
    Core,
    /// The namespace society-system
    Namespace,
    /// The resource types
    Crds,
    /// The default policy, with the limits of hats
    Limits,
    /// The admission policies
    Policies,
    /// The roles of people, machines and the operator
    Rbac,
    /// The built-in hats
    Hats,
    /// The operator as a pod
    Operator,
    /// The component for AI agents: the next four
    Agents,
    /// Its resource types
    #[value(name = "agents/crds")]
    AgentsCrds,
    /// Its admission policies
    #[value(name = "agents/policies")]
    AgentsPolicies,
    /// Its roles
    #[value(name = "agents/rbac")]
    AgentsRbac,
    /// Its workload controller
    #[value(name = "agents/workloads")]
    AgentsWorkloads,
    /// The component for `hatrack run`
    Runs,
    /// The component for `hatrack build`, with the registry
    Builds,
    /// The component for lending hats to other clusters
    Peers,
    /// A second check of the operator's decisions, for clusters with Gatekeeper
    Gatekeeper,
}
