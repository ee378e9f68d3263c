//! Decides when a removed member may stop.
//!
//! A voter that has not applied the removal still counts the removed member, and may need its vote. So the
//! removed member runs until every remaining voter has confirmed the removal. A majority is not enough: if
//! the leader is lost, the voter that has not confirmed may have the longest log, and so be the only one that
//! can win an election.

use std::collections::BTreeSet;

/// What this member has heard of its own removal since it was opened. It is not stored, because voters
/// confirm again whenever the removed member contacts them.
#[derive(Default)]
pub(super) struct Removal {
    /// The remaining voters according to the last confirmation. This member's own log may not name them.
    pub(super) voters: BTreeSet<u64>,
    confirmed_by: BTreeSet<u64>,
}

impl Removal {
    pub(super) fn confirm(&mut self, from: u64, voters: BTreeSet<u64>) {
        self.confirmed_by.insert(from);
        self.voters = voters;
    }

    /// Whether any voter has confirmed the removal. A voter confirms only a removal that it has applied. It
    /// has synced the commit index or the snapshot before that, so it still knows of the removal after a
    /// crash. A confirmation always names at least its sender.
    pub(super) fn is_committed(&self) -> bool {
        !self.voters.is_empty()
    }

    /// Whether every remaining voter has confirmed the removal, so that this member may stop.
    pub(super) fn is_known_to_all(&self) -> bool {
        self.is_committed() && self.voters.is_subset(&self.confirmed_by)
    }
}
