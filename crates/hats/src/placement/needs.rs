//! What one request needs of a node: the requirements of its hat, changed by `spec.devices`, `spec.tunnelKey` and `spec.run` of the binding.

use hatrack_api::hat::{DeviceRequest, Requirements};
use hatrack_api::hat_binding::DeviceCount;
use hatrack_api::run::Size;
use hatrack_api::{HatBindingSpec, HatSpec};

use crate::requirements::{HAS_TUNNEL, TAKES_RUNS};

/// The requirements of a request, or why it asks for more than its hat grants. `None` if the hat needs no node.
pub fn needs(hat: &HatSpec, request: &HatBindingSpec) -> Result<Option<Requirements>, String> {
    granted_size(hat, request)?;

    Ok(hat.requirements.as_ref().map(|requirements| adapted(requirements, request)))
}

/// The size of a request's run, if it has one. Fails if the request asks for more than its hat grants.
pub(super) fn granted_size<'a>(hat: &'a HatSpec, request: &HatBindingSpec) -> Result<Option<&'a Size>, String> {
    let name = &request.hat;
    if request.tunnel_key.is_some() && !hat.has_tunnel() {
        return Err(format!("the request is for a tunnel, which the hat {name} does not grant"));
    }

    if request.tunnel_key.is_some() && request.run.is_some() {
        return Err("the request is for a tunnel and for a run, which gets a key of its own".to_owned());
    }

    let size = request.run.as_ref().map(|run| hat.size_of(name, run)).transpose()?;

    for DeviceCount { name: wanted, count } in &request.devices {
        let Some(granted) = device_requests(hat).find(|granted| granted.name == *wanted) else {
            return Err(format!("the hat {name} has no devices named {wanted}"));
        };
        let most = granted.count.unwrap_or(1);
        if *count > most {
            return Err(format!("the request is for {wanted}={count}, and the hat {name} grants at most {most}"));
        }
    }

    match request.term_seconds.zip(hat.term_seconds.filter(|seconds| *seconds > 0)) {
        Some((wanted, most)) if wanted > most => {
            Err(format!("the request is for {wanted} s, and the hat {name} grants at most {most} s"))
        }
        _ => Ok(size),
    }
}

pub(super) fn adapted(requirements: &Requirements, request: &HatBindingSpec) -> Requirements {
    let mut needs = requirements.clone();
    for devices in &mut needs.devices {
        devices.count = own_count(devices, request).or(devices.count);
    }

    needs.node.extend(request.tunnel_key.is_some().then(|| HAS_TUNNEL.to_owned()));

    // The pod of a run with phones is on another machine.
    let for_run = if requirements.has_phones() { HAS_TUNNEL } else { TAKES_RUNS };
    needs.node.extend(request.run.is_some().then(|| for_run.to_owned()));
    needs
}

/// The number of devices that a request asks for.
pub(crate) fn device_count(hat: &HatSpec, request: &HatBindingSpec) -> usize {
    let counts = device_requests(hat).map(|devices| own_count(devices, request).or(devices.count).unwrap_or(1));

    counts.map(|count| usize::try_from(count).unwrap_or(1).max(1)).sum()
}

/// The seconds of one term of a request. `None` if it is unlimited.
pub(crate) fn term(hat: &HatSpec, request: &HatBindingSpec) -> Option<i64> {
    request.term_seconds.into_iter().chain(hat.term_seconds).filter(|seconds| *seconds > 0).min()
}

fn device_requests(hat: &HatSpec) -> impl Iterator<Item = &DeviceRequest> {
    hat.requirements.iter().flat_map(|requirements| &requirements.devices)
}

fn own_count(devices: &DeviceRequest, request: &HatBindingSpec) -> Option<i64> {
    request.devices.iter().rfind(|own| own.name == devices.name).map(|own| own.count)
}
