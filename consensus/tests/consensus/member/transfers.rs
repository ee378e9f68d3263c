//! Snapshots that are slow or lost.

use std::{cell::Cell, rc::Rc};

use oxetcd_consensus::Reply;

use super::cluster::{Cluster, SECOND};

#[test]
fn a_follower_catches_up_although_a_snapshot_is_lost() {
    for restarts in [false, true] {
        let mut cluster = Cluster::of(3);
        cluster.cut_off = Some(3);
        cluster.write_all(1, 0..15);
        cluster.write_all(2, 15..30);
        assert_eq!(cluster.write(3, 99), Reply::TimedOut);
        assert_eq!(cluster.read(3), None);
        if restarts {
            cluster.restart_all();
        }
        cluster.heal();
        let has_lost = Rc::new(Cell::new(false));
        let flag = has_lost.clone();
        cluster.network =
            Box::new(move |message, now| (message.snapshot.is_none() || flag.replace(true)).then_some(now));
        assert_eq!((0..3).find_map(|_| cluster.read(3)), Some(Vec::from_iter(0..30)));
        assert!(has_lost.get());
        cluster.restart_all();
        assert_eq!(cluster.read(3), Some(Vec::from_iter(0..30)));
    }
}

/// Returns how many snapshots were sent to a late member under load, if it is up to date three seconds after
/// the first has arrived. With `is_ordered`, other messages wait behind snapshots.
fn catch_up(transfer_s: u32, is_ordered: bool, catch_up_bytes: usize) -> Option<u32> {
    let mut cluster = Cluster::unstarted(3);
    cluster.config.snapshot_entries = 20;
    cluster.config.catch_up_bytes = catch_up_bytes;
    for id in 1..=2 {
        cluster.start(id);
    }
    cluster.write_all(1, 0..50);
    let snapshots = Rc::new(Cell::new(0));
    let count = snapshots.clone();
    let mut busy_until = 0;
    cluster.network = Box::new(move |message, now| {
        busy_until = now.max(busy_until);
        if message.snapshot.is_some() {
            count.set(count.get() + 1);
            busy_until += transfer_s * SECOND;
        }
        Some(if message.snapshot.is_some() || is_ordered && message.to() == 3 { busy_until } else { now })
    });
    cluster.start(3);
    for _ in 0..(transfer_s + 3) * SECOND {
        cluster.member(1).propose([1]).unwrap();
        cluster.step();
    }
    (cluster.member(3).state().0.len() + 5 > cluster.member(1).state().0.len()).then(|| snapshots.get())
}

#[test]
fn one_slow_snapshot_is_enough_under_load() {
    assert_eq!(catch_up(8, true, 1 << 20), Some(1));
    assert_eq!(catch_up(60, true, 1 << 20), Some(1));
}

#[test]
fn a_snapshot_that_heartbeats_overtake_is_repeated_ever_more_rarely() {
    assert_eq!(catch_up(60, false, 1 << 20), Some(4));
}

#[test]
fn entries_are_kept_for_a_transfer_only_up_to_the_limit() {
    assert_eq!(catch_up(8, true, 10_000), None);
}
