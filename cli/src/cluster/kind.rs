//! The kinds of resources.

use std::fmt::Debug;
use std::sync::OnceLock;

use hatrack_api::{Agent, ClusterNode, Hat, HatBinding, HatPolicy, HatSwap, Pheromone, Proposal, Umwelt};
use hatrack_schema::Schema;
use k8s_openapi::NamespaceResourceScope;
use kube::core::object::HasSpec;
use kube::{CustomResourceExt, Resource, ResourceExt};
use serde::Serialize;
use serde::de::DeserializeOwned;

pub trait Kind:
    Resource<DynamicType = ()>
    + CustomResourceExt
    + HasSpec<Spec: PartialEq>
    + Clone
    + Debug
    + PartialEq
    + Serialize
    + DeserializeOwned
    + Send
    + Sync
    + 'static
{
    /// The noun for an object in messages.
    const NOUN: &'static str;
    /// The action of getting an object, for error messages.
    const GET: &'static str;
    /// The action of listing objects, for error messages.
    const LIST: &'static str;
    /// The action of creating an object, for error messages.
    const CREATE: &'static str;
    const IS_NAMESPACED: bool;

    /// The schema, which is compiled on first use.
    fn schema() -> Result<&'static Schema, serde_json::Error>;

    /// The name, with the namespace if there is one: `default/mine`.
    fn key(&self) -> String {
        Self::key_of(self)
    }

    /// The same for any form of an object of this kind.
    fn key_of(object: &impl ResourceExt) -> String {
        match object.namespace() {
            Some(namespace) if Self::IS_NAMESPACED => format!("{namespace}/{}", object.name_any()),
            _ => object.name_any(),
        }
    }
}

/// A kind whose objects are in namespaces.
pub trait Namespaced: Kind<Scope = NamespaceResourceScope> {}

impl<K: Kind<Scope = NamespaceResourceScope>> Namespaced for K {}

macro_rules! kinds {
    ($($kind:ty: $noun:literal, $nouns:literal, $namespaced:literal;)*) => {$(
        impl Kind for $kind {
            const NOUN: &'static str = $noun;
            const GET: &'static str = concat!("get the ", $noun);
            const LIST: &'static str = concat!("list ", $nouns);
            const CREATE: &'static str = concat!("create the ", $noun);
            const IS_NAMESPACED: bool = $namespaced;

            fn schema() -> Result<&'static Schema, serde_json::Error> {
                static SCHEMA: OnceLock<Schema> = OnceLock::new();
                if let Some(known) = SCHEMA.get() {
                    return Ok(known);
                }
                let schema = Schema::of::<Self>()?;
                Ok(SCHEMA.get_or_init(|| schema))
            }
        }
    )*};
}

kinds! {
    ClusterNode: "node", "nodes", false;
    Hat: "hat", "hats", false;
    HatBinding: "binding", "bindings", true;
    HatPolicy: "policy", "policies", false;
    HatSwap: "record", "records", true;
    Agent: "agent", "agents", true;
    Umwelt: "Umwelt", "Umwelts", true;
    Pheromone: "signal", "signals", true;
    Proposal: "proposal", "proposals", true;
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check_scope<K: Kind>() {
        let scope = K::crd().spec.scope;
        assert_eq!(scope == "Namespaced", K::IS_NAMESPACED, "{}", K::NOUN);
    }

    #[test]
    fn scopes_match_the_crds() {
        check_scope::<ClusterNode>();
        check_scope::<Hat>();
        check_scope::<HatBinding>();
        check_scope::<HatPolicy>();
        check_scope::<HatSwap>();
        check_scope::<Agent>();
        check_scope::<Umwelt>();
        check_scope::<Pheromone>();
        check_scope::<Proposal>();
    }
}
