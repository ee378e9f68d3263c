//! [`RecordStore`]: blocking calls over a small pool, in which reads and writes do not wait for each other.

mod blocking;
mod checksum;
mod read;
mod readers;
mod revision;
mod transaction;
mod write;

use crate::{
    connection::SILENCE_TIMEOUT, error::Error, hosts::Hosts, pool::Pool, row_limit::RowLimit, schema::Schema,
};
use blocking::Executor;
use oxetcd_api::Revision;
use oxetcd_datastore::StoreError;
use oxetcd_storage_cached::{Fence, Fetched, Flush, Listed, Reader, Record, RecordStore, Status, Stored};
use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};
use tokio::{sync::Semaphore, time::timeout};

const MAX_READS: usize = 6;
const MAX_WRITES: usize = 4;
/// The most rows of `state` that one statement reads.
const STATE_ROWS: usize = 1 << 16;

pub(crate) struct Records {
    pool: Pool,
    schema: Schema,
    reads: Semaphore,
    writes: Semaphore,
    row_limits: RowLimits,
    /// The highest flushed index that a committed transaction has shown.
    flushed: AtomicU64,
    executor: Executor,
}

#[derive(Default)]
struct RowLimits {
    load: RowLimit,
    list: RowLimit,
    fetch: RowLimit,
    insert: RowLimit,
    flush: RowLimit,
    delete: RowLimit,
    trim: RowLimit,
}

impl Records {
    pub(crate) fn new(hosts: Arc<Hosts>, schema: Schema) -> Result<Records, Error> {
        Ok(Records {
            pool: Pool::new(hosts, MAX_READS + MAX_WRITES),
            schema,
            reads: Semaphore::new(MAX_READS),
            writes: Semaphore::new(MAX_WRITES),
            row_limits: RowLimits::default(),
            flushed: AtomicU64::new(0),
            executor: Executor::new()?,
        })
    }

    fn committed(&self, flushed: u64) {
        self.flushed.fetch_max(flushed, Ordering::AcqRel);
    }

    fn call<T>(
        &self,
        permits: &Semaphore,
        call: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, StoreError> {
        Ok(self.executor.block_on(async {
            let permit = timeout(SILENCE_TIMEOUT, permits.acquire()).await;
            let _permit = permit.map_err(|_| Error::Timeout(SILENCE_TIMEOUT))?;
            call.await
        })?)
    }
}

impl RecordStore for Records {
    fn register(&self, id: u64, session: u64) -> Result<bool, StoreError> {
        self.call(&self.writes, self.insert_reader(id, session))
    }

    fn heartbeat(&self, reader: Reader) -> Result<Status, StoreError> {
        self.call(&self.writes, self.update_reader(reader))
    }

    fn session(&self, id: u64) -> Result<Option<u64>, StoreError> {
        self.call(&self.reads, self.read_session(id))
    }

    fn unregister(&self, id: u64, session: u64) -> Result<(), StoreError> {
        self.call(&self.writes, self.delete_reader(id, session))
    }

    fn expire(&self, fence: Fence, reader: Reader) -> Result<bool, StoreError> {
        self.call(&self.writes, self.expire_reader(fence, reader))
    }

    fn load(&self) -> Result<Stored, StoreError> {
        Ok(self.call(&self.reads, self.row_limits.load.run(STATE_ROWS, |limit| self.read_state(limit)))?.1)
    }

    fn list(&self, from: Revision, last_main: i64, limit: usize) -> Result<Vec<Listed>, StoreError> {
        self.call(&self.reads, self.read_pages(from, last_main, limit))
    }

    fn fetch(&self, revisions: &[Revision], len_max: usize) -> Result<Vec<Fetched>, StoreError> {
        self.call(&self.reads, self.read_all_records(revisions, len_max))
    }

    fn insert(&self, fence: Fence, records: &[Record]) -> Result<bool, StoreError> {
        self.call(
            &self.writes,
            self.row_limits.insert.for_each(records, |part| self.insert_records(fence, part)),
        )
    }

    fn flush(&self, fence: Fence, flush: &Flush) -> Result<bool, StoreError> {
        let store =
            self.row_limits.flush.run(flush.changes.len(), |limit| self.flush_state(fence, flush, limit));
        Ok(self.call(&self.writes, store)?.1)
    }

    fn delete_records(
        &self,
        fence: Fence,
        compaction: i64,
        revisions: &[Revision],
    ) -> Result<bool, StoreError> {
        self.call(
            &self.writes,
            self.row_limits.delete.for_each(revisions, |part| self.compact(fence, compaction, part)),
        )
    }

    fn delete_log(&self, fence: Fence, through: u64) -> Result<bool, StoreError> {
        self.call(&self.writes, self.trim_log(fence, through))
    }

    fn begin_restore(&self, token: u64) -> Result<bool, StoreError> {
        self.call(&self.writes, self.start_restore(token))
    }

    fn recovery_time(&self) -> Result<Duration, StoreError> {
        self.call(&self.reads, self.read_recovery_time())
    }

    fn probe_space(&self, bytes: usize) -> Result<(), StoreError> {
        self.call(&self.writes, self.insert_and_roll_back(bytes))
    }

    fn close(&self) {
        self.executor.close();
    }
}
