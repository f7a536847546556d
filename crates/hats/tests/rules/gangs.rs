//! Multi-node jobs, whose ranks start together or not at all.

use hatrack_api::hat_binding::Phase::{self, Active, Pending};
use hatrack_hats::{Action, Uid, decide, placement};
use serde_json::{Value, from_value, json};

use crate::resources::{node_of, rack_for_runs};
use crate::sharing::{after, ask, reservation, training};
use crate::stage::Stage;

const HOUR: u64 = 3600;

fn spreading(more: Value) -> Value {
    let mut spec = training(more);
    spec["run"] = json!({"images": ["*"], "sizes": [{"name": "small", "cpu": 4, "memory": "16Gi"}], "maxNodes": 4});
    spec
}

fn rack(machines: usize) -> Stage {
    let mut stage = rack_for_runs(machines);
    stage.hat("spread", spreading(json!({})));
    stage
}

fn rank(stage: &mut Stage, wearer: &str, number: u32, nodes: u32, gpus: u32) -> Uid {
    let batch = json!({"member": {"name": "job", "id": "0", "index": number, "count": nodes}, "multiNode": true});
    let run = json!({"image": "a", "size": "small", "command": ["a"], "keep": true, "batch": batch});

    stage.ask_with("spread", wearer, json!({"devices": [{"name": "gpu", "count": gpus}], "run": run}))
}

fn job(stage: &mut Stage, wearer: &str, nodes: u32, gpus: u32) -> Vec<Uid> {
    (0..nodes).map(|number| rank(stage, wearer, number, nodes, gpus)).collect()
}

fn phases(stage: &Stage, job: &[Uid]) -> Vec<Phase> {
    job.iter().map(|uid| stage.phase(uid)).collect()
}

/// The operator dies when it has written the admissions of only these bindings.
fn crash_after(stage: &mut Stage, admitted: &[&Uid]) {
    for action in decide(&stage.world, stage.now).actions {
        let Action::Record(swap) = &action else { continue };
        if admitted.contains(&&swap.spec.binding_ref.as_ref().unwrap().uid) {
            stage.world.apply(&action, stage.now.steady);
        }
    }
    stage.world = stage.world.rebuilt();
}

#[test]
fn all_ranks_start_on_different_machines_or_none_does() {
    let mut stage = rack(3);
    let first = job(&mut stage, "ann", 2, 3);
    let second = job(&mut stage, "bob", 2, 2);
    after(&mut stage, 0);

    assert_eq!([phases(&stage, &first), phases(&stage, &second)], [[Active; 2], [Pending; 2]]);
    assert_eq!(first.iter().map(|uid| node_of(&stage, uid)).collect::<Vec<_>>(), ["gpu-1", "gpu-2"]);
    assert_eq!(stage.held(&second[1]).unwrap().message, "1/3 nodes, and the job needs 2: 2 have 1 free gpu (needs 2)");

    stage.delete(&first[1]);
    after(&mut stage, HOUR);
    assert_eq!(phases(&stage, &second), [Active; 2]);
    assert_eq!(stage.phase(&first[0]), Active, "a rank may work for longer than another");
}

#[test]
fn a_job_waits_for_each_request_and_for_the_rules_of_each() {
    let mut stage = rack(2);
    stage.hat("spread", spreading(json!({"throttles": {"quorumGated": true, "quorumSize": 1, "warmupSeconds": 0}})));
    let first = rank(&mut stage, "ann", 0, 2, 1);
    stage.cosign(&first, "bob");
    after(&mut stage, 0);
    assert!(stage.held(&first).unwrap().message.contains("not all of them have a request yet"));

    let second = rank(&mut stage, "ann", 1, 2, 1);
    after(&mut stage, 0);
    assert!(stage.held(&first).unwrap().message.contains("and rank 1 waits: "));

    stage.cosign(&second, "bob");
    stage.world.set_aside(&second);
    after(&mut stage, 0);
    assert_eq!(stage.phase(&first), Pending);

    stage.world.retry(&second);
    after(&mut stage, 0);
    assert_eq!(phases(&stage, &[first, second]), [Active; 2]);
}

#[test]
fn the_limits_of_a_hat_count_all_ranks() {
    for limit in [json!({"maxWearers": 3}), json!({"throttles": {"maxDevicesPerWearer": 3}})] {
        let mut stage = rack(4);
        stage.hat("spread", spreading(limit));
        for _ in 0..2 {
            stage.ask_with("spread", "ann", json!({"devices": [{"name": "gpu", "count": 1}]}));
        }
        after(&mut stage, 1);

        let job = job(&mut stage, "ann", 2, 1);
        after(&mut stage, 0);
        assert_eq!(phases(&stage, &job), [Pending; 2]);
    }
}

#[test]
fn two_jobs_whose_requests_alternate_take_the_limit_of_bindings_in_turn() {
    let mut stage = rack(3);
    stage.policy(json!({"throttles": {"maxBindingsPerWearer": 3}}));
    let early = rank(&mut stage, "ann", 0, 3, 1);
    let second = job(&mut stage, "ann", 3, 1);
    for uid in &second {
        stage.change(uid, |it| it.spec.run.as_mut().unwrap().batch.as_mut().unwrap().member.id = "1".to_owned());
    }

    let first = [early, rank(&mut stage, "ann", 1, 3, 1), rank(&mut stage, "ann", 2, 3, 1)];
    after(&mut stage, 0);
    assert_eq!([phases(&stage, &first), phases(&stage, &second)], [[Active; 3], [Pending; 3]]);
    assert!(stage.held(&second[0]).unwrap().message.contains("3 other live bindings beside the 3 of this job"));

    for uid in &first {
        stage.delete(uid);
    }
    after(&mut stage, 0);
    assert_eq!(phases(&stage, &second), [Active; 3]);
}

#[test]
fn a_job_gets_a_reservation_on_each_machine_and_starts_in_time() {
    let mut stage = rack(3);
    for hours in [1, 2, 5] {
        stage.ask_with("train", "ann", json!({"devices": [{"name": "gpu", "count": 3}], "termSeconds": hours * HOUR}));
    }
    after(&mut stage, 0);

    let job = job(&mut stage, "bob", 2, 4);
    let small = [(); 2].map(|()| ask(&mut stage, "cyd", 1));
    after(&mut stage, 0);
    let promised: Vec<_> = job.iter().map(|uid| reservation(&stage, uid).unwrap()).collect();
    assert_eq!(promised, [("gpu-1".to_owned(), 2 * HOUR), ("gpu-2".to_owned(), 2 * HOUR)]);
    assert_eq!(small.each_ref().map(|uid| node_of(&stage, uid)), ["gpu-3", ""]);

    after(&mut stage, HOUR);
    let brief = stage.ask_with("train", "dan", json!({"devices": [{"name": "gpu", "count": 4}], "termSeconds": HOUR}));
    after(&mut stage, 0);
    assert_eq!([stage.phase(&small[1]), stage.phase(&brief)], [Pending, Active]);

    after(&mut stage, HOUR);
    assert_eq!(phases(&stage, &job), [Active; 2]);
}

#[test]
fn after_a_crash_the_other_ranks_go_before_anybody_else_and_share_the_term() {
    let mut stage = rack(2);
    let job = job(&mut stage, "ann", 2, 4);
    crash_after(&mut stage, &[&job[1]]);

    let other = ask(&mut stage, "bob", 1);
    after(&mut stage, 20);
    assert_eq!((phases(&stage, &job), stage.phase(&other)), (vec![Active; 2], Pending));
    assert_eq!(stage.status(&job[0]).expires_at, stage.status(&job[1]).expires_at);
}

#[test]
fn two_halves_do_not_block_each_other() {
    let mut stage = rack(4);
    let first = job(&mut stage, "ann", 2, 4);
    let second = job(&mut stage, "bob", 2, 4);
    crash_after(&mut stage, &[&first[0], &second[0]]);

    for name in ["gpu-2", "gpu-4"] {
        stage.change_node(name, |node| node.spec.unschedulable = Some(true));
    }
    after(&mut stage, 20);

    let mut both = [phases(&stage, &first), phases(&stage, &second)];
    both.sort();
    assert_eq!(both, [[Pending; 2], [Active; 2]]);
}

#[test]
fn a_job_whose_first_rank_has_waited_for_long_gets_a_whole_term() {
    let mut stage = rack(2);
    let job = job(&mut stage, "ann", 2, 4);
    crash_after(&mut stage, &[&job[0]]);
    after(&mut stage, 7 * HOUR);
    after(&mut stage, 0);

    for uid in &job {
        assert_eq!(stage.status(uid).expires_at.unwrap().0.duration_since(stage.now.wall).as_hours(), 8);
    }
}

#[test]
fn a_job_that_can_never_fit_is_told_so() {
    let never = |change: fn(&mut Stage), nodes, gpus| {
        let mut stage = rack(3);
        change(&mut stage);
        let first = rank(&mut stage, "ann", 0, nodes, gpus);
        placement::never(&stage.world, &first, stage.now).unwrap_or_default()
    };
    let with_volume = |stage: &mut Stage| {
        let mut hat = spreading(json!({}));
        hat["run"]["volume"] = json!("data");
        stage.hat("spread", hat);
        stage.world.observe_volume(from_value(json!({"claim": "data", "exclusive": true})).unwrap());
    };

    assert_eq!(never(|_| {}, 3, 4), "");
    assert_eq!(never(|_| {}, 4, 4), "the job needs 4 machines, and only 3 would fit");
    assert_eq!(never(|_| {}, 5, 4), "the job is for 5 machines, and the hat spread grants at most 4");
    assert_eq!(never(|_| {}, 2, 5), "the request needs 5 gpus, and the largest machine has 4");
    assert!(never(with_volume, 2, 1).contains("only one machine at a time can mount the claim data"));
    assert!(never(|it| it.hat("spread", spreading(json!({"maxWearers": 2}))), 3, 1).contains("(maxWearers)"));
    assert!(
        never(|it| it.policy(json!({"throttles": {"maxBindingsPerWearer": 2}})), 3, 1)
            .contains("(maxBindingsPerWearer)")
    );
    assert!(
        never(|it| it.hat("spread", spreading(json!({"throttles": {"maxDevicesPerWearer": 7}}))), 2, 4)
            .contains("needs 8 devices")
    );
}

#[test]
fn a_rank_cannot_name_its_node_and_a_wide_run_is_pointed_to_several() {
    let mut stage = rack(2);
    let named = rank(&mut stage, "ann", 0, 2, 1);
    stage.change(&named, |binding| binding.spec.node_name = Some("gpu-1".to_owned()));
    let wide = stage.ask_with("spread", "bob", json!({"run": {"image": "a", "size": "small", "command": ["a"]}}));

    let never = |uid| placement::never(&stage.world, uid, stage.now).unwrap();
    assert_eq!(never(&named), "a rank of a job cannot name its node");
    assert!(never(&wide).contains("has 4; `hatrack submit --nodes 2 --devices gpu=4` spreads"));
}
