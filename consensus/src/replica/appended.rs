//! Finds the proposals that this member appended as the leader and that can never commit, so that they can be
//! proposed again.
//!
//! A leader keeps a *record* of the term and index of each proposal that it appends. An entry never changes
//! its term or index, and terms never decrease along the log. So once an entry of a later term has committed
//! and the proposal has not, the proposal is *lost*: it can never commit.
//!
//! Dropping a record is always safe, because the client then waits for the entry or for its timeout. Keeping
//! the record of a proposal that has committed would apply that proposal twice. So **every committed entry
//! must pass through [`Appended::settle`], in order**.
//!
//! A snapshot skips entries, so the caller drops all records when one arrives. Losing the leadership, or
//! having the entry overwritten here, proves nothing: another member may have the entry, be elected, and
//! commit it.

use crate::pb::raftpb::Entry;
use std::collections::VecDeque;

struct Record<P> {
    term: u64,
    index: u64,
    proposal: P,
}

/// The uncommitted proposals, ordered by term and then by index.
pub(super) struct Appended<P>(VecDeque<Record<P>>);

impl<P> Appended<P> {
    pub(super) fn new() -> Self {
        Appended(VecDeque::new())
    }

    /// Records that `proposal` has become the entry of this term and index.
    pub(super) fn record(&mut self, term: u64, index: u64, proposal: P) {
        let is_in_order = self.0.back().is_none_or(|last| (last.term, last.index) < (term, index));
        assert!(is_in_order, "a leader appends in order, and its term never falls");
        self.0.push_back(Record { term, index, proposal });
    }

    /// Drops the records of the proposals among the next `committed` entries, and returns the proposals that
    /// are lost.
    pub(super) fn settle(&mut self, committed: &[Entry]) -> Vec<P> {
        let mut lost = Vec::new();
        for entry in committed {
            let position = (entry.term(), entry.index());
            while self.0.front().is_some_and(|record| (record.term, record.index) <= position) {
                // A record of the entry's own term has committed. A record of an earlier term would have been
                // dropped by its own entry if it had committed, so it is lost.
                let replaced = self.0.pop_front().filter(|record| record.term < entry.term());
                lost.extend(replaced.map(|record| record.proposal));
            }
        }
        lost
    }

    /// Drops the records of the proposals that `keep` rejects.
    pub(super) fn retain(&mut self, keep: impl Fn(&P) -> bool) {
        self.0.retain(|record| keep(&record.proposal));
    }
}
