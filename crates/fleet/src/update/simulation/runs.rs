//! Machines that have runs when their turn comes.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::world::{TIMING, World};
use super::{Fleet, SERVER, roll};
use crate::update::rollout::{FinalSystem, Rollout, Timing};

/// The worker `b` must reboot, and has a run for so many minutes.
fn busy(minutes: u64) -> (Fleet, World) {
    let fleet = Fleet::of(&[SERVER, "worker"]);
    let world = fleet.world();

    world.computers.borrow_mut().get_mut("b").unwrap().run_ends += Duration::from_mins(minutes);
    (fleet, world)
}

#[tokio::test(start_paused = true)]
async fn a_machine_is_cordoned_and_reboots_only_after_its_run() {
    let (fleet, world) = busy(50);
    let plan = fleet.survey(&world).await.plan().unwrap();
    let meanwhile = async {
        sleep(Duration::from_mins(49)).await;
        let computer = &world.computers.borrow()["b"];
        assert!(!computer.takes_hats && !computer.is_cordoned && computer.machine.system == "old");
    };

    let (outcomes, ()) = tokio::join!(roll(&world, &plan), meanwhile);
    assert_eq!((outcomes["b"].final_system, &outcomes["b"].problem), (FinalSystem::New, &None));
}

#[tokio::test(start_paused = true)]
async fn a_run_that_hatrack_has_not_placed_is_awaited_too() {
    let (fleet, world) = busy(20);
    world.computers.borrow_mut().get_mut("b").unwrap().run_pod_ends += Duration::from_mins(50);
    let plan = fleet.survey(&world).await.plan().unwrap();
    let meanwhile = async {
        sleep(Duration::from_mins(49)).await;
        let computer = &world.computers.borrow()["b"];
        assert!(computer.is_cordoned && computer.machine.system == "old");
    };

    let (outcomes, ()) = tokio::join!(roll(&world, &plan), meanwhile);
    assert_eq!((outcomes["b"].final_system, &outcomes["b"].problem), (FinalSystem::New, &None));
}

#[tokio::test(start_paused = true)]
async fn a_run_that_outlasts_the_limit_is_left_alone() {
    let (fleet, world) = busy(500);
    let plan = fleet.survey(&world).await.plan().unwrap();

    let outcome = &roll(&world, &plan).await["b"];
    assert_eq!(outcome.final_system, FinalSystem::Untouched);
    assert!(
        outcome.problem.as_ref().unwrap().ends_with("after 3600 s: raise --run-timeout, or end them with --stop-runs")
    );
    assert!(world.computers.borrow()["b"].takes_hats);
}

#[tokio::test(start_paused = true)]
async fn runs_can_be_stopped_instead() {
    let (fleet, world) = busy(500);
    let plan = fleet.survey(&world).await.plan().unwrap();

    let outcomes =
        Rollout::new(&world, &plan, Timing { runs: None, ..TIMING }, world.interrupt.subscribe()).run().await;
    assert_eq!(outcomes["b"].final_system, FinalSystem::New);
    assert!(Instant::now() < world.computers.borrow()["b"].run_ends);
}
