//! What does not go back, and storage machines.

use std::time::Duration;

use super::world::{Flaw, longhorn};
use super::{Fleet, SERVER, roll};
use crate::update::baseline::Baseline;
use crate::update::plan::{Strategy, Survey};
use crate::update::rollout::{Action, Backend as _, FinalSystem};
use crate::update::summary::{aftermath, lasting_effects};

const RESTORE: [&str; 2] = [
    "To return all servers to k3s 1.35, restore the snapshot of the founder c:",
    "  nix run .#restore -- --snapshot before-update-to-1.36 --k3s 1.35",
];

fn servers(k3s: &str, chart: &str) -> Fleet {
    Fleet::of(&[SERVER; 3]).with(k3s, chart)
}

async fn refusals(fleet: &Fleet, change: fn(&mut Survey)) -> String {
    let mut survey = fleet.survey(&fleet.world()).await;
    change(&mut survey);
    survey.plan().unwrap_err().join("\n")
}

#[tokio::test(start_paused = true)]
async fn restore_is_that_of_the_founder_whichever_server_fails() {
    for (name, flaw) in [("a", Flaw::NoApi), ("b", Flaw::FailsUnit), ("c", Flaw::FailsUnit)] {
        let fleet = Fleet { flaw: Some((name.into(), flaw)), ..servers("1.36.0", "1.12.0") };
        let world = fleet.world();
        let plan = fleet.survey(&world).await.plan().unwrap();
        assert!(matches!(&lasting_effects(&plan)[..], [only] if only.starts_with("k3s 1.36.0: only a restore")));
        assert_eq!(aftermath(&plan, &roll(&world, &plan).await), RESTORE);
        if name == "a" {
            world.must_stop.set(false);
            let again = fleet.survey(&world).await.plan().unwrap();
            assert_eq!(aftermath(&again, &roll(&world, &again).await), RESTORE);
        }
        assert_eq!(world.computers.borrow()["c"].snapshots, ["before-update-to-1.36"]);
    }
}

#[tokio::test(start_paused = true)]
async fn snapshot_after_another_server_has_migrated_is_not_offered_for_a_restore() {
    let fleet = servers("1.36.0", "1.12.0");
    let mut survey = fleet.survey(&fleet.world()).await;
    survey.machines.get_mut("a").unwrap().as_mut().unwrap().k3s = Some(36);
    let plan = survey.plan().unwrap();
    assert!(plan.changes().all(|change| plan.snapshot_of(change) == "before-update"));
}

#[tokio::test(start_paused = true)]
async fn server_is_compared_with_the_other_servers() {
    let said = refusals(&servers("1.36.0", "1.12.0"), |it| it.systems.retain(|name, _| name == "a")).await;
    assert!(said.starts_with("a: the founder c must get k3s 1.36 first"), "{said}");
    let said = refusals(&servers("1.37.0", "1.12.0"), |it| {
        it.systems.retain(|name, _| name == "c");
        it.machines.get_mut("c").unwrap().as_mut().unwrap().k3s = Some(36);
    })
    .await;
    assert!(said.starts_with("c: its k3s 1.37 would run beside 1.35 of a"), "{said}");
    let said = refusals(&servers("1.36.0", "1.12.0"), |it| {
        it.systems.remove("a");
        it.machines.insert("a".into(), Err("no route".into()));
    })
    .await;
    assert!(said.starts_with("b: the server a does not tell its version"), "{said}");
}

#[tokio::test(start_paused = true)]
async fn chart_that_would_fail_or_return_is_refused() {
    let said = refusals(&servers("1.35.0", "1.11.3"), |_| {}).await;
    assert!(said.starts_with("a: longhorn cannot go from 1.12.0 to 1.11.3"), "{said}");
    let fleet = servers("1.35.0", "1.13.0");
    let changes: [fn(&mut Survey); 2] =
        [|it| _ = it.systems.remove("b"), |it| it.systems.get_mut("b").unwrap().charts = Some(longhorn("1.12.0"))];
    for change in changes {
        let said = refusals(&fleet, change).await;
        assert!(said.starts_with("a: b would replace the chart longhorn 1.13.0 with its version (1.12.0)"), "{said}");
    }
}

#[tokio::test(start_paused = true)]
async fn only_reversible_refuses_what_stays() {
    for fleet in [servers("1.36.0", "1.12.0"), servers("1.35.0", "1.12.1")] {
        assert!(refusals(&fleet, |it| it.only_reversible = true).await.ends_with("without --only-reversible"));
    }
    let fleet = servers("1.35.9", "1.12.0");
    let plan = Survey { only_reversible: true, ..fleet.survey(&fleet.world()).await }.plan().unwrap();
    assert!(lasting_effects(&plan).is_empty());
}

#[tokio::test(start_paused = true)]
async fn new_chart_stays_and_its_failure_stops_the_run() {
    for (flaw, words) in [(Flaw::FailsChartJob, "logs job/helm-install-longhorn"), (Flaw::FailsUnit, "driver.service")]
    {
        let fleet = Fleet { flaw: Some(("c".into(), flaw)), ..servers("1.35.0", "1.13.0") };
        let world = fleet.world();
        let plan = fleet.survey(&world).await.plan().unwrap();
        assert!(matches!(&lasting_effects(&plan)[..], [only] if only.contains("longhorn, from 1.12.0 to 1.13.0")));
        let outcomes = roll(&world, &plan).await;
        assert_eq!((outcomes.len(), outcomes["c"].final_system), (1, FinalSystem::New));
        assert!(outcomes["c"].problem.as_ref().unwrap().contains(words), "{outcomes:?}");
        assert!(aftermath(&plan, &outcomes)[0].starts_with("The old charts return whenever k3s starts on a, b."));
    }
}

#[tokio::test(start_paused = true)]
async fn job_that_failed_before_is_named_and_not_awaited() {
    let fleet = servers("1.35.0", "1.12.0");
    let mut survey = fleet.survey(&fleet.world()).await;
    assert!(survey.plan().unwrap().changes().all(|change| change.awaited == longhorn("1.12.0")));
    survey.charts.as_mut().unwrap().applied.get_mut("longhorn").unwrap().has_succeeded = false;
    let plan = survey.plan().unwrap();
    assert_eq!(plan.unfinished_charts, ["longhorn"]);
    assert!(plan.changes().all(|change| change.awaited.is_empty()));
}

#[tokio::test(start_paused = true)]
async fn continued_trial_awaits_the_jobs_that_its_first_run_did() {
    let fleet = servers("1.35.0", "1.12.0");
    for (stored, is_awaited) in [(None, true), (Some(["longhorn".to_owned()].into()), true), (Some([].into()), false)] {
        let world = fleet.world();
        let plan = fleet.survey(&world).await.plan().unwrap();
        let first = plan.changes().next().unwrap();
        let name = &first.host.name;
        let mut baseline = Baseline::of(&world.probe(name).await.unwrap(), &world.members().await.unwrap()[name]);
        baseline.awaited = stored;
        for action in [Action::Cordon, Action::Drain, Action::Begin(&baseline)] {
            world.act(first, action).await.unwrap();
        }
        tokio::time::sleep(Duration::from_secs(20)).await;
        let plan = fleet.survey(&world).await.plan().unwrap();
        let continued = plan.changes().next().unwrap();
        assert!(matches!(continued.strategy, Strategy::Continue(_)), "{:?}", continued.strategy);
        assert_eq!(continued.awaited.contains_key("longhorn"), is_awaited);
    }
}

#[tokio::test(start_paused = true)]
async fn plan_names_the_firmware_of_a_pi_that_reboots() {
    let mut fleet = Fleet::of(&[SERVER, "pi-ai-hat"]);
    let pi = fleet.systems.get_mut("b").unwrap();
    (pi.boots_once, pi.has_firmware) = (false, true);
    let plan = Survey { no_way_back: true, ..fleet.survey(&fleet.world()).await }.plan().unwrap();
    assert_eq!(lasting_effects(&plan), ["the firmware of b: if it does not boot, write the card again"]);
}

#[tokio::test(start_paused = true)]
async fn storage_machines_go_alone_and_wait_for_the_rebuild() {
    let fleet = Fleet { stores: "cd", max_unavailable: 4, ..Fleet::of(&[SERVER, "worker", "worker", "worker"]) };
    fleet.suffer(None).await;

    let world = fleet.world();
    world.computers.borrow_mut().get_mut("d").unwrap().rebuilt_at += Duration::from_hours(9);
    let plan = fleet.survey(&world).await.plan().unwrap();
    let outcome = &roll(&world, &plan).await["c"];
    let problem =
        "Longhorn cannot spare it after 180 s (--volume-timeout): the volume data has 1 of 2 healthy replicas";
    assert_eq!((outcome.final_system, outcome.problem.as_deref()), (FinalSystem::Untouched, Some(problem)));
}
