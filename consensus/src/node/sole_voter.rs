//! Keeps a sole voter from leading beside the cluster that it has forgotten.
//!
//! The first member of a cluster that grew is configured as its only voter. If it loses its disk, it derives the same ids again, and
//! needs nobody's vote. It knows no peer to ask, but the others still address it. So it can listen for them before it campaigns,
//! and it halts when it hears a leader that its membership does not list.

use raft::StateRole;
use raft::eraftpb::{Message, MessageType};

use super::{Node, NodeError};

/// Who proves to a listening sole voter that its cluster exists without it.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Witness {
    /// Only a leader. A restore must be able to start beside old members that have lost their quorum.
    Leader,
    /// Any peer.
    AnyPeer,
}

/// The time before a sole voter campaigns.
#[derive(Clone, Copy)]
pub(super) struct Listening {
    ticks: usize,
    witness: Witness,
}

impl Listening {
    /// What is left after one more tick.
    pub(super) fn tick(self) -> Option<Self> {
        (self.ticks > 1).then(|| Listening { ticks: self.ticks - 1, ..self })
    }
}

impl Node {
    /// Keeps a sole voter from campaigning for `ticks`, and halts it if an unlisted `witness` addresses it meanwhile.
    #[doc(hidden)]
    pub fn listen_before_leading(&mut self, ticks: usize, witness: Witness) {
        self.sole_listening = Some(Listening { ticks, witness });
    }

    /// Reports that `peer` has tried to connect to this member, by its member id and cluster id.
    #[doc(hidden)]
    pub fn dialed_by(&mut self, peer: u64) {
        let is_witness = self.sole_listening.is_some_and(|listening| listening.witness == Witness::AnyPeer);
        if is_witness && self.is_unlisted_by_sole_voter(peer) {
            self.loss_guard.unlisted_peer = Some(peer);
        }
    }

    /// The peer that has shown that this sole voter's cluster has other members. The node then ignores all input.
    #[doc(hidden)]
    pub fn unlisted_peer(&self) -> Option<u64> {
        self.loss_guard.unlisted_peer
    }

    /// Whether the time of [`Node::listen_before_leading`] still runs.
    pub(crate) fn listens_before_leading(&self) -> bool {
        self.sole_listening.is_some()
    }

    /// Refuses the message of an unlisted peer before it can change a sole voter's term or log.
    pub(super) fn check_sender(&mut self, message: &Message) -> Result<(), NodeError> {
        use MessageType::{MsgAppend, MsgHeartbeat, MsgSnapshot};
        let raft = &self.raw.raft;
        let is_from_leader = matches!(message.msg_type, MsgHeartbeat | MsgAppend | MsgSnapshot);
        // A removed leader's last messages may still arrive, but they have an earlier term than its successor.
        let is_from_rival = is_from_leader && raft.state == StateRole::Leader && message.term >= raft.term;
        if !(is_from_rival || self.listens_before_leading()) || !self.is_unlisted_by_sole_voter(message.from)
        {
            return Ok(());
        }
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
