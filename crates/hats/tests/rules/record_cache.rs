//! A world keeps only the records that decisions need. The simulation checks that it then decides the same.

use hatrack_api::HatSwap;
use hatrack_hats::record_cache::RecordCache;
use hatrack_hats::retention::Scan;
use hatrack_hats::throttles::Rule;
use hatrack_hats::{Listed, decide};
use jiff::SignedDuration;
use serde_json::json;

use crate::stage::{Stage, spiffe};

/// Terms of a minute that have ended, the oldest first. The first is that of `early`, which was revoked, and ten wearers share the others.
fn history(stage: &Stage, terms: i64) -> Vec<HatSwap> {
    let record = |number: i64| {
        let term = number / 2;
        let wearer = if term == 0 { "early".to_owned() } else { format!("w{}", term % 10) };
        let (event, reason, phase) = match number {
            1 => ("SwapOff", "Revoked", "Revoked"),
            _ if number % 2 == 1 => ("SwapOff", "Released", "Released"),
            _ => ("SwapOn", "Admitted", "Active"),
        };

        let at = stage.now.wall - SignedDuration::from_mins(2 * terms - number);
        let spec = json!({"hat": "repair", "wearer": {"spiffeID": spiffe(&wearer)}, "event": event, "reason": reason, "occurredAt": at,
            "outcome": {"phase": phase}, "bindingRef": {"name": "b", "namespace": "n", "uid": format!("old{term}")}});
        let metadata =
            json!({"name": format!("old{term}-{}", number % 2 + 1), "resourceVersion": (number + 1).to_string()});
        serde_json::from_value(json!({"metadata": metadata, "spec": spec})).unwrap()
    };

    (0..2 * terms).map(record).collect()
}

/// Returns the most records that the world has had.
fn deliver(stage: &mut Stage, cache: &mut RecordCache, records: &[HatSwap]) -> usize {
    let listed = Listed { bindings: true, hats: true, ..Listed::default() };
    let counts = records.iter().map(|record| {
        cache.arrives(&mut stage.world, record, listed, stage.now);
        stage.world.observe_swap(record.clone());
        stage.world.swaps().count()
    });

    counts.max().unwrap()
}

/// In pages that end within bindings, and with at most ten records of each.
fn expired(stage: &Stage, mut records: Vec<HatSwap>) -> Vec<String> {
    let mut scan = Scan::new(stage.world.clone(), stage.now.wall, 10);
    records.sort_by_key(|record| record.metadata.name.clone());

    let names: Vec<String> = records.chunks(3).flat_map(|page| scan.page(page.to_vec())).collect();
    [names, scan.finish()].concat()
}

fn stage() -> Stage {
    let mut stage = Stage::new();
    stage.hat("repair", json!({"throttles": {"cooldownSeconds": 100 * 86_400}}));
    stage
}

#[test]
fn ten_times_the_records_take_no_more_room_and_all_count() {
    let most = [1000, 10_000].map(|terms| {
        let mut stage = stage();
        let records = history(&stage, terms);
        let most = deliver(&mut stage, &mut RecordCache::keeping(50), &records);

        let tally = stage.world.tally("repair");
        assert_eq!((tally.well, tally.revoked, tally.wearers()), (terms - 1, 1, 11));

        let request = stage.ask("repair", "early");
        assert_eq!(stage.held_by(&request), Some(Rule::Cooldown));

        let status = stage.world.policy().unwrap().status.clone().unwrap();
        assert_eq!(status.swaps_last_24h, Some(24 * 60));
        assert!(status.swap_index.unwrap()[0].names.contains(&"old0-2".to_owned()));
        most
    });

    assert_eq!(most, [101; 2]);
}

#[test]
fn a_new_list_changes_no_status_and_a_deletion_counts_once() {
    let mut stage = stage();
    let mut cache = RecordCache::keeping(10);
    let records = history(&stage, 100);
    deliver(&mut stage, &mut cache, &records);
    stage.settle();

    cache.list_begins(&mut stage.world);
    for half in records.chunks(100) {
        assert_eq!(stage.settle(), []);
        deliver(&mut stage, &mut cache, half);
    }
    cache.list_ends(&mut stage.world);
    assert_eq!(stage.settle(), []);

    for (record, was_evicted) in [(&records[3], true), (&records[199], false)] {
        assert_eq!(cache.deleted(&mut stage.world, record), was_evicted);
        stage.world.forget_swap(record.metadata.name.as_ref().unwrap());
    }
    stage.settle();
    assert_eq!(stage.world.tally("repair").well, 97);
    assert_eq!(stage.world.policy().unwrap().status.as_ref().unwrap().swaps_last_24h, Some(198));
}

#[test]
fn evicted_records_expire_with_their_neighbours() {
    let mut stage = Stage::new();
    stage.policy(json!({"swapRetentionDays": 1}));
    let records = history(&stage, 721);
    deliver(&mut stage, &mut RecordCache::keeping(10), &records);

    // The second term has begun before the last day, and ended within it.
    assert_eq!(expired(&stage, records), ["old0-1", "old0-2"]);

    stage.settle();
    assert!(stage.world.swap("old0-2").is_some(), "its binding would look worn for ever");
}

#[test]
fn a_hat_that_was_often_renewed_loses_its_first_records_first() {
    let mut stage = Stage::new();
    stage.hat("watch", json!({"termSeconds": 60, "succession": {"policy": "Renew"}}));
    let uid = stage.ask("watch", "ann");
    for _ in 0..30 {
        stage.settle();
        stage.pass(60);
    }
    stage.pass(400 * 86_400);

    let first: Vec<String> = (1..10).map(|number| format!("{uid}-{number}")).collect();
    assert_eq!(expired(&stage, stage.swaps(&uid)), first);
}

#[test]
fn a_new_list_causes_no_work_before_its_end() {
    let mut stage = stage();
    let mut cache = RecordCache::keeping(10);
    let records = history(&stage, 100);
    deliver(&mut stage, &mut cache, &records);
    stage.ask("repair", "w1");
    // The actions of the first decision queue work of their own.
    stage.settle();
    stage.settle();

    cache.list_begins(&mut stage.world);
    deliver(&mut stage, &mut cache, &records);
    assert_eq!(decide(&stage.world, stage.now).questions, 0);

    cache.list_ends(&mut stage.world);
    assert_ne!(decide(&stage.world, stage.now).questions, 0);
}

#[test]
fn wearers_whose_cooldown_is_long_over_take_no_room() {
    let mut stage = stage();
    let mut records = history(&stage, 500);
    for (number, record) in records.iter_mut().enumerate() {
        record.spec.wearer.spiffe_id = spiffe(&format!("job-{}", number / 2));
    }
    stage.pass(108 * 86_400);

    assert_eq!(deliver(&mut stage, &mut RecordCache::keeping(10), &records), 20);
}

#[test]
fn the_index_does_not_grow_with_the_wearers_in_a_cooldown() {
    let mut stage = stage();
    let mut records = history(&stage, 3000);
    for (number, record) in records.iter_mut().enumerate() {
        record.spec.wearer.spiffe_id = spiffe(&format!("job-{}", number / 2));
    }
    deliver(&mut stage, &mut RecordCache::keeping(10), &records);
    stage.ask("repair", "job-7");
    stage.settle();

    let index = stage.world.policy().unwrap().status.clone().unwrap().swap_index.unwrap();
    assert!(index[0].names.len() < 20 && index[0].names.contains(&"old7-2".to_owned()), "{index:?}");
}
