//! Delayed rejections, and ReadIndex requests that reach a leader before its first commit.

use oxetcd_consensus::Node;
use oxetcd_consensus::raftpb::{Entry, Message, MessageType};

use super::support::*;

/// Member 1 as the leader of term 2. Its first entry, 6, is not committed.
fn new_leader() -> Node {
    let mut node = follower(5);
    node.campaign().unwrap();
    sent(&mut node);
    for kind in [MessageType::MsgPreVoteResp, MessageType::MsgVoteResp] {
        node.step(message(kind, 3, 2)).unwrap();
        sent(&mut node);
    }
    node
}

fn acknowledgement(index: u64) -> Message {
    Message { index: Some(index), ..message(MessageType::MsgAppResp, 2, 2) }
}

#[test]
fn a_delayed_rejection_leaves_the_next_index_above_the_match_index() {
    let mut node = new_leader();
    node.step(acknowledgement(5)).unwrap();
    node.report_unreachable(2);
    let delayed =
        Message { reject: Some(true), reject_hint: Some(2), log_term: Some(1), ..acknowledgement(5) };
    node.step(delayed).unwrap();
    let peer = node.status().progress[1];
    assert_eq!((peer.id, peer.matched, peer.next), (2, 5, 6));
}

#[test]
fn a_read_before_the_first_commit_is_answered_after_it() {
    let mut node = new_leader();
    let entries = vec![Entry { data: Some(bytes("8 bytes!")), ..Entry::default() }];
    node.step(Message { entries, ..message(MessageType::MsgReadIndex, 3, 0) }).unwrap();
    assert_eq!(sent(&mut node), []);
    node.step(acknowledgement(6)).unwrap();
    let next =
        |node: &mut Node, kind| sent(node).into_iter().find(|message| message.r#type() == kind).unwrap();
    let context = next(&mut node, MessageType::MsgHeartbeat).context;
    node.step(Message { context, ..message(MessageType::MsgHeartbeatResp, 2, 2) }).unwrap();
    let response = next(&mut node, MessageType::MsgReadIndexResp);
    assert_eq!((response.to(), response.index(), response.entries[0].data()), (3, 6, &b"8 bytes!"[..]));
}
