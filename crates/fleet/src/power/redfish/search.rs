//! Which computer system of a BMC is the host.

use std::collections::BTreeSet;

use anyhow::anyhow;
use hatrack_service::error::refusal;

use super::message::Transport;
use super::service::Service;
use crate::power::bmc::Fault;

/// Also the limit of pages.
const MAX_SYSTEMS: usize = 64;

/// Returns the link of the system whose UUID is the hardware id. If either is no UUID, the BMC must have only one system.
pub async fn find(service: &Service<impl Transport>, hardware_id: Option<&str>) -> Result<String, Fault> {
    let links = members(service).await?;
    let wanted = hardware_id.and_then(uuid);
    let (mut fitting, mut others) = (Vec::new(), Vec::new());
    for link in &links {
        let system = service.get(link).await?.body;
        let text = system["UUID"].as_str().unwrap_or_default();
        match (wanted, uuid(text)) {
            (None, _) => fitting.push(link),
            (Some(_), None) if links.len() == 1 => fitting.push(link),
            (Some(wanted), Some(found)) if wanted == found || wanted == swapped(found) => fitting.push(link),
            (Some(_), Some(_)) => others.push(text.to_owned()),
            (Some(_), None) => others.push("a system without UUID".to_owned()),
        }
    }
    let hint = match (&fitting[..], wanted) {
        ([link], _) => return Ok((*link).clone()),
        _ if links.is_empty() => "check hatrack.host.power.address: this BMC lists no system".to_owned(),
        (_, None) => "set hatrack.host.hardwareId to the machine's UUID".to_owned(),
        ([], Some(_)) => {
            format!("check hatrack.host.power.address and hatrack.host.hardwareId: this BMC has {}", others.join(", "))
        }
        _ => "they have the same UUID: set hatrack.host.power.by = \"ipmi\";".to_owned(),
    };
    Err(refusal(format!("{} systems of its BMC fit the host", fitting.len()), hint).into())
}

async fn members(service: &Service<impl Transport>) -> Result<BTreeSet<String>, Fault> {
    let (mut links, mut next) = (BTreeSet::new(), "/redfish/v1/Systems".to_owned());
    for _ in 0..MAX_SYSTEMS {
        let page = service.get(&next).await?.body;
        let members = page["Members"].as_array().into_iter().flatten();
        links.extend(members.filter_map(|member| member["@odata.id"].as_str()).map(str::to_owned));
        match page["Members@odata.nextLink"].as_str().filter(|link| !link.is_empty()) {
            _ if links.len() > MAX_SYSTEMS => break,
            Some(link) => link.clone_into(&mut next),
            None => return Ok(links),
        }
    }
    Err(anyhow!("its BMC lists more than {MAX_SYSTEMS} systems, or pages of them").into())
}

/// In SMBIOS, all bits clear or all set mean that there is none.
fn uuid(text: &str) -> Option<[u8; 16]> {
    let number = u128::from_str_radix(&text.replace('-', ""), 16).ok().filter(|_| text.len() == 36);
    number.filter(|number| ![0, u128::MAX].contains(number)).map(u128::to_be_bytes)
}

/// SMBIOS stores the first three fields in the other byte order, and BMCs differ in which they show.
fn swapped(mut uuid: [u8; 16]) -> [u8; 16] {
    for field in [0..4, 4..6, 6..8] {
        uuid[field].reverse();
    }
    uuid
}
