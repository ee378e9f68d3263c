//! Finds the forwarded proposals that can never commit, so that they can be proposed again.
//!
//! A follower *stamps* a proposal with the leader's term. The receiver appends it only while it leads in that term, and never
//! forwards it (see [`admit`]), so it becomes an entry of that term or none at all. Terms never fall along the log. Once an entry
//! of a later term has committed and the proposal has not, it is therefore lost for good.
//!
//! Dropping a record is always safe: the client then waits for the entry or its timeout. Keeping the record of a proposal that
//! has committed would apply it twice, so **every committed entry must pass through [`Stamped::settle`], in order**.

use crate::node::Node;
use crate::pb::raftpb::{Entry, Message};
use bytes::Bytes;
use std::collections::BTreeMap;

/// Whether a forwarded proposal has a stamp. Raft's own have no term.
pub(super) fn has_stamp(proposal: &Message) -> bool {
    proposal.term() != 0
}

/// Returns a peer's proposal as raft takes it, or `None` if it is stamped with a term in which `node` does not lead.
/// The result has no stamp, so it must be passed to raft at once and never be queued.
pub(super) fn admit(proposal: Message, node: &Node) -> Option<Message> {
    (!has_stamp(&proposal) || node.leads_in(proposal.term())).then(|| Message { term: None, ..proposal })
}

/// A payload, which is all that an entry shows of its proposal. The checksum comes first to keep comparisons short.
type Key = (u32, Bytes);

fn key(payload: Bytes) -> Key {
    (crc32c::crc32c(&payload), payload)
}

/// The latest attempt to get a proposal into the log.
struct Attempt<P> {
    term: u64,
    proposal: P,
}

/// This member's stamped proposals whose fate is unknown. A proposal is either here or in the queue, never in both.
pub(super) struct Stamped<P> {
    attempts: BTreeMap<Key, Attempt<P>>,
    /// The term of the newest committed entry. No attempt has a lower one.
    committed_term: u64,
}

impl<P> Stamped<P> {
    pub(super) fn new() -> Self {
        Stamped { attempts: BTreeMap::new(), committed_term: 0 }
    }

    /// Records that `proposal` was sent to the leader of `term`.
    pub(super) fn record(&mut self, payload: Bytes, term: u64, proposal: P) {
        self.attempts.insert(key(payload), Attempt { term, proposal });
    }

    /// Takes the proposals of a message that never left this member. The report can come so late that a proposal was
    /// found lost and sent again, so it counts only for an attempt of the same term.
    pub(super) fn take_undelivered(&mut self, message: Message) -> Vec<P> {
        let term = message.term();
        let take = |entry: Entry| {
            let key = key(entry.data.unwrap_or_default());
            self.attempts.get(&key).filter(|attempt| attempt.term == term)?;
            self.attempts.remove(&key).map(|attempt| attempt.proposal)
        };
        message.entries.into_iter().filter_map(take).collect()
    }

    /// Drops the records of the proposals among the next `committed` entries, and takes the proposals that are lost.
    pub(super) fn settle(&mut self, committed: &[Entry]) -> Vec<P> {
        for entry in committed {
            if self.attempts.is_empty() {
                break;
            }
            self.attempts.remove(&key(entry.data.clone().unwrap_or_default()));
        }
        let term = committed.last().map_or(0, Entry::term);
        if term <= self.committed_term {
            return Vec::new();
        }
        self.committed_term = term;
        let (lost, open): (BTreeMap<_, _>, _) =
            std::mem::take(&mut self.attempts).into_iter().partition(|(_, attempt)| attempt.term < term);
        self.attempts = open;
        lost.into_values().map(|attempt| attempt.proposal).collect()
    }

    /// Drops the records of the proposals that `keep` rejects.
    pub(super) fn retain(&mut self, keep: impl Fn(&P) -> bool) {
        self.attempts.retain(|_, attempt| keep(&attempt.proposal));
    }
}
