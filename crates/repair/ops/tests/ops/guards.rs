//! Each guard with a case that it refuses.

use std::fmt::Debug;

use hatrack_ops::applier::Delivery;
use hatrack_ops::ledger::{Added, Ledger};
use hatrack_ops::line::Outcome::{Done, Failed, Interrupted, Skipped};
use hatrack_ops::protocol::Progress;
use hatrack_ops::refusal::{Reason, Refusal};
use hatrack_ops::token::Claims;
use hatrack_ops::token::Kind::{Dismissal, Hold, Order, Request};
use jiff::SignedDuration;

use crate::machine::{ADA, KEEPER, Machine};

const K3S: &str = "restart:k3s";

/// Compares why, and what to do.
#[track_caller]
pub fn refused(result: Result<impl Debug, Refusal>, reason: Reason, why: &str, hint: &str) {
    let refusal = result.unwrap_err();
    assert!(refusal.reason == reason && refusal.message.contains(why) && refusal.hint.contains(hint), "{refusal:#?}");
}

#[test]
fn an_order_fits_one_machine_one_state_and_ten_minutes() {
    let mut machine = Machine::new();
    let good = machine.claims(K3S);
    let mut send = |change: fn(&mut Claims)| {
        let mut claims = good.clone();
        change(&mut claims);
        machine.send(Order, &ADA, &claims)
    };
    refused(send(|c| c.sub = "gpu-1".parse().unwrap()), Reason::WrongMachine, "for gpu-1", "--on gpu-1");
    refused(send(|c| c.aud = "lab".parse().unwrap()), Reason::WrongMachine, "in lab", "send it there");
    refused(send(|c| c.expected_state_version.clear()), Reason::StateMoved, "it has booted", "ask again");
    for change in [|c: &mut Claims| c.exp = c.iat - 61, |c: &mut Claims| c.iat += 61, |c: &mut Claims| c.iat -= 661] {
        refused(send(change), Reason::OutOfTime, "not valid at 2030", "correct the clock");
    }
    assert_eq!(send(|c| c.iat += 60), Ok(None));
    assert_eq!(send(|_| ()), Ok(Some(Progress::Running)));
    refused(send(|c| c.scope = "reboot:now".parse().unwrap()), Reason::IdTaken, K3S, "random id");
    refused(send(|c| c.jti = "another-id".parse().unwrap()), Reason::StateMoved, "started for ada", "op log");
    let next = machine.claims(K3S);
    refused(machine.send(Request, &ADA, &next), Reason::Malformed, "only a keeper takes", "op ask");
    refused(machine.send(Order, &ADA, &next), Reason::Busy, "still runs", "wait");
    machine.end(Done).unwrap();
    // Whoever reads the token in the journal cannot use it later.
    refused(machine.send(Order, &ADA, &next), Reason::Busy, "still runs", "wait");
}

#[test]
fn without_a_clock_the_state_version_decides() {
    let mut machine = Machine::new();
    let (first, second) = (machine.claims(K3S), machine.claims(K3S));
    (machine.state.time, machine.state.clock_is_adrift) = (jiff::Timestamp::UNIX_EPOCH, true);
    assert_eq!(machine.send(Order, &ADA, &first), Ok(None));
    refused(machine.send(Order, &ADA, &second), Reason::StateMoved, "no longer", "ask again");
}

#[test]
fn a_stolen_keeper_key_is_bound_by_the_machine() {
    let mut machine = Machine::new();
    refused(machine.run(&KEEPER, "shell:sh", Done), Reason::NotEnabled, "reboot, restart", "shell.enable");
    refused(machine.run(&KEEPER, "restart:sshd", Done), Reason::NotEnabled, "k3s*, adb", "restart.arguments");
    refused(machine.run(&KEEPER, "reboot:now", Done), Reason::OutOfScope, "restart:*", "signers.keeper.scopes");
    for _ in 0..3 {
        machine.run(&KEEPER, K3S, Done).unwrap();
    }
    machine.boot();
    machine.state.time += SignedDuration::from_hours(10_000);
    for _ in 0..120 {
        refused(machine.run(&KEEPER, "restart:adb", Done), Reason::Limit, "3 in 1h", "again in 1h");
    }
    assert_eq!(
        machine.applier.journal().entries().len(),
        2 + 6 + 100,
        "two boots, three runs and the refusals of a day"
    );
    let of_root = Delivery::of_root(Order, machine.claims(K3S));
    assert_eq!(machine.deliver(&of_root), Ok(None));
    machine.end(Done).unwrap();
    machine.state.uptime += 3600;
    for _ in 0..10 {
        machine.run(&KEEPER, K3S, Skipped).unwrap();
    }
    refused(machine.run(&KEEPER, K3S, Skipped), Reason::Limit, "skipped runs", "again in");
}

#[test]
fn two_failures_shut_out_the_keepers_until_a_success() {
    let mut machine = Machine::new();
    for outcome in [Failed, Skipped, Interrupted] {
        machine.run(&KEEPER, K3S, outcome).unwrap();
    }
    machine.boot();
    refused(machine.run(&KEEPER, K3S, Done), Reason::PersonsOnly, "only persons", "op log");
    machine.state.uptime += 3600;
    machine.run(&ADA, K3S, Done).unwrap();
    machine.run(&KEEPER, K3S, Done).unwrap();
}

#[test]
fn a_stop_refuses_everybody_and_voids_earlier_orders() {
    let mut machine = Machine::new();
    let earlier = machine.claims(K3S);
    machine.state.stopped = true;
    refused(machine.run(&ADA, K3S, Done), Reason::Stopped, "stopped on control-1", "op resume");
    refused(machine.send(Hold, &KEEPER, &earlier), Reason::Stopped, "stopped", "op resume");
    refused(machine.deliver(&Delivery::of_root(Order, earlier.clone())), Reason::Stopped, "stopped", "op resume");
    machine.state.stopped = false;
    refused(machine.send(Order, &ADA, &earlier), Reason::StateMoved, "stopped and allowed again", "ask again");
}

#[test]
fn a_full_disk_takes_an_outcome_and_starts_nothing() {
    let mut machine = Machine::new();
    let claims = machine.claims(K3S);
    machine.send(Order, &ADA, &claims).unwrap();
    machine.disk.borrow_mut().is_full = true;
    assert_eq!(machine.end(Done), Ok(true));
    refused(machine.run(&ADA, K3S, Done), Reason::NoJournal, "nothing starts", "make room");
    assert_eq!(machine.applier.journal().entries().len(), 3);
}

#[test]
fn only_a_boot_is_the_success_of_a_reboot() {
    for (boots, outcome) in [(true, Done), (false, Failed)] {
        let mut machine = Machine::new();
        assert_eq!(machine.run(&ADA, "reboot:now", Done), Ok(false));
        assert_eq!(machine.end(Interrupted), Ok(false), "the shutdown stops the unit");
        machine.state.uptime += 1800;
        if boots {
            machine.boot();
        }
        machine.end(Done).unwrap();
        assert_eq!(machine.applier.journal().runs()[0].outcome, Some(outcome));
    }
}

#[test]
fn held_requests_are_bounded_and_end_once() {
    let mut machine = Machine::new();
    let (k3s, adb) = (machine.claims(K3S), machine.claims("restart:adb"));
    refused(machine.send(Hold, &ADA, &k3s), Reason::OutOfScope, "only a keeper", "keeper = true");
    refused(machine.send(Dismissal, &ADA, &k3s), Reason::NotHeld, "is not held", "op held");
    machine.send(Hold, &KEEPER, &k3s).unwrap();
    machine.send(Hold, &KEEPER, &adb).unwrap();
    refused(machine.send(Dismissal, &KEEPER, &k3s), Reason::OutOfScope, "only a person", "key of a person");
    refused(machine.send(Dismissal, &ADA, &adb), Reason::OutOfScope, "ada may not", "another signer");
    for (kind, key) in [(Dismissal, &ADA), (Order, &KEEPER), (Hold, &KEEPER)] {
        assert_eq!(machine.send(kind, key, &k3s), Ok(Some(Progress::Dismissed)));
    }
    machine.state.uptime += 24 * 3600;
    assert_eq!(machine.send(Order, &KEEPER, &adb), Ok(Some(Progress::Expired)));
    for (asker, number) in (0..9).flat_map(|asker| (0..9).map(move |number| (asker, number))) {
        let claims =
            Claims { asker: format!("asker:{asker}").parse().ok(), ..machine.claims(&format!("{K3S}{number}")) };
        match machine.send(Hold, &KEEPER, &claims) {
            held if asker < 8 && number < 8 => assert!(matches!(held, Ok(Some(Progress::Held(_))))),
            other => refused(other, Reason::Limit, "too many requests", "sign or refuse"),
        }
    }
}

#[test]
fn a_journal_of_a_later_version_is_read_after_a_rollback() {
    let line =
        r#"{"machine":"control-1","prev":null,"time":"2030-01-01T00:00:00Z","running":0,"event":"Novel","with":[1]}"#;
    Machine::with(format!("{line}\n").into()).run(&ADA, K3S, Done).unwrap();
}

#[test]
fn a_machine_writes_only_its_own_part_of_the_ledger() {
    let mut machine = Machine::new();
    machine.run(&ADA, K3S, Done).unwrap();
    let mut ledger = Ledger::default();
    let mut add = |from: &str, index: usize| {
        ledger.add(&from.parse().unwrap(), machine.applier.journal().entries()[index].clone())
    };
    assert_eq!([add("gpu-1", 0), add("control-1", 1)], [Added::Forged, Added::Gap]);
    assert!(matches!([add("control-1", 0), add("control-1", 0)], [Added::To(_), Added::Known]));
}
