//! The node of a request: the one in `--node`, or this machine, because a command needs its devices here.

use hatrack_api::cluster_node::{DeviceClass, Identity, check_name};
use hatrack_api::{ClusterNode, Hat, HatBinding};
use kube::ResourceExt;

use crate::cluster::{Cluster, kubernetes};
use crate::errors::CommandError;
use crate::hints::cluster_option;
use crate::machine;
use crate::output::Printer;

/// The node to ask for. `None` leaves the choice to the scheduler. `is_local` says that the devices are used without a tunnel.
pub async fn choose(
    cluster: &Cluster,
    hat: &Hat,
    named: Option<&str>,
    is_local: bool,
    printer: &Printer,
) -> anyhow::Result<Option<String>> {
    let needs_node = hat.spec.requirements.is_some();
    let is_local = is_local && !is_simulated(cluster)?;
    match named {
        Some(_) if !needs_node => {
            let message = format!("{} has no requirements, so it is worn on no node", hat.name_any());
            Err(CommandError::refused(message, "leave out `--node`, or add spec.requirements to the hat").into())
        }
        Some(name) => {
            check_named(cluster, name, is_local).await?;
            Ok(Some(name.to_owned()))
        }
        None if needs_node && is_local => match find_this_machine(cluster, hat).await {
            Err(error) if is_forbidden(&error) => {
                printer.note("you may not list the nodes, so the hat may be placed on another machine; `--node NAME` prevents that");
                Ok(None)
            }
            found => found.map(Some),
        },
        None => Ok(None),
    }
}

/// Whether the cluster is the rack of `hatrack try --rack`. Its machines do not exist, so a command runs on this one.
fn is_simulated(cluster: &Cluster) -> anyhow::Result<bool> {
    let Cluster::Folder(folder) = cluster else { return Ok(false) };
    let nodes = folder.list::<ClusterNode>()?;

    Ok(!nodes.is_empty() && nodes.iter().all(hatrack_demo::machines::is_simulated))
}

fn is_forbidden(error: &anyhow::Error) -> bool {
    error.downcast_ref().is_some_and(kubernetes::Error::is_forbidden)
}

/// Refuses a node that does not exist, and for a command one that is another machine.
async fn check_named(cluster: &Cluster, name: &str, is_local: bool) -> anyhow::Result<()> {
    let node = match cluster.get::<ClusterNode>(name).await {
        // The status of the request will tell. Only a command needs the node's devices.
        Err(error) if is_forbidden(&error) && !is_local => return Ok(()),
        node => node?.ok_or_else(|| cluster.not_found::<ClusterNode>(name))?,
    };
    if is_local && !is_machine(&node, &machine::identity()) {
        let message = format!("the node `{name}` is not this machine, on which the command would run");
        return Err(CommandError::refused(message, format!("run the command on {name}, or leave out `--node`")).into());
    }
    Ok(())
}

/// The name of this machine's node. Most nodes have the name of their host, which saves listing them all.
async fn find_this_machine(cluster: &Cluster, hat: &Hat) -> anyhow::Result<String> {
    let this = machine::identity();
    let name = this.hostname.split('.').next().unwrap_or_default().to_ascii_lowercase();
    if check_name(&name).is_ok() {
        let node = match cluster.get::<ClusterNode>(&name).await {
            Err(error) if is_forbidden(&error) => None,
            node => node?,
        };
        if node.is_some_and(|node| is_machine(&node, &this) && !is_revoked(&node)) {
            return Ok(name);
        }
    }
    let option = cluster_option(cluster.folder());
    match candidates(&cluster.list::<ClusterNode>().await?, &this).as_slice() {
        [name] => Ok(name.clone()),
        [] => {
            let message = format!("{} needs a node, and this machine is no node of the cluster", hat.name_any());
            let mut devices = hat.spec.requirements.iter().flat_map(|requirements| &requirements.devices);
            let join = match cluster {
                Cluster::Folder(_) if machine::CAN_BE_NODE => format!("`hatrack register{option}` adds this machine"),
                Cluster::Kubernetes(_) if devices.any(|devices| devices.class == DeviceClass::Phone) => {
                    "`tunnel: true` in the hat brings its phones to this computer".to_owned()
                }
                Cluster::Kubernetes(_) if hat.spec.run.is_some() => "`hatrack run` takes the command there".to_owned(),
                Cluster::Kubernetes(_) if machine::CAN_BE_NODE => {
                    "`hatrack token create` enrolls this machine".to_owned()
                }
                _ => "a node needs Linux".to_owned(),
            };
            let hint = format!(
                "run the command on a node that `hatrack nodes{option}` lists, or request the hat without a command; {join}"
            );
            Err(CommandError::refused(message, hint).into())
        }
        several => {
            let message = format!("several nodes have the identity of this machine: {}", several.join(", "));
            Err(CommandError::refused(message, "use `--node NAME` to select one").into())
        }
    }
}

/// The nodes that are most like this machine. Clones of a disk have the same machine id, and a renamed machine leaves its old node behind.
fn candidates(nodes: &[ClusterNode], this: &Identity) -> Vec<String> {
    let likeness = |node: &ClusterNode| {
        let theirs = identity(node).filter(|_| is_machine(node, this))?;
        let has_same_boot = theirs.boot_id.is_some() && theirs.boot_id == this.boot_id;
        Some((has_same_boot, theirs.hostname == this.hostname, !is_revoked(node)))
    };
    let best = nodes.iter().filter_map(likeness).max();
    nodes.iter().filter(|node| best.is_some() && likeness(node) == best).map(ResourceExt::name_any).collect()
}

fn identity(node: &ClusterNode) -> Option<&Identity> {
    node.status.as_ref()?.identity.as_ref()
}

fn is_revoked(node: &ClusterNode) -> bool {
    node.spec.revoked == Some(true)
}

fn is_machine(node: &ClusterNode, this: &Identity) -> bool {
    identity(node).is_some_and(|theirs| match (&theirs.machine_id, &this.machine_id) {
        (Some(theirs), Some(ours)) => theirs == ours,
        // The identity of a Mac is empty, as that of a copied tree can be.
        _ => machine::CAN_BE_NODE && theirs.hostname == this.hostname,
    })
}

/// Fails if the hat is worn on another node than the request names, as an older operator decides.
pub fn must_be_as_requested(binding: &HatBinding) -> Result<(), CommandError> {
    let worn_on = binding.status.as_ref().and_then(|status| status.node_name.as_ref());
    match (&binding.spec.node_name, worn_on) {
        (Some(named), Some(other)) if named != other => Err(CommandError::refused(
            format!("{} was requested on the node `{named}`, but is worn on `{other}`", binding.spec.hat),
            "ask an administrator to upgrade the operator: an older one ignores spec.nodeName",
        )),
        _ => Ok(()),
    }
}

/// The node on which the hat is worn, which must be this machine. The request may not have named it.
pub async fn this_machine(cluster: &Cluster, binding: &HatBinding, name: &str) -> anyhow::Result<ClusterNode> {
    let node = cluster.get::<ClusterNode>(name).await?.ok_or_else(|| cluster.not_found::<ClusterNode>(name))?;
    if is_machine(&node, &machine::identity()) || is_simulated(cluster)? {
        return Ok(node);
    }
    let message = format!("{} is worn on the node `{name}`, which is not this machine", binding.spec.hat);
    let hint = format!("run the command on {name}, or use `--node` with the name of this machine");
    Err(CommandError::refused(message, hint).into())
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn the_most_similar_nodes_are_this_machine() {
        let this = json!({"hostname": "host", "machineID": "m", "bootID": "b"});
        let node = |name: &str, identity: &Value, revoked: bool| -> ClusterNode {
            let spec = json!({"class": "worker", "revoked": revoked});
            serde_json::from_value(json!({"metadata": {"name": name}, "spec": spec, "status": {"identity": identity}}))
                .unwrap()
        };
        let nodes = [
            node("twin", &this, false),
            node("current", &this, false),
            node("revoked", &this, true),
            node("before-the-boot", &json!({"hostname": "host", "machineID": "m", "bootID": "a"}), false),
            node("clone", &json!({"hostname": "other", "machineID": "m"}), false),
            node("same-name", &json!({"hostname": "host", "machineID": "x"}), false),
        ];
        let this = serde_json::from_value(this).unwrap();
        let expected: [&[&str]; 6] =
            [&["twin", "current"], &["current"], &["revoked"], &["before-the-boot"], &["clone"], &[]];
        for (skipped, names) in expected.into_iter().enumerate() {
            assert_eq!(candidates(&nodes[skipped..], &this), names);
        }
    }
}
