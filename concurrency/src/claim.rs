//! Joins, waits in and leaves the queue of a lock or an election.
//!
//! Each contender puts its own key, `<name>/<lease>`, and the key with the lowest create revision holds the
//! lock. A *claim* is one call's interest in its session's key. It goes through these steps:
//!
//! 1. **Join.** One transaction creates the key, or rewrites it if it exists, and reads the first key of the
//!    queue.
//! 2. **Wait.** The call watches only the key right before its own, so a holder that leaves wakes one waiter.
//! 3. **Confirm.** When no older key is left, the call checks that its own key still exists.
//! 4. **Keep or withdraw.** A call that succeeds keeps the key. Any other call withdraws its claim, which
//!    deletes the key unless another call of the session wants it.
//!
//! A future can be dropped at any await, and a key that is left behind would block all later waiters until
//! its lease expires. So the join runs in a task of its own, which always learns the outcome, and dropping a
//! [`Claim`] withdraws it. `docs/design/locks.md` explains why calls that share a lease are safe.

use crate::{
    Error, Kv, ops,
    ownership::{Found, KeyRevision},
    queue_key::{DeleteOutcome, QueueKey, Removal},
};
use bytes::Bytes;
use futures::{
    FutureExt, StreamExt,
    channel::oneshot,
    future::{Either, select},
};
use oxetcd_api::{
    etcdserverpb::{Compare, PutRequest, ResponseHeader, TxnRequest, WatchCreateRequest},
    mvccpb::Event,
};
use std::pin::pin;

/// A call's claim on its session's key in a queue. Dropping it withdraws the claim.
pub(crate) struct Claim<K: Kv> {
    queue_key: QueueKey<K>,
    /// The key's create revision; `None` until the store has responded.
    revision: Option<i64>,
    has_ended: bool,
}

/// The result of joining a queue.
pub(crate) struct Joined<K: Kv> {
    pub(crate) claim: Claim<K>,
    pub(crate) header: ResponseHeader,
    /// Whether the claim's key is first in the queue.
    pub(crate) is_first: bool,
}

impl<K: Kv> Claim<K> {
    /// Puts the key into `queue`, unless it exists. Sets its value to `value`, if given.
    pub(crate) async fn join(
        queue_key: QueueKey<K>,
        queue: &Bytes,
        value: Option<Bytes>,
    ) -> Result<Joined<K>, Error<K::Error>> {
        let (sender, receiver) = oneshot::channel();
        let kv = queue_key.kv.clone();
        let queue = queue.clone();
        let work = async move {
            let joined = join_queue(queue_key, queue, value, || !sender.is_canceled()).await;
            // If the caller is gone, the claim is dropped here, which withdraws it.
            let _ = sender.send(joined);
        };
        kv.spawn(work.boxed());
        receiver.await.unwrap_or(Err(Error::Canceled))
    }

    pub(crate) fn key(&self) -> &Bytes {
        &self.queue_key.key
    }

    /// Returns the key's create revision.
    pub(crate) fn revision(&self) -> i64 {
        self.revision.expect("`join` returns a claim only after the store has responded")
    }

    /// Waits until the key is first in `queue`, and confirms that it still exists. Returns the header of that
    /// confirmation. Fails early if `session_end` completes, because the key then ends with its lease.
    pub(crate) async fn wait_until_first(
        &self,
        queue: &Bytes,
        session_end: impl Future<Output = ()>,
    ) -> Result<ResponseHeader, Error<K::Error>> {
        let waiting = pin!(wait_for_predecessors(&self.queue_key.kv, queue, self.revision() - 1));
        match select(waiting, pin!(session_end)).await {
            Either::Left((outcome, _)) => outcome?,
            Either::Right(((), _)) => return Err(Error::SessionExpired),
        }
        self.queue_key.confirm(self.revision()).await?.ok_or(Error::SessionExpired)
    }

    /// Keeps the key as a held lock or leadership, and ends the claim.
    pub(crate) fn keep(self) {
        self.queue_key.ownership.hold(&self.queue_key.key, self.revision());
    }

    /// Withdraws the claim, and waits for any resulting delete.
    pub(crate) async fn withdraw(mut self) -> Result<(), Error<K::Error>> {
        match self.end() {
            Some(deleted) => Ok(deleted.await.map_err(|_| Error::Canceled)?.map(drop)?),
            None => Ok(()),
        }
    }

    /// Ends the claim, once. Starts to delete the key if no other call of the session wants it.
    fn end(&mut self) -> Option<DeleteOutcome<K::Error>> {
        if std::mem::replace(&mut self.has_ended, true) {
            return None;
        }
        let unwanted = self.queue_key.ownership.end_claim(&self.queue_key.key);
        if self.revision.is_none() {
            // The join has failed, but its request may have been applied, or may still be.
            self.queue_key.mark_uncertain();
        } else if self.queue_key.ownership.is_uncertain(&self.queue_key.key) {
            // If this claim's key was deleted, a delayed request may have created another key of the same
            // name. The background cleanup has spared that key because of this claim, and will not look
            // again.
            self.queue_key.spawn_cleanup();
        }
        unwanted.map(|at| self.queue_key.spawn_delete(at, Removal::Withdrawal))
    }
}

impl<K: Kv> Drop for Claim<K> {
    fn drop(&mut self) {
        drop(self.end());
    }
}

/// Does the work of [`Claim::join`]. `is_awaited` tells whether its caller still waits.
async fn join_queue<K: Kv>(
    queue_key: QueueKey<K>,
    queue: Bytes,
    value: Option<Bytes>,
    is_awaited: impl Fn() -> bool,
) -> Result<Joined<K>, Error<K::Error>> {
    // The claim exists before the request is sent, so that no other call deletes the key meanwhile.
    queue_key.ownership.begin_claim(&queue_key.key);
    let mut claim = Claim { queue_key: queue_key.clone(), revision: None, has_ended: false };
    let key = queue_key.key.clone();
    // An existing key is rewritten, so that a delayed withdrawal of an earlier claim fails its comparison.
    let request = TxnRequest::when([Compare::absent(key.clone())])
        .and_then(PutRequest::new(key.clone(), value.clone().unwrap_or_default()).with_lease(queue_key.lease))
        .and_then(ops::first(&queue))
        .or_else(ops::touch(key.clone()))
        .or_else(ops::first(&queue));
    let response = queue_key.kv.txn(request).await?;
    let mut header = response.header.unwrap_or_default();
    let existing = ops::previous_key(&response).filter(|_| !response.succeeded);
    let created = existing.map_or(header.revision, |kv| kv.create_revision);
    let is_first = ops::found_key(&response).is_none_or(|oldest| oldest.create_revision == created);
    let at = KeyRevision { created, modified: header.revision };
    let found = if response.succeeded {
        Found::Nothing
    } else if is_first {
        Found::First { before: existing.filter(|_| queue_key.is_detached()).map(|kv| kv.mod_revision) }
    } else {
        Found::Waiting
    };
    queue_key.ownership.record_claim(&key, at, found);
    claim.revision = Some(created);
    // The rewrite has kept the old value. Had it set the new one, a delayed claim could overwrite a later
    // value.
    if let Some(value) = value.filter(|value| existing.is_some_and(|existing| existing.value != *value)) {
        header = queue_key.set_value(at, value, is_awaited).await?;
    }
    Ok(Joined { claim, header, is_first })
}

/// Waits until the queue has no key that was created at `revision` or before.
async fn wait_for_predecessors<K: Kv>(kv: &K, queue: &Bytes, revision: i64) -> Result<(), Error<K::Error>> {
    loop {
        let found = kv.range(ops::last_up_to(queue, revision)).await?;
        let Some(predecessor) = found.kvs.into_iter().next() else { return Ok(()) };
        let read_at = found.header.map_or(predecessor.mod_revision, |header| header.revision);
        wait_for_deletion(kv, predecessor.key, read_at + 1).await?;
    }
}

/// Waits until the key is deleted, at `start_revision` or later. Returns early if that revision is compacted;
/// the caller then reads the queue again.
async fn wait_for_deletion<K: Kv>(kv: &K, key: Bytes, start_revision: i64) -> Result<(), Error<K::Error>> {
    let mut changes = kv.watch(WatchCreateRequest { start_revision, ..WatchCreateRequest::key(key) });
    while let Some(change) = changes.next().await {
        let change = change?;
        if change.events.iter().any(Event::is_delete) || change.compact_revision != 0 {
            return Ok(());
        }
    }
    Err(Error::WatchLost)
}
