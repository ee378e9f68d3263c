//! Which messages wait for a comparison.

use oxetcd_consensus::raftpb::{
    Message,
    MessageType::{self, MsgApp, MsgHeartbeat, MsgHeartbeatResp, MsgPreVote, MsgSnap, MsgVote},
};
use oxetcd_gate::{Admission, HeldMessages, Role};
use std::{cell::RefCell, time::Duration};

/// Messages with a silence of 3 s, and the kinds of those that were delivered.
struct Member(HeldMessages, RefCell<Vec<MessageType>>);

impl Member {
    fn new() -> Self {
        Member(HeldMessages::new(Duration::from_secs(3)), RefCell::default())
    }

    /// The role in which the message makes its sender be compared.
    fn compares(&mut self, kind: MessageType, from: u64, now_ms: u64) -> Option<Role> {
        let message = Message { r#type: Some(kind.into()), from: Some(from), ..Message::default() };
        let deliver = |sent: Message| self.1.borrow_mut().push(sent.r#type());
        self.0.receive(message, Duration::from_millis(now_ms), &|_| true, &deliver).map(|sender| sender.role)
    }

    fn decide(&mut self, peer: u64, admission: Admission) {
        self.0.decide(peer, admission, Duration::ZERO, &|sent| self.1.borrow_mut().push(sent.r#type()));
    }
}

#[test]
fn messages_wait_for_all_comparisons_and_heartbeats_go_first() {
    let mut member = Member::new();
    assert_eq!(member.compares(MsgPreVote, 1, 0), Some(Role::Voter));
    assert_eq!(member.compares(MsgApp, 2, 0), Some(Role::Leader));
    assert_eq!(member.compares(MsgHeartbeat, 2, 0), None);
    member.decide(1, Admission::UntilItLeads);
    assert_eq!(member.1.take(), []);
    member.decide(2, Admission::Full);
    assert_eq!(member.1.take(), [MsgHeartbeat, MsgPreVote, MsgApp]);
}

#[test]
fn only_a_silence_starts_another_comparison() {
    for kind in [MsgHeartbeat, MsgHeartbeatResp] {
        let mut member = Member::new();
        assert!(member.compares(kind, 1, 0).is_some());
        member.decide(1, Admission::Full);
        assert_eq!(member.compares(MsgVote, 2, 2999), None);
        assert_eq!(member.compares(kind, 2, 2999), None);
        assert_eq!(member.compares(MsgPreVote, 3, 5998), None);
        assert_eq!(member.compares(MsgSnap, 1, 5999), Some(Role::Leader));
        assert_eq!(member.1.take(), [kind, MsgVote, kind, MsgPreVote]);
    }
}

#[test]
fn a_rejected_peer_is_compared_again_and_an_admitted_candidate_is_not() {
    let mut member = Member::new();
    assert!(member.compares(MsgSnap, 1, 0).is_some() && member.compares(MsgPreVote, 2, 0).is_some());
    member.decide(1, Admission::Rejected);
    member.decide(2, Admission::UntilItLeads);
    assert!(member.compares(MsgSnap, 1, 2999).is_none() && member.compares(MsgPreVote, 2, 2999).is_none());
    assert!(member.compares(MsgPreVote, 2, 3000).is_none() && member.compares(MsgSnap, 1, 3000).is_some());
    assert_eq!(member.1.take(), [MsgPreVote; 3]);
}

#[test]
fn a_candidate_is_compared_again_when_it_leads() {
    let mut member = Member::new();
    assert_eq!([MsgPreVote, MsgSnap].map(|kind| member.compares(kind, 1, 0)), [Some(Role::Voter), None]);
    member.decide(1, Admission::UntilItLeads);
    assert_eq!(member.compares(MsgHeartbeat, 1, 1), Some(Role::NewLeader));
    assert_eq!(member.1.take(), [MsgPreVote]);
}

#[test]
fn contact_covers_neither_unlisted_peers_nor_candidates_with_a_later_log() {
    const UNLISTED: u64 = 9;
    let is_compared = |kind: MessageType, from, log_term| {
        let message = |kind: MessageType, from| Message {
            r#type: Some(kind.into()),
            from: Some(from),
            term: Some(4),
            log_term: Some(log_term),
            ..Message::default()
        };
        let mut held = HeldMessages::new(Duration::from_secs(3));
        held.receive(message(MsgHeartbeat, 1), Duration::ZERO, &|_| true, &drop);
        held.decide(1, Admission::Full, Duration::ZERO, &drop);
        if kind == MsgHeartbeat {
            held.receive(message(MsgVote, from), Duration::ZERO, &|_| true, &drop);
        }
        held.receive(message(kind, from), Duration::ZERO, &|id| id != UNLISTED, &drop).is_some()
    };
    assert_eq!([4, 5].map(|log_term| is_compared(MsgPreVote, 2, log_term)), [false, true]);
    assert!(is_compared(MsgPreVote, UNLISTED, 4));
    assert_eq!([2, UNLISTED].map(|from| is_compared(MsgHeartbeat, from, 0)), [false, true]);
}

#[test]
fn contact_does_not_cover_a_new_leader_whose_comparison_is_unfinished() {
    for (admission, role, delivered) in [
        (None, None, 0),
        (Some(Admission::UntilItLeads), Some(Role::NewLeader), 0),
        (Some(Admission::Full), None, 1),
    ] {
        let mut member = Member::new();
        member.compares(MsgHeartbeat, 1, 0);
        member.decide(1, Admission::Full);
        let vote = Message {
            r#type: Some(MsgPreVote.into()),
            from: Some(2),
            log_term: Some(1),
            ..Message::default()
        };
        assert!(member.0.receive(vote, Duration::ZERO, &|_| true, &drop).is_some());
        if let Some(admission) = admission {
            member.decide(2, admission);
        }
        member.1.take();
        assert_eq!((member.compares(MsgSnap, 2, 1), member.1.take().len()), (role, delivered));
    }
}

#[test]
fn contact_covers_only_a_leader_that_has_asked_for_a_vote_in_its_term() {
    for (campaign, is_compared) in
        [(None, true), (Some((MsgPreVote, 6)), true), (Some((MsgVote, 5)), true), (Some((MsgVote, 6)), false)]
    {
        let mut member = Member::new();
        member.compares(MsgHeartbeat, 1, 0);
        member.decide(1, Admission::Full);
        let mut receive = |(kind, term): (MessageType, u64)| {
            let message =
                Message { r#type: Some(kind.into()), from: Some(2), term: Some(term), ..Message::default() };
            member.0.receive(message, Duration::ZERO, &|_| true, &drop).is_some()
        };
        assert!(!campaign.is_some_and(&mut receive));
        assert_eq!(receive((MsgHeartbeat, 6)), is_compared, "{campaign:?}");
    }
}
