//! The state that an engine shares with its views and its background thread.

use crate::{Error, Options, Progress, Reader, RecordStore, Status, local::Local};
use oxetcd_datastore::{Severity, StoreError};
use oxetcd_storage::is_retrying;
use parking_lot::{Condvar, Mutex, RwLock, RwLockWriteGuard};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::{Duration, Instant},
};
use tokio::runtime::{Handle, RuntimeFlavor};

/// Records moved or dropped per hold of the lock.
const LOCKED_RECORDS: usize = 256;

/// Lock order: `control`, `local`, `holds`.
pub(crate) struct Shared {
    pub(crate) store: Arc<dyn RecordStore>,
    pub(crate) options: Options,
    pub(crate) session: u64,
    pub(crate) local: RwLock<Local>,
    /// A copy of [`Local::backlog_bytes`] for the log loop, which must not wait while a large batch is committed.
    pub(crate) backlog_bytes: AtomicUsize,
    /// The number of open views, keyed by the last compaction that had finished when each view was opened.
    pub(crate) holds: Mutex<BTreeMap<i64, usize>>,
    pub(crate) control: Mutex<Control>,
    /// Signals changes of `control`, and of the backlog.
    pub(crate) changed: Condvar,
}

#[derive(Default)]
pub(crate) struct Control {
    pub(crate) leader_term: Option<u64>,
    /// The readers at the last heartbeat, in order, and the number of heartbeats.
    pub(crate) readers: Vec<Reader>,
    pub(crate) heartbeats: u64,
    /// How long the last successful heartbeat took.
    pub(crate) heartbeat_time: Duration,
    /// The readers that had [`Reader::FORCED`] when they were last seen. One that has stopped may return with
    /// it.
    pub(crate) forced: BTreeSet<u64>,
    /// The members' names, by their readers' ids. Set once this member follows the log.
    pub(crate) names: Option<BTreeMap<u64, String>>,
    /// The start of the first heartbeat attempt since the last successful one.
    pub(crate) unconfirmed_since: Option<Instant>,
    /// The row size for the pending probe of disk space; `None` if no probe is pending.
    pub(crate) probe_bytes: Option<usize>,
    /// Whether the database refused the last probe of disk space.
    pub(crate) is_refused: bool,
    /// Whether the background thread may have work.
    pub(crate) is_woken: bool,
    /// Whether the last heartbeat could not reach the database.
    pub(crate) is_unreachable: bool,
    pub(crate) is_closed: bool,
    pub(crate) has_failed: bool,
    pub(crate) has_worker_ended: bool,
}

impl Shared {
    pub(crate) fn update(&self, change: impl FnOnce(&mut Control)) {
        change(&mut self.control.lock());
        self.changed.notify_all();
    }

    /// Makes a change of the local state that may change its backlog.
    pub(crate) fn change_backlog<T>(&self, change: impl FnOnce(&mut Local) -> T) -> T {
        let mut local = self.local.write();
        let outcome = change(&mut local);
        self.backlog_bytes.store(local.backlog_bytes(), Ordering::Relaxed);
        outcome
    }

    /// Closes the engine and reports `error`, unless it is closed already.
    pub(crate) fn fail(&self, error: Error) {
        let mut control = self.control.lock();
        if !control.is_closed && !std::mem::replace(&mut control.has_failed, true) {
            drop(control);
            // First, so that the member learns the cause before the errors that follow from it.
            (self.options.on_fatal)(error);
            self.update(|control| control.is_closed = true);
        }
    }

    /// This member's registration as a reader, which says which log entries and records it still needs.
    pub(crate) fn reader(&self, beat: u64) -> Reader {
        let local = self.local.read();
        let compacted = self.holds.lock().first_key_value().map_or(local.compacted, |(oldest, _)| *oldest);
        let beat = if self.options.is_forced { beat | Reader::FORCED } else { beat };
        Reader { id: self.options.reader, session: self.session, beat, applied: local.index, compacted }
    }

    /// Compares the session that the database has for this reader with ours.
    pub(crate) fn check_session(&self, session: Option<u64>) -> Result<(), Error> {
        match session {
            Some(session) if session == self.session => Ok(()),
            Some(_) => Err(Error::Replaced),
            None => Err(Error::Expired),
        }
    }

    /// Processes the response to a heartbeat. It fails if the database has lost commits that this member has
    /// seen, or if this member is no longer registered.
    pub(crate) fn accept(&self, Status { progress, readers }: &Status) -> Result<(), Error> {
        let known = self.local.read().flushed;
        if progress.index < known.index
            || progress.revision < known.revision
            || progress.compacted < known.compacted
        {
            return Err(Error::WentBack { known: known.index, found: progress.index });
        }
        let own = readers.iter().find(|reader| reader.id == self.options.reader);
        self.check_session(own.map(|reader| reader.session))?;
        let mut control = self.control.lock();
        for reader in readers {
            if reader.beat & Reader::FORCED == 0 {
                control.forced.remove(&reader.id);
            } else {
                control.forced.insert(reader.id);
            }
        }
        control.readers.clone_from(readers);
        control.readers.sort_unstable_by_key(|reader| reader.id);
        (control.heartbeats, control.unconfirmed_since) = (control.heartbeats + 1, None);
        drop(control);
        self.advance(*progress);
        Ok(())
    }

    /// Records the database's `progress`, frees the memory of flushed and deleted records, and wakes waiting
    /// commits.
    pub(crate) fn advance(&self, progress: Progress) {
        self.change_backlog(|local| local.advance(progress));
        self.repeat(|local| local.trim());
        self.update(|_| {});
        loop {
            let Some(compaction) = self.local.write().removed.take_deleted(progress.compacted) else {
                return;
            };
            let mut records = compaction.records.iter();
            self.repeat(|local| records.next().map(|revision| local.forget(*revision)).is_some());
        }
    }

    /// Repeats `step` under the write lock while it returns `true`. Yields the lock every `LOCKED_RECORDS`
    /// steps.
    pub(crate) fn repeat(&self, mut step: impl FnMut(&mut Local) -> bool) {
        let mut local = self.local.write();
        while (0..LOCKED_RECORDS).all(|_| step(&mut local)) {
            RwLockWriteGuard::bump(&mut local);
        }
    }
}

// Calls to the database on behalf of a read: retries, and the check that this member is still registered.

impl Shared {
    /// Runs `call` once, or until it succeeds if this thread is [`retrying`](oxetcd_storage::retrying).
    pub(crate) fn call<T>(
        &self,
        call: impl Fn(&dyn RecordStore) -> Result<T, StoreError>,
    ) -> Result<T, Error> {
        blocking(|| {
            loop {
                match self.call_once(&call) {
                    Err(Error::Store(_) | Error::Unreachable) if is_retrying() => {
                        let is_open = |control: &mut Control| !control.is_closed;
                        self.changed.wait_while_for(
                            &mut self.control.lock(),
                            is_open,
                            self.options.retry_interval(),
                        );
                    }
                    result => return result,
                }
            }
        })
    }

    fn call_once<T>(&self, call: &impl Fn(&dyn RecordStore) -> Result<T, StoreError>) -> Result<T, Error> {
        let control = self.control.lock();
        if control.is_closed {
            return Err(Error::Closed);
        }
        // Fail fast during an outage: otherwise every read would block a thread until its call times out.
        if control.is_unreachable {
            return Err(Error::Unreachable);
        }
        drop(control);
        call(&*self.store).map_err(|error| match error.severity {
            Severity::Fatal => self.fail_read(error.into()),
            Severity::Transient | Severity::Refused => error.into(),
        })
    }

    /// Checks that this member is still registered as a reader, which proves that nothing it needs has been
    /// deleted. If the registration is gone, the read fails and the next heartbeat stops the member, unless
    /// the answer came from a stale server.
    pub(crate) fn check_registered(&self) -> Result<(), Error> {
        self.call(|store| {
            let checked = self.check_session(store.session(self.options.reader)?);
            checked.map_err(|error| StoreError::new(Severity::Transient, error))
        })
    }

    fn fail_read(&self, error: Error) -> Error {
        self.fail(error);
        Error::Closed
    }
}

/// Runs `work`. On a worker of an async runtime, another thread first takes over the worker's other tasks.
#[expect(clippy::disallowed_methods, reason = "only the engine knows whether a read misses the cache")]
fn blocking<T>(work: impl FnOnce() -> T) -> T {
    // Outside a task the current handle need not be that of the runtime which drives this thread.
    let is_worker = tokio::task::try_id().is_some()
        && Handle::try_current().is_ok_and(|runtime| runtime.runtime_flavor() == RuntimeFlavor::MultiThread);
    if is_worker { tokio::task::block_in_place(work) } else { work() }
}
