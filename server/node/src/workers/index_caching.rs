//! Decides when a member writes its index cache, and checks the database after a startup from that cache.
//!
//! The compaction loop calls this between its jobs, because the two must not overlap. A small store has no
//! cache: reading it takes a moment, and finds damage before the member serves.

use crate::{
    database::Database,
    overload::background,
    tasks::{Shutdown, Tasks},
};
use oxetcd_datadir::index_cache::{IndexCache, IndexCacheError, LeaseOf, run_check};
use oxetcd_hooks::{CodePath, Limit};
use oxetcd_mvcc::{Error, Store, internal::index_cache::IndexCheck};
use std::{
    io,
    sync::Arc,
    time::{Duration, Instant},
};

/// The cache is updated once it lags by this many bytes or revisions, which bounds what a start after a crash
/// must read.
const UNCACHED_BYTES: u64 = 256 << 20;
const UNCACHED_REVISIONS: i64 = 500_000;
/// The pause after an attempt that has failed.
const RETRY_AFTER: Duration = Duration::from_secs(60);

/// Keeps the index cache current.
pub(super) struct IndexCaching {
    cache: IndexCache,
    /// The store's count of bytes at the last update; `None` before the first.
    put_bytes: Option<u64>,
    retry_at: Instant,
    shutdown: Shutdown,
}

impl IndexCaching {
    /// `None` if the engine cannot have a cache.
    pub(super) fn start(
        database: &Arc<Database>,
        tasks: &Tasks,
        mut cache: IndexCache,
    ) -> io::Result<Option<Self>> {
        match cache.take_check() {
            Some(check) => check_in_background(database.clone(), tasks, check)?,
            None => database.verify_in_background(),
        }
        let is_supported = database.machine().buffer().engine().resumable().is_some();
        Ok(is_supported.then(|| IndexCaching {
            cache,
            put_bytes: None,
            retry_at: Instant::now(),
            shutdown: tasks.shutdown().clone(),
        }))
    }

    /// Updates the cache if there is none, or if it lacks much.
    pub(super) fn tick(&mut self, database: &Database) {
        self.follow_defragmentation(database);
        if database.has_small_store() || Instant::now() < self.retry_at {
            return;
        }
        let store = database.machine().store().clone();
        let is_due = match (self.cache.coverage(&store), self.put_bytes) {
            (Some(coverage), Some(put_bytes)) => {
                store.put_bytes().abs_diff(put_bytes) >= Limit::UncachedBytes.cap(UNCACHED_BYTES)
                    || store.revision() - coverage.revision
                        >= Limit::UncachedRevisions.cap(UNCACHED_REVISIONS)
            }
            _ => true,
        };
        if is_due {
            self.write(database, IndexCache::update);
        }
    }

    /// Updates an existing cache, because a compaction beyond the cache's revision would make it useless.
    pub(super) fn before_compaction(&mut self, database: &Database) {
        if self.cache.coverage(database.machine().store()).is_some() {
            self.write(database, IndexCache::update);
        }
    }

    /// Rewrites the cache once a fifth of it is compacted away. A start loads those versions too, before it
    /// drops them.
    pub(super) fn after_compaction(&mut self, database: &Database, store: &Store) {
        let is_due = self.cache.coverage(store).is_some_and(|coverage| {
            database.has_small_store() || coverage.versions - coverage.versions / 5 > store.indexed_versions()
        });
        if is_due {
            self.write(database, IndexCache::rewrite);
        }
    }

    /// Rewrites the cache after a defragmentation. That erases deleted keys from the database, and their
    /// names must not survive in the cache.
    fn follow_defragmentation(&mut self, database: &Database) {
        if database.take_defragmented() {
            self.write(database, IndexCache::rewrite);
        }
    }

    /// Updates the cache at shutdown. Call it after the last entry is applied.
    pub(super) fn stop(&mut self, database: &Database) {
        self.follow_defragmentation(database);
        self.write(database, IndexCache::update);
    }

    fn write(
        &mut self,
        database: &Database,
        how: fn(&mut IndexCache, &Store, &LeaseOf<'_>) -> Result<bool, IndexCacheError>,
    ) {
        if database.check_files().is_err() {
            return;
        }
        // After a fatal error the index may be half changed, or the database damaged. The next start must
        // find out before it serves.
        if let Some(failure) = self.shutdown.failure() {
            database.store_finding_of(&failure);
            return self.cache.remove();
        }
        if database.has_small_store() {
            return self.cache.remove();
        }
        let machine = database.owned_machine();
        let put_bytes = machine.store().put_bytes();
        match how(&mut self.cache, machine.store(), &|key| machine.leases().lock().lease_of(key)) {
            Ok(true) => self.put_bytes = Some(put_bytes),
            Ok(false) => self.retry_at = Instant::now() + RETRY_AFTER,
            Err(IndexCacheError::File(error)) => {
                tracing::warn!(%error, "cannot write the index cache; the next start may have to read all records");
                self.retry_at = Instant::now() + RETRY_AFTER;
            }
            Err(IndexCacheError::Store(error)) => self.shutdown.fail(error),
        }
    }
}

/// Reads the database at low priority, and stops the member if it is damaged.
fn check_in_background(database: Arc<Database>, tasks: &Tasks, check: IndexCheck) -> io::Result<()> {
    let shutdown = tasks.shutdown().clone();
    let buffer = database.machine().buffer().clone();
    // Until the check ends, the engine keeps every page that the database had at startup.
    let reader = database.long_reader();
    let work = move || {
        let _reader = reader;
        #[cfg(feature = "failpoints")]
        oxetcd_hooks::failpoints::hit("beforeIndexCacheCheck");
        background::take_low_priority();
        let began = Instant::now();
        let is_replaced = || !Arc::ptr_eq(database.machine().buffer(), &buffer);
        let is_cancelled = || shutdown.is_over() || is_replaced();
        match run_check(check, &buffer, &is_cancelled) {
            Ok(true) => {
                CodePath::CacheChecked.taken();
                tracing::info!(took = ?began.elapsed(), "checked the database against the index cache")
            }
            Ok(false) => {}
            // A snapshot has replaced the damaged database.
            Err(_) if is_replaced() => {}
            Err(error @ Error::Corrupt(_)) => database.stop_mismatched(&error),
            Err(error) => {
                database.check_read(&error);
                // A transient error stops the member too: without a complete check, the database's free pages
                // would never be reused.
                if !shutdown.is_over() {
                    shutdown.fail(error);
                }
            }
        }
    };
    tasks.essential_thread("check", work).map(drop)
}
