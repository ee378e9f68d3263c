//! When a member votes and campaigns: after its start, and after its leader has refused a connection.

use super::support::*;
use oxetcd_consensus::NodeConfig;
use oxetcd_consensus::raftpb::MessageType::{MsgPreVote, MsgPreVoteResp, MsgVote, MsgVoteResp};
use oxetcd_consensus::replica::Start;
use std::time::Duration;

fn refused_by(peer: u64, mut member: Member) -> Member {
    member.replica.peer_refused(peer, Duration::from_millis(member.now_ms), &member.host);
    member.round([]);
    member
}

fn follower_with(config: NodeConfig) -> Member {
    Member::start(Start::Bootstrap, config).following()
}

#[test]
fn a_restarted_member_listens_for_three_ticks_before_it_votes() {
    for (request, response) in [(MsgPreVote, MsgPreVoteResp), (MsgVote, MsgVoteResp)] {
        let mut restarted = Member::start(Start::Joining, NodeConfig::new(ME));
        assert_eq!(sent(&restarted.receive(message(request, 1, 2)), response), []);
        assert_eq!(restarted.times_of(response, 900), [300]);
        let mut initial_member = Member::start(Start::Bootstrap, NodeConfig::new(ME));
        assert_eq!(sent(&initial_member.receive(message(request, 1, 2)), response).len(), 1);
    }
}

#[test]
fn early_pre_votes_are_staggered_and_repeated_for_one_election_timeout() {
    for (id, first_ms) in [(1, 10), (2, 44)] {
        let mut member = refused_by(LEADER, follower_with(NodeConfig::new(id)));
        let mut expected: Vec<_> = (first_ms..1000).step_by(100).collect();
        // The ordinary timer has got no extra ticks.
        expected.push(1900);
        assert_eq!(member.times_of(MsgPreVote, 2000), expected);
        assert_eq!(member.replica.node().term(), 1);
    }
}

#[test]
fn only_a_member_that_was_refused_too_grants_an_early_pre_vote() {
    let mut candidate = refused_by(LEADER, follower_with(NodeConfig::new(1)));
    candidate.now_ms = 10;
    let request = sent(&candidate.round([]), MsgPreVote).into_iter().find(|sent| sent.to() == ME).unwrap();
    assert_eq!(sent(&Member::follower().receive(request.clone()), MsgPreVoteResp), []);
    let mut witness = refused_by(LEADER, Member::follower());
    assert!(!sent(&witness.receive(request), MsgPreVoteResp)[0].reject());
    assert_eq!(witness.times_of(MsgPreVote, 100), [100], "it leaves the candidate a tick");
}

#[test]
fn a_refusal_counts_only_from_a_declared_leader_with_pre_vote_and_after_listening() {
    let mut under_etcd = Member::follower();
    under_etcd.host.peers_declare = false;
    for (peer, member) in [
        (1, Member::follower()),
        (LEADER, under_etcd),
        (LEADER, follower_with(NodeConfig { pre_vote: false, ..NodeConfig::new(ME) })),
        (LEADER, follower_with(NodeConfig { check_quorum: false, ..NodeConfig::new(ME) })),
        (LEADER, Member::start(Start::Joining, NodeConfig::new(ME)).following()),
    ] {
        let mut member = refused_by(peer, member);
        assert!(member.times_of(MsgPreVote, 900).is_empty());
        assert_eq!(member.replica.node().status().leader, LEADER);
    }
}

#[test]
fn a_heartbeat_or_an_election_ends_the_early_pre_votes() {
    for news in [heartbeat(LEADER, 1), message(MsgVote, 1, 2)] {
        let mut member = refused_by(LEADER, Member::follower());
        member.receive(news);
        assert!(member.times_of(MsgPreVote, 900).is_empty());
    }
}

#[test]
fn of_two_crossed_pre_votes_only_the_lower_id_goes_on() {
    for (id, other, goes_on) in [(1, 2, true), (2, 1, false)] {
        let mut member = refused_by(LEADER, follower_with(NodeConfig::new(id)));
        assert_eq!(member.times_of(MsgPreVote, 50).len(), 1);
        member.receive(message(MsgPreVote, other, 2));
        let work = member.receive(message(MsgPreVoteResp, other, 2));
        assert_eq!(!sent(&work, MsgVote).is_empty(), goes_on);
    }
}
