//! Write transactions.
//!
//! A transaction adds its versions to the key index and its records to the write buffer as it goes, all under
//! the next revision. Readers ignore versions above the store's current revision, so they see nothing until
//! [`WriteTxn::end`] advances that revision, and then they see everything. Each change has a *sub-revision*,
//! its position within the transaction.

use crate::{
    Error, RangeResult, Result,
    index::{
        VisitDeleted,
        history::KeyVersion,
        span::{Span, Target},
        version_log::RecordInfo,
    },
    range::View,
    record::{self, Record, Tombstones, fetch},
    store::Shared,
    work::Work,
};
use oxetcd_api::{
    Event, EventBatch, EventKind, LeaseId, Revision, etcdserverpb::RangeRequest, mvccpb::KeyValue,
};
use oxetcd_storage::{Step, Table};
use std::sync::atomic::Ordering;

/// Receives every attachment of a key to a lease and every detachment, in the order of the writes.
pub trait LeaseBinding {
    /// Whether the lease exists.
    fn exists(&self, id: LeaseId) -> bool;

    /// The lease that `key` is attached to, or 0 if its lease is gone. With `None`, the default, the store
    /// reads the key's record instead. Called only for keys that were written with a lease.
    fn lease_of(&self, key: &[u8]) -> Option<LeaseId> {
        let _ = key;
        None
    }

    /// `key` was attached to lease `id`. Not called twice without a `detach` in between.
    fn attach(&mut self, id: LeaseId, key: &[u8]) {
        let _ = (id, key);
    }

    /// `key` was deleted or got another lease (or none). The lease itself may be gone already.
    fn detach(&mut self, id: LeaseId, key: &[u8]) {
        let _ = (id, key);
    }
}

/// No lease exists; for stores without leases.
#[derive(Clone, Copy, Debug, Default)]
pub struct NoLeases;

impl LeaseBinding for NoLeases {
    fn exists(&self, _id: LeaseId) -> bool {
        false
    }
}

/// Changes that become visible together, under one revision, when [`WriteTxn::end`] is called.
///
/// There is no rollback: validate a request before writing any of it. A transaction that has written and is
/// dropped without `end` leaves the store unusable, as after a storage failure.
pub struct WriteTxn<'a> {
    shared: &'a Shared,
    step: &'a Step<'a>,
    leases: &'a mut dyn LeaseBinding,
    /// The store's revision when the transaction began.
    begin: i64,
    events: Vec<Event>,
    work: Work<'static>,
}

impl std::fmt::Debug for WriteTxn<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("WriteTxn").finish_non_exhaustive()
    }
}

impl<'a> WriteTxn<'a> {
    pub(super) fn new(shared: &'a Shared, step: &'a Step<'a>, leases: &'a mut dyn LeaseBinding) -> Self {
        WriteTxn {
            shared,
            step,
            leases,
            begin: shared.current(),
            events: Vec::new(),
            work: Work::unlimited(),
        }
    }

    /// The revision that this transaction reads at: its own once it has changed something.
    pub fn revision(&self) -> i64 {
        if self.events.is_empty() { self.begin } else { self.begin + 1 }
    }

    pub(crate) fn view(&self) -> View<'_> {
        View::new(self.shared, self.revision(), &self.work)
    }

    pub(crate) fn lease_exists(&self, id: LeaseId) -> bool {
        self.leases.exists(id)
    }

    /// Serves a range request; it sees what this transaction has written.
    ///
    /// # Errors
    /// As [`Store::range`](crate::Store::range).
    pub fn range(&self, request: &RangeRequest) -> Result<RangeResult> {
        self.view().range(request)
    }

    /// The record of one key; it sees what this transaction has written.
    ///
    /// # Errors
    /// [`Error::Storage`] and [`Error::Corrupt`].
    pub fn get(&self, key: &[u8]) -> Result<Option<KeyValue>> {
        self.view().get(key)
    }

    /// Sets `key`. The lease (0: none) must exist.
    ///
    /// # Errors
    /// [`Error::Storage`] and [`Error::Corrupt`]: the member must stop.
    pub fn put(&mut self, key: &[u8], value: &[u8], lease: LeaseId) -> Result<()> {
        let (main, sub) = self.next()?;
        let put = self.shared.index.put(key, main, sub, |created, version| {
            RecordInfo::new(record::put_len(main, created, version, key, value, lease), lease != 0)
        });
        self.shared.put_bytes.fetch_add((key.len() + value.len()) as u64, Ordering::Relaxed);
        let KeyVersion { created, version, .. } = put.key_version;
        let record =
            record::encode_put(Revision::new(main, i64::from(sub)), created, version, key, value, lease);
        debug_assert_eq!(
            put.key_version.len,
            RecordInfo::new(record.stored.len(), false).len(),
            "the index knows the length of each record"
        );
        self.record(EventKind::Put, put.key_version.revision, version == 1, record);
        // The index knows only whether the previous version had a lease, and not which one.
        let old = put.leased_before.map_or(Ok(0), |revision| self.lease_of(key, revision))?;
        if old != lease {
            if old != 0 {
                self.leases.detach(old, key);
            }
            if lease != 0 {
                self.leases.attach(lease, key);
            }
        }
        Ok(())
    }

    /// Deletes all live keys in the range `key`, `range_end`, and returns their number.
    ///
    /// # Errors
    /// [`Error::Storage`] and [`Error::Corrupt`]: the member must stop.
    pub fn delete_range(&mut self, key: &[u8], range_end: &[u8]) -> Result<i64> {
        let Target::Span(span) = Target::new(key, range_end) else { return self.delete_keys(&[key]) };
        let index = &self.shared.index;
        let mut start = key.to_vec();
        self.delete_batches(|main, sub, visit| {
            let next = index.delete(Span { start: &start, end: span.end }, main, sub, visit);
            next.map(|next| start = next).is_some()
        })
    }

    /// Deletes those of `keys` that are live, in the given order, and returns their number. Sorted keys are
    /// fastest.
    ///
    /// # Errors
    /// As [`WriteTxn::delete_range`].
    pub fn delete_keys(&mut self, keys: &[&[u8]]) -> Result<i64> {
        let index = &self.shared.index;
        let mut rest = keys;
        self.delete_batches(|main, sub, visit| {
            rest = index.delete_keys(rest, main, sub, visit);
            !rest.is_empty()
        })
    }

    /// Calls `batch` until it returns `false`. Each call deletes some keys from the index, numbered from the
    /// revision and sub-revision that it is given. Writes their tombstones, detaches their leases, and
    /// returns their number.
    fn delete_batches(
        &mut self,
        mut batch: impl FnMut(i64, u32, &mut VisitDeleted<'_>) -> bool,
    ) -> Result<i64> {
        // `leased` collects the deleted versions whose lease the `LeaseBinding` cannot name. Their records
        // are read at the end.
        let before = self.events.len();
        let mut versions = Vec::new();
        let mut leased = Vec::new();
        let mut has_more = true;
        while has_more {
            let (main, first) = self.next()?;
            let mut tombstones = Tombstones::default();
            has_more = batch(main, first, &mut |key, key_version, sub| {
                tombstones.push(Revision::new(main, i64::from(sub)), key);
                versions.push(key_version);
            });
            for ((sub, record), deleted) in
                (i64::from(first)..).zip(tombstones.finish()).zip(versions.drain(..))
            {
                if deleted.leased {
                    match self.leases.lease_of(&record.key) {
                        Some(lease) => self.leases.detach(lease, &record.key),
                        None => leased.push(deleted.revision),
                    }
                }
                self.record(EventKind::Delete, Revision::new(main, sub), false, record);
            }
        }
        leased.sort_unstable();
        fetch::many(&self.shared.buffer, &leased, &mut |_, record| {
            record::fields(record).map(|fields| self.leases.detach(fields.lease, fields.key))
        })?;
        Ok((self.events.len() - before) as i64)
    }

    /// Ends the transaction and makes its changes visible. `None` when there are none: the revision stays.
    pub fn end(self) -> Option<EventBatch> {
        if self.events.is_empty() {
            return None;
        }
        let revision = self.begin + 1;
        self.shared.publish(revision);
        Some(EventBatch { revision, events: self.events })
    }

    /// Revision of the next change.
    fn next(&self) -> Result<(i64, u32)> {
        let sub = u32::try_from(self.events.len());
        let sub = sub.map_err(|_| Error::Corrupt("more than 2^32 changes in a transaction".into()))?;
        Ok((self.begin + 1, sub))
    }

    /// Writes the record of one change to the step, and adds its event for watchers.
    fn record(&mut self, kind: EventKind, revision: Revision, created: bool, record: Record) {
        debug_assert_eq!(
            revision,
            Revision::new(self.begin + 1, self.events.len() as i64),
            "a transaction's changes have one revision, and consecutive sub-revisions"
        );
        self.step.put(Table::Key, record.rev_key, record.stored);
        if self.events.is_empty() {
            // Most transactions make one change.
            self.events.reserve_exact(1);
        }
        self.events.push(Event { kind, key: record.key, revision, created, kv: record.event });
    }

    /// The lease of `key`, whose record is at `revision`.
    fn lease_of(&self, key: &[u8], revision: Revision) -> Result<LeaseId> {
        if let Some(lease) = self.leases.lease_of(key) {
            return Ok(lease);
        }
        fetch::one(&self.shared.buffer, revision, |record| Ok(record::fields(record)?.lease))
    }
}
