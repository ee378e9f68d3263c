//! A leader that has removed itself.
//!
//! The removal takes effect when the leader applies it, before the followers learn that it is committed. If
//! the leader stopped then, a two-member cluster would be stuck: the remaining member still needs its vote.
//! So it keeps sending heartbeats and missing entries, but commits nothing and accepts no proposals or
//! reads. It repeatedly asks an up-to-date member to take over.
//!
//! That member may be down, or ignore a removed sender, while the heartbeats keep all others from electing anyone. So the leader
//! steps down after an election timeout in which no follower has advanced. It still votes then, and a refusal carries the commit index.
//!
//! An entry appended after its own removal could prevent that: a member with a longer log grants no vote,
//! so if it crashed before replicating the entry, a two-member cluster would be stuck permanently. It
//! therefore accepts no proposals once its removal is proposed.
//!
//! The `raft` crate has no such state. It panics when a removed leader learns that an entry is persisted,
//! locally or on a follower, so both events are intercepted.

use prost::Message as _;
use raft::eraftpb::{Message, MessageType};
use raft::{INVALID_ID, ProgressState, RawNode, StateRole, Storage};

use super::Node;
use crate::pb::raftpb;

/// Whether this node is the leader but no longer a member.
pub(super) fn departed<S: Storage>(raw: &RawNode<S>) -> bool {
    raw.raft.state == StateRole::Leader && raw.raft.prs().get(raw.raft.id).is_none()
}

/// Whether `change` removes member `id`.
pub(super) fn removes(change: &raftpb::ConfChange, id: u64) -> bool {
    change.r#type() == raftpb::ConfChangeType::ConfChangeRemoveNode && change.node_id() == id
}

/// Whether another member's proposal would remove this one.
pub(super) fn proposes_removal(message: &raftpb::Message, id: u64) -> bool {
    let changes = |entry: &raftpb::Entry| {
        entry.r#type() == raftpb::EntryType::EntryConfChange
            && raftpb::ConfChange::decode(entry.data()).is_ok_and(|change| removes(&change, id))
    };
    message.r#type() == raftpb::MessageType::MsgProp && message.entries.iter().any(changes)
}

impl Node {
    /// A tick of a departed leader.
    pub(super) fn tick_departed(&mut self) {
        self.departed_ticks += 1;
        if self.departed_ticks > self.election_ticks() {
            let term = self.term();
            return self.raw.raft.become_follower(term, INVALID_ID);
        }
        self.raw.ping();
        let raft = &mut self.raw.raft;
        let last = raft.raft_log.last_index();
        let complete = |id: &u64| raft.prs().get(*id).is_some_and(|progress| progress.matched == last);
        let Some(successor) = raft.prs().conf().voters().ids().iter().filter(complete).min() else { return };
        let message = Message {
            msg_type: MessageType::MsgTimeoutNow,
            to: successor,
            from: raft.id,
            term: raft.term,
            ..Default::default()
        };
        raft.msgs.push(message);
    }

    /// For a departed leader: handles append acknowledgements and drops ReadIndex requests. Returns any other
    /// message.
    pub(super) fn step_departed(&mut self, message: Message) -> Option<Message> {
        let raft = &mut self.raw.raft;
        if message.msg_type == MessageType::MsgReadIndex {
            // With one voter left, raft would assume that it is this node and respond at once.
            return None;
        }
        let confirmation = message.msg_type == MessageType::MsgAppendResponse && !message.reject;
        if !confirmation || message.term != raft.term {
            return Some(message);
        }
        let from = message.from;
        let progress = raft.mut_prs().get_mut(from)?;
        progress.recent_active = true;
        if progress.maybe_update(message.index) {
            self.departed_ticks = 0;
            match progress.state {
                ProgressState::Probe => progress.become_replicate(),
                ProgressState::Snapshot if progress.is_snapshot_caught_up() => progress.become_probe(),
                ProgressState::Snapshot => {}
                ProgressState::Replicate => progress.ins.free_to(message.index),
            }
            raft.send_append(from);
        }
        None
    }

    /// Records an accepted proposal; `removal` says whether it removes this member.
    pub(super) fn note_leaving(&mut self, removal: bool) {
        if removal && self.raw.raft.state == StateRole::Leader {
            self.leaving_in = self.raw.raft.term;
        }
    }

    /// Whether this member is the leader and its own removal is pending.
    pub(super) fn is_leaving(&self) -> bool {
        let raft = &self.raw.raft;
        raft.state == StateRole::Leader && self.leaving_in == raft.term && raft.has_pending_conf()
    }
}
