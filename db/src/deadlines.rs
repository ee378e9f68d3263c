//! When the committed leases expire, and the sessions that renew them.
//!
//! The deadlines are in a second lease book, which holds only committed leases and is separate from the
//! writer's book. A renewal therefore waits for no write, no caller sees a grant or a revocation that a crash
//! would lose, and a slow commit does not use up the TTL that it grants.

use crate::{Error, Result, access::Access, committed::Committed, wait::Signal};
use futures::channel::mpsc::{self, Receiver, Sender};
use oxetcd_api::LeaseId;
use oxetcd_concurrency::Renewal;
use oxetcd_lease::{LeaseBook, NoStore};
use parking_lot::{Mutex, MutexGuard};
use std::{
    sync::Arc,
    time::{Duration, Instant},
};

/// A quarter of the shortest TTL.
const RENEWAL_PERIOD: Duration = Duration::from_millis(250);
/// Expired leases that one write revokes.
const EXPIRY_BATCH: usize = 1000;

pub(crate) enum LeaseChange {
    Granted { id: LeaseId, ttl_s: i64 },
    Revoked(LeaseId),
}

pub(crate) struct Deadlines {
    committed: Arc<Committed>,
    book: Mutex<LeaseBook>,
    /// The leases that are renewed for as long as their receivers exist. Locked before `book`.
    sessions: Mutex<Vec<(LeaseId, Sender<Renewal>)>>,
    /// Wakes the lease thread.
    pub(crate) changed: Signal,
    access: Arc<Access>,
}

impl Deadlines {
    /// Leases that are not in `remaining_ms` get their full TTL.
    pub(crate) fn new(
        committed: Arc<Committed>,
        access: Arc<Access>,
        mut book: LeaseBook,
        remaining_ms: &[(LeaseId, u64)],
    ) -> Self {
        // Discard lease checkpoints written by an etcd member: `Db`'s renewals do not clear them, so they may
        // be stale.
        book.clear_checkpoints_in(&mut NoStore);
        book.promote(0, 0);
        for (id, remaining_ms) in remaining_ms {
            book.resume(0, *id, *remaining_ms);
        }
        Deadlines {
            committed,
            book: Mutex::new(book),
            sessions: Mutex::default(),
            changed: Signal::default(),
            access,
        }
    }

    /// The book's time, rounded down.
    fn now_ms(&self) -> u64 {
        u64::try_from(self.access.active_time().as_millis()).unwrap_or(u64::MAX)
    }

    /// Locks the book, or fails if the database has stopped. Checking under the lock ensures that no lease is
    /// renewed after closing has read the remaining times that it stores.
    fn running(&self) -> Result<MutexGuard<'_, LeaseBook>> {
        let book = self.book.lock();
        self.committed.check().map(|()| book)
    }

    /// Applies the changes of a commit. It calls `show_keys` under the same lock, so a lease and its keys end
    /// together.
    pub(crate) fn apply(&self, changes: Vec<LeaseChange>, show_keys: impl FnOnce()) {
        if changes.is_empty() {
            return show_keys();
        }
        let mut sessions = self.sessions.lock();
        let mut book = self.book.lock();
        for change in changes {
            // The writer's book has accepted the same changes.
            match change {
                LeaseChange::Granted { id, ttl_s } => {
                    _ = book.grant_in(&mut NoStore, self.now_ms(), id, ttl_s)
                }
                LeaseChange::Revoked(id) => _ = book.revoke_in(&mut NoStore, id),
            }
        }
        show_keys();
        sessions.retain(|(id, _)| book.contains(*id));
        self.changed.raise();
    }

    pub(crate) fn renew(&self, id: LeaseId) -> Result<Renewal> {
        self.access.check_writable()?;
        // Read this clock before the book's, so that `valid_until` is never later than the lease's deadline.
        let began = Instant::now();
        // The book's time is rounded down, so one millisecond is added: the lease must not end early.
        let renewal = self.running()?.renew(self.now_ms() + 1, id).map_err(|_| Error::LeaseNotFound)?;
        Ok(Renewal { valid_until: began + Duration::from_secs(renewal.ttl_s.unsigned_abs()) })
    }

    /// Renews a lease until the receiver is dropped.
    pub(crate) fn keep_alive(&self, id: LeaseId) -> Receiver<Renewal> {
        let (session, renewals) = mpsc::channel(0);
        self.sessions.lock().push((id, session));
        self.changed.raise();
        renewals
    }

    pub(crate) fn time_to_live(&self, id: LeaseId) -> Result<i64> {
        let left = self.running()?.time_to_live(self.now_ms(), id, false);
        left.map(|left| left.remaining_s).map_err(|_| Error::LeaseNotFound)
    }

    pub(crate) fn list(&self) -> Result<Vec<LeaseId>> {
        // Sorted outside the lock.
        let snapshot = self.running()?.snapshot();
        Ok(snapshot.ids(&|| {}))
    }

    /// The time left of each lease, least first. The elapsed time is rounded up, so that leases age even if
    /// the database is open for less than a millisecond.
    pub(crate) fn remaining_ms(&self) -> Vec<(LeaseId, u64)> {
        let book = self.book.lock();
        let now_ms = self.now_ms() + 1;
        book.list().into_iter().filter_map(|id| Some((id, book.remaining_ms(now_ms, id)?))).collect()
    }

    /// The lease thread: renews sessions, and passes expired leases to `revoke`, which must not block. An
    /// expired lease cannot be renewed, so its revocation may take any time.
    pub(crate) fn run(&self, revoke: impl Fn(Vec<LeaseId>)) -> Result<()> {
        let mut renewed = Instant::now();
        loop {
            if renewed.elapsed() >= RENEWAL_PERIOD {
                renewed = Instant::now();
                self.renew_sessions();
            }
            let expired = self.running()?.expired(self.now_ms(), EXPIRY_BATCH);
            if !expired.is_empty() {
                revoke(expired);
            }
            let next_ms = self.running()?.next_deadline().unwrap_or(u64::MAX);
            let mut idle = Duration::from_millis(next_ms.saturating_sub(self.now_ms()));
            if !self.sessions.lock().is_empty() {
                idle = idle.min(RENEWAL_PERIOD.saturating_sub(renewed.elapsed()));
            }
            self.changed.wait(Instant::now().checked_add(idle));
        }
    }

    fn renew_sessions(&self) {
        self.sessions.lock().retain_mut(|(id, session)| {
            !session.is_closed()
                && self.renew(*id).is_ok_and(|renewal| {
                    // A full channel means only that nobody has read the last renewal.
                    session.try_send(renewal).err().is_none_or(|error| error.is_full())
                })
        });
    }
}
