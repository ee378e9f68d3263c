//! Safeguards against a member that has lost acknowledged entries or its vote.
//!
//! Raft counts on members' disks: what a member has confirmed is in its log for good, and it votes once a term. One
//! whose disk was wiped, or that was given an older copy of its data, breaks both without knowing it, and its vote can
//! elect a leader that lacks committed entries. Two things keep it from that:
//!
//! * **A leader's heartbeat gives it away.** It never names a commit index above what this member has confirmed to
//!   that very leader in that very term. So one beyond the end of the log means lost entries, whatever was
//!   reordered or repeated on the way. From then on the member takes part in nothing.
//! * **A member that comes back listens first.** For a few ticks it puts requests for its vote aside: if there is a
//!   leader, its heartbeat arrives meanwhile.

use raft::StateRole;
use raft::eraftpb::{Message, MessageType};

use super::{Node, NodeError};

/// Entries that a member has confirmed and does not have any more.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LostEntries {
    /// The leader that counts on them.
    pub leader: u64,
    /// The highest index that this member is known to have confirmed, and that is committed.
    pub confirmed: u64,
    /// The last index in its log.
    pub last: u64,
}

/// What is known about the gaps in a member's memory.
#[derive(Default)]
pub(super) struct Memory {
    pub(super) lost: Option<LostEntries>,
    listening_ticks: usize,
    /// The last request of each candidate that came meanwhile.
    requests: Vec<Message>,
}

impl Memory {
    /// Puts a request for a vote aside while there may be a leader that was not heard of yet. Gives back every
    /// other message.
    pub(super) fn put_aside(&mut self, message: Message) -> Option<Message> {
        let asks = matches!(message.msg_type, MessageType::MsgRequestVote | MessageType::MsgRequestPreVote);
        if self.listening_ticks == 0 || !asks {
            return Some(message);
        }
        self.requests.retain(|earlier| earlier.from != message.from);
        self.requests.push(message);
        None
    }

    /// A tick has passed. Returns the requests that need an answer now.
    pub(super) fn tick(&mut self) -> Vec<Message> {
        self.listening_ticks = self.listening_ticks.saturating_sub(1);
        if self.listening_ticks == 0 { std::mem::take(&mut self.requests) } else { Vec::new() }
    }
}

impl Node {
    /// Refuses a heartbeat that cannot be meant for a log that is whole, and keeps in mind what it gives away.
    pub(super) fn check_heartbeat(&mut self, message: &Message) -> Result<(), NodeError> {
        let (raft, last) = (&self.raw.raft, self.raw.raft.raft_log.last_index());
        // One of an earlier term may speak of entries that a later leader has replaced.
        let current = message.msg_type == MessageType::MsgHeartbeat && message.term >= raft.term;
        if !current || message.commit <= last {
            return Ok(());
        }
        // Two leaders of one term say nothing about this log.
        if raft.state != StateRole::Leader || message.term > raft.term {
            self.memory.lost = Some(LostEntries { leader: message.from, confirmed: message.commit, last });
        }
        Err(NodeError::BadMessage("that takes entries for committed which this log has lost"))
    }

    /// Entries that this member has confirmed and does not have any more, once a leader has said so. It then
    /// ignores everything, and must not be started again with this log: its vote could make a leader of a member
    /// that lacks committed entries.
    pub fn lost_entries(&self) -> Option<LostEntries> {
        self.memory.lost
    }

    /// Lets requests for this member's vote wait for so many ticks, in which a leader can make itself heard. For
    /// every start but the very first one of a founder.
    pub fn listen_first(&mut self, ticks: usize) {
        self.memory.listening_ticks = ticks;
    }
}
