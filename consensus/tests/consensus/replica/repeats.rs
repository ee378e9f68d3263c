//! Which proposals are proposed again, and what their receiver does with a stamp.

use super::support::*;
use oxetcd_consensus::NodeConfig;
use oxetcd_consensus::raftpb::{
    ConfChange, ConfChangeType, Entry, Message, MessageType, Snapshot, SnapshotMetadata,
};
use oxetcd_consensus::replica::{Input, Start, Work};

const NOTHING: [&str; 0] = [];

/// The forwarded proposals, each with its addressee and its stamp.
fn forwarded(work: &[Work<u64>]) -> Vec<String> {
    let mut all = Vec::new();
    for message in sent(work, MessageType::MsgProp) {
        for entry in &message.entries {
            all.push(format!("{} to {} in {}", entry.data().escape_ascii(), message.to(), message.term()));
        }
    }
    all
}

/// Member 1 commits the first entry of term 2, in an otherwise empty log.
fn successor_commits() -> Message {
    append(1, &[(2, "")], 1)
}

fn stamped(term: u64) -> Message {
    let entries = vec![Entry { data: Some("a".into()), ..Default::default() }];
    Message { entries, ..message(MessageType::MsgProp, 1, term) }
}

#[test]
fn only_proposals_missing_before_a_later_terms_commit_are_repeated() {
    let mut member = Member::follower();
    let first = member.round([propose("c"), propose("b"), propose("a")]);
    assert_eq!(forwarded(&first), ["c to 3 in 1", "b to 3 in 1", "a to 3 in 1"]);
    assert_eq!(forwarded(&member.receive(append(1, &[(1, "b"), (2, "")], 0))), NOTHING);
    assert_eq!(forwarded(&member.round([propose("d")])), ["d to 1 in 2"]);
    let commit = Message { commit: Some(2), ..heartbeat(1, 2) };
    assert_eq!(forwarded(&member.receive(commit.clone())), ["c to 1 in 2", "a to 1 in 2"]);
    assert_eq!(forwarded(&member.receive(commit)), NOTHING);
}

#[test]
fn an_undelivered_report_counts_only_for_the_latest_attempt() {
    let undelivered = |work: &[_]| Input::Undelivered(Box::new(sent(work, MessageType::MsgProp).remove(0)));
    let mut member = Member::follower();
    let first = member.round([propose("a")]);
    let second = member.receive(successor_commits());
    assert_eq!(forwarded(&member.round([undelivered(&first)])), NOTHING);
    assert!(member.times_of(MessageType::MsgProp, 500).is_empty());
    member.round([undelivered(&second)]);
    let mut third_term = Message { index: Some(1), log_term: Some(2), ..append(3, &[(2, ""), (3, "")], 2) };
    third_term.entries.remove(0);
    assert_eq!(forwarded(&member.receive(third_term)), ["a to 3 in 3"]);
}

#[test]
fn an_unstamped_proposal_that_keeps_coming_back_is_given_up() {
    // This member's own proposal, and one that it relays for member 1, which is never repeated.
    for (sender, repeated_for_ms) in [(ME, 5000), (1, 0)] {
        let mut member = Member::follower();
        member.host.peers_declare = false;
        let mut attempts = vec![Message { from: Some(sender), term: None, ..stamped(0) }];
        // The follower hears its leader all the time, but cannot send to it.
        while let Some(attempt) = attempts.pop() {
            assert!(member.now_ms <= repeated_for_ms, "the proposal of {sender} is still repeated");
            member.round([Input::Undelivered(Box::new(attempt))]);
            member.now_ms += 100;
            attempts = sent(&member.receive(heartbeat(LEADER, 1)), MessageType::MsgProp);
        }
        assert!(member.now_ms >= repeated_for_ms, "the proposal of {sender} was given up early");
    }
}

#[test]
fn a_proposal_is_not_repeated_after_its_client_or_its_deadline() {
    for (clients_wait, now_ms, count) in
        [(true, TIMEOUT_MS - 1, 1), (true, TIMEOUT_MS, 0), (false, TIMEOUT_MS - 1, 0)]
    {
        let mut member = Member::follower();
        member.round([propose("a")]);
        // The last tick comes before the deadline.
        member.now_ms = TIMEOUT_MS - 1;
        member.round([]);
        member.now_ms = now_ms;
        member.host.clients_wait = clients_wait;
        assert_eq!(forwarded(&member.receive(successor_commits())).len(), count);
    }
}

#[test]
fn a_proposal_is_not_repeated_after_a_snapshot() {
    let mut member = Member::follower();
    member.round([propose("a")]);
    let conf_state = Some(member.replica.node().conf_state());
    let metadata = Some(SnapshotMetadata { conf_state, index: Some(1), term: Some(1) });
    let snapshot = Some(Snapshot { metadata, data: None });
    let mut work = member.receive(Message { snapshot, ..message(MessageType::MsgSnap, 1, 2) });
    let mut next = Message { index: Some(1), log_term: Some(1), ..append(1, &[(1, "a"), (2, "")], 2) };
    next.entries.remove(0);
    work.extend(member.receive(next));
    assert_eq!(member.replica.node().commit(), 2);
    assert_eq!(forwarded(&work), NOTHING);
}

#[test]
fn a_proposal_to_an_undeclared_leader_is_neither_stamped_nor_repeated() {
    let mut member = Member::follower();
    member.host.peers_declare = false;
    assert_eq!(forwarded(&member.round([propose("a")])), ["a to 3 in 0"]);
    member.host.peers_declare = true;
    assert_eq!(forwarded(&member.receive(successor_commits())), NOTHING);
}

#[test]
fn changes_term_bound_and_relayed_proposals_are_not_repeated() {
    let mut member = Member::follower();
    let change = Input::ConfChange(ConfChange { id: Some(9), node_id: Some(5), ..Default::default() });
    let in_term = Input::Propose { id: 8, data: "b".into(), term: Some(1) };
    let work = member.round([Input::Step(Box::new(stamped(0))), change, in_term, propose("c")]);
    let stamps: Vec<_> = sent(&work, MessageType::MsgProp).iter().map(Message::term).collect();
    assert_eq!(stamps, [0, 1, 0]);
    assert_eq!(forwarded(&member.receive(successor_commits())), ["c to 1 in 2"]);
}

#[test]
fn a_stamped_proposal_is_appended_only_by_the_leader_of_its_term() {
    for (stamp, last_index) in [(1, 1), (2, 2), (3, 1)] {
        let mut leader = Member::leader();
        leader.receive(stamped(stamp));
        let status = leader.replica.node().status();
        assert_eq!((status.term, status.last_index), (2, last_index));
        assert_eq!(forwarded(&Member::follower().receive(stamped(stamp))), NOTHING);
    }
}

#[test]
fn a_stamped_proposal_held_during_a_transfer_is_never_forwarded() {
    let transferring = || {
        let mut leader = Member::leader();
        leader.round([Input::TransferLeader(1), Input::Step(Box::new(stamped(2)))]);
        leader
    };
    assert_eq!(forwarded(&transferring().receive(heartbeat(1, 3))), NOTHING);
    let mut stays = transferring();
    stays.round([Input::TransferLeader(ME)]);
    assert_eq!(stays.replica.node().status().last_index, 2, "the transfer was called off");
}

#[test]
fn a_deposed_leader_repeats_exactly_its_lost_proposals() {
    let mut member = Member::leader();
    let in_term = |data: &'static str, term| Input::Propose { id: 8, data: data.into(), term: Some(term) };
    member.round([
        in_term("missed", 1),
        in_term("kept", 2),
        propose("a"),
        propose("b"),
        in_term("lost", 2),
        propose("c"),
    ]);
    assert_eq!(forwarded(&member.receive(append(1, &[(2, ""), (2, "kept"), (2, "a"), (3, "")], 3))), NOTHING);
    let commit = Message { commit: Some(4), ..heartbeat(1, 3) };
    assert_eq!(forwarded(&member.receive(commit.clone())), ["b to 1 in 3", "c to 1 in 3"]);
    assert_eq!(forwarded(&member.receive(commit)), NOTHING);
}

#[test]
fn a_deposed_leader_repeats_nothing_after_a_snapshot() {
    let mut member = Member::leader();
    member.round([propose("a")]);
    let conf_state = Some(member.replica.node().conf_state());
    let metadata = Some(SnapshotMetadata { conf_state, index: Some(3), term: Some(3) });
    let snapshot = Some(Snapshot { metadata, data: None });
    let mut work = member.receive(Message { snapshot, ..message(MessageType::MsgSnap, 1, 3) });
    let log = append(1, &[(2, ""), (2, "a"), (3, ""), (3, "b")], 4);
    let entries = log.entries[3..].to_vec();
    work.extend(member.receive(Message { index: Some(3), log_term: Some(3), entries, ..log }));
    assert_eq!(member.replica.node().commit(), 4);
    assert_eq!(forwarded(&work), NOTHING);
}

#[test]
fn a_withdrawn_proposal_is_neither_forwarded_nor_appended() {
    let [mut follower, mut leader] = [Member::follower(), Member::leader()];
    follower.host.withdrawn = Some(8);
    leader.host.withdrawn = Some(8);
    let both = || [Input::Propose { id: 8, data: "a".into(), term: None }, propose("b")];
    assert_eq!(forwarded(&follower.round(both())), ["b to 3 in 1"]);
    leader.round(both());
    assert_eq!(leader.replica.node().status().last_index, 2);
}

#[test]
fn a_proposal_is_marked_as_sent_while_an_attempt_can_commit() {
    let mut member = Member::start(Start::Bootstrap, NodeConfig::new(ME));
    member.round([propose("a")]);
    assert!(!member.host.is_sent.get());
    let attempt = sent(&member.receive(heartbeat(LEADER, 1)), MessageType::MsgProp).remove(0);
    assert!(member.host.is_sent.get());
    member.round([Input::Undelivered(Box::new(attempt))]);
    assert!(!member.host.is_sent.get());
    assert_eq!(member.times_of(MessageType::MsgProp, 500).len(), 1);
    assert!(member.host.is_sent.get());
    assert_eq!(forwarded(&member.receive(successor_commits())), ["a to 1 in 2"]);
    assert!(member.host.is_sent.get());
}

#[test]
fn proposals_wait_for_the_successor_of_a_removed_leader() {
    let mut member = Member::follower();
    let r#type = Some(ConfChangeType::ConfChangeRemoveNode.into());
    member
        .replica
        .change_members(&ConfChange { r#type, node_id: Some(LEADER), ..Default::default() })
        .unwrap();
    member.receive(heartbeat(LEADER, 1));
    assert_eq!(forwarded(&member.round([Input::Step(Box::new(stamped(0))), propose("b")])), NOTHING);
    assert_eq!(forwarded(&member.receive(heartbeat(1, 2))), ["a to 1 in 0", "b to 1 in 2"]);
}
