//! `hatrack register`.

use hatrack_api::ClusterNode;
use hatrack_discover::inventory::Inventory;

use crate::args::Register;
use crate::cluster::{Cluster, MAX_ATTEMPTS, kubernetes};
use crate::errors::CommandError;
use crate::exit::Exit;
use crate::machine::{self, Scan};
use crate::output::Printer;
use crate::registration::{self, Registered, SpecOptions};

pub async fn run(options: Register, printer: &Printer) -> anyhow::Result<Exit> {
    machine::must_be_discoverable(&options.machine)?;
    let cluster = Cluster::open(&options.cluster).await?;
    let is_class_chosen = options.class.is_none();
    let spec = SpecOptions { class: options.class, profile: options.profile, expects: options.expect };
    let name = match options.name {
        Some(name) => name,
        None => registration::node_name(&machine::hostname(&options.machine)?)?,
    };
    let scan = machine::scan(&options.machine).await?;
    let registered = register(&cluster, &name, scan, &spec).await?;
    let node = &registered.node;
    let done = if registered.created { "registered" } else { "up to date" };
    printer.ok(&format!("{name} is {done}"));
    if registered.created && is_class_chosen {
        let class = node.spec.class;
        printer.hint(&format!("class {class} was chosen to match the devices; use `--class` to set another class"));
    }
    super::nodes::print(std::slice::from_ref(node), &options.output, printer)?;
    Ok(Exit::Success)
}

/// Writes the node of a machine. Devices keep the names that they have in the existing node.
///
/// The operator writes a condition into a new node, which can come between the writes of `spec` and `status`. A conflict is therefore retried.
pub async fn register(cluster: &Cluster, name: &str, scan: Scan, options: &SpecOptions) -> anyhow::Result<Registered> {
    must_not_be_simulated(cluster)?;

    let (mut scan, mut inventory, mut created) = (Some(scan), Inventory::default(), false);
    let mut attempt = 1;
    loop {
        let plan = |existing: Option<&ClusterNode>| {
            if let Some(scan) = scan.take() {
                (inventory, created) = (scan.into_inventory(registration::device_names(existing)), existing.is_none());
            }
            registration::plan(name, existing, inventory.clone(), options)
        };
        match cluster.register(name, plan).await {
            Err(error)
                if error.downcast_ref().is_some_and(kubernetes::Error::is_conflict) && attempt < MAX_ATTEMPTS =>
            {
                attempt += 1;
            }
            registered => return Ok(Registered { created, ..registered? }),
        }
    }
}

/// In the rack of `hatrack try --rack`, the hats of a real machine would go to simulated ones.
fn must_not_be_simulated(cluster: &Cluster) -> anyhow::Result<()> {
    let Cluster::Folder(folder) = cluster else { return Ok(()) };
    if !folder.path().is_dir() {
        return Ok(());
    }

    if folder.list_each::<ClusterNode>()?.values().flatten().any(hatrack_demo::machines::is_simulated) {
        let message = format!("`{}` has a simulated rack, which takes no real machine", folder.path().display());
        return Err(CommandError::refused(message, "name another folder with `--cluster`").into());
    }
    Ok(())
}
