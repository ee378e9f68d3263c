//! A sole voter whose cluster may exist without it.

use super::support::*;
use oxetcd_consensus::internal::Witness;
use oxetcd_consensus::raftpb::{ConfState, Message, MessageType};
use oxetcd_consensus::replica::{Input, Start};
use oxetcd_consensus::{Node, NodeConfig, RestoredLog};
use std::time::Duration;

/// A sole voter in term 0 that listens for 300 ms.
fn listening(start: Start, witness: Witness) -> Member {
    let conf_state = ConfState { voters: vec![ME], ..Default::default() };
    let mut node = Node::new(&NodeConfig::new(ME), RestoredLog { conf_state, ..Default::default() }).unwrap();
    node.listen_before_leading(3, witness);
    Member::of(node, start)
}

fn leads_at(member: &mut Member, time_ms: u64) -> bool {
    member.times_of(MessageType::MsgVote, time_ms);
    member.replica.node().status().leader == ME
}

fn halts_at(member: &mut Member, message: Message) -> bool {
    let now = Duration::from_millis(member.now_ms);
    member.replica.input(Input::Step(Box::new(message)), now, &member.host).is_err()
}

#[test]
fn a_sole_voter_leads_as_soon_as_it_has_listened() {
    for start in [Start::Bootstrap, Start::Joining] {
        let mut member = listening(start, Witness::AnyPeer);
        assert!(!leads_at(&mut member, 299));
        assert!(leads_at(&mut member, 300));
        // A member that was just added may dial before the addition is applied.
        member.replica.dialed_by(1).unwrap();
    }
}

#[test]
fn a_witness_halts_a_listening_sole_voter_in_its_term() {
    let vote_request = message(MessageType::MsgVote, LEADER, 5);
    for (witness, message, halts) in [
        (Witness::Leader, Some(heartbeat(LEADER, 5)), true),
        (Witness::Leader, Some(append(LEADER, &[(5, "entry")], 0)), true),
        (Witness::Leader, Some(vote_request.clone()), false),
        (Witness::Leader, None, false),
        (Witness::AnyPeer, Some(vote_request), true),
        (Witness::AnyPeer, None, true),
    ] {
        let mut member = listening(Start::Bootstrap, witness);
        assert!(!leads_at(&mut member, 299));
        let has_halted = match message {
            Some(message) => halts_at(&mut member, message),
            None => member.replica.dialed_by(LEADER).is_err(),
        };
        assert_eq!(has_halted, halts);
        assert_eq!(member.replica.node().unlisted_peer(), halts.then_some(LEADER));
        assert_eq!(leads_at(&mut member, 5000), !halts);
        assert_eq!(member.replica.node().term(), u64::from(!halts));
    }
}

#[test]
fn an_unlisted_leader_halts_a_sole_voter_that_leads() {
    for term in [1, 2] {
        let mut member = listening(Start::Bootstrap, Witness::Leader);
        assert!(leads_at(&mut member, 300));
        assert!(halts_at(&mut member, heartbeat(LEADER, term)));
        assert_eq!(member.replica.node().term(), 1);
    }
}
