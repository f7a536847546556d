//! What one request needs of a node: the requirements of its hat, changed by `spec.devices`, `spec.tunnelKey` and `spec.run` of the binding.

use hatrack_api::hat::Requirements;
use hatrack_api::hat_binding::DeviceCount;
use hatrack_api::{HatBindingSpec, HatSpec};

use crate::requirements::{HAS_TUNNEL, TAKES_RUNS};

/// The requirements of a request, or why it asks for more than its hat grants. `None` if the hat needs no node.
pub fn needs(hat: &HatSpec, request: &HatBindingSpec) -> Result<Option<Requirements>, String> {
    let (name, wants_tunnel) = (&request.hat, request.tunnel_key.is_some());
    if wants_tunnel && !hat.has_tunnel() {
        return Err(format!("the request is for a tunnel, which the hat {name} does not grant"));
    }
    if let Some(run) = &request.run {
        let limits = hat.run.as_ref();
        limits
            .ok_or_else(|| format!("the request is for a run, which the hat {name} does not grant"))?
            .size_of(name, run)?;
    }
    let mut needs = hat.requirements.clone().unwrap_or_default();
    for DeviceCount { name: wanted, count } in &request.devices {
        let Some(request) = needs.devices.iter_mut().find(|request| request.name == *wanted) else {
            return Err(format!("the hat {name} has no devices named {wanted}"));
        };
        let most = request.count.unwrap_or(1);
        if *count > most {
            return Err(format!("the request is for {wanted}={count}, and the hat {name} grants at most {most}"));
        }
        request.count = Some(*count);
    }
    needs.node.extend(wants_tunnel.then(|| HAS_TUNNEL.to_owned()));
    needs.node.extend(request.run.is_some().then(|| TAKES_RUNS.to_owned()));
    Ok(hat.requirements.is_some().then_some(needs))
}
