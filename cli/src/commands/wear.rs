//! `hatrack wear`: requests a hat, and runs a command while it is worn.

mod authority;
mod credentials;
pub mod heartbeat;
pub mod node;
pub mod private_folder;
pub mod process;
pub mod release;
pub mod request;
pub mod session;
pub mod start;
mod tunnel;
pub mod wait;

use std::time::Duration;

use hatrack_api::HatBinding;
use hatrack_api::hat_binding::{Phase, condition};
use kube::ResourceExt;

use self::session::Work;
use crate::args::Wear;
use crate::cluster::Cluster;
use crate::cluster::request::HatRequest;
use crate::exit::Exit;
use crate::forecast::start::Effort;
use crate::hints::cluster_option;
use crate::output::Printer;
use crate::view::{bindings, wearer};

/// How long a request without a command waits for the operator's first decision.
const DECISION_TIMEOUT: Duration = Duration::from_secs(3);

const DECISION_POLL: Duration = Duration::from_millis(100);

pub async fn run(options: &Wear, printer: &Printer) -> anyhow::Result<Exit> {
    let cluster = Cluster::open(&options.cluster).await?;
    let (hat, mut request) = request::of(&cluster, &options.request, Some(&options.identity)).await?;
    if !options.command.is_empty() {
        return session::run(&cluster, &hat, request, &options.request, Work::Command(options), printer).await;
    }
    request.node = node::choose(&cluster, &hat, options.request.node.as_deref(), false, printer).await?;
    request_only(&cluster, options, &request, printer).await
}

/// Requests the hat, unless there is such a request already.
async fn request_only(
    cluster: &Cluster,
    options: &Wear,
    request: &HatRequest,
    printer: &Printer,
) -> anyhow::Result<Exit> {
    let (binding, is_new) = ask(cluster, request).await?;
    if let Err(error) = node::must_be_as_requested(&binding) {
        if is_new {
            cluster.release(&binding).await?;
            printer.note(&format!("the binding {} is deleted again", binding.name_any()));
        }
        return Err(error.into());
    }
    let (name, done) = (binding.name_any(), if is_new { "requests" } else { "has already requested" });
    super::bindings::print(std::slice::from_ref(&binding), &options.output, printer)?;
    printer.ok(&format!("binding {name}: {} {done} {}", wearer::short(&request.spiffe_id), request.hat));
    authority::note_absence(&binding, printer);
    if !bindings::phase(&binding).is_worn() {
        if let Some(start) = start::expected(cluster, &binding, Effort::Quick).await {
            printer.note(&start::sentence(&binding.spec.hat, &start));
        }
        let namespace =
            options.request.namespace.as_ref().map(|namespace| format!("-n {namespace} ")).unwrap_or_default();
        let option = cluster_option(cluster.folder());
        printer.hint(&format!("run `hatrack why {namespace}{name}{option}` to see why it waits"));
    }
    Ok(Exit::Success)
}

/// Makes a request, unless there is such a request already. Returns the binding after the first decision, and whether it is new.
pub async fn ask(cluster: &Cluster, request: &HatRequest) -> anyhow::Result<(HatBinding, bool)> {
    let existing =
        cluster.bindings(Some(&request.namespace)).await?.into_iter().find(|binding| is_same(binding, request));
    let (binding, is_new) = if let Some(binding) = existing {
        (binding, false)
    } else {
        request::must_be_stored(cluster, request).await?;
        (cluster.request(request).await?, true)
    };
    cluster.schedule()?;
    let decided = tokio::time::timeout(DECISION_TIMEOUT, first_decision(cluster, &binding)).await;
    Ok((decided.ok().flatten().unwrap_or(binding), is_new))
}

/// The binding as soon as it is worn, held or ended. `None` if it is gone or cannot be read, which does not undo the request.
async fn first_decision(cluster: &Cluster, binding: &HatBinding) -> Option<HatBinding> {
    loop {
        let current = cluster.binding(&binding.namespace()?, &binding.name_any()).await.ok()??;
        if cluster.is_folder()
            || bindings::find(&current, condition::ADMITTED).is_some()
            || bindings::phase(&current) != Phase::Pending
        {
            return Some(current);
        }
        tokio::time::sleep(DECISION_POLL).await;
    }
}

/// Whether a binding that has not ended is the same request.
fn is_same(binding: &HatBinding, request: &HatRequest) -> bool {
    let same = binding.spec.hat == request.hat && binding.spec.wearer.spiffe_id == request.spiffe_id;
    let is_live = !bindings::phase(binding).is_ended() && binding.metadata.deletion_timestamp.is_none();
    let has_node = request.node.is_none() || request.node == binding.spec.node_name;
    let has_devices = request.devices.is_empty() || request.devices == binding.spec.devices;
    // A run takes its hat off by itself.
    let is_plain = binding.spec.run.is_none();
    same && is_live
        && has_node
        && has_devices
        && (request.term.is_none() || request.term == binding.spec.term_seconds)
        && is_plain
        && request.name.as_ref().is_none_or(|name| *name == binding.name_any())
}
