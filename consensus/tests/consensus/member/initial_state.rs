//! Initial members with different initial states.

use std::collections::BTreeMap;

use oxetcd_consensus::Reply;
use oxetcd_consensus::raftpb::{Entry, Message, MessageType};

use super::cluster::{Cluster, SECOND};
use super::{RESTORES, SNAPSHOTS};

fn bootstrapped_with(length: usize) -> Cluster {
    let mut cluster = Cluster::unstarted(3);
    for id in 1..=3 {
        cluster.start_with(id, vec![id as u8; length]);
    }
    cluster
}

#[test]
fn the_first_requests_see_the_first_leaders_state() {
    for id in 1..=3 {
        // Eight bytes also make the entry that begins a state.
        let mut cluster = bootstrapped_with(8);
        assert_eq!(cluster.read(id), Some(vec![cluster.leader() as u8; 8]));

        let mut cluster = bootstrapped_with(1);
        assert_eq!(cluster.write(id, 9), Reply::Applied(9));
        let expected = vec![cluster.leader() as u8, 9];
        cluster.restart_all();
        for id in 1..=3 {
            assert_eq!(cluster.read(id).unwrap(), expected);
        }
    }
}

#[test]
fn a_late_initial_member_adopts_the_state_even_if_that_is_empty() {
    let mut cluster = Cluster::unstarted(3);
    for id in 1..=2 {
        cluster.start(id);
    }
    assert_eq!(cluster.read(1), Some(Vec::new()));
    cluster.start_with(3, vec![3]);
    assert_eq!(cluster.read(3), Some(Vec::new()));
}

#[test]
fn a_partly_replicated_state_gives_way_to_the_next_leaders() {
    const LENGTH: usize = 3 << 20;
    let mut cluster = bootstrapped_with(LENGTH);
    cluster.network =
        Box::new(|message, now| message.entries.iter().all(|entry| entry.index() < 12).then_some(now));
    let first = cluster.leader();
    cluster.until(|cluster| (cluster.member(first).status().applied > 6).then_some(()));
    cluster.up.remove(&first);
    cluster.restart_all();
    cluster.heal();
    let expected = Some(vec![cluster.leader() as u8; LENGTH]);
    cluster.start(first);
    for id in 1..=3 {
        assert!(cluster.read(id) == expected);
    }
}

/// Either call may take longer than an election timeout.
#[test]
fn bootstrap_takes_no_snapshot_and_restores_only_a_different_state() {
    let mut cluster = bootstrapped_with(1);
    SNAPSHOTS.set(0);
    RESTORES.set(0);
    for id in 1..=3 {
        assert!(cluster.read(id).is_some());
    }
    assert_eq!((SNAPSHOTS.get(), RESTORES.get()), (0, 2));
}

/// Each state takes eight seconds to send. As with a slow disk, heartbeats wait behind the entries.
#[test]
fn a_large_state_is_adopted_without_an_election() {
    for (length, latency) in [(512 << 10, 0), (2 << 20, 0), (8 << 20, SECOND / 10)] {
        let mut cluster = bootstrapped_with(length);
        let mut busy_until = BTreeMap::new();
        cluster.network = Box::new(move |message, now| {
            let bytes: usize = message.entries.iter().map(|entry| entry.data().len()).sum();
            let link = busy_until.entry((message.from(), message.to())).or_insert(now);
            *link = now.max(*link) + (bytes * 8 * SECOND as usize / length) as u32;
            Some(*link + latency)
        });
        let leader = cluster.leader();
        let term = cluster.member(leader).status().term;
        for _ in 0..25 * SECOND {
            cluster.step();
        }
        for id in 1..=3 {
            assert!(cluster.read(id) == Some(vec![leader as u8; length]), "{length}");
        }
        assert_eq!(cluster.member(leader).status().term, term);
    }
}

#[test]
fn no_command_gets_between_the_chunks_when_an_earlier_release_appears() {
    const LENGTH: usize = 1 << 20;
    let mut cluster = bootstrapped_with(LENGTH);
    let leader = cluster.leader();
    cluster.until(|cluster| (cluster.member(leader).status().applied > 3).then_some(()));
    let unmarked = Message { from: Some(leader % 3 + 1), to: Some(leader), ..Message::default() };
    let entries = vec![Entry { data: Some(vec![8; 17].into()), ..Entry::default() }];
    cluster.member(leader).step(Message {
        r#type: Some(MessageType::MsgPreVote.into()),
        term: Some(1),
        ..unmarked.clone()
    });
    cluster.member(leader).step(Message { r#type: Some(MessageType::MsgProp.into()), entries, ..unmarked });
    assert_eq!(cluster.write(leader, 9), Reply::Applied(9));
    let expected = Some([vec![leader as u8; LENGTH], vec![9]].concat());
    for id in 1..=3 {
        assert!(cluster.read(id) == expected);
    }
}
