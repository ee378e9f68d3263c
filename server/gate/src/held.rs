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
pub struct Sender {
    /// Its id.
    pub id: u64,
    /// What its message shows it to be.
    pub role: Role,
}

/// See [`Sender`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// It asks for a vote, or answers such a request.
    Voter,
    /// It leads, and was admitted as a voter before. It may owe its quorum to this member.
    NewLeader,
    /// It leads.
    Leader,
}

/// The result of a comparison.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Admission {
    /// The peer's messages are dropped.
    Rejected,
    /// They pass until it leads. Only a leader can be shown to lack writes, since any other peer may merely lag.
    AsVoter,
    /// They pass.
    AsLeader,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Standing {
    Comparing,
    Decided { admission: Admission, until: Duration },
}

/// See the module's header.
pub struct HeldMessages {
    /// The silence that ends the contact, and a peer's standing.
    silence: Duration,
    in_contact_until: Duration,
    peers: BTreeMap<u64, Standing>,
    /// The messages of all peers, while any comparison runs. A vote request must not overtake the heartbeat that reveals a lost disk.
    held: Vec<Message>,
}

impl HeldMessages {
    /// For a member that has just started.
    pub fn new(silence: Duration) -> Self {
        HeldMessages { silence, in_contact_until: Duration::ZERO, peers: BTreeMap::new(), held: Vec::new() }
    }

    /// Delivers, holds or drops `message`. Returns its sender if a comparison must begin, which [`HeldMessages::decide`] ends.
    pub fn receive(&mut self, message: Message, now: Duration, deliver: &dyn Fn(Message)) -> Option<Sender> {
        if now < self.in_contact_until {
            self.pass(message, now, deliver);
            return None;
        }
        self.peers
            .retain(|_, standing| !matches!(standing, Standing::Decided { until, .. } if *until <= now));
        let (id, leads) = (message.from(), is_from_leader(&message));
        let role = match self.peers.get_mut(&id) {
            None => Some(if leads { Role::Leader } else { Role::Voter }),
            Some(Standing::Comparing) => None,
            Some(Standing::Decided { admission: Admission::Rejected, .. }) => return None,
            Some(Standing::Decided { admission: Admission::AsVoter, .. }) if leads => Some(Role::NewLeader),
            Some(Standing::Decided { until, .. }) => {
                *until = now + self.silence;
                None
            }
        };
        self.peers.extend(role.map(|_| (id, Standing::Comparing)));
        self.held.push(message);
        self.release(now, deliver);
        role.map(|role| Sender { id, role })
    }

    /// Ends the comparison with `peer`.
    pub fn decide(&mut self, peer: u64, admission: Admission, now: Duration, deliver: &dyn Fn(Message)) {
        self.peers.insert(peer, Standing::Decided { admission, until: now + self.silence });
        self.held.retain(|message| match admission {
            _ if message.from() != peer => true,
            Admission::Rejected => false,
            // It was elected meanwhile. Its next heartbeat starts another comparison.
            Admission::AsVoter => !is_from_leader(message),
            Admission::AsLeader => true,
        });
        self.release(now, deliver);
    }

    /// Delivers the held messages, heartbeats first, unless a comparison runs.
    fn release(&mut self, now: Duration, deliver: &dyn Fn(Message)) {
        if self.peers.values().any(|standing| *standing == Standing::Comparing) {
            return;
        }
        self.held.sort_by_key(|message| message.r#type() != MessageType::MsgHeartbeat);
        for message in std::mem::take(&mut self.held) {
            self.pass(message, now, deliver);
        }
    }

    fn pass(&mut self, message: Message, now: Duration, deliver: &dyn Fn(Message)) {
        if is_from_leader(&message) || message.r#type() == MessageType::MsgHeartbeatResp {
            self.in_contact_until = now + self.silence;
        }
        deliver(message);
    }
}

fn is_from_leader(message: &Message) -> bool {
    matches!(message.r#type(), MessageType::MsgHeartbeat | MessageType::MsgApp | MessageType::MsgSnap)
}
