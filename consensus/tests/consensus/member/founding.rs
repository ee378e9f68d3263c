//! Founders with different initial states.

use oxetcd_consensus::Reply;

use super::cluster::Cluster;
use super::{RESTORES, SNAPSHOTS};

fn founded_with(length: usize) -> Cluster {
    let mut cluster = Cluster::unstarted(3);
    (1..=3).for_each(|id| cluster.start_with(id, vec![id as u8; length]));
    cluster
}

#[test]
fn the_first_requests_see_the_first_leaders_state() {
    for id in 1..=3 {
        // Eight bytes also make the entry that begins a state.
        let mut cluster = founded_with(8);
        assert_eq!(cluster.read(id), Some(vec![cluster.leader() as u8; 8]));

        let mut cluster = founded_with(1);
        assert_eq!(cluster.write(id, 9), Reply::Applied(9));
        let expected = vec![cluster.leader() as u8, 9];
        cluster.restart_all();
        (1..=3).for_each(|id| assert_eq!(cluster.read(id).unwrap(), expected));
    }
}

#[test]
fn a_late_founder_adopts_the_state_even_if_that_is_empty() {
    let mut cluster = Cluster::unstarted(3);
    (1..=2).for_each(|id| cluster.start(id));
    assert_eq!(cluster.read(1), Some(Vec::new()));
    cluster.start_with(3, vec![3]);
    assert_eq!(cluster.read(3), Some(Vec::new()));
}

#[test]
fn a_partly_replicated_state_gives_way_to_the_next_leaders() {
    const LENGTH: usize = 3 << 20;
    let mut cluster = founded_with(LENGTH);
    cluster.network =
        Box::new(|message, now| message.entries.iter().all(|entry| entry.index() < 12).then_some(now));
    let first = cluster.leader();
    cluster.until(|cluster| (cluster.member(first).status().applied > 6).then_some(()));
    cluster.up.remove(&first);
    cluster.restart_all();
    cluster.heal();
    let expected = Some(vec![cluster.leader() as u8; LENGTH]);
    cluster.start(first);
    (1..=3).for_each(|id| assert!(cluster.read(id) == expected));
}

/// Either call may take longer than an election timeout.
#[test]
fn founding_takes_no_snapshot_and_restores_only_a_different_state() {
    let mut cluster = founded_with(1);
    SNAPSHOTS.set(0);
    RESTORES.set(0);
    (1..=3).for_each(|id| assert!(cluster.read(id).is_some()));
    assert_eq!((SNAPSHOTS.get(), RESTORES.get()), (0, 2));
}
