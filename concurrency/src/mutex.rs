//! A lock that one session holds at a time.

use crate::{
    Error, Kv, Session,
    claim::{Claim, Joined},
    ops,
};
use bytes::Bytes;
use oxetcd_api::etcdserverpb::{Compare, ResponseHeader};
use std::fmt;

/// A lock of a name, as one session sees it. Waiters acquire it in FIFO order.
///
/// Dropping the mutex does not release the lock: that is [`unlock`](Mutex::unlock), or the end of the
/// session.
pub struct Mutex<K> {
    session: Session<K>,
    queue: Bytes,
    held: Option<Held>,
}

struct Held {
    key: Bytes,
    revision: i64,
    header: ResponseHeader,
    /// A release has started, and its outcome may be unknown.
    released: bool,
}

impl<K: Kv> Mutex<K> {
    /// The lock `name`, not held yet.
    pub fn new(session: &Session<K>, name: impl AsRef<[u8]>) -> Self {
        Mutex { session: session.clone(), queue: ops::queue(name.as_ref()), held: None }
    }

    /// Waits for the lock and acquires it. Dropping the future leaves the queue, and the session may be used
    /// again at once; a lock that was already held stays held.
    ///
    /// Acquisitions are not counted: another `lock` of the holding session returns at once, and the first
    /// `unlock` releases the lock.
    ///
    /// # Errors
    /// [`Error::SessionExpired`] if the lease expired while waiting; any error of the store. The lock was not
    /// taken then.
    pub async fn lock(&mut self) -> Result<(), Error<K::Error>> {
        let joined = self.join().await?;
        let header = match joined.is_first {
            true => joined.header,
            false => joined.claim.wait_until_first(&self.queue, self.session.done()).await?,
        };
        self.take(joined.claim, header)
    }

    /// Takes the lock if it is free. May be dropped as [`lock`](Mutex::lock) may.
    ///
    /// # Errors
    /// [`Error::Locked`] when another session holds it; otherwise those of [`lock`](Mutex::lock).
    pub async fn try_lock(&mut self) -> Result<(), Error<K::Error>> {
        let joined = self.join().await?;
        if !joined.is_first {
            joined.claim.withdraw().await?;
            return Err(Error::Locked);
        }
        self.take(joined.claim, joined.header)
    }

    /// Claims the session's key in the queue.
    async fn join(&mut self) -> Result<Joined<K>, Error<K::Error>> {
        let joined = Claim::join(self.session.queue_key(&self.queue), &self.queue, None).await?;
        // A new key proves that the key of an earlier acquisition was deleted, so that lock is lost.
        self.held.take_if(|held| held.revision != joined.claim.revision());
        Ok(joined)
    }

    /// Records the lock as held, unless the lease has expired.
    fn take(&mut self, claim: Claim<K>, header: ResponseHeader) -> Result<(), Error<K::Error>> {
        if !self.session.is_alive() {
            self.held = None;
            return Err(Error::SessionExpired);
        }
        let key = claim.key().clone();
        let revision = claim.revision();
        claim.keep();
        self.held = Some(Held { key, revision, header, released: false });
        Ok(())
    }

    /// Releases the lock, even if the future is dropped. If the lock has been lost, its new holder is
    /// unaffected.
    ///
    /// # Errors
    /// [`Error::Released`] when it is not held; any error of the store. The release is then retried in the
    /// background, and the call may be repeated.
    pub async fn unlock(&mut self) -> Result<(), Error<K::Error>> {
        let Some(held) = &mut self.held else { return Err(Error::Released) };
        held.released = true;
        self.session.release(&held.key, held.revision).await?;
        self.held = None;
        Ok(())
    }

    /// Whether the lock is held according to local state: see [`Session::is_alive`]. Useful for aborting
    /// early; safety requires [`fence`](Mutex::fence) or [`revision`](Mutex::revision).
    pub fn is_held(&self) -> bool {
        self.held.as_ref().is_some_and(|held| !held.released) && self.session.is_alive()
    }

    /// Returns a comparison for the transactions that the lock protects. It holds only while the lock is held,
    /// so it fails before the lock is taken, and after it is lost or released.
    pub fn fence(&self) -> Compare {
        match &self.held {
            Some(held) => Compare::create_revision_eq(held.key.clone(), held.revision),
            None => ops::never(self.queue.clone()),
        }
    }

    /// The fencing token, which is higher for each later holder. `None` when the lock was not taken.
    pub fn revision(&self) -> Option<i64> {
        self.held.as_ref().map(|held| held.revision)
    }

    /// The holder's key. `None` when the lock was not taken.
    pub fn key(&self) -> Option<&Bytes> {
        self.held.as_ref().map(|held| &held.key)
    }

    /// The header of the response that acquired the lock.
    pub fn header(&self) -> Option<&ResponseHeader> {
        self.held.as_ref().map(|held| &held.header)
    }

    /// The session.
    pub fn session(&self) -> &Session<K> {
        &self.session
    }
}

impl<K> fmt::Debug for Mutex<K> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let revision = self.held.as_ref().map(|held| held.revision);
        f.debug_struct("Mutex")
            .field("queue", &self.queue)
            .field("revision", &revision)
            .finish_non_exhaustive()
    }
}
