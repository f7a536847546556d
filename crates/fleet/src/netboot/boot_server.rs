//! The machines that boot from the network: runs both servers, collects the reports, and says what goes wrong.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use hatrack_service::error::refusal;
use tokio::time::{Instant, sleep_until};

use super::dnsmasq::{Dnsmasq, Event, PxeRequest};
use super::http::{HttpEvent, PORT, Server};
use super::interface::Interface;
use super::mac_filter::MacFilter;
use super::report::Report;
use super::stages::{Stage, Stages};
use crate::terminal::say;

const MAX_MACHINES: usize = 256;
const MAX_NOTES: usize = 4096;
const LIFETIME: Duration = Duration::from_hours(2);
const CHECK: Duration = Duration::from_mins(1);
/// Servers test their memory for minutes.
const SLOW_START: Duration = Duration::from_mins(5);

pub type Reports = BTreeMap<IpAddr, Report>;

pub struct BootServer {
    pub reports: Reports,
    interface: Interface,
    filter: Arc<MacFilter>,
    dnsmasq: Dnsmasq,
    http: Server,
    started: Instant,
    next_check: Instant,
    stages: Stages,
    said: BTreeSet<String>,
}

impl BootServer {
    pub async fn open(interface: Interface, filter: MacFilter, installer: &Path) -> Result<Self> {
        let filter = Arc::new(filter);
        let http = Server::start(interface.address, filter.clone(), installer).await?;
        let dnsmasq = Dnsmasq::start(&interface, &filter, installer, &http.url).await?;
        let started = Instant::now();
        let (reports, stages, said) = Default::default();
        Ok(Self { reports, interface, filter, dnsmasq, http, started, next_check: started + CHECK, stages, said })
    }

    /// Waits for a report from an installer that has not reported before. It is cancel-safe.
    pub async fn arrival(&mut self) -> Result<(IpAddr, Report)> {
        loop {
            tokio::select! {
                event = self.dnsmasq.next() => match event? {
                    Event::PxeRequest(request) => self.note_request(request),
                    Event::Reached(mac, stage) => self.note_stage(&mac, stage),
                },
                () = sleep_until(self.next_check) => self.check()?,
                Some(event) = self.http.events.recv() => match event {
                    HttpEvent::Booting(mac) => self.note_stage(&mac, Stage::LoadsInstaller),
                    HttpEvent::Report(address, Err(why)) => self.say_once(format!("{address} sent a report that was refused: {why}")),
                    HttpEvent::Report(address, Ok(report)) => {
                        self.note_stage(&report.mac, Stage::Reported);
                        if self.store(address, &report) {
                            return Ok((address, *report));
                        }
                    }
                },
            }
        }
    }

    /// Ends both servers, so that a machine that restarts goes on to its disk.
    pub async fn close(self) -> Result<Reports> {
        self.dnsmasq.stop().await?;
        Ok(self.reports)
    }

    /// Returns whether the installer is new.
    fn store(&mut self, address: IpAddr, report: &Report) -> bool {
        if self.reports.len() == MAX_MACHINES && !self.reports.contains_key(&address) {
            self.say_once(format!("Only the first {MAX_MACHINES} machines are listed"));
            return false;
        }
        self.reports.insert(address, report.clone()).is_none_or(|earlier| earlier.host_key != report.host_key)
    }

    fn note_request(&mut self, PxeRequest { mac, architecture }: PxeRequest) {
        match architecture {
            _ if !self.filter.includes(&mac) => self.say_once(format!("{mac} asks to boot, and gets no answer")),
            0 => self.say_once(format!("{mac} asks by legacy PXE: switch its firmware to UEFI")),
            7 | 9 => self.note_stage(&mac, Stage::Offered),
            _ => self.say_once(format!("{mac} is not x86_64: install it with `nix run .#install`")),
        }
    }

    fn note_stage(&mut self, mac: &str, stage: Stage) {
        if !self.filter.includes(mac) {
            return;
        }
        self.stages.reach(mac, stage);
        let step = match stage {
            Stage::Offered => "is offered the installer",
            Stage::Fetched => "has fetched iPXE",
            Stage::IpxeRuns => "runs iPXE",
            Stage::LoadsInstaller => "loads the installer",
            Stage::Reported => return,
        };
        self.say_once(format!("{mac} {step}"));
    }

    fn check(&mut self) -> Result<()> {
        if self.started.elapsed() >= LIFETIME {
            return Err(refusal(
                "the server has run for two hours",
                "no disk was changed; waiting machines find the next run",
            ));
        }
        self.next_check = Instant::now() + CHECK;
        let Interface { name, address, .. } = &self.interface;
        let firewall = format!(
            "A firewall here must pass UDP 67, 69 and 4011 and TCP {PORT}; until the next boot: sudo iptables -I INPUT -i {name} -j ACCEPT"
        );
        let mut advice = self.stages.advice(&address.to_string(), &firewall);
        if self.said.is_empty() && self.reports.is_empty() {
            advice.push(format!("No machine has asked yet. {firewall}"));
        }
        if self.started.elapsed() >= SLOW_START {
            advice.push(
                "If a machine is still missing, put the network first in the boot order of its firmware".to_owned(),
            );
        }
        for line in advice {
            self.say_once(line);
        }
        Ok(())
    }

    fn say_once(&mut self, line: String) {
        if self.said.len() < MAX_NOTES && !self.said.contains(&line) {
            say(&line);
            self.said.insert(line);
        }
    }
}
