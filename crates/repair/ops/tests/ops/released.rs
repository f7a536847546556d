//! The journals, tokens and policies of the releases mean what they did. Each step has the time that its line records.

use std::io;

use futures::executor::block_on;
use hatrack_fixtures::released::{self, Release, is_whole};
use hatrack_ops::applier::{Applier, Delivery, Step, Store};
use hatrack_ops::config::Config;
use hatrack_ops::journal::{Journal, MachineState};
use hatrack_ops::line::{Decision, Entry, Event};
use hatrack_ops::policy::{Judgement, Policy};
use hatrack_ops::token::{self, Kind};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

const JOURNAL: &str = "repair/journal.jsonl";

fn read<T: DeserializeOwned>(release: Release, name: &str) -> T {
    toml::from_str(&release.text(&format!("repair/{name}"))).unwrap()
}

fn journal(text: &str) -> Journal {
    let (journal, length) = Journal::read(text.as_bytes()).unwrap();
    assert_eq!(length, text.len());
    journal
}

fn decision(entry: &Entry) -> Option<&Decision> {
    match &entry.line.event {
        Event::Started { order, .. } | Event::Refused { order, .. } | Event::Held(order) | Event::Dismissed(order) => {
            Some(order)
        }
        _ => None,
    }
}

/// The fields of a line, without the words of a refusal, which are for people.
fn fields(entry: &Entry) -> Value {
    let mut fields: Value = serde_json::from_str(&entry.text).unwrap();
    if let Some(refusal) = fields.get_mut("refusal") {
        *refusal = json!({"reason": refusal["reason"]});
    }
    fields
}

struct Nowhere;

impl Store for Nowhere {
    fn reserve(&mut self) -> io::Result<()> {
        Ok(())
    }

    fn append(&mut self, _: &str) -> io::Result<()> {
        Ok(())
    }
}

/// The machine at the moment of the last line, with the lines before it.
fn before_last(config: &Config, entries: &[Entry]) -> (Applier<Nowhere>, MachineState) {
    let (last, before) = entries.split_last().unwrap();
    let (boot, uptime) = (before.iter().rev())
        .find_map(|entry| match &entry.line.event {
            Event::Up { boot, uptime, .. } => Some((boot.clone(), uptime + last.line.running - entry.line.running)),
            _ => None,
        })
        .unwrap();
    let state = MachineState {
        time: last.line.time,
        clock_is_adrift: false,
        boot,
        uptime,
        nonce: String::new(),
        stopped: false,
    };
    let text: String = before.iter().flat_map(|entry| [&entry.text, "\n"]).collect();
    (Applier::new(config.clone(), journal(&text), Nowhere), state)
}

#[test]
fn each_line_of_a_released_journal_is_read_whole() {
    for release in released::with(JOURNAL) {
        for entry in journal(&release.text(JOURNAL)).entries() {
            is_whole(&serde_json::from_str(&entry.text).unwrap(), &json!(entry.line));
        }
    }
}

/// An order fits one state version, so this holds the hashes too.
#[test]
fn each_released_token_leads_to_the_same_line() {
    for release in released::with(JOURNAL) {
        let (config, journal) = (read(release, "ops.toml"), journal(&release.text(JOURNAL)));
        let mut events: Vec<&str> = Vec::new();
        for (index, entry) in journal.entries().iter().enumerate() {
            let Some(proof) = decision(entry).and_then(|decision| decision.proof.as_ref()) else { continue };
            let (mut applier, state) = before_last(&config, &journal.entries()[..=index]);
            if let Ok(Step::Start(admitted)) =
                applier.deliver(&Delivery::signed(&config, &proof.token).unwrap(), &state)
            {
                applier.start(admitted, &state).unwrap();
            }
            let [written] = &applier.journal().entries()[index..] else { panic!("no single line for {}", entry.text) };
            is_whole(&fields(entry), &fields(written));
            events.push((&entry.line.event).into());
        }
        for event in ["Started", "Refused", "Held", "Dismissed"] {
            assert!(events.contains(&event), "{release:?} has no signed line {event}");
        }
    }
}

#[test]
fn released_order_is_not_applied_again() {
    for release in released::with(JOURNAL) {
        let (config, journal) = (read(release, "ops.toml"), journal(&release.text(JOURNAL)));
        let (mut applier, state) = before_last(&config, journal.entries());
        for proof in journal.runs().iter().filter_map(|run| run.order.proof.as_ref()) {
            let step = applier.deliver(&Delivery::signed(&config, &proof.token).unwrap(), &state);
            assert!(matches!(step, Ok(Step::Answer(_))), "{step:?}");
        }
    }
}

#[test]
fn released_policy_signs_and_holds_the_same_requests() {
    for release in released::with(JOURNAL) {
        let (config, policy): (Config, Policy) = (read(release, "ops.toml"), read(release, "keeper.toml"));
        assert_eq!([config.validate(), policy.validate(&config)].concat(), [""; 0]);
        let (journal, mut judged, mut signed_requests) = (journal(&release.text(JOURNAL)), 0, 0);
        for (index, entry) in journal.entries().iter().enumerate() {
            let Some(decision) = decision(entry).filter(|decision| decision.signer() == "keeper") else { continue };
            if before_last(&config, &journal.entries()[..=index]).0.journal().is_circuit_open() {
                continue;
            }
            // The machine had no agent to confirm a condition.
            let judgement =
                policy.judge(decision.requester(), &config.machine, &decision.scope, async |_| Err(String::new()));
            match block_on(judgement) {
                Judgement::Sign(rule) => assert_eq!(Some(rule), decision.rule),
                Judgement::Hold(why) => assert!(matches!(entry.line.event, Event::Held(_)), "{why}"),
            }
            judged += 1;

            let proof = decision.proof.as_ref().unwrap();
            let Some(request) = token::verify(&proof.token, [(proof.key, ())]).unwrap().2.req else { continue };
            let askers = config.askers.iter().map(|(name, asker)| (asker.key, format!("asker:{name}")));
            let (asker, kind, claims) = token::verify(&request, askers).unwrap();
            assert_eq!((&*asker, kind, &claims.scope), (decision.requester(), Kind::Request, &decision.scope));
            signed_requests += 1;
        }
        assert!(judged > signed_requests && signed_requests > 0);
    }
}

#[test]
fn files_that_a_released_flake_rendered_have_the_same_meaning() {
    for release in released::with("repair/nixos") {
        let (config, policy): (Config, Policy) = (read(release, "nixos/ops.toml"), read(release, "nixos/keeper.toml"));
        let connected: Config = read(release, "nixos/ops-with-nats.toml");
        assert_eq!([config.validate(), connected.validate(), policy.validate(&config)].concat(), [""; 0]);
        // The flake leaves the paths to the defaults, and the files of a machine are there.
        let (keeper, agent, ledger) = (config.keeper.unwrap(), config.agent.unwrap(), connected.ledger.unwrap());
        let (apply, nats) = (config.apply, connected.nats.unwrap());
        let understood = json!({
            "operations": config.operations,
            "apply": {"socket": apply.socket, "journal": apply.journal, "stop-file": apply.stop_file, "checks": apply.checks, "listen": apply.listen},
            "keeper": {"socket": keeper.socket, "policy": keeper.policy, "key-file": keeper.key_file, "requests-per-minute": keeper.requests_per_minute},
            "agent": {"address": agent.address, "hats": agent.hats, "api-away-after": agent.api_away_after},
            "ledger": {"repository": ledger.repository, "remote": ledger.remote},
            "nats": {"url": nats.url, "credentials": nats.credentials},
        });
        release.must_have("repair/nixos/understood.txt", &released::facts(&understood));

        let judge = |scope: &str| {
            block_on(policy.judge("persona:firstaid", &config.machine, &scope.parse().unwrap(), async |_| Ok(())))
        };
        assert_eq!(judge("restart:k3s.service"), Judgement::Sign("firstaid".parse().unwrap()));
        assert!(matches!(judge("reboot:now"), Judgement::Hold(why) if why.contains("require-manual")));
    }
}
