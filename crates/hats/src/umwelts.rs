//! The ceiling of an agent: it wears only the hats that its Umwelt affords, whoever has made the request.
//!
//! The ceiling belongs to the wearer's identity, so a request above it is held by [`Rule::Identity`].

use hatrack_api::HatBinding;
use hatrack_api::hat_policy::throttle::TRUST_DOMAIN;
use hatrack_api::umwelt::includes;

use crate::request::Request;
use crate::types::{Held, Rule};
use crate::world::{ObjectKey, World};

/// Why the wearer's Umwelt holds a request. Without a policy, another rule holds it.
pub fn held(world: &World, binding: &HatBinding) -> Option<Held> {
    let domain = world.policy()?.spec.trust_domain.as_deref().unwrap_or(TRUST_DOMAIN);
    // By the SPIFFE id, because a request without a service account still gets devices.
    let path = binding.spec.wearer.spiffe_id.strip_prefix("spiffe://")?.strip_prefix(domain)?;
    let (namespace, name) = path.strip_prefix("/ns/")?.split_once("/sa/")?;
    let (agent, hat) = (format!("{namespace}/{name}"), &binding.spec.hat);
    let message = if world.ceilings.are_unknown {
        format!(
            "it is unknown whether {agent} has an Umwelt: the operator may not list Agents and Umwelts; run `hatrack manifests agents/rbac | kubectl apply -f -`"
        )
    } else if let Some(why) = world.unreadable(&ObjectKey::Agent(agent.clone())) {
        why.to_owned()
    } else {
        let umwelt = world.ceilings.agents.get(&agent)?;
        match world.ceilings.affordances.get(umwelt) {
            Some(entries) if entries.iter().any(|entry| includes(entry, hat)) => return None,
            Some(_) => format!("the Umwelt {umwelt} of the agent {agent} does not afford the hat {hat}"),
            None => match world.unreadable(&ObjectKey::Umwelt(umwelt.clone())) {
                Some(why) => why.to_owned(),
                None => format!("the Umwelt {umwelt} of the agent {agent} does not exist: create it"),
            },
        }
    };
    Some(Held::new(Rule::Identity, message))
}

pub(crate) fn affords(request: &Request<'_>) -> Result<(), Held> {
    held(request.world, request.binding).map_or(Ok(()), Err)
}
