//! One session's key in one queue, and its cleanup.
//!
//! A request may arrive long after its sender has moved on. So every claim writes the key, if only to bump
//! its revision, and a delete is conditional on the revision last seen: a late delete cannot affect a newer
//! claim, from this process or another.
//!
//! Work that must finish even if its caller is dropped (deletes above all) runs as a separate task.

use crate::{
    Error, ErrorKind, Kv,
    kv::backoff,
    ops,
    ownership::{KeyRevision, Ownership},
};
use bytes::Bytes;
use futures::{
    FutureExt, StreamExt,
    channel::oneshot,
    future::{Shared, select},
};
use oxetcd_api::{
    LeaseId,
    etcdserverpb::{Compare, PutRequest, RangeRequest, ResponseHeader, TxnRequest, WatchCreateRequest},
};
use std::{pin::pin, sync::Arc};

/// How often a failing cleanup is tried at least: see [`QueueKey::pause_before_retry`].
const MIN_ATTEMPTS: u32 = 10;

/// Resolves when a session ends.
pub(crate) type Done = Shared<oneshot::Receiver<()>>;

/// The result of the first attempt to delete a key in the background.
pub(crate) type DeleteOutcome<E> = oneshot::Receiver<Result<Option<ResponseHeader>, E>>;

/// Why a key is deleted.
#[derive(Clone, Copy)]
pub(crate) enum Removal {
    /// Its holder unlocks or resigns.
    Release,
    /// The call that claimed it has failed, or was dropped.
    Withdrawal,
}

/// A session's key in a queue, with the state needed to update or delete it.
#[derive(Clone)]
pub(crate) struct QueueKey<K> {
    pub(crate) kv: K,
    pub(crate) key: Bytes,
    pub(crate) lease: LeaseId,
    pub(crate) ownership: Arc<Ownership>,
    /// The end of the session, or `None` if it is detached.
    pub(crate) done: Option<Done>,
}

impl<K: Kv> QueueKey<K> {
    /// Whether the lease may be kept alive elsewhere. Other clients may then claim the same key at any time.
    /// That includes a session that has ended, because its lease may have passed to another owner.
    pub(crate) fn is_detached(&self) -> bool {
        self.done.clone().is_none_or(|done| done.now_or_never().is_some())
    }

    /// Whether no local call wants the key created at `created`.
    fn is_unwanted(&self, created: i64) -> bool {
        self.ownership.is_unwanted(&self.key, created)
    }

    /// Waits before the next attempt of a cleanup that has failed, and returns whether to make that attempt.
    ///
    /// A key that is left behind blocks its queue for as long as its lease lives. So a cleanup goes on until
    /// the session ends. A detached session never ends, so its cleanup goes on while the store is unavailable.
    async fn pause_before_retry(&self, failure: ErrorKind, failures: u32) -> bool {
        let is_needed = match self.done.clone() {
            Some(done) => done.now_or_never().is_none(),
            None => failure == ErrorKind::OutcomeUnknown,
        };
        let goes_on = failure != ErrorKind::Closed && (is_needed || failures < MIN_ATTEMPTS);
        if goes_on {
            self.kv.sleep(backoff(failures)).await;
        }
        goes_on
    }

    /// Deletes the key in the background, unless it is claimed again. Yields the first attempt's result.
    pub(crate) fn spawn_delete(&self, at: KeyRevision, removal: Removal) -> DeleteOutcome<K::Error> {
        let (sender, receiver) = oneshot::channel();
        let queue_key = self.clone();
        let work = async move {
            let mut sender = Some(sender);
            for attempt in 1.. {
                let is_awaited = || sender.as_ref().is_some_and(|sender| !sender.is_canceled());
                let deleted = match removal {
                    Removal::Withdrawal if attempt > 1 && queue_key.is_detached() => {
                        queue_key.repeat_withdrawal(at).await
                    }
                    _ => queue_key.delete(at, removal, is_awaited).await,
                };
                let failure = deleted.as_ref().err().map(|error| queue_key.kv.error_kind(error));
                // The caller may be gone.
                let _ = sender.take().map(|sender| sender.send(deleted));
                let Some(failure) = failure else { break };
                // A detached session's retry deletes only the revision that it knows, and here it knows none.
                if queue_key.is_detached() && at.modified == 0 {
                    break;
                }
                if !queue_key.pause_before_retry(failure, attempt).await || !queue_key.is_unwanted(at.created)
                {
                    break;
                }
            }
        };
        self.kv.spawn(work.boxed());
        receiver
    }

    /// Repeats a detached session's withdrawal, unless the key is first in its queue. By now the lease's
    /// owner may hold it through an official member or Go's client, whose claims of an existing key do not
    /// write.
    async fn repeat_withdrawal(&self, at: KeyRevision) -> Result<Option<ResponseHeader>, K::Error> {
        let response = self.kv.withdraw_claim(ops::delete_waiting(self.key.clone(), at)).await?;
        if self.is_unwanted(at.created) {
            // If the key has stayed, later local calls must treat it as another client's.
            self.ownership.record_deletion(&self.key, at.created);
        }
        Ok(response.header)
    }

    /// Deletes the key created at `at.created`. If the key was modified since `at`, the delete is retried
    /// only if no local call wants the key. In a detached session other clients may have claimed it, so there
    /// only a release is retried, and only while its caller waits for it.
    async fn delete(
        &self,
        mut at: KeyRevision,
        removal: Removal,
        is_awaited: impl Fn() -> bool,
    ) -> Result<Option<ResponseHeader>, K::Error> {
        loop {
            let request = ops::delete_as_of(self.key.clone(), at);
            let response = match removal {
                Removal::Release => self.kv.txn(request).await?,
                Removal::Withdrawal => self.kv.withdraw_claim(request).await?,
            };
            let found = ops::found_key(&response);
            let Some(found) = found.filter(|kv| kv.create_revision == at.created) else {
                self.ownership.record_deletion(&self.key, at.created);
                return Ok(response.header);
            };
            let may_retry = !self.is_detached() || matches!(removal, Removal::Release) && is_awaited();
            if !may_retry || !self.is_unwanted(at.created) {
                return Ok(response.header);
            }
            at.modified = found.mod_revision;
        }
    }

    /// Confirms that the key created at `created` still exists, and that no withdrawal can delete it any
    /// more. Returns `None` if the key is gone. Call it only after all older keys of the queue are gone.
    pub(crate) async fn confirm(&self, created: i64) -> Result<Option<ResponseHeader>, K::Error> {
        let found = self.kv.read_claim(RangeRequest::key(self.key.clone())).await?;
        let Some(kv) = found.kvs.first().filter(|kv| kv.create_revision == created) else { return Ok(None) };
        // Other calls of this session see this claim, and so leave the key alone. In a detached session,
        // version 1 proves that there has been no other claim, since every claim writes. A later claim finds
        // the key first in its queue, and so never withdraws it: see `docs/design/locks.md`.
        if !self.is_detached() || kv.version == 1 {
            return Ok(Some(found.header.unwrap_or_default()));
        }
        // Another client with the same lease may have claimed the waiting key, and delete it when it gives
        // up. Touching the key makes that conditional delete fail.
        let request = TxnRequest::when([Compare::create_revision_eq(self.key.clone(), created)])
            .and_then(ops::touch(self.key.clone()));
        let response = self.kv.txn(request).await?;
        let header = response.header.unwrap_or_default();
        if response.succeeded {
            self.ownership.record_write(&self.key, KeyRevision { created, modified: header.revision });
        }
        Ok(response.succeeded.then_some(header))
    }

    /// Writes a new value to the key created at `created`. Never overwrites a value written after the caller
    /// stopped waiting, which `is_awaited` reports.
    ///
    /// # Errors
    /// [`Error::NotLeader`] when the key is gone; [`Error::Canceled`] when the caller has stopped waiting;
    /// any error of the store.
    pub(crate) async fn set_value(
        &self,
        mut at: KeyRevision,
        value: Bytes,
        is_awaited: impl Fn() -> bool,
    ) -> Result<ResponseHeader, Error<K::Error>> {
        while is_awaited() {
            let put = PutRequest::new(self.key.clone(), value.clone()).with_lease(self.lease);
            let response = self.kv.txn(ops::change_as_of(self.key.clone(), at, put)).await?;
            let header = response.header.unwrap_or_default();
            if response.succeeded {
                self.ownership.record_write(&self.key, KeyRevision { modified: header.revision, ..at });
                return Ok(header);
            }
            let found = ops::found_key(&response);
            let Some(found) = found.filter(|kv| kv.create_revision == at.created) else {
                self.ownership.record_deletion(&self.key, at.created);
                return Err(Error::NotLeader);
            };
            at.modified = found.mod_revision;
            if self.is_detached() {
                self.ownership.record_foreign_write(&self.key, at);
            }
        }
        Err(Error::Canceled)
    }

    /// Handles a claim whose response was lost. Its key may exist, or appear later, without an owner. So
    /// until the session ends, a task deletes the key whenever it appears, unless a local call wants it. A
    /// detached session cannot do that, because the key may be another client's.
    pub(crate) fn mark_uncertain(&self) {
        let Some(done) = self.done.clone() else { return };
        if self.ownership.mark_uncertain(&self.key) {
            // The task is running already, but may have spared the key because of the claim that has now
            // ended.
            return self.spawn_cleanup();
        }
        let queue_key = self.clone();
        let work = async move {
            select(pin!(queue_key.clean_up_on_put()), done).await;
            queue_key.ownership.clear_uncertain(&queue_key.key);
        };
        self.kv.spawn(work.boxed());
    }

    /// Deletes the key in the background, if it exists and no local call wants it. Every failed claim starts
    /// such a task, so it gives up if the store keeps refusing it.
    pub(crate) fn spawn_cleanup(&self) {
        let queue_key = self.clone();
        self.kv.spawn(async move { _ = queue_key.clean_up(MIN_ATTEMPTS).await }.boxed());
    }

    /// Retries [`QueueKey::delete_unwanted`]. Returns `None` if it has given up, which it also does at a
    /// refusal after `max_attempts` attempts.
    async fn clean_up(&self, max_attempts: u32) -> Option<i64> {
        let mut failures = 0;
        loop {
            let failure = match self.delete_unwanted().await {
                Ok(revision) => return Some(revision),
                Err(error) => self.kv.error_kind(&error),
            };
            failures += 1;
            let is_hopeless = failure == ErrorKind::Refused && failures >= max_attempts;
            if is_hopeless || !self.pause_before_retry(failure, failures).await {
                return None;
            }
        }
    }

    /// Deletes the key if no local call wants it, and it cannot be another client's. Returns the revision up to
    /// which nothing is left to delete.
    async fn delete_unwanted(&self) -> Result<i64, K::Error> {
        let found = self.kv.range(RangeRequest::key(self.key.clone())).await?;
        if let Some(kv) = found.kvs.first()
            && self.is_unwanted(kv.create_revision)
            && !self.is_detached()
        {
            let at = KeyRevision { created: kv.create_revision, modified: kv.mod_revision };
            self.delete(at, Removal::Withdrawal, || false).await?;
        }
        Ok(found.header.unwrap_or_default().revision)
    }

    /// Deletes the key each time it is put while no local call wants it. Returns only if it has given up.
    async fn clean_up_on_put(&self) {
        let mut failures = 0;
        'cleanup: while let Some(revision) = self.clean_up(u32::MAX).await {
            let request = WatchCreateRequest {
                key: self.key.clone(),
                start_revision: revision + 1,
                ..WatchCreateRequest::default()
            };
            let mut changes = self.kv.watch(request);
            while let Some(Ok(change)) = changes.next().await {
                let puts = change.events.iter().filter(|event| event.is_put());
                let is_unwanted =
                    puts.flat_map(|event| &event.kv).any(|kv| self.is_unwanted(kv.create_revision));
                if change.compact_revision != 0 || is_unwanted {
                    continue 'cleanup;
                }
            }
            // The watch has failed, and may do so again at once.
            failures += 1;
            self.kv.sleep(backoff(failures)).await;
        }
    }
}
