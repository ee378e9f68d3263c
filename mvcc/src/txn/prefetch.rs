//! Fetches the records that a batch of requests or events will read from a remote engine, in one round trip.
//!
//! The records are predicted from the current index. A record that the prediction misses is fetched when it
//! is read.

use super::compare;
use crate::{
    Ranges, Result, Store,
    index::{WALK_KEYS, Walk, span::Target},
    range::{self, Shape, View},
    store::Shared,
    work::Work,
};
use oxetcd_api::{
    Event, Revision,
    etcdserverpb::{
        Compare, DeleteRangeRequest, PutRequest, RangeRequest, TxnRequest, compare::CompareTarget,
        request_op::Request,
    },
};
use oxetcd_storage::Remote;
use std::{collections::BTreeSet, ops::ControlFlow};

/// The most records of one prefetch.
const RECORDS_MAX: usize = 4096;
/// The most batches of keys that a prefetch visits in one range.
const WALKS_MAX: usize = 32;

/// The records that requests will read when they are applied; see [`Store::prefetch`].
pub struct Prefetch<'a> {
    shared: &'a Shared,
    remote: &'a dyn Remote,
    revisions: Vec<Revision>,
}

impl std::fmt::Debug for Prefetch<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Prefetch").finish_non_exhaustive()
    }
}

impl Store {
    /// Starts to collect requests that are about to be applied. `None` if the engine is local, and so gains
    /// nothing.
    #[doc(hidden)]
    pub fn prefetch(&self) -> Option<Prefetch<'_>> {
        let remote = self.shared.buffer.engine().remote()?;
        Some(Prefetch { shared: &self.shared, remote, revisions: Vec::new() })
    }

    /// Prepares the calls of [`Store::previous`] for `events`.
    ///
    /// # Errors
    /// [`Error::Storage`](crate::Error::Storage).
    #[doc(hidden)]
    pub fn prefetch_previous(&self, events: &mut dyn Iterator<Item = &Event>) -> Result<()> {
        let Some(mut prefetch) = self.prefetch() else { return Ok(()) };
        for event in events.filter(|event| !event.created).take(RECORDS_MAX) {
            prefetch.add(&event.key, &[], event.revision.main - 1, 1);
        }
        prefetch.run()
    }
}

impl Prefetch<'_> {
    /// Adds a put.
    pub fn put(&mut self, put: &PutRequest) {
        if put.prev_kv || put.ignore_value || put.ignore_lease {
            self.add(&put.key, &[], self.shared.current(), 1);
        }
    }

    /// Adds a deletion.
    pub fn delete_range(&mut self, delete: &DeleteRangeRequest) {
        if delete.prev_kv {
            self.add(&delete.key, &delete.range_end, self.shared.current(), usize::MAX);
        }
    }

    /// Adds a transaction: the branch that it would take now, or both if that depends on a record.
    pub fn txn(&mut self, txn: &TxnRequest, ranges: Ranges) {
        let current = self.shared.current();
        let mut needs_record = false;
        for compare in txn.compare.iter().filter(|compare| reads_records(compare)) {
            self.add(&compare.key, &compare.range_end, current, usize::MAX);
            needs_record = true;
        }
        let decide = || compare::all(&View::new(self.shared, current, &Work::unlimited()), &txn.compare).ok();
        let succeeds = if needs_record { None } else { decide() };
        let success = txn.success.iter().filter(|_| succeeds != Some(false));
        for operation in success.chain(txn.failure.iter().filter(|_| succeeds != Some(true))) {
            match &operation.request {
                Some(Request::RequestRange(range)) if ranges == Ranges::Execute => self.range(range),
                Some(Request::RequestPut(put)) => self.put(put),
                Some(Request::RequestDeleteRange(delete)) => self.delete_range(delete),
                Some(Request::RequestTxn(nested)) => self.txn(nested, ranges),
                Some(Request::RequestRange(_)) | None => {}
            }
        }
    }

    fn range(&mut self, range: &RangeRequest) {
        if !range.count_only && Shape::of(range) != Shape::Meta {
            let main = if range.revision > 0 { range.revision } else { self.shared.current() };
            self.add(&range.key, &range.range_end, main, range::limit(range));
        }
    }

    /// Adds the first `limit` records of a range at revision `main`.
    fn add(&mut self, key: &[u8], range_end: &[u8], main: i64, limit: usize) {
        let index = &self.shared.index;
        let revisions = &mut self.revisions;
        let end = revisions.len().saturating_add(limit).min(RECORDS_MAX);
        let mut add = |revision| {
            if revisions.len() >= end {
                return ControlFlow::Break(());
            }
            revisions.push(revision);
            ControlFlow::Continue(())
        };
        match Target::new(key, range_end) {
            Target::Key(key) => drop(index.get(key, main).map(|found| add(found.revision))),
            Target::Span(span) => {
                let mut walk = Walk::new(index, span, main);
                let _ = (0..WALKS_MAX).all(|_| walk.next(WALK_KEYS, |_, found| add(found.revision)));
            }
        }
    }

    /// Fetches the records into the engine's cache.
    ///
    /// # Errors
    /// [`Error::Storage`](crate::Error::Storage).
    pub fn run(mut self) -> Result<()> {
        if self.revisions.is_empty() {
            return Ok(());
        }
        let mut seen = BTreeSet::new();
        self.revisions.retain(|revision| seen.insert(*revision));
        let keys: Vec<_> = self.revisions.iter().map(|revision| revision.to_bytes()).collect();
        Ok(self.remote.prefetch(&keys.iter().map(|key| &key[..]).collect::<Vec<_>>())?)
    }
}

fn reads_records(compare: &Compare) -> bool {
    matches!(CompareTarget::try_from(compare.target), Ok(CompareTarget::Value | CompareTarget::Lease))
}
