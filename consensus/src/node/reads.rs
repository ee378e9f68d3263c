//! ReadIndex requests.
//!
//! A leader confirms a read by sending heartbeats that carry the request's context, and raft matches the
//! responses by that context alone. A duplicate of an old request would put its context in the queue again.
//! Duplicates of the old heartbeat responses would then confirm that request and all reads before it, even at
//! a deposed leader. So the leader appends a unique *round number* to the context of each request that it
//! accepts, and strips the number from its answer.

use bytes::Bytes;
use raft::StateRole;
use raft::eraftpb::{Message, MessageType};

use super::{Node, NodeError, ReadState, departure};
use crate::pb::raftpb;

const ROUND_BYTES: usize = size_of::<u64>();

impl Node {
    /// Requests an index at which a read is linearizable. The result arrives as a [`ReadState`] with this id,
    /// or never: then retry with a new id.
    ///
    /// Responses are matched by id alone, so an old response to a reused id would permit a stale read. The
    /// node checks only that its ids increase. The caller must keep them unique across all members and
    /// restarts.
    ///
    /// # Errors
    /// [`NodeError::NoLeader`] and [`NodeError::NotReady`] mean that no result will arrive;
    /// [`NodeError::ReadIdReused`].
    pub fn read_index(&mut self, id: u64) -> Result<(), NodeError> {
        let raft = &self.raw.raft;
        // A departed leader has applied its own removal. With one voter left, raft would take it for that
        // voter, and would respond without confirming its leadership.
        if raft.leader_id == 0 || departure::departed(&self.raw) {
            return Err(NodeError::NoLeader);
        }
        // Until its first commit, a leader's commit index may be behind writes that an earlier leader has
        // acknowledged. Raft would drop the request without an error.
        if raft.state == StateRole::Leader && !raft.commit_to_current_term() {
            return Err(NodeError::NotReady);
        }
        if id <= self.last_read_id {
            return Err(NodeError::ReadIdReused);
        }
        self.last_read_id = id;
        let context = self.with_round_number(&id.to_be_bytes());
        self.raw.read_index(context);
        Ok(())
    }

    /// Adds a round number to `message`, if it is a peer's ReadIndex request.
    ///
    /// `Node::step` then applies the leader's conditions of [`Node::read_index`]: a departed leader drops the
    /// request, and a new leader defers it until its first commit.
    pub(super) fn number_read(&mut self, message: &mut Message) {
        if message.msg_type == MessageType::MsgReadIndex {
            for entry in &mut message.entries {
                entry.data = self.with_round_number(&entry.data).into();
            }
        }
    }

    /// Appends the next round number to `context` if this member leads. A follower only forwards the request,
    /// and leaves the context unchanged. The numbers may restart with the process: the member then needs a
    /// new term to lead, and raft ignores the responses of earlier terms.
    fn with_round_number(&mut self, context: &[u8]) -> Vec<u8> {
        if self.raw.raft.state != StateRole::Leader {
            return context.to_vec();
        }
        self.last_read_round += 1;
        [context, &self.last_read_round.to_be_bytes()].concat()
    }
}

/// Removes the round number from a ReadIndex response, so that the requester recognizes its context.
pub(super) fn strip_round_number(mut message: raftpb::Message) -> raftpb::Message {
    if message.r#type() == raftpb::MessageType::MsgReadIndexResp {
        for context in message.entries.iter_mut().filter_map(|entry| entry.data.as_mut()) {
            Bytes::truncate(context, context.len().saturating_sub(ROUND_BYTES));
        }
    }
    message
}

/// The result of one of this member's requests. The id is the first eight bytes of the context. A leader's
/// own request is answered without a message, so its round number still follows the id. A shorter context
/// belongs to no request of this member, and gives `None`.
pub(super) fn read_state(state: raft::ReadState) -> Option<ReadState> {
    Some(ReadState { id: u64::from_be_bytes(*state.request_ctx.first_chunk()?), index: state.index })
}
