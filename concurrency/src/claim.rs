//! Joins and leaves the wait queue of a lock or an election.
//!
//! Each contender puts its own key into the queue; the oldest key holds the lock. Cancellation needs care: a future can
//! be dropped at any await, and a key left behind would block all later waiters until its lease expires. So a separate
//! task, which is never dropped half way, puts the key and returns a [`Claim`]. The claim deletes the key unless it is
//! kept, or another call in this session wants it.

use crate::{
    Error, Kv, ops,
    ownership::{Found, KeyRevision},
    queue_key::{QueueKey, Removal},
};
use bytes::Bytes;
use futures::{FutureExt, channel::oneshot};
use oxetcd_api::etcdserverpb::{ResponseHeader, TxnRequest, TxnResponse};

/// A call's claim on its session's key in a queue. Dropping it withdraws the claim.
pub(crate) struct Claim<K: Kv> {
    queue_key: QueueKey<K>,
    /// The key's create revision; `None` until the store has responded.
    revision: Option<i64>,
    active: bool,
}

/// The result of joining a queue.
pub(crate) struct Joined<K: Kv> {
    pub(crate) claim: Claim<K>,
    pub(crate) header: ResponseHeader,
    /// Whether our key is first in the queue.
    pub(crate) first: bool,
}

impl<K: Kv> Claim<K> {
    /// Puts the key into `queue`, unless it exists. Sets its value to `value`, if given.
    pub(crate) async fn join(
        queue_key: QueueKey<K>,
        queue: &Bytes,
        value: Option<Bytes>,
    ) -> Result<Joined<K>, Error<K::Error>> {
        let (sender, receiver) = oneshot::channel();
        let (kv, queue) = (queue_key.kv.clone(), queue.clone());
        let work = async move {
            // If the caller is gone, the claim is dropped here, which deletes its key.
            let joined = enter(queue_key, queue, value, || !sender.is_canceled()).await;
            let _ = sender.send(joined);
        };
        kv.spawn(work.boxed());
        receiver.await.unwrap_or(Err(Error::Canceled))
    }

    pub(crate) fn key(&self) -> &Bytes {
        &self.queue_key.key
    }

    pub(crate) fn revision(&self) -> i64 {
        self.revision.unwrap_or_default()
    }

    /// Checks that the key still exists, now that it is first in the queue; if so, returns the response header.
    pub(crate) async fn still_exists(&self) -> Result<Option<ResponseHeader>, K::Error> {
        self.queue_key.still_exists(self.revision()).await
    }

    /// Keeps the key as a held lock or leadership, and ends the claim.
    pub(crate) fn keep(self) {
        self.queue_key.ownership.hold(&self.queue_key.key, self.revision());
    }

    /// Withdraws the claim, and waits for any resulting delete.
    pub(crate) async fn withdraw(mut self) -> Result<(), Error<K::Error>> {
        match self.give_up() {
            Some(cleared) => Ok(cleared.await.map_err(|_| Error::Canceled)?.map(drop)?),
            None => Ok(()),
        }
    }

    fn give_up(&mut self) -> Option<oneshot::Receiver<Result<Option<ResponseHeader>, K::Error>>> {
        if !std::mem::take(&mut self.active) {
            return None;
        }
        let unwanted = self.queue_key.ownership.give_up(&self.queue_key.key);
        if self.revision.is_none() {
            self.queue_key.mark_uncertain();
        } else if self.queue_key.ownership.is_uncertain(&self.queue_key.key) {
            // If this claim's key was deleted, a lost request may have created another, which the cleanup has left to us.
            self.queue_key.spawn_cleanup();
        }
        unwanted.map(|at| self.queue_key.clear(at, Removal::Withdrawal))
    }
}

impl<K: Kv> Drop for Claim<K> {
    fn drop(&mut self) {
        drop(self.give_up());
    }
}

async fn enter<K: Kv>(
    queue_key: QueueKey<K>,
    queue: Bytes,
    value: Option<Bytes>,
    wanted: impl Fn() -> bool,
) -> Result<Joined<K>, Error<K::Error>> {
    queue_key.ownership.claim(&queue_key.key);
    let mut claim = Claim { queue_key: queue_key.clone(), revision: None, active: true };
    let key = queue_key.key.clone();
    let first = ops::op_range(ops::first(&queue));
    let request = TxnRequest {
        compare: vec![ops::created_at(key.clone(), 0)],
        success: vec![
            ops::op_put(key.clone(), value.clone().unwrap_or_default(), queue_key.lease),
            first.clone(),
        ],
        failure: vec![ops::op_touch(key.clone()), first],
    };
    let TxnResponse { header, succeeded, responses, .. } = queue_key.kv.txn(request).await?;
    let mut header = header.unwrap_or_default();
    let existing = ops::previous_of(responses.first()).filter(|_| !succeeded);
    let created = existing.map_or(header.revision, |kv| kv.create_revision);
    let oldest = ops::range_of(responses.get(1)).and_then(|range| range.kvs.first());
    let first = oldest.is_none_or(|oldest| oldest.create_revision == created);
    let at = KeyRevision { created, changed: header.revision };
    let found = match (succeeded, first) {
        (true, _) => Found::Nothing,
        (false, true) => {
            let shared = queue_key.done.is_none();
            Found::First { before: existing.filter(|_| shared).map(|kv| kv.mod_revision) }
        }
        (false, false) => Found::Waiting,
    };
    queue_key.ownership.confirmed(&key, at, found);
    claim.revision = Some(created);
    if let Some(value) = value.filter(|value| existing.is_some_and(|existing| existing.value != *value)) {
        header = queue_key.set_value(at, value, wanted).await?;
    }
    Ok(Joined { claim, header, first })
}
