//! Learners, promotion and removal.

use oxetcd_consensus::{ChangeError, Member, Reply};

use super::cluster::{Cluster, SECOND};

#[test]
fn lost_members_are_replaced_and_their_ids_stay_refused() {
    // The membership comes back from snapshots, or from the log.
    for snapshot_entries in [5, 1000] {
        let mut cluster = Cluster::unstarted(3);
        cluster.config.snapshot_entries = snapshot_entries;
        for id in 1..=3 {
            cluster.start(id);
        }
        for (old, first) in [(1, 0), (2, 10), (3, 20)] {
            cluster.write_all(old, first..first + 10);
            cluster.up.remove(&old);
            cluster.change(old + 1, Member::remove, old).unwrap();
            cluster.add_voter(old + 1, old + 3);
        }
        cluster.restart_all();
        for id in 4..=6 {
            assert_eq!(cluster.read(id), Some(Vec::from_iter(0..30)));
            assert_eq!(cluster.member(id).membership().voters, [4, 5, 6].into());
            assert_eq!(cluster.change(id, Member::add_learner, 1), Err(ChangeError::RemovedId));
        }
    }
}

#[test]
fn a_removed_member_stops_with_or_without_its_directory() {
    let mut cluster = Cluster::of(3);
    cluster.start(4);
    cluster.change(1, Member::add_learner, 4).unwrap();
    cluster.write_all(4, 0..3);
    for id in [3, 4] {
        cluster.up.remove(&id);
        cluster.change(1, Member::remove, id).unwrap();
        for _ in 0..2 {
            cluster.start(id);
            cluster.await_removal(id);
            cluster.disks.remove(&id);
        }
    }
}

#[test]
fn a_removed_member_votes_until_every_voter_knows_of_the_removal() {
    for majority_knows in [false, true] {
        let mut cluster = Cluster::unstarted(4);
        cluster.config.snapshot_entries = 1000;
        for id in 1..=4 {
            cluster.start(id);
        }
        let leader = cluster.leader();
        let [removed, short, long] = [0, 1, 2].map(|offset| (leader + offset) % 4 + 1);
        cluster.write_all(leader, 0..1);
        let index = cluster.member(leader).status().last_index + 1;
        // Only `long` gets the entry after the removal, so only it can be elected. It never learns of the
        // commit.
        cluster.network = Box::new(move |message, now| {
            if message.to() != long {
                message.entries.retain(|entry| entry.index() <= index);
            }
            let may_know = message.to() == removed || message.to() == short && majority_knows;
            (message.from() != leader || message.commit() < index || may_know).then_some(now)
        });
        cluster.member(leader).remove(removed);
        cluster.until(|cluster| (cluster.member(leader).status().last_index == index).then_some(()));
        cluster.member(leader).propose([1]).unwrap();
        for _ in 0..SECOND / 2 {
            cluster.step();
        }
        let knows = [leader, short, long].map(|id| !cluster.member(id).membership().contains(removed));
        assert_eq!(knows, [true, majority_knows, false]);
        cluster.up.remove(&leader);
        cluster.heal();
        assert_eq!(cluster.leader(), long);
        cluster.change(long, Member::remove, leader).unwrap();
        cluster.await_removal(removed);
    }
}

#[test]
fn a_removed_member_asks_voters_that_it_has_never_heard_of() {
    let mut cluster = Cluster::of(3);
    cluster.cut_off = Some(3);
    cluster.change(1, Member::remove, 3).unwrap();
    cluster.add_voter(1, 4);
    cluster.heal();
    cluster.await_removal(3);
}

#[test]
fn invalid_changes_fail_and_repeated_ones_succeed() {
    let mut cluster = Cluster::of(1);
    assert_eq!(cluster.change(1, Member::add_learner, 0), Err(ChangeError::InvalidId));
    assert_eq!(cluster.change(1, Member::add_learner, 1), Err(ChangeError::InvalidId));
    assert_eq!(cluster.change(1, Member::promote, 2), Err(ChangeError::NotAMember));
    assert_eq!(cluster.change(1, Member::remove, 2), Err(ChangeError::NotAMember));
    assert_eq!(cluster.change(1, Member::remove, 1), Err(ChangeError::LastVoter));
    cluster.start(2);
    for change in [Member::add_learner, Member::promote, Member::remove] {
        for _ in 0..2 {
            cluster.change(1, change, 2).unwrap();
        }
    }
    assert_eq!(cluster.change(1, Member::promote, 2), Err(ChangeError::RemovedId));
}

#[test]
fn a_change_that_would_stop_the_cluster_is_not_made() {
    let mut cluster = Cluster::of(3);
    let leader = cluster.leader();
    let follower = leader % 3 + 1;
    cluster.change(follower, Member::add_learner, 4).unwrap();
    cluster.up.remove(&(follower % 3 + 1));
    assert_eq!(cluster.change(leader, Member::remove, follower), Err(ChangeError::NoQuorum));
    assert_eq!(cluster.change(follower, Member::remove, leader), Err(ChangeError::NoQuorum));
    assert_eq!(cluster.change(follower, Member::promote, 4), Err(ChangeError::Lagging));
    cluster.network = Box::new(|message, now| message.snapshot.is_none().then_some(now));
    cluster.start(4);
    assert_eq!(cluster.change(follower, Member::promote, 4), Err(ChangeError::Lagging));
    cluster.write_all(follower, 0..1);
}

#[test]
fn removing_the_leader_loses_no_command() {
    for size in [2, 3] {
        let mut cluster = Cluster::of(size);
        let leader = cluster.leader();
        let follower = leader % size + 1;
        let removal = cluster.member(leader).remove(leader);
        for _ in 0..3 * SECOND {
            cluster.member(follower).propose([1]).unwrap();
            cluster.step();
        }
        assert_eq!(cluster.member(leader).take_change_results(), [(removal, Ok(()))]);
        cluster.await_removal(leader);
        assert_eq!(cluster.write(follower, 1), Reply::Applied(1));
        assert_eq!(cluster.member(follower).state().0.len() as u32, 3 * SECOND + 1);
    }
}

#[test]
fn a_removal_survives_a_power_cut_once_it_is_reported() {
    for seed in 0..10 {
        let mut cluster = Cluster::unstarted(2);
        cluster.config.snapshot_entries = 1000;
        for id in 1..=2 {
            cluster.start(id);
        }
        cluster.change(1, Member::remove, 2).unwrap();
        cluster.up.remove(&2);
        cluster.disks[&1].crash(seed);
        cluster.restart_all();
        cluster.write_all(1, 0..1);
    }
}

#[test]
fn a_member_that_was_away_follows_a_leader_it_has_never_heard_of() {
    let mut cluster = Cluster::of(3);
    cluster.write_all(3, 0..1);
    cluster.cut_off = Some(3);
    for (old, new) in [(1, 4), (2, 5)] {
        cluster.add_voter(old, new);
        cluster.change(new, Member::remove, old).unwrap();
    }
    cluster.write_all(4, 1..20);
    cluster.heal();
    assert_eq!(cluster.read(3), Some(Vec::from_iter(0..20)));
    for id in 1..=2 {
        cluster.await_removal(id);
    }
}

#[test]
fn a_joined_member_that_was_wiped_elects_nobody() {
    let mut cluster = Cluster::of(2);
    cluster.add_voter(1, 3);
    cluster.write_all(2, 0..1);
    cluster.up.remove(&2);
    cluster.write_all(1, 1..2);
    cluster.up.clear();
    cluster.step();
    cluster.disks.remove(&3);
    for id in 2..=3 {
        cluster.start(id);
    }
    assert_eq!(cluster.read(2), None);
}

#[test]
fn a_replacement_that_is_opened_as_an_initial_member_gets_no_entry() {
    let mut cluster = Cluster::of(3);
    cluster.config.members = [2, 3, 4].into();
    cluster.start(4);
    cluster.change(1, Member::add_learner, 4).unwrap();
    assert_eq!(cluster.change(1, Member::promote, 4), Err(ChangeError::Lagging));
    assert_eq!(cluster.member(4).status().last_index, 1);
}

#[test]
fn a_change_at_a_removed_member_gets_no_reply() {
    // Member 4 confirms nothing, so the removed member keeps running.
    let mut cluster = Cluster::unstarted(4);
    for id in 1..=3 {
        cluster.start(id);
    }
    let follower = cluster.leader() % 3 + 1;
    for _ in 0..2 {
        assert_eq!(cluster.change(follower, Member::remove, follower), Ok(()));
        for _ in 0..8 * SECOND {
            cluster.step();
        }
    }
    assert!(cluster.up[&follower].replies.is_empty());
}
