//! A leader without space for its followers gives up only the entries whose removal frees some.

use super::*;

/// A full leader whose learner has missed `count` entries. `purge` runs after each.
fn after_missing(count: usize, purge: impl Fn(&mut Wal)) -> Leader {
    let mut leader = Leader::new();
    leader.catch_up();
    leader.replica.set_wal_limit(0);
    for _ in 0..count {
        leader.heartbeat();
        leader.write(1);
        purge(&mut leader.wal);
    }
    // The round after a purge lets go of the segments that it had to leave.
    leader.work().unwrap();
    purge(&mut leader.wal);
    leader.link.clear();
    leader
}

fn keeping(files: usize) -> impl Fn(&mut Wal) {
    move |wal| {
        wal.release_to(u64::MAX);
        wal.purge(files).unwrap();
    }
}

/// Lets the learner catch up, without further writes or purges.
fn snapshots_needed(mut leader: Leader) -> usize {
    let mut snapshots = 0;
    for _ in 0..100 {
        leader.heartbeat();
        snapshots += leader.deliver();
    }
    assert_eq!(leader.learner_index, leader.applied.0);
    snapshots
}

#[test]
fn entries_in_memory_outlive_their_segments() {
    let leader = after_missing(6, keeping(1));
    assert_eq!(segments(&leader.disk).len(), 1);
    assert_eq!(snapshots_needed(leader), 0);
}

#[test]
fn purged_entries_are_compacted_when_they_leave_memory() {
    let leader = after_missing(10, keeping(1));
    assert_eq!(leader.applied.0 + 1 - leader.replica.node().first_index(), 7);
    assert_eq!(snapshots_needed(leader), 1);
}

#[test]
fn entries_stay_while_their_segment_is_among_the_kept_files() {
    // A segment holds four entries.
    assert_eq!(snapshots_needed(after_missing(17, keeping(5))), 0);
    let leader = after_missing(21, keeping(5));
    assert_eq!(segments(&leader.disk).len(), 5);
    assert_eq!(snapshots_needed(leader), 1);
}

#[test]
fn entries_stay_while_a_restart_needs_their_segment() {
    assert_eq!(snapshots_needed(after_missing(30, |wal| assert_eq!(wal.purge(1).unwrap(), 0))), 0);
}

#[test]
fn entries_stay_if_the_wal_is_never_purged() {
    assert_eq!(snapshots_needed(after_missing(30, |wal| wal.release_to(u64::MAX))), 0);
}
