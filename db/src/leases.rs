//! Grants, renews, revokes and expires leases.

use crate::{
    Error, Result,
    shared::{Bindings, Shared, Write},
};
use oxetcd_api::LeaseId;
use oxetcd_concurrency::Renewal;
use oxetcd_lease::MAX_TTL_S;
use std::time::{Duration, Instant};

/// Expired leases that one commit revokes.
const EXPIRY_BATCH: usize = 1000;

impl Shared {
    pub(crate) fn grant(&self, ttl_s: i64) -> Result<LeaseId> {
        if !(1..=MAX_TTL_S).contains(&ttl_s) {
            return Err(Error::InvalidTtl(ttl_s));
        }
        let granted = self.write(|write| {
            loop {
                // Random, so that an id from before a restart does not name another lease.
                let id = fastrand::i64(1..);
                if write.book.grant(&write.step(), self.now_ms(), id, ttl_s).is_ok() {
                    return Ok(id);
                }
            }
        });
        self.wake_worker();
        granted
    }

    pub(crate) fn renew(&self, id: LeaseId) -> Result<Renewal> {
        self.write(|write| self.renew_in(write, id))
    }

    fn renew_in(&self, write: &mut Write<'_>, id: LeaseId) -> Result<Renewal> {
        // Before the book's time, which is rounded down.
        let began = Instant::now();
        let renewal = write.book.renew(self.now_ms() + 1, id).map_err(|_| Error::LeaseNotFound)?;
        // Only a database that a server wrote has checkpoints.
        if renewal.clear_checkpoint {
            write.book.apply_checkpoint(&write.step(), id, 0);
        }
        Ok(Renewal { valid_until: began + Duration::from_secs(renewal.ttl_s.unsigned_abs()) })
    }

    /// Renews all sessions in one turn of the writer's lock.
    pub(crate) fn renew_sessions(&self) -> Result<()> {
        self.write(|write| {
            self.sessions.lock().retain_mut(|(lease, session)| {
                !session.is_closed()
                    && self.renew_in(write, *lease).is_ok_and(|renewal| {
                        // A full channel means only that nobody has read the last renewal.
                        session.try_send(renewal).err().is_none_or(|error| error.is_full())
                    })
            });
            Ok(())
        })
    }

    pub(crate) fn time_to_live(&self, id: LeaseId) -> Result<i64> {
        let left = self.write(|write| Ok(write.book.time_to_live(self.now_ms(), id, false)))?;
        left.map(|left| left.remaining_s).map_err(|_| Error::LeaseNotFound)
    }

    pub(crate) fn revoke(&self, id: LeaseId) -> Result<()> {
        self.write(|write| revoke(write, id))?;
        // Its sessions end now.
        self.sessions.lock().retain(|(lease, _)| *lease != id);
        Ok(())
    }

    /// Revokes the leases that have expired, and returns the time until the next may.
    pub(crate) fn expire(&self) -> Result<Duration> {
        self.write(|write| {
            write
                .book
                .expired(self.now_ms(), EXPIRY_BATCH)
                .into_iter()
                .try_for_each(|id| revoke(write, id))?;
            let next_ms = write.book.next_deadline().unwrap_or(u64::MAX);
            Ok(Duration::from_millis(next_ms.saturating_sub(self.now_ms())))
        })
    }
}

/// Deletes a lease, and its keys in one revision.
fn revoke(write: &mut Write<'_>, id: LeaseId) -> Result<()> {
    let step = write.step();
    let keys = write.book.revoke(&step, id).map_err(|_| Error::LeaseNotFound)?;
    let mut bindings = Bindings(write.book);
    let mut txn = write.store.begin(&step, &mut bindings);
    txn.delete_keys(&keys.iter().map(|key| &**key).collect::<Vec<_>>())?;
    write.events.extend(txn.end());
    Ok(())
}
