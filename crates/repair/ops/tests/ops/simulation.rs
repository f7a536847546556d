//! Orders that come late, often and in any order, at machines that crash at each step, lose power, are reinstalled and copied, and whose
//! clocks jump. `HATRACK_SEED=17` replays one seed, and `HATRACK_SEEDS=10000` runs more of them.

use std::collections::HashSet;

use hatrack_ops::applier::{Delivery, Step};
use hatrack_ops::ledger::{Added, Ledger};
use hatrack_ops::line::Outcome;
use hatrack_ops::token::Kind;
use jiff::SignedDuration;

use crate::machine::{ADA, CONFIG, KEEPER, Machine};

/// What the guarantee rests on. The simulation can take one of them away.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Safeguard {
    /// The line is written before the unit starts. The simulation only models this order; `a_unit_starts_only_after_its_line_is_written` in
    /// `crates/repair/keeper/tests` shows that hatrack-apply keeps it.
    LineFirst,
    /// The state version of a new journal is new, which a counter is not.
    Nonce,
    /// A copied disk gets a state version of its own.
    BootId,
}

struct World {
    without: Option<Safeguard>,
    /// All have the same name. Each has the true times of its starts.
    machines: Vec<(Machine, Vec<u64>)>,
    orders: Vec<Delivery>,
    started: HashSet<usize>,
    seconds: u64,
}

fn chance(percent: u8) -> bool {
    fastrand::u8(..100) < percent
}

impl World {
    fn step(&mut self) -> Result<(), &'static str> {
        let (count, index) = (self.machines.len(), fastrand::usize(..self.machines.len()));
        let (machine, starts) = &mut self.machines[index];
        if self.without == Some(Safeguard::Nonce) {
            machine.state.nonce.clear();
        }
        machine.disk.borrow_mut().is_full = chance(5);
        // Lines are shorter than the larger of these numbers: then all is written, and only the flush fails.
        machine.disk.borrow_mut().fails_after = chance(8).then(|| fastrand::usize(..1500));
        match fastrand::u8(..100) {
            0..20 => {
                let token = machine.claims("restart:k3s").sign(Kind::Order, if chance(50) { &ADA } else { &KEEPER });
                self.orders.push(Delivery::signed(&CONFIG, &token).unwrap());
            }
            20..36 => _ = machine.end(if chance(80) { Outcome::Done } else { Outcome::Failed }),
            36..39 => machine.crash(),
            39..42 => machine.boot(),
            42..44 => {
                // The journal is lost: by a new installation, or deleted while the machine runs.
                machine.disk.borrow_mut().bytes.clear();
                starts.clear();
                if chance(50) { machine.boot() } else { machine.crash() }
            }
            44..46 if count < 3 => {
                let mut copy = (Machine::with(machine.disk.borrow().bytes.clone()), starts.clone());
                if self.without == Some(Safeguard::BootId) {
                    copy.0.state = machine.state.clone();
                }
                self.machines.push(copy);
            }
            46..49 => {
                machine.state.time += SignedDuration::from_hours(fastrand::i64(-50_000..50_000));
                machine.state.clock_is_adrift = chance(70);
            }
            49..53 => {
                let seconds = fastrand::u64(..3000);
                self.seconds += seconds;
                self.machines.iter_mut().for_each(|(machine, _)| machine.state.uptime += seconds);
            }
            _ => return self.deliver(index),
        }
        Ok(())
    }

    /// The steps of hatrack-apply, with a crash between any two.
    fn deliver(&mut self, index: usize) -> Result<(), &'static str> {
        let oldest = if chance(70) { self.orders.len().saturating_sub(2) } else { 0 };
        let Some(order) = fastrand::choice(oldest..self.orders.len()) else { return Ok(()) };
        let (machine, starts) = &mut self.machines[index];
        let Ok(Step::Start(admitted)) = machine.applier.deliver(&self.orders[order], &machine.state) else {
            return Ok(());
        };
        let is_written = !chance(10) && machine.applier.start(admitted, &machine.state).is_ok();
        let unit_starts = self.without == Some(Safeguard::LineFirst) || is_written && !chance(10);
        if chance(if unit_starts { 10 } else { 70 }) {
            if chance(50) { machine.boot() } else { machine.crash() }
        }
        if !unit_starts {
            return Ok(());
        }
        starts.push(self.seconds);
        if !self.started.insert(order) {
            Err("an order started twice")
        } else if starts.iter().filter(|start| self.seconds - **start < 3600).count() > 3 {
            Err("the limit was exceeded")
        } else if machine.disk.borrow().is_full {
            Err("an order started on a full disk")
        } else {
            Ok(())
        }
    }
}

/// Returns the number of starts.
fn simulate(seed: u64, without: Option<Safeguard>) -> Result<usize, &'static str> {
    fastrand::seed(seed);
    let machines = vec![(Machine::new(), Vec::new())];
    let mut world = World { without, machines, orders: Vec::new(), started: HashSet::new(), seconds: 0 };
    (0..120).try_for_each(|_| world.step())?;
    let mut ledger = Ledger::default();
    for entry in world.machines.iter().flat_map(|(machine, _)| machine.applier.journal().entries()) {
        if matches!(ledger.add(&CONFIG.machine, entry.clone()), Added::Gap | Added::Forged) {
            return Err("the ledger does not take a journal");
        }
    }
    Ok(world.started.len())
}

#[test]
fn an_order_starts_at_most_once() {
    let number = |name| std::env::var(name).ok().map(|text| text.parse::<u64>().unwrap());
    let seeds = number("HATRACK_SEED").map_or(0..number("HATRACK_SEEDS").unwrap_or(150), |seed| seed..seed + 1);
    let starts: Vec<usize> =
        seeds.map(|seed| simulate(seed, None).unwrap_or_else(|why| panic!("HATRACK_SEED={seed}: {why}"))).collect();
    assert!(
        starts.iter().sum::<usize>() >= 3 * (starts.len() - 1),
        "too little has started to show anything: {starts:?}"
    );
}

#[test]
fn without_each_safeguard_an_order_starts_twice() {
    for safeguard in [Safeguard::LineFirst, Safeguard::Nonce, Safeguard::BootId] {
        assert!(
            (0..1000).any(|seed| simulate(seed, Some(safeguard)) == Err("an order started twice")),
            "{safeguard:?}"
        );
    }
}
