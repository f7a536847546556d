//! `nix run .#power`: switches machines by Redfish, IPMI or Wake-on-LAN.

mod bmc;
mod interrupt;
mod ipmi;
mod redfish;
mod request;
mod wake;

use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context as _, Result};
use futures::{StreamExt as _, stream};
use hatrack_service::error::{WithHint as _, refusal};
use hatrack_service::program::show_error;
use jiff::SignedDuration;

use self::interrupt::Interrupt;
use self::ipmi::Ipmi;
use self::redfish::{Https, Service};
pub use self::request::Request;
use self::request::Switch;
use crate::cluster::Cluster;
use crate::flake::{Flake, Host, Power};
use crate::terminal::say;

const AT_ONCE: usize = 8;

/// The default of `--timeout`.
pub const TIMEOUT: Duration = Duration::from_mins(1);

/// Switch machines on and off
///
/// hatrack.host.power says how each is reached. The password of a BMC is the secret bmc-NAME in hosts/secrets.yaml.
#[derive(clap::Args)]
pub struct Options {
    /// What to do
    request: Request,
    /// The hosts [default for status: all with a BMC]
    #[arg(required_if_eq_any = [("request", "on"), ("request", "off"), ("request", "cycle")])]
    names: Vec<String>,
    /// Cut the power even of a machine that is at work, or if the cluster cannot be asked
    #[arg(long)]
    force: bool,
    /// Ask each BMC for its state, and say what would be done; change nothing
    #[arg(long)]
    dry_run: bool,
    /// How long a BMC may be busy, and a machine may take to reach the state [default: 1m]
    #[arg(long, value_name = "TIME", value_parser = timeout)]
    timeout: Option<Duration>,
}

fn timeout(text: &str) -> Result<Duration, &'static str> {
    let length = text.parse::<SignedDuration>().ok().and_then(|length| Duration::try_from(length).ok());
    length.filter(|length| *length <= Duration::from_hours(1)).ok_or("must be between 0s and 1h, with a unit: 90s, 5m")
}

pub async fn run(flake: &Flake, options: &Options) -> Result<ExitCode> {
    let has_bmc = |host: &&Host| matches!(host.power, Some(Power::Redfish { .. } | Power::Ipmi { .. }));
    let hosts = if options.names.is_empty() {
        flake.hosts.iter().filter(has_bmc).collect()
    } else {
        flake.named(&options.names)?
    };
    if hosts.is_empty() {
        return Err(refusal("no host has a BMC", "set hatrack.host.power"));
    }
    hosts.iter().try_for_each(|host| means(host, options.request).map(drop))?;
    if matches!(options.request, Request::Off | Request::Cycle) && !options.force {
        check_idle(&hosts).await?;
    }
    let limit = options.timeout.unwrap_or(TIMEOUT);
    if options.dry_run && options.request != Request::Status {
        let with_bmc: Vec<_> = hosts.iter().copied().filter(has_bmc).collect();
        if !switch_all(flake, &with_bmc, Request::Status, limit).await? {
            return Ok(ExitCode::FAILURE);
        }
        for host in hosts {
            say(format!("{}: would be {}", host.name, options.request.done()));
        }
        return Ok(ExitCode::SUCCESS);
    }
    let all_done = switch_all(flake, &hosts, options.request, limit).await?;
    Ok(if all_done { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// How a host is switched, if that can do what is asked.
pub fn means(host: &Host, request: Request) -> Result<&Power> {
    match (&host.power, request) {
        (None, _) => Err(refusal(format!("{} cannot be switched", host.name), "set its hatrack.host.power")),
        (Some(Power::WakeOnLan { .. }), Request::Off | Request::Cycle | Request::Status) => Err(refusal(
            format!("{} has Wake-on-LAN, which can only switch it on", host.name),
            "`systemctl poweroff` there switches it off",
        )),
        (Some(power), _) => Ok(power),
    }
}

async fn check_idle(hosts: &[&Host]) -> Result<()> {
    const BLIND: &str = "--force cuts the power without knowing whether a machine is at work";
    let cluster = Cluster::connect().await.hint(BLIND)?;
    let members = cluster.members().await.hint(BLIND)?;
    for Host { name, .. } in hosts {
        let Some(member) = members.get(name).filter(|it| it.is_ready || it.kubelet == Some(true)) else { continue };
        if member.cordon.is_none() || !member.hats.is_empty() || cluster.has_pods(name).await.hint(BLIND)? {
            let drain =
                member.kubelet.map(|_| format!(" and `kubectl drain {name} --ignore-daemonsets`")).unwrap_or_default();
            let hint = format!(
                "run `hatrack node cordon {name}`{drain}, and release its hats; or use --force. Nothing was switched"
            );
            return Err(refusal(format!("{name} is Ready and not drained"), hint));
        }
    }
    Ok(())
}

/// Prints the result of each host, and returns whether all have succeeded.
pub async fn switch_all(flake: &Flake, hosts: &[&Host], request: Request, limit: Duration) -> Result<bool> {
    let interrupt = Interrupt::watch()?;
    let switches = stream::iter(hosts).map(async |host| {
        let state =
            Box::pin(switch(flake, host, request, limit, &interrupt)).await.with_context(|| host.name.clone())?;
        anyhow::Ok(format!("{}: {state}", host.name))
    });
    let shown = switches.buffered(AT_ONCE).map(|result| result.map(say).map_err(|error| show_error(&error)));
    let all_done = shown.fold(true, async |all, result| all && result.is_ok()).await;
    interrupt.release().await;
    Ok(all_done)
}

async fn switch(
    flake: &Flake,
    host: &Host,
    request: Request,
    limit: Duration,
    interrupt: &Interrupt,
) -> Result<String> {
    let name = &host.name;
    let password = async || interrupt.ends(flake.secret(&format!("bmc-{name}"))).await;
    match means(host, request)? {
        Power::Redfish { address, user, fingerprint } => {
            let service = Service::new(Https::new(address, fingerprint.as_deref())?, user, password().await?);
            let job = redfish::Job { name, hardware_id: host.hardware_id.as_deref(), request, limit };
            job.run(&service, interrupt).await
        }
        Power::Ipmi { address, user } => {
            let bmc = &Ipmi::new(address, user, password().await?);
            interrupt.ends(Switch { bmc, name, limit }.carry_out(request)).await
        }
        Power::WakeOnLan { address } => {
            interrupt.ends(wake::send(address.as_deref(), &host.mac_addresses)).await?;
            Ok("wake-up packet sent; Wake-on-LAN cannot see whether the machine is on".to_owned())
        }
    }
}
