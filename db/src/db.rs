//! The database handle.

use crate::{DbKv, Error, Result, Watch, shared::Shared, watch, worker};
use bytes::Bytes;
use oxetcd_api::{
    LeaseId,
    etcdserverpb::{
        DeleteRangeRequest, PutRequest, RangeRequest, RangeResponse, TxnRequest, TxnResponse,
        WatchCreateRequest, response_op::Response,
    },
    mvccpb::KeyValue,
};
use oxetcd_storage::Engine;
use oxetcd_watch::History;
use std::{
    sync::{Arc, mpsc},
    thread::{self, JoinHandle},
};

/// An open database. Share it between threads by reference, or in an [`Arc`].
///
/// Dropping it closes the engine, and ends its watches and sessions. Any call can fail with [`Error::Storage`], and a read
/// or write with an empty key fails with [`Error::Invalid`].
pub struct Db {
    shared: Arc<Shared>,
    worker: Option<JoinHandle<()>>,
}

fn copy(bytes: impl AsRef<[u8]>) -> Bytes {
    Bytes::copy_from_slice(bytes.as_ref())
}

impl Db {
    /// Opens the database in `engine`, reading all of it once. Every lease starts again with its full TTL, so it never
    /// expires in a program that runs for less.
    ///
    /// # Errors
    /// When the engine cannot be read or is damaged.
    pub fn open(engine: impl Engine) -> Result<Db> {
        Db::open_dyn(Arc::new(engine))
    }

    /// As [`Db::open`], for an engine that is chosen at run time. Nothing else may write to it, but a clone of the `Arc`
    /// may ask for its size, defragment it, or take a checkpoint.
    ///
    /// # Errors
    /// The same.
    pub fn open_dyn(engine: Arc<dyn Engine>) -> Result<Db> {
        let (waker, wake_ups) = mpsc::sync_channel(1);
        let shared = Arc::new(Shared::open(engine, waker)?);
        let workers = shared.clone();
        let worker =
            thread::Builder::new().name("oxetcd-db".into()).spawn(move || worker::run(&workers, &wake_ups));
        Ok(Db { shared, worker: Some(worker.map_err(|error| Error::Thread(error.into()))?) })
    }

    /// The revision of the last write; 1 for a new database.
    pub fn revision(&self) -> i64 {
        self.shared.committed.current_revision()
    }

    /// The revision of the last compaction, from which a watch can start; -1 if there was none.
    pub fn compacted_revision(&self) -> i64 {
        self.shared.committed.compacted_revision()
    }

    /// Sets a key, and returns the new revision.
    pub fn put(&self, key: impl AsRef<[u8]>, value: impl AsRef<[u8]>) -> Result<i64> {
        self.put_with_lease(key, value, 0)
    }

    /// As [`Db::put`], for a key that is deleted when `lease` ends.
    ///
    /// # Errors
    /// [`Error::LeaseNotFound`].
    pub fn put_with_lease(
        &self,
        key: impl AsRef<[u8]>,
        value: impl AsRef<[u8]>,
        lease: LeaseId,
    ) -> Result<i64> {
        let put = PutRequest::new(copy(key), copy(value)).with_lease(lease);
        Ok(self.txn(&TxnRequest::default().and_then(put))?.header.unwrap_or_default().revision)
    }

    /// Deletes a key, and returns whether it existed. [`Db::txn`] deletes ranges.
    pub fn delete(&self, key: impl AsRef<[u8]>) -> Result<bool> {
        let mut done = self.txn(&TxnRequest::default().and_then(DeleteRangeRequest::key(copy(key))))?;
        let response = done.responses.pop().and_then(|operation| operation.response);
        Ok(matches!(response, Some(Response::ResponseDeleteRange(response)) if response.deleted > 0))
    }

    /// The value of a key, with its revisions, version and lease.
    pub fn get(&self, key: impl AsRef<[u8]>) -> Result<Option<KeyValue>> {
        self.get_at(key, 0)
    }

    /// As [`Db::get`], at an earlier revision; 0 is the current one.
    ///
    /// # Errors
    /// [`Error::Compacted`], [`Error::FutureRevision`].
    pub fn get_at(&self, key: impl AsRef<[u8]>, revision: i64) -> Result<Option<KeyValue>> {
        Ok(self.range(&RangeRequest { revision, ..RangeRequest::key(copy(key)) })?.kvs.pop())
    }

    /// All keys that start with `prefix`, in order.
    pub fn list(&self, prefix: impl AsRef<[u8]>) -> Result<Vec<KeyValue>> {
        Ok(self.range(&RangeRequest::prefix(copy(prefix)))?.kvs)
    }

    /// Reads a range with any of etcd's options: revision, limit, order, filters, or only the count.
    ///
    /// # Errors
    /// As [`Db::get_at`].
    pub fn range(&self, request: &RangeRequest) -> Result<RangeResponse> {
        self.shared.committed.range(request)
    }

    /// Compares keys, and then runs one of two lists of operations, atomically and in one revision.
    ///
    /// # Errors
    /// Those of its operations, and [`Error::TooLarge`]. A comparison that fails is no error: see `succeeded`.
    pub fn txn(&self, request: &TxnRequest) -> Result<TxnResponse> {
        self.shared.txn(request)
    }

    /// Watches a key or range: from now on, or from the request's `start_revision`. `prev_kv` and `filters` apply, too.
    ///
    /// # Errors
    /// [`Error::InvalidWatch`].
    pub fn watch(&self, request: WatchCreateRequest) -> Result<Watch> {
        watch::responses(&self.shared, &request).map(Watch::new)
    }

    /// Grants a lease, which ends after `ttl_s` seconds without a renewal.
    ///
    /// # Errors
    /// [`Error::InvalidTtl`].
    pub fn grant(&self, ttl_s: i64) -> Result<LeaseId> {
        self.shared.grant(ttl_s)
    }

    /// Resets a lease to its full TTL. It writes nothing to the engine.
    ///
    /// # Errors
    /// [`Error::LeaseNotFound`].
    pub fn renew(&self, lease: LeaseId) -> Result<()> {
        self.shared.renew(lease).map(drop)
    }

    /// A lease's remaining TTL, in whole seconds.
    ///
    /// # Errors
    /// [`Error::LeaseNotFound`].
    pub fn time_to_live(&self, lease: LeaseId) -> Result<i64> {
        self.shared.time_to_live(lease)
    }

    /// Ends a lease, and deletes its keys in one revision.
    ///
    /// # Errors
    /// [`Error::LeaseNotFound`].
    pub fn revoke(&self, lease: LeaseId) -> Result<()> {
        self.shared.revoke(lease)
    }

    /// Removes the history before `revision`, and returns when the engine can reuse its space. Other calls continue.
    /// It first finishes a compaction that was interrupted.
    ///
    /// # Errors
    /// [`Error::Compacted`] if that revision or a later one was compacted already; [`Error::FutureRevision`].
    pub fn compact(&self, revision: i64) -> Result<()> {
        self.shared.compact(revision)
    }

    /// A handle for [`concurrency`](crate::concurrency), and for asynchronous watches.
    pub fn kv(&self) -> DbKv {
        DbKv(self.shared.clone())
    }
}

impl Drop for Db {
    fn drop(&mut self) {
        self.shared.committed.close();
        self.shared.wake_worker();
        _ = self.worker.take().map(JoinHandle::join);
    }
}
