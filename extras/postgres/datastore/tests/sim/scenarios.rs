//! Scripted scenarios in the simulator, which check the outcome and its cost.

use crate::{
    cluster::Cluster,
    database::{Database, Sabotage, Server},
    history::Verdict,
    member::TIMEOUT_MS,
};
use bytes::Bytes;
use oxetcd_datastore::{Batch, Entry, Lane, Message, Position, Registration, SessionIds, Stop};
use proptest::prelude::*;

/// Two members with a leader, and the leader's number.
fn settled() -> Result<(Cluster, usize), String> {
    let mut cluster = Cluster::new(1, 2);
    cluster.run_for(TIMEOUT_MS)?;
    let leader = cluster.leader().ok_or("no leader")?;
    Ok((cluster, leader))
}

fn writes(cluster: &Cluster) -> usize {
    cluster.calls.iter().filter(|(_, lane)| *lane == Lane::Write).count()
}

#[test]
fn reads_commit_nothing_and_only_leader_queries_database() -> Verdict {
    let (mut cluster, leader) = settled()?;
    cluster.calls.clear();
    for read in 0..100 {
        cluster.read(read % 2);
        cluster.run_for(30)?;
    }
    assert_eq!(cluster.history.reads, 100);
    assert!(writes(&cluster) <= 15, "only the heartbeats of three seconds");
    assert!(cluster.calls.iter().all(|(at, _)| *at == leader));
    Ok(())
}

#[test]
fn concurrent_proposals_share_appends() -> Verdict {
    let (mut cluster, _) = settled()?;
    cluster.calls.clear();
    for proposal in 0..1000 {
        _ = cluster.propose(proposal % 2, None);
    }
    cluster.run_for(100)?;
    assert_eq!(cluster.history.committed.len(), 1000);
    assert!(writes(&cluster) <= 3);
    Ok(())
}

#[test]
fn a_transfer_takes_no_election_timeout_and_loses_no_proposal() -> Verdict {
    let (mut cluster, leader) = settled()?;
    cluster.members[leader].replica.transfer(2 - leader as u64);
    for proposal in 0..40 {
        cluster.propose(proposal % 2, None);
        cluster.run_for(2)?;
    }
    cluster.run_for(TIMEOUT_MS / 5)?;
    assert_eq!((cluster.leader(), cluster.history.committed.len()), (Some(1 - leader), 40));
    Ok(())
}

#[test]
fn later_proposals_do_not_prolong_an_undelivered_one() -> Verdict {
    let mut cluster = Cluster::new(1, 3);
    cluster.run_for(TIMEOUT_MS)?;
    // The last member is not in the member list, so the leader would stop sending to it once it is silent.
    let follower = usize::from(cluster.leader().ok_or("no leader")? == 0);
    cluster.returns_all_unsent = true;
    cluster.members[follower].is_mute = true;
    let first = cluster.propose(follower, None);
    let mut last = first;
    for _ in 0..60 {
        cluster.run_for(TIMEOUT_MS / 2)?;
        last = cluster.propose(follower, None);
    }
    cluster.run_for(TIMEOUT_MS / 2)?;
    cluster.members[follower].is_mute = false;
    cluster.run_for(TIMEOUT_MS)?;
    assert_eq!([first, last].map(|id| cluster.history.committed.contains(&id)), [false, true]);
    Ok(())
}

#[test]
fn an_outage_ends_the_term_and_its_fenced_proposals() -> Verdict {
    let (mut cluster, leader) = settled()?;
    let term = cluster.members[leader].leader.1;
    cluster.database.is_down = true;
    cluster.run_for(TIMEOUT_MS / 2)?;
    let fenced = cluster.propose(leader, Some(term));
    let plain = cluster.propose(leader, None);
    cluster.run_for(3 * TIMEOUT_MS)?;
    assert!(cluster.members.iter().all(|member| member.leader.0 == 0));
    cluster.database.is_down = false;
    cluster.run_for(TIMEOUT_MS)?;
    assert!(cluster.members.iter().all(|member| member.leader.0 != 0 && member.leader.1 > term));
    assert!(!cluster.history.committed.contains(&fenced) && cluster.history.committed.contains(&plain));
    Ok(())
}

#[test]
fn the_onset_of_slow_syncs_costs_one_term_at_most() -> Verdict {
    for seed in 0..100 {
        let mut cluster = Cluster::new(seed, 2);
        cluster.run_for(3 * TIMEOUT_MS + 7 * seed)?;
        let leader = cluster.leader();
        let term = cluster.database.primary.head.term;
        cluster.sync_ms = TIMEOUT_MS * 7 / 10;
        cluster.run_for(7 * TIMEOUT_MS)?;
        assert!(cluster.leader() == leader && cluster.database.primary.head.term <= term + 1, "seed {seed}");
    }
    Ok(())
}

#[test]
fn failover_is_quick_again_after_slow_syncs() -> Verdict {
    let (mut cluster, _) = settled()?;
    cluster.sync_ms = TIMEOUT_MS;
    cluster.run_for(30 * TIMEOUT_MS)?;
    cluster.sync_ms = 0;
    cluster.run_for(4 * TIMEOUT_MS)?;
    let leader = cluster.leader().ok_or("no leader")?;
    cluster.members[leader].paused_until_ms = u64::MAX / 2;
    cluster.run_for(TIMEOUT_MS * 3 / 2)?;
    assert_eq!(cluster.leader(), Some(1 - leader));
    Ok(())
}

#[test]
fn database_rollback_stops_members_that_are_ahead_of_it() -> Verdict {
    let (mut cluster, leader) = settled()?;
    let backup = cluster.database.primary.clone();
    cluster.propose(leader, None);
    cluster.run_for(100)?;
    (cluster.database.primary, cluster.database.standby) = (backup.clone(), backup);
    cluster.run_for(2 * TIMEOUT_MS)?;
    let loss = Stop::RolledBack { index: 2, term: 1 };
    assert_eq!(cluster.database.standby.head.halted, Some(loss.to_string()));
    // The second member may stop at the first member's halt mark.
    let stops = [Some(Stop::Halted(loss.to_string())), Some(loss)];
    assert!(cluster.members.iter().all(|member| stops.contains(&member.stop)));
    Ok(())
}

#[test]
fn rollback_is_detected_after_log_regrows() -> Verdict {
    let (mut cluster, leader) = settled()?;
    let backup = cluster.database.primary.clone();
    cluster.propose(leader, None);
    cluster.run_for(100)?;
    cluster.database = Database::restored(&backup);
    let tables = &mut cluster.database.primary;
    for _ in 0..3 {
        tables.rows.push(Batch::new(tables.head.term, tables.head.last, &[Entry::Data("other".into())]));
        tables.head.last = tables.rows.last().ok_or("no row")?.last;
    }
    cluster.run_for(2 * TIMEOUT_MS)?;
    assert!(cluster.members.iter().all(|member| member.stop.is_some()));
    assert!(cluster.database.standby.head.halted.is_some());
    Ok(())
}

#[test]
fn halt_mark_on_replaced_primary_is_ignored() -> Verdict {
    let (mut cluster, leader) = settled()?;
    cluster.database.promote_standby();
    cluster.database.replaced.head.halted = Some("never committed".into());
    for member in &mut cluster.members {
        member.server = Server::Replaced;
    }
    cluster.run_for(3 * TIMEOUT_MS)?;
    let later = cluster.propose(leader, None);
    cluster.run_for(100)?;
    assert!(cluster.members.iter().all(|member| member.stop.is_none()));
    assert!(cluster.history.committed.contains(&later));
    Ok(())
}

/// A follower sees no beat on a replaced primary, and claims on the new one. The leader then reads from the
/// replaced one.
fn claim_early(sabotage: Option<Sabotage>) -> Verdict {
    let (mut cluster, leader) = settled()?;
    let other = 1 - leader;
    cluster.sabotage = sabotage;
    cluster.database.promote_standby();
    cluster.members[other].cut_from_peers(true);
    cluster.calls.clear();
    while !cluster.calls.contains(&(other, Lane::Write)) {
        cluster.members[other].server = Server::Replaced;
        cluster.run_for(1)?;
    }
    (cluster.members[other].server, cluster.members[leader].server) = (Server::Primary, Server::Replaced);
    cluster.run_for(50)?;
    cluster.read(leader);
    cluster.run_for(50)
}

#[test]
fn unfenced_leadership_claim_is_caught() {
    assert_eq!(claim_early(None), Ok(()));
    assert!(claim_early(Some(Sabotage::ClaimIgnoresBeat)).is_err_and(|found| found.contains("stale read")));
}

#[test]
fn partitioned_follower_keeps_up_without_deposing_leader() -> Verdict {
    let (mut cluster, leader) = settled()?;
    let term = cluster.members[leader].leader;
    let other = 1 - leader;
    cluster.members[other].cut_from_peers(true);
    let id = cluster.propose(leader, None);
    cluster.run_for(20 * TIMEOUT_MS)?;
    assert_eq!(cluster.members[leader].leader, term);
    assert_eq!(cluster.members[leader].replica.stranded(), [cluster.members[other].registration.session]);
    let delivered = &cluster.history.log[..cluster.members[other].delivered as usize];
    assert!(delivered.iter().any(|entry| entry.1 == id));
    assert!(cluster.history.log.len() <= delivered.len() + 1, "one empty entry is enough");
    Ok(())
}

#[test]
fn leader_changes_back_off_when_all_members_are_partitioned() -> Verdict {
    let mut cluster = Cluster::new(1, 3);
    for member in &mut cluster.members {
        member.cut_from_peers(true);
    }
    cluster.run_for(1000 * TIMEOUT_MS)?;
    let term = cluster.database.primary.head.term;
    cluster.run_for(300 * TIMEOUT_MS)?;
    assert!(cluster.database.primary.head.term - term <= 2, "a lease of 100 timeouts would never expire");

    // The next partition is a new one.
    for member in &mut cluster.members {
        member.cut_from_peers(false);
    }
    cluster.run_for(10 * TIMEOUT_MS)?;
    let leader = cluster.leader().ok_or("no leader")?;
    cluster.members[leader].cut_from_peers(true);
    cluster.run_for(10 * TIMEOUT_MS)?;
    assert!(cluster.leader().is_some_and(|new| new != leader));
    Ok(())
}

#[test]
fn leader_without_record_access_yields_only_to_member_with_access() -> Verdict {
    let mut cluster = Cluster::new(1, 3);
    cluster.run_for(3 * TIMEOUT_MS)?;
    let leader = cluster.leader().ok_or("no leader")?;
    let term = cluster.database.primary.head.term;
    for member in &mut cluster.members {
        member.is_cut_from_records = true;
    }
    cluster.run_for(100 * TIMEOUT_MS)?;
    let id = cluster.propose(leader, None);
    cluster.run_for(TIMEOUT_MS)?;
    assert!(cluster.database.primary.head.term == term && cluster.history.committed.contains(&id));

    let attached = (leader + 1) % 3;
    cluster.members[attached].is_cut_from_records = false;
    cluster.run_for(2 * TIMEOUT_MS)?;
    assert_eq!(cluster.leader(), Some(attached));
    cluster.run_for(100 * TIMEOUT_MS)?;
    assert_eq!(cluster.database.primary.head.term, term + 1);
    Ok(())
}

#[test]
fn resignations_back_off_when_the_only_successor_is_dead() -> Verdict {
    let mut cluster = Cluster::new(1, 3);
    cluster.run_for(3 * TIMEOUT_MS)?;
    cluster.members[0].paused_until_ms = u64::MAX / 2;
    for member in &mut cluster.members {
        member.is_cut_from_records = true;
    }
    cluster.run_for(300 * TIMEOUT_MS)?;
    let term = cluster.database.primary.head.term;
    cluster.run_for(300 * TIMEOUT_MS)?;
    assert!(cluster.database.primary.head.term - term <= 1 && cluster.leader().is_some());
    Ok(())
}

#[test]
fn messages_without_sessions_are_accepted_only_with_an_older_release_registered() {
    let ours = Registration::new_session(7);
    let earlier = 0x1234_5678_9abc_def0;
    assert!(SessionIds::default().is_from([ours, earlier].into_iter()));
    assert!(!SessionIds::default().is_from([ours].into_iter()));
}

#[test]
fn a_halted_head_or_a_damaged_row_stops_a_member() -> Verdict {
    let (mut cluster, leader) = settled()?;
    cluster.propose(leader, None);
    cluster.run_for(100)?;
    cluster.database.primary.rows[1].data =
        Batch::new(1, Position::default(), &[Entry::Data("x".into())]).data;
    cluster.restart(1 - leader);
    cluster.run_for(TIMEOUT_MS)?;
    assert_eq!(cluster.members[1 - leader].stop, Some(Stop::Damaged(2)));
    cluster.database.primary.head.halted = Some("why".into());
    cluster.run_for(TIMEOUT_MS)?;
    assert_eq!(cluster.members[leader].stop, Some(Stop::Halted("why".into())));
    Ok(())
}

#[test]
fn the_stored_encoding_is_stable() {
    let entries = [Entry::Data("ab".into()), Entry::Change("c".into())];
    let batch = Batch::new(3, Position { index: 7, hash: 9 }, &entries);
    assert_eq!(&batch.data[..], b"\0\0\0\0\x02ab\x01\0\0\0\x01c");
    assert_eq!(batch.last, Position { index: 9, hash: 1_368_234_992_526_728_742 });
}

proptest! {
    #[test]
    fn no_message_causes_a_panic(
        messages in prop::collection::vec((0..6_u64, prop::collection::vec(extreme(), 8), any::<Vec<u8>>()), 1..8),
    ) {
        let (mut cluster, _) = settled().unwrap();
        for (kind, words, payload) in messages {
            let header: Bytes = [kind].into_iter().chain(words).flat_map(u64::to_be_bytes).collect();
            let Ok(message) = Message::decode(header, payload.into()) else { continue };
            for member in &mut cluster.members {
                let now = member.replica.deadline();
                member.replica.step(now, 9, message.clone());
                member.replica.poll(now, &|_| true);
            }
        }
    }
}

fn extreme() -> impl Strategy<Value = u64> {
    prop_oneof![0..4_u64, Just(u64::MAX), any::<u64>()]
}
