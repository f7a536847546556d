//! The plan before an update and the result after it, for people.

use std::collections::{BTreeMap, BTreeSet};

use super::baseline::joined;
use super::plan::{Change, How, Plan};
use super::rollout::{Left, Outcome};
use crate::cluster::Members;
use crate::flake::Host;
use crate::terminal::{count, list, say};

/// The name of the snapshots of etcd. k3s adds the machine and the time.
pub const SNAPSHOT: &str = "before-update";

pub fn show_plan(plan: &Plan, members: &Members) {
    if !plan.up_to_date.is_empty() {
        say(format!("Up to date: {}", joined(&plan.up_to_date)));
    }
    for (number, stage) in (1..).zip(&plan.stages) {
        say(format!("{number}. {} at a time", count(stage.at_once.min(stage.changes.len()), "machine")));
        list(
            &stage
                .changes
                .iter()
                .map(|change| (change.host.name.as_str(), effects(change, members)))
                .collect::<Vec<_>>(),
        );
    }
    if plan.servers.len() < 3 && plan.changes().any(|change| change.host.serves) {
        say(format!(
            "With {}, the API is away while one restarts. That can take minutes.",
            count(plan.servers.len(), "server")
        ));
    }
}

fn effects(change: &Change, members: &Members) -> String {
    let (how, reboots) = match change.how {
        How::Switch => ("switches without a reboot", false),
        How::Reboot => ("reboots", true),
        How::NoWayBack => ("reboots, and needs a hand if the new system does not boot", true),
        How::Continue(_) => ("continues its trial", false),
    };
    let hats: BTreeSet<_> =
        members.get(&change.host.name).into_iter().flat_map(|it| &it.hats).map(|hat| &hat.name).collect();
    let effects = [
        Some(how.to_owned()),
        (reboots && !hats.is_empty()).then(|| format!("interrupts {}", joined(hats))),
        change
            .to
            .k3s
            .as_ref()
            .filter(|_| change.migrates)
            .map(|k3s| format!("k3s {k3s} stays once it answers, so etcd is saved first")),
    ];
    effects.into_iter().flatten().collect::<Vec<_>>().join("; ")
}

pub fn in_words(outcome: &Outcome) -> String {
    let Some(problem) = &outcome.problem else { return "updated".to_owned() };
    let left = match outcome.left {
        Left::Untouched => "not changed",
        Left::New => "on the new system, with a problem",
        Left::Old => "back on the old system",
        Left::Unknown => "has not come back",
    };
    format!("{left}: {problem}")
}

/// Returns whether every machine was updated.
pub fn show_result(plan: &Plan, outcomes: &BTreeMap<&str, Outcome>, address: impl Fn(&Host) -> String) -> bool {
    let updated = outcomes.values().filter(|outcome| outcome.problem.is_none()).count();
    let names: Vec<_> = plan.changes().map(|change| change.host.name.as_str()).collect();
    say("");
    say(format!("Updated {updated} of {}.", count(names.len(), "machine")));
    if updated == names.len() {
        return true;
    }
    list(
        &names
            .into_iter()
            .map(|name| (name, outcomes.get(name).map_or("not begun".to_owned(), in_words)))
            .collect::<Vec<_>>(),
    );
    for change in plan.changes() {
        if let Some(outcome) = outcomes.get(change.host.name.as_str()).filter(|outcome| outcome.problem.is_some()) {
            advise(change, outcome, &format!("ssh root@{}", address(&change.host)));
        }
    }
    say("To go on, run the same command again. It skips the machines that are up to date.");
    false
}

fn advise(change: &Change, outcome: &Outcome, ssh: &str) {
    let name = &change.host.name;
    match (outcome.left, &change.how) {
        (Left::Untouched, _) => {}
        (Left::Unknown, How::NoWayBack) => say(format!("Choose the older generation in the boot menu of {name}.")),
        (Left::Unknown, _) => {
            say(format!("A restart boots the default system of {name}: nix run .#power -- cycle {name}"));
        }
        (Left::Old | Left::New, _) => say(format!("The log of {name}: {ssh} journalctl --since -1h")),
    }
    if change.migrates && outcome.left == Left::New {
        say("To return to the old k3s, stop k3s on all servers and restore etcd (docs/fleet.md of hatrack):");
        say(format!("  {ssh} nixos-rebuild boot --rollback"));
        say(format!("  {ssh} ls '/var/lib/rancher/k3s/server/db/snapshots/{SNAPSHOT}-*'"));
        say(format!(
            "  {ssh} /nix/var/nix/profiles/system/sw/bin/k3s server --cluster-reset --cluster-reset-restore-path=SNAPSHOT \
             --token-file=/run/secrets/k3s-token --agent-token-file=/run/secrets/k3s-agent-token"
        ));
        say(format!("  {ssh} systemctl reboot"));
    }
    if outcome.may_be_cordoned {
        say(format!("{name} may still be cordoned: nix run .#update -- --uncordon"));
    }
}
