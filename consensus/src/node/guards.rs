//! Two fixes of etcd's raft that the `raft` crate 0.7 lacks, applied to messages before it sees them.
//!
//! * A delayed rejection must not lower a follower's next index to its match index or below: the leader would
//!   resend acknowledged entries, or a whole snapshot if they are compacted.
//! * A follower's ReadIndex request waits for the leader's first commit. The crate drops it, which stalls
//!   reads after an election until the follower retries.

use raft::StateRole;
use raft::eraftpb::{Message, MessageType};

use super::{Node, departure};

impl Node {
    /// Returns the message to pass to raft; `None` if it is stale or deferred.
    pub(super) fn guard(&mut self, mut message: Message) -> Option<Message> {
        let raft = &self.raw.raft;
        let sender = raft.prs().get(message.from).filter(|_| raft.state == StateRole::Leader);
        let Some(matched) = sender.map(|progress| progress.matched) else { return Some(message) };
        match message.msg_type {
            MessageType::MsgAppendResponse if message.reject && message.term == raft.term => {
                // The follower has acknowledged this index in this term, so its rejection is outdated. A
                // follower that has really lost the entry is detected by `loss_guard` instead.
                if message.index <= matched {
                    return None;
                }
                let hint = match message.log_term {
                    0 => message.reject_hint,
                    term => raft.raft_log.find_conflict_by_term(message.reject_hint, term).0,
                };
                // A `log_term` of 0 makes raft use the hint unchanged.
                (message.reject_hint, message.log_term) = (hint.max(matched), 0);
                Some(message)
            }
            MessageType::MsgReadIndex if !raft.commit_to_current_term() => {
                // Keep only each member's newest request: its answer completes that member's earlier read
                // rounds too.
                self.deferred_reads.retain(|earlier| earlier.from != message.from);
                self.deferred_reads.push(message);
                None
            }
            _ => Some(message),
        }
    }

    /// Passes deferred ReadIndex requests to raft once the leader has committed an entry of its term. Before
    /// that, its commit index may be behind writes that an earlier leader has acknowledged. Deferring a
    /// request is safe, because raft takes the index and confirms the leadership only afterwards.
    pub(super) fn release_reads(&mut self) {
        if self.deferred_reads.is_empty() {
            return;
        }
        if self.raw.raft.state != StateRole::Leader || departure::departed(&self.raw) {
            // Dropping the reads is safe: their senders retry with the next leader.
            self.deferred_reads.clear();
        } else if self.raw.raft.commit_to_current_term() {
            for request in std::mem::take(&mut self.deferred_reads) {
                // Only responses and local messages can be refused.
                let _ = self.raw.step(request);
            }
        }
    }
}
