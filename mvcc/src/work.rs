//! Accounts for the work of a read while it runs.
//!
//! The unit is a *step*: the cost of visiting one key of the index, some nanoseconds. A read with a
//! [`Budget`] ends early once that is spent, and its partial result is discarded. A read without one pauses
//! between batches instead.

use crate::Result;
use std::{cell::Cell, cmp::Ordering};

/// Steps for looking up one record.
const RECORD_STEPS: usize = 48;
/// Bytes copied per step.
const STEP_BYTES: usize = 32;
/// Comparisons between two pauses of a sort.
const SORT_COMPARISONS: usize = 4096;

/// How much a read may do before it gives up, counted in keys visited, records read and bytes copied.
///
/// A caller that must not block tries the read with a small budget, and repeats it on another thread if that
/// fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Budget {
    steps: usize,
    records_max: usize,
    may_block: bool,
}

impl Budget {
    /// As much work as reading `records` short records.
    pub const fn of_records(records: usize) -> Self {
        Budget { steps: records.saturating_mul(RECORD_STEPS), records_max: usize::MAX, may_block: true }
    }

    /// The read also gives up rather than fetch more than `records_max` records, each of which may cost a
    /// seek.
    #[doc(hidden)]
    #[must_use]
    pub const fn fetching_at_most(self, records_max: usize) -> Self {
        Budget { records_max, ..self }
    }

    /// The read also gives up when it would wait for the disk. The bolt and LMDB engines can tell; others
    /// wait.
    #[must_use]
    pub const fn without_blocking(self) -> Self {
        Budget { may_block: false, ..self }
    }

    /// Runs `read`, which must count itself as the given [`Work`]. Returns `None`, and drops what `read` has
    /// returned, if this budget does not suffice.
    ///
    /// # Errors
    /// Those of `read`.
    pub fn attempt<T>(self, read: impl FnOnce(&Work<'_>) -> Result<T>) -> Result<Option<T>> {
        let work =
            Work { left: Cell::new(self.steps), records_left: Cell::new(self.records_max), pause: &|| {} };
        let result = if self.may_block {
            Some(read(&work))
        } else {
            oxetcd_storage::internal::without_blocking(|| read(&work))
        };
        if work.is_spent() { Ok(None) } else { result.transpose() }
    }
}

/// Steps for copying `len` bytes.
pub(crate) fn copy_steps(len: usize) -> usize {
    len / STEP_BYTES
}

/// How one read shares its thread: it runs to its end, [pauses](Work::paced) between batches, or
/// [gives up](Budget::attempt) after a budget.
pub struct Work<'a> {
    /// Steps left; 0 once the budget is spent.
    left: Cell<usize>,
    records_left: Cell<usize>,
    pause: &'a dyn Fn(),
}

impl std::fmt::Debug for Work<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Work").finish_non_exhaustive()
    }
}

impl<'a> Work<'a> {
    /// Neither a budget nor pauses.
    pub fn unlimited() -> Self {
        Work::paced(&|| {})
    }

    /// No budget; `pause` is called between batches, with no lock held.
    pub fn paced(pause: &'a dyn Fn()) -> Self {
        Work { left: Cell::new(usize::MAX), records_left: Cell::new(usize::MAX), pause }
    }

    pub(crate) fn is_spent(&self) -> bool {
        self.left.get() == 0
    }

    /// Counts `steps`, and returns whether the read may continue. May be called under a lock.
    pub(crate) fn charge(&self, steps: usize) -> bool {
        if self.left.get() != usize::MAX {
            self.left.set(self.left.get().saturating_sub(steps));
        }
        !self.is_spent()
    }

    /// As [`Work::charge`], for a record of `len` bytes that is about to be fetched.
    pub(crate) fn charge_record(&self, len: u32) -> bool {
        match self.records_left.get().checked_sub(1) {
            Some(left) => self.records_left.set(left),
            None => self.left.set(0),
        }
        self.charge(RECORD_STEPS + copy_steps(len as usize))
    }

    /// As [`Work::charge`], at the end of a batch: no lock may be held.
    pub(crate) fn spend(&self, steps: usize) -> bool {
        self.pause();
        self.charge(steps)
    }

    pub(crate) fn pause(&self) {
        (self.pause)();
    }

    /// Sorts with pauses.
    pub(crate) fn sort<T>(&self, items: &mut [T], order: impl Fn(&T, &T) -> Ordering) {
        let mut comparisons = 0;
        items.sort_unstable_by(|a, b| {
            comparisons += 1;
            if comparisons % SORT_COMPARISONS == 0 {
                self.pause();
            }
            order(a, b)
        });
    }
}
