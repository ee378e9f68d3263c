//! Leader election: a lock whose holder publishes a value.

use crate::{Error, Kv, Observer, Session, claim::Claim, observe::Proclamation, ops};
use bytes::Bytes;
use oxetcd_api::{
    etcdserverpb::{Compare, ResponseHeader},
    v3electionpb::LeaderKey,
};
use std::fmt;

/// An election of a name, as one session sees it.
///
/// Dropping it does not resign: that is [`resign`](Election::resign), or the end of the session.
pub struct Election<K> {
    session: Session<K>,
    name: Bytes,
    queue: Bytes,
    leading: Option<LeaderKey>,
    header: Option<ResponseHeader>,
}

impl<K: Kv> Election<K> {
    /// The election `name`; this session is not a candidate yet.
    pub fn new(session: &Session<K>, name: impl AsRef<[u8]>) -> Self {
        let name = Bytes::copy_from_slice(name.as_ref());
        Election { session: session.clone(), queue: ops::queue(&name), name, leading: None, header: None }
    }

    /// Resumes the leadership `leader`, which may have been won by another process with the same lease.
    pub fn resume(session: &Session<K>, leader: LeaderKey) -> Self {
        Election { leading: Some(leader.clone()), ..Election::new(session, &leader.name) }
    }

    /// Campaigns with `value`, and waits until elected. Dropping the future withdraws the candidacy, and the
    /// session may be used again at once; an existing leadership is kept. If the session is already a
    /// candidate, its value is replaced.
    ///
    /// # Errors
    /// [`Error::SessionExpired`] if the lease expired while waiting; any error of the store. The election was
    /// not won then.
    pub async fn campaign(&mut self, value: impl Into<Bytes>) -> Result<(), Error<K::Error>> {
        let queue_key = self.session.queue_key(&self.queue);
        let joined = Claim::join(queue_key, &self.queue, Some(value.into())).await?;
        let key = joined.claim.key().clone();
        let rev = joined.claim.revision();
        // A new key proves that the key of an earlier leadership was deleted, so that leadership is lost.
        self.leading.take_if(|leader| leader.rev != rev);
        if !joined.is_first {
            joined.claim.wait_until_first(&self.queue, self.session.done()).await?;
        }
        if !self.session.is_alive() {
            self.leading = None;
            return Err(Error::SessionExpired);
        }
        joined.claim.keep();
        let name = self.name.clone();
        let lease = self.session.lease();
        (self.leading, self.header) = (Some(LeaderKey { name, key, rev, lease }), Some(joined.header));
        Ok(())
    }

    /// Publishes a new value without another election. If the future is dropped, the value may still be
    /// written, but never over a later one.
    ///
    /// # Errors
    /// [`Error::NotLeader`] when the leadership is over; any error of the store.
    pub async fn proclaim(&mut self, value: impl Into<Bytes>) -> Result<(), Error<K::Error>> {
        let Some(leader) = &self.leading else { return Err(Error::NotLeader) };
        match self.session.set_value(&leader.key, leader.rev, value.into()).await {
            Ok(header) => self.header = Some(header),
            Err(Error::NotLeader) => {
                self.leading = None;
                return Err(Error::NotLeader);
            }
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// Resigns; does nothing if this session does not lead. Takes effect even if the future is dropped.
    ///
    /// # Errors
    /// Any error of the store. The call may be repeated. The delete is also retried in the background, unless
    /// the leadership was resumed in a detached session.
    pub async fn resign(&mut self) -> Result<(), Error<K::Error>> {
        let Some(leader) = &self.leading else { return Ok(()) };
        let header = self.session.release(&leader.key, leader.rev).await?;
        self.leading = None;
        self.header = header.or(self.header.take());
        Ok(())
    }

    /// The current leader and its value. Cancel-safe.
    ///
    /// # Errors
    /// [`Error::NoLeader`] when there is no leader; any error of the store.
    pub async fn leader(&self) -> Result<Proclamation, Error<K::Error>> {
        let found = self.session.kv().range(ops::first(&self.queue)).await?;
        let kv = found.kvs.into_iter().next().ok_or(Error::NoLeader)?;
        Ok(Proclamation { header: found.header.unwrap_or_default(), kv })
    }

    /// Observes the leaders' values. Does not require campaigning.
    pub fn observe(&self) -> Observer<K> {
        Observer::new(self.session.kv().clone(), self.queue.clone())
    }

    /// This session's leadership, for [`resume`](Election::resume). Its `rev` is the fencing token, which is
    /// higher for each later leader. It stays `Some` after the lease has expired, so also ask
    /// [`Session::is_alive`] whether this session still leads.
    pub fn leader_key(&self) -> Option<&LeaderKey> {
        self.leading.as_ref()
    }

    /// Returns a comparison for the transactions of a leader. It holds only while this session leads, so it
    /// fails before the election is won, and after the leadership is lost or given up.
    pub fn fence(&self) -> Compare {
        match &self.leading {
            // A key that was given to `resume` may lack its revision, and 0 would match the deleted key.
            Some(leader) if leader.rev > 0 => Compare::create_revision_eq(leader.key.clone(), leader.rev),
            _ => ops::never(self.queue.clone()),
        }
    }

    /// The header of the last write's response.
    pub fn header(&self) -> Option<&ResponseHeader> {
        self.header.as_ref()
    }
}

impl<K> fmt::Debug for Election<K> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Election")
            .field("name", &self.name)
            .field("leading", &self.leading)
            .finish_non_exhaustive()
    }
}
