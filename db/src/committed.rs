//! The store as readers and watchers see it: up to the last revision that is durable.
//!
//! The store itself shows a write before the engine has committed it. That is safe in the server, whose log
//! has already made the write durable. Here there is no log, so every read is served at the last committed
//! revision.

use crate::{Error, Result};
use bytes::Bytes;
use futures::{
    FutureExt,
    channel::oneshot,
    future::{self, BoxFuture},
};
use oxetcd_api::{
    Event, EventBatch, KeyRange,
    etcdserverpb::{RangeRequest, RangeResponse, ResponseHeader},
};
use oxetcd_mvcc::{HistoryLimit, Store};
use oxetcd_watch::{History, HistoryError, ReadLimit};
use parking_lot::{Mutex, RwLock};
use std::{
    panic::{AssertUnwindSafe, catch_unwind},
    sync::{
        OnceLock,
        atomic::{AtomicI64, Ordering},
    },
};

pub(crate) struct Committed {
    /// Taken to close the engine, however many watches and handles remain.
    store: RwLock<Option<Store>>,
    revision: AtomicI64,
    compacted: AtomicI64,
    /// Why all calls fail from now on.
    failure: OnceLock<Error>,
    /// Dropped when `failure` is set, which resolves `stopped`.
    running: Mutex<Option<oneshot::Sender<()>>>,
    stopped: future::Shared<oneshot::Receiver<()>>,
}

impl Committed {
    pub(crate) fn new(store: Store) -> Self {
        let (running, stopped) = oneshot::channel();
        Committed {
            revision: store.revision().into(),
            compacted: store.compacted().into(),
            store: RwLock::new(Some(store)),
            failure: OnceLock::new(),
            running: Mutex::new(Some(running)),
            stopped: stopped.shared(),
        }
    }

    /// Fails if the database is closed or has failed.
    pub(crate) fn check(&self) -> Result<()> {
        self.failure.get().map_or(Ok(()), |error| Err(error.clone()))
    }

    /// Resolves once [`Committed::check`] fails.
    pub(crate) fn stopped(&self) -> BoxFuture<'static, ()> {
        self.stopped.clone().map(drop).boxed()
    }

    /// Runs `work` on the store. A failure of the engine stops the database.
    pub(crate) fn with<T>(&self, work: impl FnOnce(&Store) -> Result<T>) -> Result<T> {
        let store = self.store.read();
        self.check()?;
        let result = work(store.as_ref().ok_or(Error::Closed)?);
        if let Err(error @ Error::Storage(_)) = &result {
            self.stop(error.clone());
        }
        result
    }

    /// Runs `work`. A panic stops the database, because it may have left half a change, or writes that wait
    /// for ever.
    pub(crate) fn stop_on_panic<T>(&self, work: impl FnOnce() -> Result<T>) -> Result<T> {
        catch_unwind(AssertUnwindSafe(work)).unwrap_or_else(|_| {
            let message = "a write or a background thread has panicked".into();
            let error = Error::from(oxetcd_storage::Error::Engine { engine: "db", message });
            self.stop(error.clone());
            Err(error)
        })
    }

    pub(crate) fn stop(&self, error: Error) {
        self.failure.get_or_init(|| error);
        self.running.lock().take();
    }

    /// Waits for the calls in progress, and drops the engine.
    pub(crate) fn close(&self) {
        self.stop(Error::Closed);
        self.store.write().take();
    }

    /// Makes the revision and the compaction that the writer has just committed visible to readers.
    pub(crate) fn advance(&self, store: &Store) {
        assert!(store.revision() >= self.current_revision(), "the committed revision never decreases");
        self.revision.store(store.revision(), Ordering::Release);
        self.compacted.store(store.compacted(), Ordering::Release);
    }

    pub(crate) fn range(&self, request: &RangeRequest) -> Result<RangeResponse> {
        self.read(request, |store, request, current| {
            Ok(RangeResponse { header: header(current), ..store.range(request)?.to_message()? })
        })
    }

    /// Calls `read` with a copy of `request` that names a committed revision, and with the current revision.
    pub(crate) fn read<T>(
        &self,
        request: &RangeRequest,
        read: impl Fn(&Store, &RangeRequest, i64) -> Result<T>,
    ) -> Result<T> {
        oxetcd_mvcc::check::range(request)?;
        self.with(|store| {
            loop {
                let current = self.current_revision();
                if request.revision > current {
                    return Err(Error::FutureRevision);
                }
                let revision = if request.revision > 0 { request.revision } else { current };
                match read(store, &RangeRequest { revision, ..request.clone() }, current) {
                    // A write and a compaction have overtaken this read. The caller asked for the current
                    // revision, so the read is repeated at the new one.
                    Err(Error::Compacted) if request.revision <= 0 => {}
                    found => return found,
                }
            }
        })
    }

    /// Passes the events that `read` finds up to `to_rev` to `visit`.
    fn read_events(
        &self,
        to_rev: i64,
        visit: &mut dyn FnMut(Event),
        read: impl FnOnce(&Store) -> oxetcd_mvcc::Result<Option<(Vec<EventBatch>, i64)>>,
    ) -> Result<Option<i64>, HistoryError> {
        let mut compacted = 0;
        let found = self.with(|store| Ok(read(store).inspect_err(|_| compacted = store.compacted())?));
        match found {
            Ok(found) => Ok(found.map(|(batches, next)| {
                let wanted = batches.into_iter().take_while(|batch| batch.revision <= to_rev);
                for event in wanted.flat_map(|batch| batch.events) {
                    visit(event);
                }
                next.min(to_rev + 1)
            })),
            Err(Error::Compacted) => Err(HistoryError::Compacted(compacted)),
            Err(error) => Err(HistoryError::Unavailable(error.to_string())),
        }
    }
}

pub(crate) fn header(revision: i64) -> Option<ResponseHeader> {
    Some(ResponseHeader { revision, ..ResponseHeader::default() })
}

fn store_limit(limit: ReadLimit) -> HistoryLimit {
    HistoryLimit { revisions: limit.revisions, bytes: limit.size_bytes }
}

impl History for Committed {
    fn current_revision(&self) -> i64 {
        self.revision.load(Ordering::Acquire)
    }

    fn compacted_revision(&self) -> i64 {
        self.compacted.load(Ordering::Acquire)
    }

    fn events(
        &self,
        range: &KeyRange,
        from_rev: i64,
        to_rev: i64,
        limit: ReadLimit,
        visit: &mut dyn FnMut(Event),
    ) -> Result<i64, HistoryError> {
        let read = |store: &Store| store.events(range, from_rev, store_limit(limit)).map(Some);
        Ok(self.read_events(to_rev, visit, read)?.unwrap_or(from_rev))
    }

    fn indexed_events(
        &self,
        range: &KeyRange,
        from_rev: i64,
        to_rev: i64,
        limit: ReadLimit,
        visit: &mut dyn FnMut(Event),
    ) -> Option<Result<i64, HistoryError>> {
        let read = |store: &Store| store.indexed_events(range, from_rev, store_limit(limit));
        self.read_events(to_rev, visit, read).transpose()
    }

    fn previous(&self, key: &[u8], mod_rev: i64) -> Option<Bytes> {
        // Only for the trait: watches call `try_previous`.
        self.try_previous(key, mod_rev).ok().flatten()
    }

    fn try_previous(&self, key: &[u8], mod_rev: i64) -> Result<Option<Bytes>, HistoryError> {
        let found = self.with(|store| Ok(store.previous(key, mod_rev)?));
        found.map_err(|error| HistoryError::Unavailable(error.to_string()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use oxetcd_mvcc::{NoLeases, Progress};
    use oxetcd_storage::{Buffer, Memory};
    use oxetcd_watch::contract::{Change, Subject};
    use std::sync::Arc;

    impl Subject for Committed {
        fn write(&self, changes: &[Change]) {
            let write = |store: &Store| {
                let step = store.buffer().begin();
                let mut leases = NoLeases;
                let mut txn = store.begin(&step, &mut leases);
                for (key, value) in changes {
                    match value {
                        Some(value) => txn.put(key, value, 0)?,
                        None => drop(txn.delete_range(key, b"")?),
                    }
                }
                txn.end();
                self.advance(store);
                Ok(())
            };
            self.with(write).unwrap();
        }

        fn compact(&self, revision: i64) {
            let compact = |store: &Store| {
                let mut compaction = store.compact(&store.buffer().begin(), revision)?;
                while compaction.run_batch(100)? != Progress::Done {}
                self.advance(store);
                Ok(())
            };
            self.with(compact).unwrap();
        }
    }

    oxetcd_watch::history_suite!(|| {
        let buffer = Arc::new(Buffer::new(Arc::new(Memory::new())));
        Committed::new(Store::open(buffer, &mut |_, _| {}).unwrap().0)
    });
}
