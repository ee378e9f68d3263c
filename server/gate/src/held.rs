//! Holds raft messages back until a member that was out of contact has compared its data with their sender's.
//!
//! While a member is down or cut off, a majority can be wiped or rolled back, and begin another history under the same ids. Raft
//! cannot see that: it would apply their entries to this member's data, or replace the data by their snapshot. So the first message
//! of each peer after a silence starts a comparison.
//!
//! A member is *in contact* while it leads or follows. Messages then pass unchecked, so an ordinary election
//! compares nothing. The exceptions are the messages by which a member from before a restore would take over;
//! see `Contact::covers`.

use oxetcd_consensus::raftpb::{Message, MessageType};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

/// A peer whose data must be compared with this member's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sender {
    /// Its id.
    pub id: u64,
    /// What its message shows it to be.
    pub role: Role,
    /// Whether its message asks for a vote.
    pub is_campaigning: bool,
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
    /// They pass until it campaigns or leads. The peer was not compared.
    AsFollower,
    /// They pass until it leads. Only a leader can be shown to lack writes, since any other peer may merely lag.
    AsVoter,
    /// They pass.
    AsLeader,
    /// They pass, except for snapshots: the peer leads with damaged records.
    WithoutSnapshots,
    /// The held messages pass, and the next one is decided anew.
    Once,
}

/// The last message that showed this member to lead or to follow.
#[derive(Clone, Copy, Default)]
struct Contact {
    peer: u64,
    term: u64,
    until: Duration,
}

impl Contact {
    /// Whether `message` may pass without a comparison.
    ///
    /// The contact vouches only for the history that this member is following. A member from before a
    /// restore has the same cluster id, and often a longer log. Raft would elect it, and install its
    /// snapshot.
    fn covers(
        &self,
        message: &Message,
        standing: Option<Standing>,
        has_campaigned: bool,
        now: Duration,
        is_listed: &dyn Fn(u64) -> bool,
    ) -> bool {
        if now >= self.until {
            return false;
        }
        if is_vote_request(message) {
            // In an ordinary election, no log has an entry of a later term than the last leader's.
            return message.log_term() <= self.term && is_listed(message.from());
        }
        let is_new_leader =
            is_from_leader(message) && (message.from(), message.term()) != (self.peer, self.term);
        // A candidate that needed a comparison must not escape the rest of it by winning the election.
        let is_unproven = matches!(
            standing,
            Some(Standing::Comparing | Standing::Decided { admission: Admission::AsVoter, .. })
        );
        // A leader that has asked this member for no vote may have been elected before a restore, and hung
        // since. Its heartbeat would name entries that this member lacks, which counts as a lost disk.
        !is_new_leader || (has_campaigned && !is_unproven && is_listed(message.from()))
    }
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
    contact: Contact,
    peers: BTreeMap<u64, Standing>,
    /// The peers whose records were shown to be damaged. This outlasts their standing, because a later
    /// comparison finds no evidence once they have compacted.
    damaged: BTreeSet<u64>,
    /// The latest term for which each peer has asked for this member's vote.
    campaigns: BTreeMap<u64, u64>,
    /// The messages of all peers, while any comparison runs. A vote request must not overtake the heartbeat that reveals a lost disk.
    held: Vec<Message>,
}

impl HeldMessages {
    /// For a member that has just started.
    pub fn new(silence: Duration) -> Self {
        HeldMessages {
            silence,
            contact: Contact::default(),
            peers: BTreeMap::new(),
            damaged: BTreeSet::new(),
            campaigns: BTreeMap::new(),
            held: Vec::new(),
        }
    }

    /// Delivers, holds or drops `message`. Returns its sender if a comparison must begin, which [`HeldMessages::decide`] ends.
    pub fn receive(
        &mut self,
        message: Message,
        now: Duration,
        is_listed: &dyn Fn(u64) -> bool,
        deliver: &dyn Fn(Message),
    ) -> Option<Sender> {
        self.peers
            .retain(|_, standing| !matches!(standing, Standing::Decided { until, .. } if *until <= now));
        let id = message.from();
        let standing = self.peers.get(&id).copied();
        if matches!(standing, Some(Standing::Decided { admission: Admission::Rejected, .. })) {
            return None;
        }
        let has_campaigned = self.campaigns.get(&id) == Some(&message.term());
        if self.contact.covers(&message, standing, has_campaigned, now, is_listed) {
            self.pass(message, now, deliver);
            return None;
        }
        let leads = is_from_leader(&message);
        let is_campaigning = is_vote_request(&message);
        let role = match self.peers.get_mut(&id) {
            None => Some(if leads { Role::Leader } else { Role::Voter }),
            Some(Standing::Comparing) => None,
            Some(Standing::Decided { admission: Admission::AsFollower | Admission::AsVoter, .. })
                if leads =>
            {
                Some(Role::NewLeader)
            }
            Some(Standing::Decided { admission: Admission::AsFollower, .. }) if is_campaigning => {
                Some(Role::Voter)
            }
            Some(Standing::Decided { until, .. }) => {
                *until = now + self.silence;
                None
            }
        };
        self.peers.extend(role.map(|_| (id, Standing::Comparing)));
        self.held.push(message);
        self.release(now, deliver);
        role.map(|role| Sender { id, role, is_campaigning })
    }

    /// Ends the comparison with `peer`.
    pub fn decide(&mut self, peer: u64, admission: Admission, now: Duration, deliver: &dyn Fn(Message)) {
        let until = if admission == Admission::Once { now } else { now + self.silence };
        self.peers.insert(peer, Standing::Decided { admission, until });
        if admission == Admission::WithoutSnapshots {
            self.damaged.insert(peer);
        }
        self.held.retain(|message| match admission {
            _ if message.from() != peer => true,
            Admission::Rejected => false,
            Admission::AsFollower => !is_from_leader(message) && !is_vote_request(message),
            // It was elected meanwhile. Its next heartbeat starts another comparison.
            Admission::AsVoter => !is_from_leader(message),
            Admission::AsLeader | Admission::WithoutSnapshots | Admission::Once => true,
        });
        self.release(now, deliver);
    }

    /// Whether the snapshots of `peer` are ignored because its records were shown to be damaged.
    pub(crate) fn is_damaged(&self, peer: u64) -> bool {
        self.damaged.contains(&peer)
    }

    /// Takes the snapshots of `peer` again, which has shown the same hash as this member or as a majority.
    pub fn clear_damage(&mut self, peer: u64) {
        self.damaged.remove(&peer);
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
        let peer = message.from();
        if message.r#type() == MessageType::MsgSnap && self.damaged.contains(&peer) {
            // The leader would send its snapshot again at once, for as long as this member answers it.
            if self.peers.get(&peer) != Some(&Standing::Comparing) {
                let rejected =
                    Standing::Decided { admission: Admission::Rejected, until: now + self.silence };
                self.peers.insert(peer, rejected);
            }
            tracing::warn!(
                peer = format!("{peer:x}"),
                "ignored the snapshot of a leader with damaged data; transfer the leadership to another member, \
                 or restart this member if the leader has been repaired"
            );
            return;
        }
        if message.r#type() == MessageType::MsgVote {
            self.campaigns.insert(peer, message.term());
        }
        if is_from_leader(&message) || message.r#type() == MessageType::MsgHeartbeatResp {
            self.contact = Contact { peer, term: message.term(), until: now + self.silence };
        }
        deliver(message);
    }
}

fn is_from_leader(message: &Message) -> bool {
    matches!(message.r#type(), MessageType::MsgHeartbeat | MessageType::MsgApp | MessageType::MsgSnap)
}

fn is_vote_request(message: &Message) -> bool {
    matches!(message.r#type(), MessageType::MsgPreVote | MessageType::MsgVote)
}
