//! Scans records in revision order, in batches.
//!
//! A scan of the write buffer first copies the handles of all pending changes between its bounds, so wide
//! bounds are expensive for a few records. The density of records is unknown: after a compaction a million
//! revisions may hold none. So the window widens while it yields little, and shrinks when it holds more than
//! was requested.

use crate::{Error, Result};
use oxetcd_api::Revision;
use oxetcd_storage::{Buffer, Table};
use std::ops::ControlFlow;

const FIRST_WINDOW: i64 = 1024;
const WINDOW_MAX: i64 = 1 << 60;

/// A record found by a scan.
pub(crate) struct Scanned<'r> {
    pub(crate) revision: Revision,
    pub(crate) tombstone: bool,
    /// Its key in the `key` table.
    pub(crate) rev_key: &'r [u8],
    pub(crate) record: &'r [u8],
}

/// Visitor of a scan; returns whether to continue.
pub(crate) type Visit<'v> = dyn FnMut(Scanned<'_>) -> Result<ControlFlow<()>> + 'v;

/// The position of a scan. It borrows nothing, so it can be kept between batches.
pub(crate) struct Scan {
    next: Revision,
    last_main: i64,
    window: i64,
}

impl Scan {
    /// Starts a scan at `first`, which ends after the last change of revision `last_main`.
    pub(crate) fn new(first: Revision, last_main: i64) -> Self {
        Scan { next: first, last_main, window: FIRST_WINDOW }
    }

    /// Visits `records` records, or all that are left. `visit` must not break.
    ///
    /// # Errors
    /// As [`Scan::next`].
    pub(crate) fn fill(
        &mut self,
        buffer: &Buffer,
        mut records: usize,
        visit: &mut Visit<'_>,
    ) -> Result<bool> {
        loop {
            let more = self.next(buffer, records, &mut |scanned| {
                records -= 1;
                visit(scanned)
            })?;
            if !more || records == 0 {
                return Ok(more);
            }
        }
    }

    /// Visits up to `records_max` records; fewer, and even none, does not mean the end. `false` at the end.
    ///
    /// # Errors
    /// Failures of the engine, and whatever `visit` returns.
    pub(crate) fn next(
        &mut self,
        buffer: &Buffer,
        records_max: usize,
        visit: &mut Visit<'_>,
    ) -> Result<bool> {
        if self.next.main > self.last_main {
            return Ok(false);
        }
        let from = self.next;
        let after =
            Revision::new(from.main.saturating_add(self.window).min(self.last_main.saturating_add(1)), 0);
        let mut next = after;
        let mut scanned = 0;
        let mut outcome = Ok(());
        buffer.scan(Table::Key, &from.to_bytes(), Some(&after.to_bytes()), &mut |rev_key, record| {
            scanned += 1;
            let flow = match Revision::from_bytes(rev_key) {
                Some((revision, tombstone)) => {
                    let flow = visit(Scanned { revision, tombstone, rev_key, record });
                    let stop = scanned == records_max || !matches!(flow, Ok(ControlFlow::Continue(())));
                    if stop {
                        next = Revision::new(revision.main, revision.sub.saturating_add(1));
                    }
                    flow.map(|_| stop)
                }
                None => Err(Error::Corrupt(format!("{rev_key:02x?} is not a valid revision"))),
            };
            match flow {
                Ok(false) => ControlFlow::Continue(()),
                Ok(true) => ControlFlow::Break(()),
                Err(error) => {
                    outcome = Err(error);
                    ControlFlow::Break(())
                }
            }
        })?;
        outcome?;
        if scanned >= records_max {
            self.window = (next.main - from.main + 1).clamp(1, self.window);
        } else if scanned * 2 < records_max {
            self.window = (self.window * 4).min(WINDOW_MAX);
        }
        self.next = next;
        Ok(self.next.main <= self.last_main)
    }
}
