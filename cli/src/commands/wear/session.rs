//! Makes a new request, waits for the hat, does the work, and takes the hat off.

use hatrack_api::{Hat, HatBinding, environment};
use kube::ResourceExt;

use super::credentials::Credentials;
use super::process::{self, Process, Signals};
use super::tunnel::{Prepared, Tunnel, until_worn};
use super::wait::{BindingWatch, WaitResult};
use super::{authority, heartbeat, node, release, request};
use crate::args::{RequestOptions, Wear};
use crate::cluster::Cluster;
use crate::cluster::request::HatRequest;
use crate::errors::{self, CommandError};
use crate::exit::Exit;
use crate::hints::cluster_option;
use crate::output::Printer;

/// What the hat is worn for.
#[derive(Clone, Copy)]
pub enum Work<'a> {
    /// The command of `hatrack wear`.
    Command(&'a Wear),
    /// Only the tunnel, until a signal.
    Adb { port: u16 },
}

type Variables = Vec<(&'static str, String)>;

/// Everything that would keep the work from beginning is checked first, because a hat that was worn starts its cooldown.
pub async fn run(
    cluster: &Cluster,
    hat: &Hat,
    mut request: HatRequest,
    options: &RequestOptions,
    work: Work<'_>,
    printer: &Printer,
) -> anyhow::Result<Exit> {
    let has_tunnel = hat.spec.has_tunnel() && !cluster.is_folder();
    if matches!(work, Work::Command(Wear { port: Some(_), .. })) && !has_tunnel {
        let message = format!("the hat {} has no tunnel, so `--port` has no effect", request.hat);
        let hint = "leave it out, or ask an administrator to set `tunnel: true` in the hat";
        return Err(CommandError::refused(message, hint).into());
    }

    request.node = node::choose(cluster, hat, options.node.as_deref(), !has_tunnel, printer).await?;
    let (port, account) = match work {
        Work::Command(wear) => {
            process::must_exist(&wear.command)?;
            (wear.port.unwrap_or(0), wear.identity.as_service_account.as_ref().filter(|_| wear.with_credentials))
        }
        Work::Adb { port } => (port, None),
    };
    let is_local = hat.spec.requirements.is_some() && !has_tunnel;
    request.grace = heartbeat::grace(cluster, &request.namespace, options.grace, is_local).await?;
    // Without `--node`, an older cluster may choose the node, as it did for older programs.
    if options.node.is_some() || !request.devices.is_empty() || request.term.is_some() {
        request::must_be_stored(cluster, &request).await?;
    }
    let mut signals = Signals::open()?;
    let tunnel = if has_tunnel { Some(Prepared::new(port).await?) } else { None };
    request.tunnel_key = tunnel.as_ref().map(|tunnel| tunnel.public_key().to_owned());
    let credentials = match account {
        Some(account) => Some(Credentials::create(cluster, account, &request.namespace).await?),
        None => None,
    };
    let binding = cluster.request(&request).await?;
    let session = Session {
        cluster,
        cleans_phones: hat.spec.cleans_phones(),
        credentials: credentials.as_ref(),
        signals: &mut signals,
        printer,
    };
    let worn = Box::pin(heartbeat::during(cluster, &binding, session.run(&binding, options, tunnel, work), printer));
    let result = match &credentials {
        Some(credentials) => credentials.renew_during(worn, printer).await,
        None => worn.await,
    };
    drop(credentials);
    if let Err(error) = release::release(cluster, &binding, &mut signals, printer).await {
        let option = cluster_option(cluster.folder());
        let (namespace, name) = (binding.namespace().unwrap_or_default(), binding.name_any());
        printer.note(&format!(
            "the hat is still worn: run `hatrack release -n {namespace} {name}{option}` to take it off"
        ));
        errors::report(&error, printer);
    }
    result
}

struct Session<'a> {
    cluster: &'a Cluster,
    cleans_phones: bool,
    credentials: Option<&'a Credentials<'a>>,
    signals: &'a mut Signals,
    printer: &'a Printer,
}

impl Session<'_> {
    async fn run(
        self,
        binding: &HatBinding,
        options: &RequestOptions,
        tunnel: Option<Prepared>,
        work: Work<'_>,
    ) -> anyhow::Result<Exit> {
        let mut watch = BindingWatch::open(self.cluster, binding, self.printer)?;
        let worn = match watch.until_active(options.timeout, self.signals).await? {
            WaitResult::Active(binding) => binding,
            WaitResult::NotGranted(reason) => return Ok(self.refuse(&reason)),
            WaitResult::Interrupted(code) => return Ok(Exit::Code(code)),
        };
        let waits_for_node = tunnel.is_some() || self.cleans_phones;
        let (variables, tunnel) = tokio::select! {
            reached = reach_devices(self.cluster, &worn, tunnel, self.cleans_phones, self.printer) => reached?,
            reason = watch.until_ended(), if waits_for_node => return Ok(self.refuse(&reason)),
            code = self.signals.next() => return Ok(Exit::Code(code)),
        };
        match work {
            Work::Command(wear) => self.run_command(wear, &worn, variables, &mut watch).await,
            Work::Adb { port } => {
                let port = tunnel.as_ref().map_or(port, |tunnel| tunnel.port);
                let status = worn.status.unwrap_or_default();
                let names = variables.into_iter().find(|(name, _)| *name == "HATRACK_ANDROID_SERIALS");
                let phones = names.map_or_else(|| status.devices.join(" "), |(_, names)| names);
                let node = status.node_name.unwrap_or_default();
                self.printer.ok(&format!("adb finds the phones of {node} at port {port}: {phones}"));
                self.printer.hint("Ctrl-C takes the hat off");
                tokio::select! {
                    _ = self.signals.next() => Ok(Exit::Success),
                    reason = watch.until_ended() => Ok(self.refuse(&reason)),
                }
            }
        }
    }

    async fn run_command(
        self,
        options: &Wear,
        worn: &HatBinding,
        variables: Variables,
        watch: &mut BindingWatch<'_>,
    ) -> anyhow::Result<Exit> {
        tokio::select! {
            prepared = authority::prepare(self.cluster, options, worn, self.credentials, self.printer) => prepared?,
            code = self.signals.next() => return Ok(Exit::Code(code)),
        }
        let _lock = match self.cluster {
            Cluster::Folder(folder) => Some(folder.lock_hat(&worn.uid().unwrap_or_default())?),
            Cluster::Kubernetes(_) => None,
        };
        let kubeconfig = self.credentials.map(Credentials::kubeconfig);
        let mut process = Process::start(&options.command, variables, kubeconfig.as_deref())?;
        tokio::select! {
            code = process.wait(self.signals) => Ok(Exit::Code(code?)),
            reason = watch.until_ended() => {
                self.printer.note(&format!("{reason}: stopping the command"));
                Ok(Exit::Code(process.stop(options.stop_timeout).await?))
            }
        }
    }

    fn refuse(&self, reason: &str) -> Exit {
        self.printer.no(reason);
        Exit::No
    }
}

/// Opens the tunnel, or makes sure that the hat is worn on this machine. Returns the variables that lead a command to its devices.
async fn reach_devices(
    cluster: &Cluster,
    worn: &HatBinding,
    tunnel: Option<Prepared>,
    cleans_phones: bool,
    printer: &Printer,
) -> anyhow::Result<(Variables, Option<Tunnel>)> {
    let status = worn.status.clone().unwrap_or_default();
    let (tunnel, node) = match (tunnel, &status.node_name) {
        (Some(tunnel), _) => tunnel.open(cluster, worn, printer).await.map(|(open, node)| (Some(open), Some(node)))?,
        (None, Some(name)) => (None, node::this_machine(cluster, worn, name).await?.status),
        (None, None) => (None, None),
    };
    let uid = worn.uid().unwrap_or_default();

    // What the command added before its phones are recorded would stay on them.
    if let Some(name) = status.node_name.as_ref().filter(|_| cleans_phones && tunnel.is_none()) {
        until_worn(cluster, name, &uid, printer).await?;
    }

    let expires_at = status.expires_at.as_ref().map(|time| time.0.to_string());
    let hat = environment::Worn {
        hat: &worn.spec.hat,
        binding: &uid,
        wearer: &worn.spec.wearer.spiffe_id,
        node: status.node_name.as_deref(),
        expires_at: expires_at.as_deref(),
        devices: &status.devices,
    };
    let mut variables = environment::of(hat, &node.and_then(|node| node.devices).unwrap_or_default());
    variables.extend(environment::of_share(status.share));
    if let Some(tunnel) = &tunnel {
        tunnel.adapt(&mut variables);
    }
    Ok((variables, tunnel))
}
