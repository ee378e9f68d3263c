//! Estimates the size of ranges from the index, before a write that touches them is proposed.

use crate::{Budget, Store, index::Walk, shared::Shared, span::Target, summary::Summary, work::Work};
use std::{cell::Cell, ops::ControlFlow};

/// Enough to visit some ten thousand keys, or the summaries of over a million.
const BUDGET: Budget = Budget::of_records(1000);

/// The size of a range.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct RangeSize {
    /// Its live keys.
    pub keys: usize,
    /// The bytes of their records.
    pub record_bytes: usize,
}

/// Measures the ranges of one request. Its work is bounded; past that bound, sizes are too small.
pub struct Estimator<'a> {
    shared: &'a Shared,
    work: Work<'static>,
}

impl Store {
    /// An estimator for one request. It reads no record.
    pub fn estimator(&self) -> Estimator<'_> {
        Estimator { shared: &self.shared, work: Work::within(BUDGET) }
    }
}

impl Estimator<'_> {
    /// The current size of the range `key`, `range_end`.
    pub fn size(&self, key: &[u8], range_end: &[u8]) -> RangeSize {
        let size = Cell::new(RangeSize::default());
        let add = |keys, record_bytes| {
            size.update(|sum| RangeSize {
                keys: sum.keys + keys,
                record_bytes: sum.record_bytes + record_bytes,
            });
        };
        // The newest versions need no pin.
        match Target::new(key, range_end) {
            Target::Key(key) => {
                self.shared.index.get(key, i64::MAX).into_iter().for_each(|one| add(1, one.len as usize))
            }
            Target::Span(_) if self.work.is_spent() => {}
            Target::Span(span) => {
                let add_leaf = |leaf: &Summary| {
                    add(leaf.keys, leaf.record_bytes);
                    true
                };
                Walk::new(&self.shared.index, span, i64::MAX, false).skipping(&add_leaf).run(
                    &self.work,
                    |_, one| {
                        add(1, one.len as usize);
                        ControlFlow::Continue(())
                    },
                );
            }
        }
        size.get()
    }

    /// Whether the bound was reached.
    pub(crate) fn is_spent(&self) -> bool {
        self.work.is_spent()
    }
}
