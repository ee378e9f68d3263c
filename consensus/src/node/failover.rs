//! The operations that a fast failover needs, and that the `raft` crate lacks. The replica decides when to
//! use them.

use bytes::Bytes;
use raft::eraftpb::{Entry, Message, MessageType};
use raft::{INVALID_ID, StateRole};

use super::Node;

impl Node {
    /// The leader of the current term, if it is known and is another member.
    pub(crate) fn followed_leader(&self) -> Option<u64> {
        let raft = &self.raw.raft;
        (raft.state == StateRole::Follower && raft.leader_id != INVALID_ID).then_some(raft.leader_id)
    }

    /// The index that the next proposal gets, if this member leads.
    pub(crate) fn next_proposal_index(&self) -> Option<u64> {
        self.leads_in(self.term()).then(|| self.raw.raft.raft_log.last_index() + 1)
    }

    /// Sends proposals to the [followed leader](Node::followed_leader), stamped with its term, and returns
    /// that term.
    ///
    /// The term and the addressee are read together, because etcd panics on a stamp of a term that another
    /// member leads.
    ///
    /// The caller has checked that there is a followed leader, and that it has declared support for stamps.
    /// That leader appends the proposals in this term or not at all, which lets the replica prove them lost.
    pub(crate) fn forward_stamped(&mut self, payloads: Vec<Bytes>) -> u64 {
        let raft = &mut self.raw.raft;
        let message = Message {
            msg_type: MessageType::MsgPropose,
            from: raft.id,
            to: raft.leader_id,
            term: raft.term,
            entries: payloads.into_iter().map(|data| Entry { data, ..Default::default() }).collect(),
            ..Default::default()
        };
        raft.msgs.push(message);
        raft.term
    }

    /// Whether a campaign before the election timeout is harmless. It must begin with a pre-vote, which the
    /// members that still hear the leader ignore. After a restart, a heartbeat must also have had the time to
    /// reveal a lost disk.
    pub(crate) fn may_campaign_early(&self) -> bool {
        let raft = &self.raw.raft;
        raft.pre_vote && raft.check_quorum && !self.loss_guard.is_listening()
    }

    /// Makes this follower answer vote requests, until it hears from a leader. Its term, vote and election
    /// timer stay.
    ///
    /// With `check_quorum`, raft ignores vote requests for an election timeout after it has heard a leader.
    /// That only protects a working leader from disruption. The vote still counts once a term, and ReadIndex
    /// asks a quorum instead of relying on that time.
    pub(crate) fn forget_leader(&mut self) {
        self.raw.raft.leader_id = INVALID_ID;
    }

    /// Whether the newest unsent message grants a pre-vote to `candidate`.
    pub(crate) fn has_granted_pre_vote(&self, candidate: u64) -> bool {
        self.raw.raft.msgs.last().is_some_and(|message| {
            message.msg_type == MessageType::MsgRequestPreVoteResponse
                && message.to == candidate
                && !message.reject
        })
    }

    /// Ignores the answers to this member's pre-vote, if it runs one. The election timer keeps running. A
    /// pre-vote changes neither the term nor the vote, so only the role has to be reverted.
    pub(crate) fn withdraw_pre_vote(&mut self) {
        if self.raw.raft.state == StateRole::PreCandidate {
            self.raw.raft.state = StateRole::Follower;
        }
    }

    /// The shortest election timeout, in ticks.
    pub(crate) fn election_ticks(&self) -> usize {
        self.raw.raft.election_timeout()
    }
}
