//! The CustomResourceDefinitions in `k8s/`.

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::CustomResourceExt;

use crate::{Agent, ClusterNode, Hat, HatBinding, HatPolicy, HatSwap, Memory, Pheromone, Proposal, Umwelt};

/// All CustomResourceDefinitions that every cluster has, in display order.
pub fn all() -> Vec<CustomResourceDefinition> {
    vec![ClusterNode::crd(), Hat::crd(), HatBinding::crd(), HatSwap::crd(), HatPolicy::crd()]
}

/// Those of the optional component for AI agents.
pub fn of_agents() -> Vec<CustomResourceDefinition> {
    vec![Agent::crd(), Umwelt::crd(), Memory::crd(), Pheromone::crd(), Proposal::crd()]
}
