//! A follower that has no room for entries, and a leader that probes it.

use super::support::*;
use oxetcd_consensus::internal::shed;
use oxetcd_consensus::raftpb::{Entry, Message, MessageType};
use oxetcd_consensus::replica::Input;

const ACCEPTED: Option<bool> = Some(true);
const REJECTED: Option<bool> = Some(false);

/// A follower whose log has two entries of term 1, of which the first is committed.
fn follower() -> Member {
    let mut member = Member::follower();
    member.receive(append(LEADER, &[(1, "a"), (1, "b")], 1));
    member
}

/// An append from the leader of `term`, with one entry after the entry `index` of term 1.
fn append_after(index: u64, term: u64) -> Message {
    let entry = Entry { index: Some(index + 1), term: Some(term), ..Default::default() };
    Message {
        index: Some(index),
        log_term: Some(index.min(1)),
        commit: Some(1),
        entries: vec![entry],
        ..message(MessageType::MsgApp, LEADER, term)
    }
}

fn verdict(member: &mut Member, append: Message) -> Option<bool> {
    sent(&member.receive(append), MessageType::MsgAppResp).first().map(|response| !response.reject())
}

fn verdict_if_busy(member: &mut Member, mut append: Message) -> Option<bool> {
    shed(&mut append);
    verdict(member, append)
}

#[test]
fn a_busy_follower_rejects_nothing_until_it_has_room() {
    let mut member = follower();
    let verdicts = [2, 3, 4, 2].map(|index| verdict_if_busy(&mut member, append_after(index, 1)));
    assert_eq!(verdicts, [ACCEPTED, None, None, ACCEPTED]);
    assert_eq!(verdict(&mut member, append_after(5, 1)), REJECTED);
}

#[test]
fn a_shed_entry_is_neither_acknowledged_nor_committed() {
    let mut member = follower();
    let mut append = Message { commit: Some(3), ..append_after(2, 1) };
    shed(&mut append);
    assert_eq!(sent(&member.receive(append), MessageType::MsgAppResp)[0].index(), 2);
    let status = member.replica.node().status();
    assert_eq!((status.last_index, status.commit), (2, 2));
}

#[test]
fn a_busy_follower_lets_each_new_leader_find_the_end_of_its_log() {
    let mut member = follower();
    for term in 1..=3 {
        let verdicts = [9, 2, 9].map(|index| verdict_if_busy(&mut member, append_after(index, term)));
        assert_eq!(verdicts, [REJECTED, ACCEPTED, None], "term {term}");
        // The response to a deposed leader says nothing about the current one.
        member.receive(heartbeat(LEADER, term + 1));
        verdict_if_busy(&mut member, append_after(2, term));
    }
}

#[test]
fn a_shed_append_does_not_confirm_committed_entries_unseen() {
    let mut member = follower();
    assert_eq!(verdict_if_busy(&mut member, append_after(0, 1)), None);
    assert_eq!(verdict_if_busy(&mut member, append_after(1, 1)), ACCEPTED);
}

#[test]
fn an_accepted_probe_ends_probing_although_the_follower_has_not_advanced() {
    let mut leader = Member::leader();
    let acknowledgement = Message { index: Some(1), ..message(MessageType::MsgAppResp, 1, 2) };
    let heartbeat_sends_entries = |leader: &mut Member| {
        let work = leader.receive(message(MessageType::MsgHeartbeatResp, 1, 2));
        sent(&work, MessageType::MsgApp).iter().any(|append| !append.entries.is_empty())
    };
    leader.receive(acknowledgement.clone());
    leader.round([propose("shed")]);
    leader.round([Input::Unreachable(1)]);
    assert!(heartbeat_sends_entries(&mut leader));
    leader.receive(acknowledgement);
    assert!(!heartbeat_sends_entries(&mut leader));
}
