//! Safeguards against a member that has lost acknowledged entries or its vote.
//!
//! Raft assumes that a member keeps every entry it acknowledged and votes once a term. A member whose disk
//! was wiped or rolled back breaks both unknowingly, and its vote can elect a leader that lacks committed
//! entries. Two mechanisms prevent that:
//!
//! * **The leader's heartbeat reveals the loss.** Its commit index never exceeds what this member
//!   acknowledged to that leader in that term. So an index beyond the end of the log proves lost entries,
//!   even if messages were reordered or duplicated. The node then halts.
//! * **A restarted member defers vote requests** for a few ticks, so that a leader's heartbeat can arrive
//!   first.
//!
//! If a majority was rolled back, it elects a leader that lacks committed entries, and that leader writes
//! other entries in their place, perhaps in the same term. Raft does not read appends below the commit index,
//! so a member that still has the old entries would diverge without noticing. The node therefore compares
//! such appends with its log, and halts if they differ.
//!
//! A halted node emits no `Ready`, so it sends and writes nothing more. The halt is only in memory: the host
//! must stop the member, and must not let it vote with this log after a restart. The deferral is no proof
//! either, because without a leader no heartbeat reveals the loss.

use raft::eraftpb::{Entry, EntryType, Message, MessageType};
use raft::{GetEntriesContext, INVALID_ID, StateRole};

use super::{Node, NodeError, convert};

/// Entries that a member acknowledged and no longer has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LostEntries {
    /// The leader that received the acknowledgement.
    pub leader: u64,
    /// The highest committed index that this member is known to have acknowledged.
    pub confirmed: u64,
    /// The last index in its log.
    pub last: u64,
}

/// Detected data loss, and deferred vote requests.
#[derive(Default)]
pub(super) struct LossGuard {
    lost: Option<LostEntries>,
    diverged_at: Option<u64>,
    /// See [`Node::unlisted_peer`].
    pub(super) unlisted_peer: Option<u64>,
    listening_ticks: usize,
    /// The latest deferred request of each candidate.
    requests: Vec<Message>,
}

impl LossGuard {
    /// Whether the log is known to be unfit for this cluster.
    pub(super) fn is_halted(&self) -> bool {
        self.lost.is_some() || self.diverged_at.is_some() || self.unlisted_peer.is_some()
    }

    /// Whether vote requests are still deferred after startup.
    pub(super) fn is_listening(&self) -> bool {
        self.listening_ticks > 0
    }

    /// Defers a vote request while a leader's heartbeat may still arrive. Returns any other message.
    pub(super) fn defer_vote(&mut self, message: Message) -> Option<Message> {
        if !self.is_listening() || !convert::is_vote_request(message.msg_type) {
            return Some(message);
        }
        self.requests.retain(|earlier| earlier.from != message.from);
        self.requests.push(message);
        None
    }

    /// Advances by one tick. Returns the deferred requests that are now due.
    pub(super) fn tick(&mut self) -> Vec<Message> {
        self.listening_ticks = self.listening_ticks.saturating_sub(1);
        if self.listening_ticks == 0 { std::mem::take(&mut self.requests) } else { Vec::new() }
    }
}

impl Node {
    /// Refuses a message that shows this member's log to be unfit for the cluster. The node then halts, and
    /// neither leads nor knows a leader: it would otherwise accept proposals and reads that it never serves.
    pub(super) fn check_for_loss(&mut self, message: &Message) -> Result<(), NodeError> {
        let checked = self
            .check_sender(message)
            .and_then(|()| self.check_heartbeat(message))
            .and_then(|()| self.check_append(message));
        if self.loss_guard.is_halted() {
            let term = self.term();
            self.raw.raft.become_follower(term, INVALID_ID);
        }
        checked
    }

    /// Whether `message` asks for a vote that raft would grant, although the candidate's log ends before a
    /// committed entry. Raft compares the last terms first, and this candidate's is higher. Such a log can
    /// exist only after a disk was lost. If the candidate won, it could commit nothing, and its heartbeats
    /// would keep the healthy members from electing another leader.
    pub(super) fn is_from_stale_candidate(&self, message: &Message) -> bool {
        let log = &self.raw.raft.raft_log;
        convert::is_vote_request(message.msg_type)
            && message.log_term > log.last_term()
            && message.index < log.committed
    }

    /// Rejects a heartbeat whose commit index is beyond the log, and records the loss.
    fn check_heartbeat(&mut self, message: &Message) -> Result<(), NodeError> {
        let raft = &self.raw.raft;
        let last = self.raw.raft.raft_log.last_index();
        // Raft ignores the commit index of a deposed leader, and so does this check. Ordinary truncation is
        // not the reason: it never removes the committed entries that a heartbeat refers to.
        let current = message.msg_type == MessageType::MsgHeartbeat && message.term >= raft.term;
        if !current || message.commit <= last {
            return Ok(());
        }
        // The loss is proved even if this member leads the heartbeat's term: it can have won that term only
        // because votes were forgotten. The other leader does not halt in turn. It has acknowledged nothing
        // to this member, so this member's heartbeats to it carry no commit index.
        self.loss_guard.lost = Some(LostEntries { leader: message.from, confirmed: message.commit, last });
        Err(NodeError::BadMessage("heartbeat commits entries that the local log has lost"))
    }

    /// Refuses an append that contradicts a committed entry, and halts the node.
    fn check_append(&mut self, message: &Message) -> Result<(), NodeError> {
        let raft = &self.raw.raft;
        let log = &self.raw.raft.raft_log;
        // Raft takes no entries from an append of an earlier term, and a deposed leader's uncommitted entries
        // may rightly differ from the committed ones.
        let from_leader =
            message.term > raft.term || message.term == raft.term && raft.state != StateRole::Leader;
        if message.msg_type != MessageType::MsgAppend || !from_leader {
            return Ok(());
        }
        let committed = log.first_index()..=log.committed;
        let diverged_at =
            if committed.contains(&message.index) && !log.match_term(message.index, message.log_term) {
                Some(message.index)
            } else {
                self.first_difference(&message.entries)
            };
        self.loss_guard.diverged_at = diverged_at;
        diverged_at.map_or(Ok(()), |_| Err(NodeError::BadMessage("append contradicts a committed entry")))
    }

    /// The index of the first of the consecutive entries `sent` that differs from a committed one.
    fn first_difference(&self, sent: &[Entry]) -> Option<u64> {
        let log = &self.raw.raft.raft_log;
        let low = sent.first()?.index.max(log.first_index());
        let high = sent.last()?.index.min(log.committed) + 1;
        if low >= high {
            return None;
        }
        // The local entries are fetched in one read, because they may be on disk. Compacted entries cannot be
        // compared. Neither can unreadable ones, which the log records for the replica to handle.
        let own = log.slice(low, high, raft::NO_LIMIT, GetEntriesContext::empty(false)).ok()?;
        let overlap = sent.iter().skip_while(|entry| entry.index < low);
        own.iter().zip(overlap).find(|(own, sent)| !is_same(own, sent)).map(|(own, _)| own.index)
    }

    /// The index of a committed entry that differs in a leader's log, once one was seen. The node then
    /// ignores all input.
    #[doc(hidden)]
    pub fn diverged_at(&self) -> Option<u64> {
        self.loss_guard.diverged_at
    }

    /// The lost entries, once a leader's heartbeat has revealed them. The node then ignores all input and
    /// must not be restarted with this log: its vote could elect a leader that lacks committed entries.
    #[doc(hidden)]
    pub fn lost_entries(&self) -> Option<LostEntries> {
        self.loss_guard.lost
    }

    /// Defers vote requests for `ticks`, so that a leader's heartbeat can arrive first. Call it at every
    /// startup, except when bootstrapping a new cluster.
    #[doc(hidden)]
    pub fn listen_first(&mut self, ticks: usize) {
        self.loss_guard.listening_ticks = ticks;
    }
}

/// Whether two entries are the same. Only the payloads of normal entries are compared, because each initial
/// member encodes the bootstrap membership changes itself, and the encodings may differ.
fn is_same(own: &Entry, sent: &Entry) -> bool {
    (own.term, own.entry_type) == (sent.term, sent.entry_type)
        && (own.entry_type != EntryType::EntryNormal || own.data == sent.data)
}
