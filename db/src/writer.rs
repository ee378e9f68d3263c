//! The path of all writes: apply them, commit and sync them, and only then show them to readers, watchers and
//! callers.
//!
//! There is no write-ahead log, so a write is durable only after the engine's synced commit. Anyone who saw
//! it earlier could act on a write that a crash then loses.

use crate::{
    Error, Result,
    access::Access,
    committed::Committed,
    compactor::Compactor,
    deadlines::{Deadlines, LeaseChange},
    error::MAX_REQUEST_BYTES,
    meta,
};
use oxetcd_api::{
    EventBatch, LeaseId,
    etcdserverpb::{TxnRequest, TxnResponse},
};
use oxetcd_lease::{LeaseBook, MAX_TTL_S};
use oxetcd_mvcc::{LeaseBinding, Ranges, Store, check};
use oxetcd_storage::{Durability, Step, Table};
use oxetcd_watch::{History, Hub};
use prost::Message;
use std::sync::Arc;

/// The right to write. One thread holds it from the first change of a commit until that is published.
pub(crate) struct Writer {
    /// The leases and their keys, with uncommitted changes. It has no deadlines.
    pub(crate) book: LeaseBook,
    pub(crate) compactor: Compactor,
    pub(crate) access: Arc<Access>,
    pub(crate) committed: Arc<Committed>,
    pub(crate) deadlines: Arc<Deadlines>,
    pub(crate) hub: Arc<Hub>,
}

impl Writer {
    /// Runs `change` as one commit. A failure of the engine or a panic stops the database.
    pub(crate) fn commit<T>(&mut self, change: impl FnOnce(&mut Write<'_>) -> Result<T>) -> Result<T> {
        let commit = |store: &Store| {
            // Compaction work gets a commit of its own, so that these writes cannot use the space that a full
            // engine reserves for deletions.
            self.compactor.commit_share(store)?;
            let mut write = Write {
                store,
                compactor: &mut self.compactor,
                access: &self.access,
                book: &mut self.book,
                events: Vec::new(),
                leases: Vec::new(),
            };
            let outcome = change(&mut write)?;
            // A database on a backup stays inactive, and writes nothing by itself, until the first write of
            // its user.
            let is_first_write = !self.access.is_active() && store.buffer().pending().ops > 0;
            // The leases' remaining times were stored at the last close, and become outdated once leases can
            // be renewed. After a crash they would cut a lease short. An active database has already deleted
            // them when it opened.
            if is_first_write && store.buffer().engine().get(Table::Meta, meta::LEASE_TIMES)?.is_some() {
                write.step().delete(Table::Meta, meta::LEASE_TIMES);
            }
            write.compactor.keep_pace(store, &write.events, self.committed.current_revision())?;
            store.buffer().commit(Durability::Synced)?;
            if is_first_write {
                self.access.activate();
            }
            // The commit is durable, so its leases, its revision and its events may become visible.
            self.deadlines.apply(write.leases, || self.committed.advance(store));
            self.hub.publish(write.events);
            Ok(outcome)
        };
        self.committed.stop_on_panic(|| self.committed.with(commit))
    }
}

/// One commit in progress. A method that fails has changed nothing, unless with [`Error::Storage`].
pub(crate) struct Write<'a> {
    pub(crate) store: &'a Store,
    pub(crate) compactor: &'a mut Compactor,
    access: &'a Access,
    book: &'a mut LeaseBook,
    events: Vec<EventBatch>,
    leases: Vec<LeaseChange>,
}

/// Validates a transaction, before it waits for its turn.
pub(crate) fn check_txn(request: &TxnRequest) -> Result<()> {
    check::txn(request, usize::MAX)?;
    match request.encoded_len() {
        bytes if bytes > MAX_REQUEST_BYTES => Err(Error::TooLarge(bytes)),
        _ => Ok(()),
    }
}

impl<'a> Write<'a> {
    fn step(&self) -> Step<'a> {
        self.store.buffer().begin()
    }

    /// Applies a transaction that has passed [`check_txn`].
    pub(crate) fn txn(&mut self, request: &TxnRequest) -> Result<TxnResponse> {
        if !check::is_read_only(request) {
            self.access.check_writable()?;
        }
        let (response, events) =
            self.store.apply_txn(&self.step(), request, &mut Bindings(self.book), Ranges::Execute)?;
        self.events.extend(events);
        Ok(response)
    }

    pub(crate) fn grant(&mut self, ttl_s: i64) -> Result<LeaseId> {
        self.access.check_writable()?;
        if !(1..=MAX_TTL_S).contains(&ttl_s) {
            return Err(Error::InvalidTtl(ttl_s));
        }
        loop {
            // Random, so that an id from before a restart does not name another lease.
            let id = fastrand::i64(1..);
            // The TTL is valid and the id is not 0, so the grant fails only if the id is taken.
            if self.book.grant(&self.step(), 0, id, ttl_s).is_ok() {
                self.leases.push(LeaseChange::Granted { id, ttl_s });
                return Ok(id);
            }
        }
    }

    /// Deletes a lease, and its keys in one revision.
    pub(crate) fn revoke(&mut self, id: LeaseId) -> Result<()> {
        self.access.check_writable()?;
        let step = self.step();
        let keys = self.book.revoke(&step, id).map_err(|_| Error::LeaseNotFound)?;
        let mut bindings = Bindings(self.book);
        let mut txn = self.store.begin(&step, &mut bindings);
        txn.delete_keys(&keys.iter().map(|key| &**key).collect::<Vec<_>>())?;
        self.events.extend(txn.end());
        self.leases.push(LeaseChange::Revoked(id));
        Ok(())
    }

    /// Revokes those of the `expired` leases that still exist.
    pub(crate) fn expire(&mut self, expired: &[LeaseId]) -> Result<()> {
        expired.iter().try_for_each(|id| if self.book.contains(*id) { self.revoke(*id) } else { Ok(()) })
    }
}

/// Keeps the book's attachments equal to the store's.
struct Bindings<'a>(&'a mut LeaseBook);

impl LeaseBinding for Bindings<'_> {
    fn exists(&self, id: LeaseId) -> bool {
        self.0.contains(id)
    }

    fn lease_of(&self, key: &[u8]) -> Option<LeaseId> {
        Some(self.0.lease_of(key).unwrap_or(0))
    }

    fn attach(&mut self, id: LeaseId, key: &[u8]) {
        // The store has checked that the lease exists.
        _ = self.0.attach(id, key);
    }

    fn detach(&mut self, _: LeaseId, key: &[u8]) {
        self.0.detach(key);
    }
}
