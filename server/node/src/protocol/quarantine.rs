//! Holds raft messages back until a member that was out of contact has compared its data with their sender's.
//!
//! While a member is down or cut off, a majority can be wiped or rolled back, and begin another history under the same ids. Raft
//! cannot see that: it would apply their entries to this member's data, or replace the data by their snapshot. So the first message
//! of each peer after a silence starts a comparison.
//!
//! A member is *in contact* while it leads or follows. Messages then pass unchecked, so an ordinary election compares nothing.

use oxetcd_consensus::raftpb::{Message, MessageType};
use std::{collections::BTreeMap, time::Duration};

/// A peer whose data must be compared with this member's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Sender {
    pub(crate) id: u64,
    pub(crate) is_leader: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Standing {
    Comparing,
    Admitted { until: Duration },
    Rejected { until: Duration },
}

/// See the module's header.
pub(crate) struct Quarantine {
    /// The silence that ends the contact, and a peer's standing.
    silence: Duration,
    in_contact_until: Duration,
    peers: BTreeMap<u64, Standing>,
    /// The messages of all peers, while any comparison runs. A vote request must not overtake the heartbeat that reveals a lost disk.
    held: Vec<Message>,
}

impl Quarantine {
    pub(crate) fn new(silence: Duration) -> Self {
        Quarantine { silence, in_contact_until: Duration::ZERO, peers: BTreeMap::new(), held: Vec::new() }
    }

    /// Delivers, holds or drops `message`. Returns its sender if a comparison must begin, which [`Quarantine::decide`] ends.
    pub(crate) fn receive(
        &mut self,
        message: Message,
        now: Duration,
        deliver: &mut dyn FnMut(Message),
    ) -> Option<Sender> {
        if now < self.in_contact_until {
            self.pass(message, now, deliver);
            return None;
        }
        self.peers.retain(|_, standing| match standing {
            Standing::Comparing => true,
            Standing::Admitted { until } | Standing::Rejected { until } => now < *until,
        });
        let sender = Sender { id: message.from(), is_leader: is_from_leader(&message) };
        let is_new = !self.peers.contains_key(&sender.id);
        match self.peers.entry(sender.id).or_insert(Standing::Comparing) {
            Standing::Comparing => {}
            Standing::Admitted { until } => *until = now + self.silence,
            Standing::Rejected { .. } => return None,
        }
        self.held.push(message);
        self.release(now, deliver);
        is_new.then_some(sender)
    }

    /// Ends the comparison with `peer`.
    pub(crate) fn decide(
        &mut self,
        peer: u64,
        is_admitted: bool,
        now: Duration,
        deliver: &mut dyn FnMut(Message),
    ) {
        let until = now + self.silence;
        if is_admitted {
            self.peers.insert(peer, Standing::Admitted { until });
        } else {
            self.peers.insert(peer, Standing::Rejected { until });
            self.held.retain(|message| message.from() != peer);
        }
        self.release(now, deliver);
    }

    /// Delivers the held messages, heartbeats first, unless a comparison runs.
    fn release(&mut self, now: Duration, deliver: &mut dyn FnMut(Message)) {
        if self.peers.values().any(|standing| *standing == Standing::Comparing) {
            return;
        }
        self.held.sort_by_key(|message| message.r#type() != MessageType::MsgHeartbeat);
        for message in std::mem::take(&mut self.held) {
            self.pass(message, now, deliver);
        }
    }

    fn pass(&mut self, message: Message, now: Duration, deliver: &mut dyn FnMut(Message)) {
        if is_from_leader(&message) || message.r#type() == MessageType::MsgHeartbeatResp {
            self.in_contact_until = now + self.silence;
        }
        deliver(message);
    }
}

fn is_from_leader(message: &Message) -> bool {
    matches!(message.r#type(), MessageType::MsgHeartbeat | MessageType::MsgApp | MessageType::MsgSnap)
}

#[cfg(test)]
mod tests {
    use super::*;
    use MessageType::{MsgApp, MsgHeartbeat, MsgPreVote, MsgSnap};

    /// A quarantine with a silence of 3 s, and the kinds of the messages that it has delivered.
    struct Subject(Quarantine, Vec<MessageType>);

    impl Subject {
        fn new() -> Self {
            Subject(Quarantine::new(Duration::from_secs(3)), Vec::new())
        }

        /// Whether the message starts a comparison.
        fn compares(&mut self, kind: MessageType, from: u64, now_ms: u64) -> bool {
            let message = Message { r#type: Some(kind.into()), from: Some(from), ..Message::default() };
            self.0
                .receive(message, Duration::from_millis(now_ms), &mut |sent| self.1.push(sent.r#type()))
                .is_some()
        }

        fn decide(&mut self, peer: u64, is_admitted: bool) {
            self.0.decide(peer, is_admitted, Duration::ZERO, &mut |sent| self.1.push(sent.r#type()));
        }
    }

    #[test]
    fn messages_wait_for_all_comparisons_and_heartbeats_go_first() {
        let mut member = Subject::new();
        assert!(member.compares(MsgPreVote, 1, 0) && member.compares(MsgApp, 2, 0));
        assert!(!member.compares(MsgHeartbeat, 2, 0));
        member.decide(1, true);
        assert_eq!(member.1, []);
        member.decide(2, true);
        assert_eq!(member.1, [MsgHeartbeat, MsgPreVote, MsgApp]);
    }

    #[test]
    fn only_a_silence_of_the_leader_starts_another_comparison() {
        let mut member = Subject::new();
        assert!(member.compares(MsgHeartbeat, 1, 0));
        member.decide(1, true);
        assert!(!member.compares(MsgHeartbeat, 2, 2999));
        assert!(!member.compares(MsgPreVote, 3, 5998));
        assert!(member.compares(MsgSnap, 1, 5999));
        assert_eq!(member.1, [MsgHeartbeat, MsgHeartbeat, MsgPreVote]);
    }

    #[test]
    fn a_rejected_peer_is_compared_again_and_an_admitted_candidate_is_not() {
        let mut member = Subject::new();
        assert!(member.compares(MsgSnap, 1, 0) && member.compares(MsgPreVote, 2, 0));
        member.decide(1, false);
        member.decide(2, true);
        assert!(!member.compares(MsgSnap, 1, 2999) && !member.compares(MsgPreVote, 2, 2999));
        assert!(!member.compares(MsgPreVote, 2, 3000) && member.compares(MsgSnap, 1, 3000));
        assert_eq!(member.1, [MsgPreVote; 3]);
    }
}
