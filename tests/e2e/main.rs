//! Agent, operator and the people who type `hatrack`, together in one cluster, each with the rights that it has as installed and no others.
//!
//! * `people`: who asks, wears, vouches, judges and looks is told what happens.
//! * `access`: an administrator adds and removes people.
//! * `probation`, `off_boarding`, `tokens`: access that ends stays ended.
//! * `records`: a cluster has more records than the operator keeps.
//! * `tutorial`: the commands of `docs/tutorial.md` do what it says.
//! * `tunnel`: phones come to the wearer's computer, through a real sshd and adb.
//! * `phones`: the same with a real adbd: its clients, `adb reverse`, the clean-up, and phones that are away.
//! * `peers`: clusters lend hats to each other. `rdf`: other programs read their exports.
//! * `released`: people, peers, runs and builds of a release are restored into today's cluster.
//! * `doctor`: each fault is named in its layer, and a bundle has no secret.
//! * `files`: damaged and oversized files.
//! * `monitoring`, `logs`, `history`: the owner hears of trouble, and sees what has happened.
//! * `society`: AI agents run, remember, signal and propose.
//! * `faults`: the servers of the control plane die, are away and come back with what they once held. After each fault the object is
//!   true again, and nothing that a person wrote is lost that the API server still has.

#![allow(clippy::expect_used, clippy::panic, clippy::unwrap_used, reason = "a helper of a test fails the test")]
#![allow(clippy::print_stderr, reason = "who reads how a test failed reads what people saw")]

mod access;
mod cluster;
mod doctor {
    mod bundle;
    mod layers;
    pub mod rack;
}
mod faults {
    mod backup;
    mod servers;
}
mod files;
mod health;
mod history;
mod logs;
mod mesh;
mod monitoring {
    mod doctor;
    mod receivers;
    mod relay;
    mod rules;
    mod servers;
    mod trouble;
}
mod off_boarding;
mod office;
mod peers {
    mod faults;
    mod lending;
    mod site;
    mod trust;
}
mod people;
mod person;
mod phones {
    mod cleanup;
    mod clients;
    mod lab;
    mod outages;
    mod reverse;
}
mod probation;
mod programs;
mod rdf;
mod records;
mod released;
#[allow(clippy::needless_pass_by_value, reason = "JSON is written in place")]
mod society {
    mod lab;
    mod logs;
    mod proposals;
    mod uninstall;
    mod upgrade;
    mod workloads;
}
mod tokens;
mod transcript;
mod tunnel;
mod tutorial;
