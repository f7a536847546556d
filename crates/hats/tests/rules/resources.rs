//! What a node needs beside free devices: cores, memory, a Node of Kubernetes, the volume, and the right to give out its GPUs.

use hatrack_api::batch::READY;
use hatrack_api::hat_binding::Phase::{Active, Pending};
use hatrack_hats::{Uid, placement};
use serde_json::{Value, from_value, json};

use crate::sharing::{after, ask, rack, reservation, training};
use crate::stage::{Stage, gpus};

/// Machines with 32 threads and 128 GiB that take runs.
pub fn rack_for_runs(machines: usize) -> Stage {
    let mut stage = rack(machines);
    for number in 1..=machines {
        set_status(&mut stage, &format!("gpu-{number}"), "runs", json!(true));
    }

    let sizes =
        [("small", 4, "16Gi"), ("large", 15, "60Gi"), ("deep", 1, "100Gi"), ("huge", 1, "900Gi"), ("all", 32, "1Gi")];
    let sizes = sizes.map(|(name, cpu, memory)| json!({"name": name, "cpu": cpu, "memory": memory}));
    stage.hat("train", training(json!({"run": {"images": ["*"], "sizes": sizes, "volume": "data"}})));
    stage
}

fn set_status(stage: &mut Stage, name: &str, field: &str, value: Value) {
    stage.change_node(name, |node| {
        let mut status = json!(node.status);
        status[field] = value;
        node.status = from_value(status).unwrap();
    });
}

fn run(stage: &mut Stage, wearer: &str, size: &str) -> Uid {
    let run = json!({"image": "a", "size": size, "command": ["a"]});

    stage.ask_with("train", wearer, json!({"devices": [{"name": "gpu", "count": 1}], "run": run}))
}

pub fn node_of(stage: &Stage, uid: &str) -> String {
    stage.status(uid).node_name.unwrap_or_default()
}

/// Sets the attribute `noRuns` on the first GPUs of gpu-1, and removes it from the others.
fn keep_runs_from(stage: &mut Stage, count: usize) {
    let mut devices = gpus(&["24Gi"; 4]);
    for index in 0..count {
        devices[index]["attributes"]["noRuns"] = json!({"string": "NoCdiDevice"});
    }

    set_status(stage, "gpu-1", "devices", devices);
}

#[test]
fn a_device_that_no_run_can_get_is_left_to_other_hats() {
    let mut stage = rack_for_runs(1);
    keep_runs_from(&mut stage, 4);
    let first = run(&mut stage, "ann", "small");
    after(&mut stage, 0);
    assert_eq!(stage.held(&first).unwrap().message, "0/1 nodes: 1 has no usable gpu (NoCdiDevice)");

    let plain = ask(&mut stage, "bob", 1);
    after(&mut stage, 0);
    assert_eq!(stage.status(&plain).devices, ["gpu-0"]);

    keep_runs_from(&mut stage, 3);
    after(&mut stage, 0);
    assert_eq!(stage.status(&first).devices, ["gpu-3"]);

    let second = run(&mut stage, "eve", "small");
    after(&mut stage, 0);
    assert_eq!(stage.held(&second).unwrap().message, "0/1 nodes: 1 has every gpu in use");
}

#[test]
fn runs_share_the_cores_of_a_machine_and_wait_without_a_device() {
    for sharing in ["Fair", "Oldest"] {
        let mut stage = rack_for_runs(2);
        stage.policy(json!({"sharing": sharing, "throttles": {"maxBindingsPerWearer": 10}}));
        let runs = [(); 5].map(|()| run(&mut stage, "ann", "large"));
        after(&mut stage, 0);

        assert_eq!(runs.each_ref().map(|uid| node_of(&stage, uid)), ["gpu-1", "gpu-1", "gpu-2", "gpu-2", ""]);
        assert_eq!(stage.held(&runs[4]).unwrap().message, "0/2 nodes: 2 have too few free cores");
    }
}

#[test]
fn a_run_keeps_its_memory_until_it_has_stopped_even_if_its_hat_changes() {
    let mut stage = rack_for_runs(1);
    let first = run(&mut stage, "ann", "deep");
    after(&mut stage, 0);

    let sizes = json!([{"name": "deep", "cpu": 1, "memory": "30Gi"}]);
    stage.hat("train", training(json!({"run": {"images": ["*"], "sizes": sizes}})));
    let second = run(&mut stage, "bob", "deep");
    stage.delete(&first);
    stage.settle();
    assert_eq!(stage.held(&second).unwrap().message, "0/1 nodes: 1 has too little free memory");

    after(&mut stage, 0);
    assert_eq!(stage.phase(&second), Active);
}

#[test]
fn a_machine_with_a_full_disk_gets_no_run_until_it_has_room() {
    let mut stage = rack_for_runs(1);
    set_status(&mut stage, "gpu-1", "lacksDisk", json!(true));
    let waiting = run(&mut stage, "ann", "small");
    after(&mut stage, 0);
    assert_eq!(stage.held(&waiting).unwrap().message, "0/1 nodes: 1 has too little free disk for runs");
    assert_eq!(placement::never(&stage.world, &waiting, stage.now), None);

    set_status(&mut stage, "gpu-1", "lacksDisk", json!(null));
    after(&mut stage, 0);
    assert_eq!(stage.phase(&waiting), Active);
}

/// A run of an array that takes all cards of a machine.
fn submit(stage: &mut Stage, mut batch: Value, index: u32) -> Uid {
    batch["member"] = json!({"name": "sweep", "id": "0", "index": index});
    let run = json!({"image": "a", "size": "small", "command": ["a"], "keep": true, "batch": batch});

    stage.ask_with("train", "ann", json!({"devices": [{"name": "gpu", "count": 4}], "run": run}))
}

#[test]
fn a_run_that_waits_for_another_neither_holds_nor_reserves() {
    for batch in [json!({"after": [{"name": "a", "id": "1"}]}), json!({"requeue": 1, "attempt": 1})] {
        let mut stage = rack_for_runs(1);
        let waiting = submit(&mut stage, batch, 0);
        let other = run(&mut stage, "bob", "small");
        after(&mut stage, 0);
        assert_eq!([&waiting, &other].map(|uid| stage.phase(uid)), [Pending, Active]);
        assert!(stage.status(&waiting).reservation.is_none());

        stage.delete(&other);
        after(&mut stage, 0);
        assert_eq!(stage.phase(&waiting), Pending);

        stage.change(&waiting, |binding| {
            binding.metadata.annotations = Some([(READY.to_owned(), String::new())].into());
        });
        after(&mut stage, 0);
        assert_eq!(stage.phase(&waiting), Active);
    }
}

#[test]
fn an_array_starts_in_the_order_of_its_indexes() {
    let mut stage = rack_for_runs(1);
    let runs = [2, 0, 1].map(|index| submit(&mut stage, json!({}), index));
    after(&mut stage, 0);

    assert_eq!(runs.each_ref().map(|uid| stage.phase(uid)), [Pending, Active, Pending]);
}

#[test]
fn a_run_that_no_machine_can_hold_is_told_so() {
    let mut stage = rack_for_runs(2);
    let runs = ["huge", "all", "large"].map(|size| run(&mut stage, "ann", size));
    let never =
        |stage: &Stage| runs.each_ref().map(|uid| placement::never(&stage.world, uid, stage.now).unwrap_or_default());

    assert_eq!(
        never(&stage),
        [
            "the run needs 900Gi of memory, and the largest machine that fits otherwise has 127.5Gi for runs",
            "the run needs 32 cores, and the largest machine that fits otherwise has 31.5 for runs",
            "",
        ]
    );

    stage.change_node("gpu-2", |node| node.spec.reserved = from_value(json!({"cpu": 0})).unwrap());
    after(&mut stage, 0);
    assert_eq!((never(&stage)[1].as_str(), node_of(&stage, &runs[1]).as_str()), ("", "gpu-2"));
}

#[test]
fn a_broken_card_or_a_cordon_is_no_reason_to_say_never() {
    let mut stage = rack(1);
    let mut devices = gpus(&["24Gi"; 4]);
    devices[0]["health"] = json!({"state": "Unusable", "reason": "Lost"});
    set_status(&mut stage, "gpu-1", "devices", devices);
    stage.change_node("gpu-1", |node| node.spec.unschedulable = Some(true));

    let wide = ask(&mut stage, "ann", 4);
    assert_eq!(placement::never(&stage.world, &wide, stage.now), None);
}

#[test]
fn a_reservation_keeps_memory_free_too() {
    let mut stage = rack_for_runs(1);
    run(&mut stage, "ann", "large");
    after(&mut stage, 0);

    let deep = run(&mut stage, "bob", "deep");
    let small = ["cyd", "dee"].map(|wearer| run(&mut stage, wearer, "small"));
    after(&mut stage, 60);

    assert!(reservation(&stage, &deep).is_some());
    assert_eq!(small.map(|uid| stage.phase(&uid)), [Active, Pending], "one leaves enough, and two do not");
}

#[test]
fn close_cards_are_chosen_and_a_single_card_breaks_no_pair() {
    let mut stage = rack(0);
    let mut devices = gpus(&["24Gi"; 6]);
    for (index, (numa_node, root)) in
        [(0, "a"), (1, "b"), (1, "c"), (1, "c"), (2, "d"), (2, "e")].into_iter().enumerate()
    {
        devices[index]["attributes"]["numaNode"] = json!({"int": numa_node});
        devices[index]["attributes"]["resource.kubernetes.io/pcieRoot"] = json!({"string": root});
    }
    stage.node("big", devices);

    let chosen = [2, 2, 1].map(|count| {
        let uid = ask(&mut stage, "ann", count);
        stage.settle();
        stage.status(&uid).devices.join(" ")
    });
    assert_eq!(chosen, ["gpu-2 gpu-3", "gpu-4 gpu-5", "gpu-0"]);
}

#[test]
fn a_run_avoids_a_machine_whose_node_starts_no_pods() {
    let mut stage = rack_for_runs(2);
    let condition = |status| json!([{"type": "StartsPods", "status": status, "reason": "A", "message": "", "lastTransitionTime": "2026-01-01T00:00:00Z"}]);
    stage.world = stage.world.with_pod_conditions();
    set_status(&mut stage, "gpu-1", "conditions", condition("False"));

    let waiting = run(&mut stage, "ann", "small");
    let plain = ask(&mut stage, "bob", 1);
    after(&mut stage, 0);
    assert_eq!(stage.held(&waiting).unwrap().message, "0/2 nodes: 2 cannot start pods");
    assert_eq!(node_of(&stage, &plain), "gpu-1", "a hat without a run needs no pod");

    ask(&mut stage, "bob", 3);
    after(&mut stage, 0);
    assert_eq!(stage.held(&waiting).unwrap().message, "0/2 nodes: 2 cannot start pods", "also with all cards in use");

    set_status(&mut stage, "gpu-2", "conditions", condition("True"));
    after(&mut stage, 0);
    assert_eq!(node_of(&stage, &waiting), "gpu-2");
}

#[test]
fn a_run_avoids_a_machine_whose_agent_has_found_a_fault() {
    let mut stage = rack_for_runs(1);
    let condition = |status| json!([{"type": "HostHealthy", "status": status, "reason": "A", "message": "", "lastTransitionTime": "2026-01-01T00:00:00Z"}]);
    set_status(&mut stage, "gpu-1", "conditions", condition("False"));

    let waiting = run(&mut stage, "ann", "small");
    after(&mut stage, 0);
    assert_eq!(stage.held(&waiting).unwrap().message, "0/1 nodes: 1 cannot start pods");

    set_status(&mut stage, "gpu-1", "conditions", condition("Unknown"));
    after(&mut stage, 0);
    assert_eq!(node_of(&stage, &waiting), "gpu-1", "a doubt keeps no run away");
}

#[test]
fn a_run_goes_where_its_volume_can_be_mounted() {
    let placed = |mut volume: Value| {
        let mut stage = rack_for_runs(2);
        volume["claim"] = json!("data");
        stage.world.observe_volume(from_value(volume.clone()).unwrap());
        let runs = [(); 5].map(|()| run(&mut stage, "ann", "small"));
        after(&mut stage, 0);

        assert_eq!(json!(stage.world.hat("train").unwrap().status)["volume"], volume);
        (node_of(&stage, &runs[0]), stage.held(&runs[4]).map(|held| held.message).unwrap_or_default())
    };
    let cases = [
        (json!({}), "gpu-1", ""),
        (json!({"nodes": ["gpu-2"]}), "gpu-2", "0/2 nodes: 1 cannot mount the hat's volume, 1 has every gpu in use"),
        (
            json!({"exclusive": true}),
            "gpu-1",
            "0/2 nodes: 1 cannot mount the hat's volume while other runs need it, 1 has every gpu in use",
        ),
        (json!({"missing": true}), "", "0/2 nodes: 2 cannot mount the hat's volume, whose claim does not exist"),
    ];

    for (volume, node, message) in cases {
        assert_eq!(placed(volume), (node.to_owned(), message.to_owned()));
    }
}

#[test]
fn a_run_goes_where_its_data_sets_can_be_mounted() {
    let placed = |mut volume: Value| {
        let mut stage = rack_for_runs(2);
        let sizes = json!([{"name": "small", "cpu": 1, "memory": "1Gi"}]);
        let datasets = json!([{"name": "a", "claim": "unknown"}, {"name": "b", "claim": "images"}]);
        stage.hat("train", training(json!({"run": {"images": ["*"], "sizes": sizes, "datasets": datasets}})));

        volume["claim"] = json!("images");
        stage.world.observe_volume(from_value(volume.clone()).unwrap());
        let uid = run(&mut stage, "ann", "small");
        after(&mut stage, 0);

        assert_eq!(json!(stage.world.hat("train").unwrap().status)["datasets"], json!([volume]));
        stage.held(&uid).map_or_else(|| node_of(&stage, &uid), |held| held.message)
    };

    assert_eq!(placed(json!({})), "gpu-1");
    assert_eq!(placed(json!({"nodes": ["gpu-2"]})), "gpu-2");
    assert_eq!(placed(json!({"missing": true})), "0/2 nodes: 2 cannot mount a data set of the hat");
}

#[test]
fn a_data_set_for_one_node_keeps_a_sweep_there() {
    for (exclusive, started) in [(true, 4), (false, 6)] {
        let mut stage = rack_for_runs(2);
        let sizes = json!([{"name": "small", "cpu": 1, "memory": "1Gi"}]);
        let datasets = json!([{"name": "a", "claim": "images"}]);
        stage.hat("train", training(json!({"run": {"images": ["*"], "sizes": sizes, "datasets": datasets}})));
        stage.world.observe_volume(from_value(json!({"claim": "images", "exclusive": exclusive})).unwrap());

        let runs = [(); 6].map(|()| run(&mut stage, "ann", "small"));
        after(&mut stage, 0);
        assert_eq!(runs.iter().filter(|uid| stage.phase(uid) == Active).count(), started);
    }
}

#[test]
fn a_run_under_a_hat_that_renews_ends_with_its_term() {
    let mut stage = rack_for_runs(1);
    let limits = json!({"images": ["*"], "sizes": [{"name": "small", "cpu": 1, "memory": "1Gi"}]});
    stage.hat("train", training(json!({"run": limits, "succession": {"policy": "Renew"}})));
    let first = run(&mut stage, "ann", "small");
    let service = ask(&mut stage, "bob", 1);
    after(&mut stage, 0);

    after(&mut stage, 8 * 3600);
    assert_eq!([first, service].map(|uid| stage.records(&uid).pop().unwrap().1), ["TermEnded", "Renewed"]);
}

#[test]
fn a_volume_for_one_node_does_not_keep_a_wide_run_from_another_node_for_ever() {
    let mut stage = rack_for_runs(2);
    set_status(&mut stage, "gpu-2", "devices", gpus(&["24Gi"; 2]));
    stage.world.observe_volume(from_value(json!({"claim": "data", "exclusive": true})).unwrap());
    run(&mut stage, "ann", "small");
    after(&mut stage, 0);

    let command = json!({"image": "a", "size": "small", "command": ["a"]});
    let wide = stage.ask_with("train", "bob", json!({"devices": [{"name": "gpu", "count": 4}], "run": command}));
    let next = run(&mut stage, "ann", "small");
    after(&mut stage, 3600);
    assert_eq!((reservation(&stage, &wide), stage.phase(&next)), (Some(("gpu-1".to_owned(), 7 * 3600)), Pending));

    after(&mut stage, 7 * 3600);
    assert_eq!(node_of(&stage, &wide), "gpu-1");
}

#[test]
fn a_volume_for_one_pod_has_one_run_at_a_time() {
    let mut stage = rack_for_runs(1);
    stage.world.observe_volume(from_value(json!({"claim": "data", "exclusive": true, "singlePod": true})).unwrap());
    let runs = [(); 2].map(|()| run(&mut stage, "ann", "small"));
    after(&mut stage, 0);

    assert_eq!(runs.map(|uid| stage.phase(&uid)), [Active, Pending]);
}

#[test]
fn runs_leave_the_cores_that_the_machine_reports_as_taken() {
    let mut stage = rack_for_runs(1);
    set_status(&mut stage, "gpu-1", "reservedCpuPercent", json!(12));
    let runs = [(); 2].map(|()| run(&mut stage, "ann", "large"));
    after(&mut stage, 0);
    assert_eq!(runs.each_ref().map(|uid| stage.phase(uid)), [Active, Pending]);

    stage.change_node("gpu-1", |node| node.spec.reserved = from_value(json!({"cpu": 1})).unwrap());
    after(&mut stage, 0);
    assert_eq!(stage.phase(&runs[1]), Pending, "what the owner sets aside comes on top");
}

#[test]
fn hats_leave_the_gpus_of_a_machine_that_gives_them_to_pods() {
    let mut stage = rack(1);
    let uid = ask(&mut stage, "ann", 1);
    after(&mut stage, 0);

    set_status(&mut stage, "gpu-1", "gpuAllocator", json!("device-plugin"));
    after(&mut stage, 0);

    assert_eq!(stage.phase(&uid), Pending);
    assert_eq!(stage.held(&uid).unwrap().message, "0/1 nodes: 1 leaves every gpu to the device plugin");
}
