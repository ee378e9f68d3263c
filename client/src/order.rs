//! The highest revision that an ordered client has seen.

use std::{
    fmt,
    sync::atomic::{AtomicI64, Ordering},
};

/// The highest revision that the clones of an ordered client have seen.
#[derive(Default)]
pub(crate) struct Order {
    highest: AtomicI64,
    /// Whether the first revision must be the cluster's current one.
    starts_current: bool,
}

impl Order {
    /// An order that starts at the cluster's current revision.
    pub(crate) fn from_now() -> Self {
        Order { starts_current: true, ..Order::default() }
    }

    /// Whether the next read must be linearizable, because the revision to start at is still unknown.
    pub(crate) fn needs_quorum(&self) -> bool {
        self.starts_current && self.highest() == 0
    }

    /// The highest revision so far.
    pub(crate) fn highest(&self) -> i64 {
        self.highest.load(Ordering::Acquire)
    }

    pub(crate) fn saw(&self, revision: i64) {
        self.highest.fetch_max(revision, Ordering::AcqRel);
    }
}

impl fmt::Debug for Order {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.highest())
    }
}
