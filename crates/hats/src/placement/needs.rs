//! What one request needs of a node: the requirements of its hat, changed by `spec.devices` and `spec.tunnelKey` of the binding.

use hatrack_api::HatSpec;
use hatrack_api::hat::Requirements;
use hatrack_api::hat_binding::DeviceCount;

use crate::requirements::HAS_TUNNEL;

/// The requirements of a request, or why it asks for more than the hat `name` grants. `None` if the hat needs no node.
pub fn needs(
    name: &str,
    hat: &HatSpec,
    counts: &[DeviceCount],
    wants_tunnel: bool,
) -> Result<Option<Requirements>, String> {
    if wants_tunnel && !hat.has_tunnel() {
        return Err(format!("the request is for a tunnel, which the hat {name} does not grant"));
    }
    let mut needs = hat.requirements.clone().unwrap_or_default();
    for DeviceCount { name: wanted, count } in counts {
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
    Ok(hat.requirements.is_some().then_some(needs))
}
