//! The database handle.

#[cfg(doc)]
use crate::Error;
use crate::{DbKv, Iter, Result, Retention, Watch, running::Running, snapshot, watch, writer::check_txn};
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
use std::{fmt, path::Path, sync::Arc};

/// An open database. Clones are handles to the same one.
///
/// [`Db::close`], or dropping the last clone and the last [`DbKv`], closes the engine, and ends its watches
/// and sessions. Any call can fail with [`Error::Storage`], and a read or write with an empty key fails with
/// [`Error::Invalid`].
///
/// # Examples
/// ```
/// use oxetcd_db::{Db, Memory};
///
/// let db = Db::open(Memory::new())?;
/// db.put("jobs/1", "queued")?;
/// let revision = db.put("jobs/2", "queued")?;
/// db.delete("jobs/2")?;
///
/// assert_eq!(db.list("jobs/")?.len(), 1);
/// assert!(db.get_at("jobs/2", revision)?.is_some()); // History stays until it is compacted.
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone)]
pub struct Db(Arc<Running>);

/// Opens a database with options; see [`Db::builder`].
#[derive(Clone, Debug, Default)]
#[must_use]
pub struct DbBuilder {
    retention: Retention,
}

impl DbBuilder {
    /// Sets how much history is kept; by default, all.
    pub fn retention(mut self, retention: Retention) -> Self {
        self.retention = retention;
        self
    }

    /// As [`Db::open`].
    pub fn open(self, engine: impl Engine) -> Result<Db> {
        self.open_dyn(Arc::new(engine))
    }

    /// As [`Db::open_dyn`].
    pub fn open_dyn(self, engine: Arc<dyn Engine>) -> Result<Db> {
        Ok(Db(Arc::new(Running::start(engine, self.retention)?)))
    }

    /// As [`Db::restore`].
    pub fn restore(self, snapshot: impl AsRef<Path>, engine: impl Engine) -> Result<Db> {
        self.restore_dyn(snapshot, Arc::new(engine))
    }

    /// As [`Db::restore`], for an engine that is chosen at run time.
    pub fn restore_dyn(self, snapshot: impl AsRef<Path>, engine: Arc<dyn Engine>) -> Result<Db> {
        snapshot::restore(snapshot.as_ref(), &*engine)?;
        self.open_dyn(engine)
    }
}

fn copy(bytes: impl AsRef<[u8]>) -> Bytes {
    Bytes::copy_from_slice(bytes.as_ref())
}

impl Db {
    /// Opens the database in `engine`, reading all of it once. When it returns, leases continue with the time
    /// that they had left at a clean close, and with their full TTL after a crash.
    ///
    /// A snapshot that is opened with [`Bolt::open`](crate::Bolt::open) stays untouched until the program's
    /// first write, which turns it into a database without a checksum. Until then leases keep their full TTL,
    /// and the retention waits. With [`Bolt::open_read_only`](crate::Bolt::open_read_only) that lasts, and
    /// writes fail with [`Error::ReadOnly`].
    ///
    /// # Errors
    /// When the engine cannot be read or is damaged; [`Error::IncompleteRestore`].
    pub fn open(engine: impl Engine) -> Result<Db> {
        Db::open_dyn(Arc::new(engine))
    }

    /// As [`Db::open`], for an engine that is chosen at run time. Nothing else may write to it, but a clone
    /// of the `Arc` may ask for its size, defragment it, or take a checkpoint.
    ///
    /// # Errors
    /// The same.
    pub fn open_dyn(engine: Arc<dyn Engine>) -> Result<Db> {
        Db::builder().open_dyn(engine)
    }

    /// Options for opening: `Db::builder().retention(Retention::Revisions(10_000)).open(engine)`.
    pub fn builder() -> DbBuilder {
        DbBuilder::default()
    }

    /// Copies a snapshot of a `Db` or a cluster into the empty `engine`, and opens that. The file is only
    /// read.
    ///
    /// Keys keep their history, and leases start with their full TTL. A cluster's members and alarms are left
    /// out. Its users and roles have no effect here, but are kept for [`Db::save_snapshot`].
    ///
    /// # Errors
    /// [`Error::Snapshot`], [`Error::NotEmpty`]. A partial copy fails to open, with
    /// [`Error::IncompleteRestore`].
    pub fn restore(snapshot: impl AsRef<Path>, engine: impl Engine) -> Result<Db> {
        Db::builder().restore(snapshot, engine)
    }

    /// Durably saves keys, history and leases for `etcdutl snapshot restore` or [`Db::restore`], and returns
    /// their revision. Other calls continue, but saves take turns. An earlier snapshot at `path` is replaced
    /// atomically, through the file `<path>.part`.
    ///
    /// # Errors
    /// [`Error::Snapshot`], also if `path` holds other data, or is open for writing.
    pub fn save_snapshot(&self, path: impl AsRef<Path>) -> Result<i64> {
        let _saving = self.0.saves.lock();
        let (checkpoint, revision) = self
            .0
            .shared
            .queue
            .write_alone(|write| Ok((write.store.buffer().engine().checkpoint()?, self.revision())))?;
        snapshot::save(&*checkpoint, path.as_ref()).map(|()| revision)
    }

    /// The revision of the last write; 1 for a new database.
    pub fn revision(&self) -> i64 {
        self.0.shared.committed.current_revision()
    }

    /// The revision of the last compaction, from which a watch can start; -1 if there was none.
    pub fn compacted_revision(&self) -> i64 {
        self.0.shared.committed.compacted_revision()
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
        Ok(self.write(TxnRequest::default().and_then(put))?.revision())
    }

    /// Deletes a key, and returns whether it existed. [`Db::txn`] deletes ranges.
    pub fn delete(&self, key: impl AsRef<[u8]>) -> Result<bool> {
        let mut done = self.write(TxnRequest::default().and_then(DeleteRangeRequest::key(copy(key))))?;
        let response = done.responses.pop().and_then(|operation| operation.response);
        Ok(matches!(response, Some(Response::ResponseDeleteRange(response)) if response.deleted > 0))
    }

    /// The value of a key, with its revisions, version and lease.
    pub fn get(&self, key: impl AsRef<[u8]>) -> Result<Option<KeyValue>> {
        self.get_at(key, 0)
    }

    /// Only the value of a key.
    pub fn value(&self, key: impl AsRef<[u8]>) -> Result<Option<Bytes>> {
        Ok(self.get(key)?.map(|kv| kv.value))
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
        self.0.shared.committed.range(request)
    }

    /// As [`Db::range`], but reads page by page, so that the range need not fit into memory. All pages are of
    /// one revision: the request's, or else the current one. An order other than by key is sorted in memory
    /// first.
    ///
    /// ```
    /// # let db = oxetcd_db::Db::open(oxetcd_db::Memory::new())?;
    /// for job in db.iter(&oxetcd_db::RangeRequest::prefix("jobs/"))? {
    ///     println!("{:?}", job?.value);
    /// }
    /// # Ok::<(), oxetcd_db::Error>(())
    /// ```
    ///
    /// # Errors
    /// As [`Db::get_at`]; [`Iter`] names those of later pages.
    pub fn iter(&self, request: &RangeRequest) -> Result<Iter> {
        Iter::new(&self.0.shared.committed, request)
    }

    /// Compares keys, and then runs one of two lists of operations, atomically and in one revision.
    ///
    /// # Errors
    /// The errors of the operations, and [`Error::TooLarge`]. A comparison that fails is no error: see
    /// `succeeded`.
    pub fn txn(&self, request: &TxnRequest) -> Result<TxnResponse> {
        self.write(request.clone())
    }

    /// Watches a key or range: from now on, or from the request's `start_revision`. `prev_kv` and `filters`
    /// apply, too. With `prev_kv`, the watch needs the revision before each event as well, and ends if that
    /// is compacted first. Previous values are read about 1 MiB ahead, so that can happen within a
    /// transaction that has replaced more.
    ///
    /// # Errors
    /// [`Error::InvalidWatch`].
    pub fn watch(&self, request: WatchCreateRequest) -> Result<Watch> {
        // Single events are handed out, so no response need hold a whole revision.
        let request = WatchCreateRequest { fragment: true, ..request };
        watch::responses(&self.0.shared, &request).map(Watch::new)
    }

    /// Grants a lease, which ends after `ttl_s` seconds without a renewal.
    ///
    /// # Errors
    /// [`Error::InvalidTtl`].
    pub fn grant(&self, ttl_s: i64) -> Result<LeaseId> {
        self.0.shared.queue.write(move |write| write.grant(ttl_s))
    }

    /// Resets a lease to its full TTL. It writes nothing to the engine, and waits for no write.
    ///
    /// # Errors
    /// [`Error::LeaseNotFound`].
    pub fn renew(&self, lease: LeaseId) -> Result<()> {
        self.0.shared.deadlines.renew(lease).map(drop)
    }

    /// A lease's remaining TTL, in whole seconds.
    ///
    /// # Errors
    /// [`Error::LeaseNotFound`].
    pub fn time_to_live(&self, lease: LeaseId) -> Result<i64> {
        self.0.shared.deadlines.time_to_live(lease)
    }

    /// All leases, the first to expire first.
    pub fn leases(&self) -> Result<Vec<LeaseId>> {
        self.0.shared.deadlines.list()
    }

    /// Ends a lease, and deletes its keys in one revision.
    ///
    /// # Errors
    /// [`Error::LeaseNotFound`]. Deleting the keys is a write, so it fails on a full engine as a put does.
    pub fn revoke(&self, lease: LeaseId) -> Result<()> {
        self.0.shared.queue.write(move |write| write.revoke(lease))
    }

    /// Removes the history before `revision`, and returns when the engine can reuse its space. Other calls
    /// continue. It first finishes a compaction that was interrupted. It also works on an engine that is too
    /// full for a put.
    ///
    /// # Errors
    /// [`Error::Compacted`] if that revision or a later one was compacted already; [`Error::FutureRevision`].
    pub fn compact(&self, revision: i64) -> Result<()> {
        self.0.shared.compact(revision)
    }

    /// A handle for [`concurrency`](crate::concurrency), and for asynchronous writes and watches.
    pub fn kv(&self) -> DbKv {
        DbKv::new(&self.0)
    }

    /// Closes the database and releases the engine, even if there are other clones: their calls fail with
    /// [`Error::Closed`], and their `close` returns the same outcome. Dropping the last clone discards that
    /// outcome. It waits for a [`Db::save_snapshot`] in progress.
    ///
    /// # Errors
    /// [`Error::Storage`] if the engine has failed, earlier or while the leases' remaining times were stored.
    /// The database is closed all the same, and no acknowledged write is lost; leases start again with their
    /// full TTL.
    pub fn close(self) -> Result<()> {
        self.0.close()
    }

    fn write(&self, request: TxnRequest) -> Result<TxnResponse> {
        check_txn(&request)?;
        self.0.shared.queue.write(move |write| write.txn(&request))
    }
}

impl fmt::Debug for Db {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Db")
            .field("engine", &self.0.engine_name)
            .field("revision", &self.revision())
            .field("compacted_revision", &self.compacted_revision())
            .finish_non_exhaustive()
    }
}
