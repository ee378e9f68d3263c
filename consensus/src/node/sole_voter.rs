//! Keeps a sole voter from leading beside the cluster that it has forgotten.
//!
//! The first member of a cluster that has grown is still configured as the only voter. If it loses its disk,
//! it derives the same member and cluster ids again, and needs nobody's vote to lead. It knows no peer that
//! it could ask, but the other members still send to it. So it can listen for them before it campaigns, and
//! it halts when it hears a leader that its membership does not list.

use raft::StateRole;
use raft::eraftpb::{Message, MessageType};

use super::{Node, NodeError};

/// Which peers prove to a listening sole voter that its cluster has other members.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Witness {
    /// Only a leader. A restored member must be able to start beside old members that have lost their quorum.
    Leader,
    /// Any peer. This is for a log that began empty, and for a member that has halted before.
    AnyPeer,
}

/// The state of a sole voter that listens for peers before it campaigns.
#[derive(Clone, Copy)]
pub(super) struct Listening {
    ticks: usize,
    witness: Witness,
}

impl Listening {
    /// The state after one more tick; `None` once the time is over.
    pub(super) fn tick(self) -> Option<Self> {
        (self.ticks > 1).then(|| Listening { ticks: self.ticks - 1, ..self })
    }
}

impl Node {
    /// Keeps a sole voter from campaigning for `ticks`, and halts it if an unlisted `witness` addresses it
    /// meanwhile. The host calls this before a sole voter's first campaign. `ticks` must leave a peer time to
    /// reach this member: afterwards it leads, and accepts writes until a rival leader reaches it.
    #[doc(hidden)]
    pub fn listen_before_leading(&mut self, ticks: usize, witness: Witness) {
        self.sole_listening = Some(Listening { ticks, witness });
    }

    /// Reports that `peer` has tried to connect to this member, by its member id and cluster id. The attempt
    /// counts only while this member listens. Later, a member that was just added may connect before its
    /// addition is applied here.
    #[doc(hidden)]
    pub fn dialed_by(&mut self, peer: u64) {
        let is_witness = self.sole_listening.is_some_and(|listening| listening.witness == Witness::AnyPeer);
        if is_witness && self.is_unlisted_by_sole_voter(peer) {
            self.loss_guard.unlisted_peer = Some(peer);
        }
    }

    /// The peer that has shown that this sole voter's cluster has other members. The node then ignores all
    /// input. That halt is only in memory: the host must stop the member, and store the refusal. The server
    /// does so, and listens for [`Witness::AnyPeer`] at the next startup.
    #[doc(hidden)]
    pub fn unlisted_peer(&self) -> Option<u64> {
        self.loss_guard.unlisted_peer
    }

    /// Whether this member is still listening; see [`Node::listen_before_leading`].
    pub(crate) fn listens_before_leading(&self) -> bool {
        self.sole_listening.is_some()
    }

    /// Refuses the message of an unlisted peer before it can change a sole voter's term or log.
    ///
    /// The check applies only while this member listens or leads. No member can be added without an entry
    /// that the sole voter commits, so a rival shows that this log is not the cluster's. In any other state,
    /// this member may only be behind, and must accept a leader that it does not know yet.
    pub(super) fn check_sender(&mut self, message: &Message) -> Result<(), NodeError> {
        use MessageType::{MsgAppend, MsgHeartbeat, MsgSnapshot};
        let raft = &self.raw.raft;
        let is_from_leader = matches!(message.msg_type, MsgHeartbeat | MsgAppend | MsgSnapshot);
        // A rival needs at least this member's term. The last messages of a removed leader may still arrive,
        // but they have an earlier term than its successor, and prove nothing.
        let is_from_rival = is_from_leader && raft.state == StateRole::Leader && message.term >= raft.term;
        if !(is_from_rival || self.listens_before_leading()) || !self.is_unlisted_by_sole_voter(message.from)
        {
            return Ok(());
        }
        // While this member listens, a leader of any term halts it. The server listens only if its log has
        // seen no election, and so cannot have removed that leader, or if the member has halted before.
        if is_from_leader {
            self.loss_guard.unlisted_peer = Some(message.from);
        } else {
            self.dialed_by(message.from);
        }
        Err(NodeError::UnknownSender(message.from))
    }

    fn is_unlisted_by_sole_voter(&self, peer: u64) -> bool {
        self.raw.raft.prs().get(peer).is_none() && self.conf_state().voters == [self.id()]
    }
}
