//! Holds back raft messages until this member has compared its data with their sender's.
//!
//! While a member is down or cut off, a majority can be wiped, rolled back or restored, and begin another
//! history under the same ids. Raft cannot see that. It would apply their entries to this member's data, or
//! replace the only good copy with their snapshot. So the first message of each peer after a silence is held,
//! and the caller compares the two members and reports an [`Admission`].
//!
//! A comparison may read the whole store, so two shortcuts avoid it:
//!
//! * **Contact.** A member is *in contact* while it hears from a leader or, as the leader, from a follower.
//!   Most messages then pass at once, so an ordinary election compares nothing. `Contact::covers` has the
//!   exceptions.
//! * **An earlier admission** applies to the messages that the contact does not cover, and only those
//!   messages renew it. It ends early if the peer takes on a role that needs a stricter comparison.
//!
//! Both end after a silence. This assumes that nobody exchanges a disk and restarts its member within that
//! time. A peer is *listed* if it is in this member's applied member list.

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
    /// The role that its message shows.
    pub role: Role,
    /// Whether its message asks for a vote.
    pub is_campaigning: bool,
}

/// A sender's role in raft, as far as its message shows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// The message is no append, heartbeat or snapshot, so it does not show that the sender leads.
    Voter,
    /// The sender leads, and was admitted in a lesser role before. Its quorum may depend on this member, so
    /// the comparison waits less long for it. The sender would step down if its messages were held for an
    /// election timeout.
    NewLeader,
    /// The sender leads, and has no earlier admission.
    Leader,
}

/// The result of a comparison.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Admission {
    /// The peer's messages are dropped.
    Rejected,
    /// The peer was not compared, because it is a learner or a new member, and is expected to lack data. It
    /// is compared once it campaigns or leads, unless the contact covers those messages.
    UntilItCampaigns,
    /// The comparison was inconclusive, and the peer's messages pass until it leads. A peer without a leader
    /// may merely lag. Once it leads it must have all committed writes, so a second comparison can be
    /// conclusive.
    UntilItLeads,
    /// All of the peer's messages pass.
    Full,
    /// The peer leads with damaged records. Its log is sound, so all messages but snapshots pass.
    WithoutSnapshots,
    /// The held messages pass, and the admission expires at once. An unlisted peer gets this while this
    /// member has no write to lose, or is the sole voter, which raft guards. Neither state lasts.
    ///
    /// A leader whose message passes becomes the contact, which covers its further messages in that term. Any
    /// message that the contact does not cover needs a new decision.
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
    /// Whether the contact lets `message` pass without a comparison. `state` is that of its sender, and
    /// `has_campaigned` says whether the sender has asked for this member's vote in the message's term.
    ///
    /// The contact vouches only for the history that this member is following. The danger is an old member
    /// that returns after the others were restored from a backup. It has the same cluster id and often a
    /// longer log, so raft would elect it, and its snapshot would undo the restore.
    fn covers(
        &self,
        message: &Message,
        state: Option<PeerState>,
        has_campaigned: bool,
        now: Duration,
        is_listed: &dyn Fn(u64) -> bool,
    ) -> bool {
        if now >= self.until {
            return false;
        }
        if is_vote_request(message) {
            // In an ordinary election the candidate is listed, and its log has no entry of a later term than
            // the last leader's. A candidate that fails either test may be from before a restore. An old
            // member that passes both tests is not compared, and can win if the leader fails.
            return message.log_term() <= self.term && is_listed(message.from());
        }
        let is_new_leader =
            is_from_leader(message) && (message.from(), message.term()) != (self.peer, self.term);
        // A candidate that needed a comparison must not escape the rest of it by winning the election.
        let is_unproven = matches!(
            state,
            Some(PeerState::Comparing | PeerState::Decided { admission: Admission::UntilItLeads, .. })
        );
        // A leader that has asked this member for no vote may have been elected before a restore, and hung
        // since. Its heartbeat would name entries that this member lacks, which counts as a lost disk.
        // The remaining message types, such as responses, forwarded requests and `MsgTimeoutNow`, are covered
        // because they cannot replace this member's log.
        !is_new_leader || (has_campaigned && !is_unproven && is_listed(message.from()))
    }
}

/// How far the decision on one peer has got. A peer without a state has to be compared.
#[derive(Clone, Copy, PartialEq, Eq)]
enum PeerState {
    /// The caller is comparing, and will call [`HeldMessages::decide`].
    Comparing,
    /// The admission holds until that time.
    Decided { admission: Admission, until: Duration },
}

/// The queue of held raft messages, and the state that decides which messages join it.
pub struct HeldMessages {
    /// The time without messages after which the contact, or an admission, expires.
    silence: Duration,
    contact: Contact,
    peers: BTreeMap<u64, PeerState>,
    /// The peers whose records were shown to be damaged. This outlasts their admission, because a later
    /// comparison finds no evidence once they have compacted. It is not stored, so a restart of this member
    /// forgets the damage.
    damaged: BTreeSet<u64>,
    /// The latest term for which each peer has asked for this member's vote.
    campaigns: BTreeMap<u64, u64>,
    /// The held messages of all peers, which wait until no comparison runs. If this member's own disk was
    /// rolled back, the leader's heartbeat reveals that to raft. Releasing peers one by one could let a vote
    /// request overtake that heartbeat, and this member would vote with an incomplete log.
    held: Vec<Message>,
}

impl HeldMessages {
    /// Creates the queue of a member that has just started, and so is in contact with nobody.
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

    /// Delivers, holds or drops `message`. Returns its sender if the caller must begin a comparison, and then
    /// report the result to [`HeldMessages::decide`].
    ///
    /// Raft tolerates lost, late and reordered messages, so dropping or holding one costs only time. A
    /// message that the contact covers passes even while others are held.
    pub fn receive(
        &mut self,
        message: Message,
        now: Duration,
        is_listed: &dyn Fn(u64) -> bool,
        deliver: &dyn Fn(Message),
    ) -> Option<Sender> {
        use Admission::{UntilItCampaigns, UntilItLeads};
        debug_assert!(
            self.held.is_empty() || self.peers.values().any(|state| *state == PeerState::Comparing),
            "messages are held only while a comparison runs"
        );
        self.peers.retain(|_, state| !matches!(state, PeerState::Decided { until, .. } if *until <= now));
        let id = message.from();
        let state = self.peers.get(&id).copied();
        // A rejection overrides the contact. It is not extended, so a repaired peer is compared again soon.
        if matches!(state, Some(PeerState::Decided { admission: Admission::Rejected, .. })) {
            return None;
        }
        let has_campaigned = self.campaigns.get(&id) == Some(&message.term());
        if self.contact.covers(&message, state, has_campaigned, now, is_listed) {
            self.pass(message, now, deliver);
            return None;
        }
        let leads = is_from_leader(&message);
        let is_campaigning = is_vote_request(&message);
        // `role` is `Some` if the sender needs a new comparison: it has no admission, or has outgrown it.
        let role = match self.peers.get_mut(&id) {
            None => Some(if leads { Role::Leader } else { Role::Voter }),
            Some(PeerState::Comparing) => None,
            Some(PeerState::Decided { admission: UntilItCampaigns | UntilItLeads, .. }) if leads => {
                Some(Role::NewLeader)
            }
            Some(PeerState::Decided { admission: UntilItCampaigns, .. }) if is_campaigning => {
                Some(Role::Voter)
            }
            Some(PeerState::Decided { until, .. }) => {
                *until = now + self.silence;
                None
            }
        };
        self.peers.extend(role.map(|_| (id, PeerState::Comparing)));
        // Even an admitted peer's message goes through the queue, so that it waits for other comparisons.
        self.held.push(message);
        self.release(now, deliver);
        debug_assert!(
            role.is_none() || !self.held.is_empty(),
            "the message that begins a comparison is held"
        );
        role.map(|role| Sender { id, role, is_campaigning })
    }

    /// Ends the comparison with `peer`, and delivers or drops its held messages according to `admission`.
    pub fn decide(&mut self, peer: u64, admission: Admission, now: Duration, deliver: &dyn Fn(Message)) {
        // `Once` expires immediately, so the next `receive` finds no state for this peer.
        let until = if admission == Admission::Once { now } else { now + self.silence };
        self.peers.insert(peer, PeerState::Decided { admission, until });
        if admission == Admission::WithoutSnapshots {
            self.damaged.insert(peer);
        }
        self.held.retain(|message| match admission {
            _ if message.from() != peer => true,
            Admission::Rejected => false,
            // The peer may have campaigned or won while it was being compared. Messages beyond its admission
            // are dropped. Raft repeats them, and the repetition starts the stricter comparison.
            Admission::UntilItCampaigns => !is_from_leader(message) && !is_vote_request(message),
            Admission::UntilItLeads => !is_from_leader(message),
            Admission::Full | Admission::WithoutSnapshots | Admission::Once => true,
        });
        self.release(now, deliver);
    }

    /// Whether the snapshots of `peer` are ignored because its records were shown to be damaged.
    pub(crate) fn is_damaged(&self, peer: u64) -> bool {
        self.damaged.contains(&peer)
    }

    /// Accepts the snapshots of `peer` again. Call it once the peer has the same hash as this member or a
    /// majority.
    pub fn clear_damage(&mut self, peer: u64) {
        self.damaged.remove(&peer);
    }

    /// Delivers the held messages, unless a comparison runs. Heartbeats go first, so that raft learns of a
    /// rolled-back log before it sees a vote request.
    fn release(&mut self, now: Duration, deliver: &dyn Fn(Message)) {
        if self.peers.values().any(|state| *state == PeerState::Comparing) {
            return;
        }
        self.held.sort_by_key(|message| message.r#type() != MessageType::MsgHeartbeat);
        for message in std::mem::take(&mut self.held) {
            self.pass(message, now, deliver);
        }
    }

    /// Delivers `message` unless it is a damaged peer's snapshot, and notes what it shows about campaigns and
    /// contact.
    fn pass(&mut self, message: Message, now: Duration, deliver: &dyn Fn(Message)) {
        let peer = message.from();
        if message.r#type() == MessageType::MsgSnap && self.damaged.contains(&peer) {
            // The leader would send its snapshot again at once for as long as this member answers, so all its
            // messages are dropped for a while. A running comparison keeps its state, since `decide` will
            // follow.
            if self.peers.get(&peer) != Some(&PeerState::Comparing) {
                let rejected =
                    PeerState::Decided { admission: Admission::Rejected, until: now + self.silence };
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
        // Only a leader gets heartbeat responses, so either kind of message shows a working leadership.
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
