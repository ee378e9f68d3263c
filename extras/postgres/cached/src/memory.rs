//! A database in memory, with injected faults: the reference for other implementations, and the database of
//! tests.

use crate::{Fence, Fetched, Flush, Listed, Progress, Reader, Record, RecordStore, Status, Stored};
use bytes::Bytes;
use oxetcd_api::Revision;
use oxetcd_datastore::{Severity, StoreError};
use oxetcd_storage::Table;
use parking_lot::Mutex;
use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

/// The content of a database. Tests may read and change it.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Tables {
    /// The `records` table.
    pub records: BTreeMap<Revision, Record>,
    /// The `state` table.
    pub state: BTreeMap<(Table, Bytes), Bytes>,
    /// The `readers` table.
    pub readers: BTreeMap<u64, Reader>,
    /// Part of the `progress` row.
    pub progress: Progress,
    /// Part of the `progress` row.
    pub fence: Fence,
    /// Part of the `progress` row.
    pub last_deleted: Vec<Revision>,
    /// The index up to which the log was deleted.
    pub log_deleted: u64,
    /// See [`RecordStore::recovery_time`].
    pub recovery_time: Duration,
}

/// A fault injected into a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Fault {
    /// The call fails, and has no effect.
    Fail(Severity),
    /// The call takes effect, and then fails.
    LostResponse,
    /// The call fails, and takes effect at [`MemoryStore::run_delayed`].
    Delayed,
}

/// The read counters of one client.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Counts {
    /// Calls of [`RecordStore::fetch`].
    pub fetches: usize,
    /// Bytes of data that they returned.
    pub fetched_bytes: usize,
}

type Faults = Arc<dyn Fn(&'static str) -> Option<Fault> + Send + Sync>;
type DelayedCall = Box<dyn FnOnce(&mut Tables) + Send>;

/// One client of a database in memory. The default is the first of a new one.
#[derive(Default)]
pub struct MemoryStore {
    tables: Arc<Mutex<Tables>>,
    delayed: Arc<Mutex<Vec<DelayedCall>>>,
    faults: Mutex<Option<Faults>>,
    counts: Mutex<Counts>,
    is_closed: AtomicBool,
}

impl MemoryStore {
    /// Another client of the same database, without faults.
    pub fn connect(&self) -> Arc<MemoryStore> {
        Arc::new(MemoryStore {
            tables: self.tables.clone(),
            delayed: self.delayed.clone(),
            ..Self::default()
        })
    }

    /// Calls `faults` before each call of this client, with the method's name. It may block.
    pub fn set_faults(&self, faults: impl Fn(&'static str) -> Option<Fault> + Send + Sync + 'static) {
        *self.faults.lock() = Some(Arc::new(faults));
    }

    /// Makes all calls of this client fail as in an outage, or none.
    pub fn set_unreachable(&self, is_unreachable: bool) {
        self.set_faults(move |_| is_unreachable.then_some(Fault::Fail(Severity::Transient)));
    }

    /// Lets the delayed calls of all clients take effect, the newest first.
    pub fn run_delayed(&self) {
        let delayed = std::mem::take(&mut *self.delayed.lock());
        for call in delayed.into_iter().rev() {
            call(&mut self.tables.lock());
        }
    }

    /// Runs `work` on the tables.
    pub fn with_tables<T>(&self, work: impl FnOnce(&mut Tables) -> T) -> T {
        work(&mut self.tables.lock())
    }

    /// Returns this client's read counters, and resets them.
    pub fn take_counts(&self) -> Counts {
        std::mem::take(&mut self.counts.lock())
    }

    fn call<T>(
        &self,
        name: &'static str,
        call: impl FnOnce(&mut Tables) -> T + Send + 'static,
    ) -> Result<T, StoreError> {
        let faults = self.faults.lock().clone();
        let fault = faults.and_then(|faults| faults(name));
        if self.is_closed.load(Ordering::Acquire) {
            return Err(StoreError::new(Severity::Fatal, "the store is closed"));
        }
        match fault {
            None => return Ok(self.with_tables(call)),
            Some(Fault::Fail(severity)) => return Err(StoreError::new(severity, "injected failure")),
            Some(Fault::LostResponse) => drop(self.with_tables(call)),
            Some(Fault::Delayed) => self.delayed.lock().push(Box::new(|tables| drop(call(tables)))),
        }
        Err(StoreError::new(Severity::Transient, "injected loss of a response"))
    }

    fn fenced(
        &self,
        name: &'static str,
        fence: Fence,
        call: impl FnOnce(&mut Tables) -> bool + Send + 'static,
    ) -> Result<bool, StoreError> {
        self.call(name, move |tables| {
            let passes = tables.fence.term <= fence.term && tables.fence.restore == fence.restore;
            if passes {
                tables.fence = fence;
            }
            passes && call(tables)
        })
    }
}

impl Tables {
    fn remove_reader(&mut self, id: u64, matches: impl Fn(&Reader) -> bool) {
        self.readers.retain(|_, reader| reader.id != id || !matches(reader));
    }
}

impl RecordStore for MemoryStore {
    fn register(&self, id: u64, session: u64) -> Result<bool, StoreError> {
        self.call("register", move |tables| {
            if tables.fence.restore == 0 {
                tables.readers.insert(id, Reader { id, session, ..Reader::default() });
            }
            tables.fence.restore == 0
        })
    }

    fn heartbeat(&self, reader: Reader) -> Result<Status, StoreError> {
        self.call("heartbeat", move |tables| {
            if let Some(row) = tables.readers.get_mut(&reader.id).filter(|row| row.session == reader.session)
            {
                *row = reader;
            }
            Status { progress: tables.progress, readers: tables.readers.values().copied().collect() }
        })
    }

    fn session(&self, id: u64) -> Result<Option<u64>, StoreError> {
        self.call("session", move |tables| tables.readers.get(&id).map(|reader| reader.session))
    }

    fn unregister(&self, id: u64, session: u64) -> Result<(), StoreError> {
        self.call("unregister", move |tables| tables.remove_reader(id, |row| row.session == session))
    }

    fn expire(&self, fence: Fence, reader: Reader) -> Result<bool, StoreError> {
        self.fenced("expire", fence, move |tables| {
            tables.remove_reader(reader.id, |row| (row.session, row.beat) == (reader.session, reader.beat));
            true
        })
    }

    fn load(&self) -> Result<Stored, StoreError> {
        self.call("load", |tables| Stored {
            progress: tables.progress,
            state: tables
                .state
                .iter()
                .map(|((table, key), value)| (*table, key.clone(), value.clone()))
                .collect(),
            last_deleted: tables.last_deleted.clone(),
        })
    }

    fn list(&self, from: Revision, last_main: i64, limit: usize) -> Result<Vec<Listed>, StoreError> {
        self.call("list", move |tables| {
            let records = tables.records.range(from..).take_while(|(revision, _)| revision.main <= last_main);
            let listed = |(_, Record { revision, tombstone, meta, data }): (_, &Record)| Listed {
                revision: *revision,
                tombstone: *tombstone,
                meta: meta.clone(),
                len: data.len(),
            };
            records.take(limit).map(listed).collect()
        })
    }

    fn fetch(&self, revisions: &[Revision], len_max: usize) -> Result<Vec<Fetched>, StoreError> {
        let revisions = revisions.to_vec();
        let fetched: Vec<Fetched> = self.call("fetch", move |tables| {
            let fetched = |Record { revision, tombstone, data, .. }: &Record| Fetched {
                revision: *revision,
                tombstone: *tombstone,
                len: data.len(),
                data: (data.len() <= len_max).then(|| data.clone()),
            };
            revisions.iter().rev().filter_map(|revision| tables.records.get(revision)).map(fetched).collect()
        })?;
        let mut counts = self.counts.lock();
        counts.fetches += 1;
        counts.fetched_bytes += fetched.iter().flat_map(|record| &record.data).map(Bytes::len).sum::<usize>();
        Ok(fetched)
    }

    fn insert(&self, fence: Fence, records: &[Record]) -> Result<bool, StoreError> {
        let records = records.to_vec();
        self.fenced("insert", fence, move |Tables { records: rows, progress, .. }| {
            for record in records.into_iter().filter(|record| record.revision.main > progress.revision) {
                rows.entry(record.revision).or_insert_with(|| {
                    progress.record_bytes += record.data.len() as u64;
                    record
                });
            }
            true
        })
    }

    fn flush(&self, fence: Fence, flush: &Flush) -> Result<bool, StoreError> {
        let Flush { index, revision, changes } = flush.clone();
        self.fenced("flush", fence, move |tables| {
            if tables.progress.index <= index {
                for op in changes {
                    match op.value {
                        Some(value) => tables.state.insert((op.table, op.key), value),
                        None => tables.state.remove(&(op.table, op.key)),
                    };
                }
                tables.progress.index = index;
                tables.progress.revision = tables.progress.revision.max(revision);
                tables.fence.restore = 0;
            }
            true
        })
    }

    fn delete_records(
        &self,
        fence: Fence,
        compaction: i64,
        revisions: &[Revision],
    ) -> Result<bool, StoreError> {
        let revisions = revisions.to_vec();
        self.fenced("delete_records", fence, move |tables| {
            if tables.readers.values().any(|reader| reader.compacted < compaction) {
                return false;
            }
            let deleted: Vec<_> =
                revisions.iter().filter_map(|revision| tables.records.remove(revision)).collect();
            tables.progress.record_bytes -=
                deleted.iter().map(|record| record.data.len() as u64).sum::<u64>();
            if revisions.is_empty() {
                tables.progress.compacted = tables.progress.compacted.max(compaction);
            }
            if revisions.is_empty() || !deleted.is_empty() {
                tables.last_deleted = revisions;
            }
            true
        })
    }

    fn delete_log(&self, fence: Fence, through: u64) -> Result<bool, StoreError> {
        self.fenced("delete_log", fence, move |tables| {
            tables.log_deleted = tables.log_deleted.max(through);
            true
        })
    }

    fn begin_restore(&self, token: u64) -> Result<bool, StoreError> {
        self.call("begin_restore", move |tables| {
            let is_empty = (tables.fence.term, tables.progress.revision) == (0, 0)
                && tables.state.is_empty()
                && tables.readers.is_empty();
            if is_empty {
                *tables = Tables { fence: Fence { term: 0, restore: token, index: 0 }, ..Tables::default() };
            }
            is_empty
        })
    }

    fn recovery_time(&self) -> Result<Duration, StoreError> {
        self.call("recovery_time", |tables| tables.recovery_time)
    }

    fn close(&self) {
        self.is_closed.store(true, Ordering::Release);
    }

    fn probe_space(&self, _: usize) -> Result<(), StoreError> {
        Ok(())
    }
}
