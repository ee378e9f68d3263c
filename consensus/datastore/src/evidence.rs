//! What a database has confirmed, and so must show from then on.

use crate::{Batch, Head, Position};

/// Commits that a member knows to be durable. A server that lacks them is stale, or has lost data.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Evidence {
    /// A term whose claim was confirmed.
    pub term: u64,
    /// An index that the log has reached.
    pub index: u64,
    /// The end of a confirmed batch.
    pub position: Option<Position>,
}

impl Evidence {
    /// Whether a log with this head lacks a commit. `next` is its first batch that ends after [`Evidence::position`].
    pub fn refutes(&self, head: &Head, next: Option<&Batch>) -> bool {
        let has_diverged = |known: Position| {
            !extends(head.last, known)
                || next.is_some_and(|next| next.previous.index <= known.index && next.previous != known)
        };
        head.term < self.term || head.last.index < self.index || self.position.is_some_and(has_diverged)
    }
}

/// Whether a log that ends at `last` can contain the position `known`.
pub(crate) fn extends(last: Position, known: Position) -> bool {
    last.index > known.index || last == known
}
