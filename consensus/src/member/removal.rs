//! Decides when a removed member may stop.
//!
//! A voter that has not applied the removal still counts the removed member, and may need its vote. So the member runs until
//! every remaining voter has confirmed the removal. A majority is not enough: after the leader's loss, the voter that has not
//! confirmed may have the longest log, and be the only one that can win.

use std::collections::BTreeSet;

/// What this member has heard of its own removal since it was opened.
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

    pub(super) fn is_committed(&self) -> bool {
        !self.voters.is_empty()
    }

    pub(super) fn is_known_to_all(&self) -> bool {
        self.is_committed() && self.voters.is_subset(&self.confirmed_by)
    }
}
