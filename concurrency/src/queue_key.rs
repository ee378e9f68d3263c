//! One session's key in one queue, and its cleanup.
//!
//! A request may arrive long after its sender has moved on. So every claim writes the key, if only to bump its
//! revision, and a delete is conditional on the revision last seen: a late delete cannot affect a newer claim, from
//! this process or another.
//!
//! Work that must finish even if its caller is dropped (deletes above all) runs as a separate task.

use crate::{
    Error, Kv, ops,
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
    etcdserverpb::{ResponseHeader, TxnRequest, WatchCreateRequest},
    mvccpb::event::EventType,
};
use std::{pin::pin, sync::Arc};

/// The attempts for a failing delete; after that, the key expires with its lease.
const ATTEMPTS: usize = 10;

/// Resolves when a session ends.
pub(crate) type Done = Shared<oneshot::Receiver<()>>;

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
    /// `None`: the lease is kept alive elsewhere, and others may claim keys with it, too.
    pub(crate) done: Option<Done>,
}

impl<K: Kv> QueueKey<K> {
    /// Whether no local call wants the key created at `created`.
    fn is_unwanted(&self, created: i64) -> bool {
        self.ownership.is_unwanted(&self.key, created)
    }

    /// Deletes the key in the background, unless it is claimed again. Yields the first attempt's result.
    pub(crate) fn clear(
        &self,
        at: KeyRevision,
        removal: Removal,
    ) -> oneshot::Receiver<Result<Option<ResponseHeader>, K::Error>> {
        let (sender, receiver) = oneshot::channel();
        let queue_key = self.clone();
        let work = async move {
            let mut sender = Some(sender);
            for attempt in 0..ATTEMPTS {
                let is_awaited = || sender.as_ref().is_some_and(|sender| !sender.is_canceled());
                let cleared = match removal {
                    Removal::Withdrawal if attempt > 0 && queue_key.done.is_none() => {
                        queue_key.withdraw_late(at).await
                    }
                    _ => queue_key.delete(at, removal, is_awaited).await,
                };
                let failed = cleared.is_err();
                // The caller may be gone.
                let _ = sender.take().map(|sender| sender.send(cleared));
                if !failed || !queue_key.is_unwanted(at.created) {
                    break;
                }
            }
        };
        self.kv.spawn(work.boxed());
        receiver
    }

    /// Repeats a detached session's withdrawal, unless the key is first in its queue. By now the lease's owner may hold
    /// it through an official member or Go's client, whose claims of an existing key do not write.
    async fn withdraw_late(&self, at: KeyRevision) -> Result<Option<ResponseHeader>, K::Error> {
        let response = self.kv.withdraw_claim(ops::delete_waiting(self.key.clone(), at)).await?;
        if self.is_unwanted(at.created) {
            // If the key has stayed, later local calls must treat it as another client's.
            self.ownership.gone(&self.key, at.created);
        }
        Ok(response.header)
    }

    /// Deletes the key created at `at.created`. If the key was modified since `at`, the delete is retried only if no
    /// local call wants the key. In a detached session other clients may have claimed it, so there only a release is
    /// retried, and only while its caller waits for it.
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
            let found = ops::range_of(response.responses.first()).and_then(|range| range.kvs.first());
            let Some(found) = found.filter(|kv| kv.create_revision == at.created) else {
                self.ownership.gone(&self.key, at.created);
                return Ok(response.header);
            };
            let unclaimed = self.done.is_some() || matches!(removal, Removal::Release) && is_awaited();
            if !unclaimed || !self.is_unwanted(at.created) {
                return Ok(response.header);
            }
            at.changed = found.mod_revision;
        }
    }

    /// Whether the key created at `created` is still there. Call it only after all older keys of the queue are gone.
    pub(crate) async fn still_exists(&self, created: i64) -> Result<Option<ResponseHeader>, K::Error> {
        let found = self.kv.read_claim(ops::get(self.key.clone())).await?;
        let Some(kv) = found.kvs.first().filter(|kv| kv.create_revision == created) else { return Ok(None) };
        // Local claimants leave the key alone. Version 1 shows that there has been no other, since every claim writes.
        // A later one finds the key first in its queue, and so never withdraws it: see `docs/design/locks.md`.
        if self.done.is_some() || kv.version == 1 {
            return Ok(Some(found.header.unwrap_or_default()));
        }
        // Another client with the same lease may have claimed the waiting key, and delete it when it gives up. Touching
        // the key makes that conditional delete fail.
        let request = TxnRequest {
            compare: vec![ops::created_at(self.key.clone(), created)],
            success: vec![ops::op_touch(self.key.clone())],
            failure: Vec::new(),
        };
        let response = self.kv.txn(request).await?;
        let header = response.header.unwrap_or_default();
        if response.succeeded {
            self.ownership.changed(&self.key, KeyRevision { created, changed: header.revision });
        }
        Ok(response.succeeded.then_some(header))
    }

    /// Writes a new value to the key created at `created`. Never overwrites a value written after the caller stopped
    /// waiting, which `wanted` reports.
    ///
    /// # Errors
    /// [`Error::NotLeader`] when the key is gone; [`Error::Canceled`] when the caller has stopped waiting; any error of
    /// the store.
    pub(crate) async fn set_value(
        &self,
        mut at: KeyRevision,
        value: Bytes,
        wanted: impl Fn() -> bool,
    ) -> Result<ResponseHeader, Error<K::Error>> {
        while wanted() {
            let put = ops::op_put(self.key.clone(), value.clone(), self.lease);
            let response = self.kv.txn(ops::change_as_of(self.key.clone(), at, put)).await?;
            let header = response.header.unwrap_or_default();
            if response.succeeded {
                self.ownership.changed(&self.key, KeyRevision { changed: header.revision, ..at });
                return Ok(header);
            }
            let found = ops::range_of(response.responses.first()).and_then(|range| range.kvs.first());
            let Some(found) = found.filter(|kv| kv.create_revision == at.created) else {
                self.ownership.gone(&self.key, at.created);
                return Err(Error::NotLeader);
            };
            at.changed = found.mod_revision;
            if self.done.is_none() {
                self.ownership.changed_by_other(&self.key, at);
            }
        }
        Err(Error::Canceled)
    }

    /// The response to a claim was lost. Its key may exist, or appear later, without an owner: until the session ends,
    /// the key is deleted whenever it appears, unless a local call wants it.
    pub(crate) fn mark_uncertain(&self) {
        let Some(done) = self.done.clone() else { return };
        if self.ownership.mark_uncertain(&self.key, true) {
            return self.spawn_cleanup();
        }
        let queue_key = self.clone();
        let work = async move {
            select(pin!(queue_key.clean_up_on_put()), done).await;
            queue_key.ownership.mark_uncertain(&queue_key.key, false);
        };
        self.kv.spawn(work.boxed());
    }

    /// Deletes the key if it exists and no local call wants it.
    pub(crate) fn spawn_cleanup(&self) {
        let queue_key = self.clone();
        let work = async move {
            for _ in 0..ATTEMPTS {
                if queue_key.delete_unwanted().await.is_ok() {
                    break;
                }
            }
        };
        self.kv.spawn(work.boxed());
    }

    /// Returns the revision up to which nothing is left to delete.
    async fn delete_unwanted(&self) -> Result<i64, K::Error> {
        let found = self.kv.range(ops::get(self.key.clone())).await?;
        if let Some(kv) = found.kvs.first()
            && self.is_unwanted(kv.create_revision)
        {
            let at = KeyRevision { created: kv.create_revision, changed: kv.mod_revision };
            self.delete(at, Removal::Withdrawal, || false).await?;
        }
        Ok(found.header.unwrap_or_default().revision)
    }

    async fn clean_up_on_put(&self) {
        let mut failures = 0;
        while failures < ATTEMPTS {
            let Ok(revision) = self.delete_unwanted().await else {
                failures += 1;
                continue;
            };
            failures = 0;
            let request = WatchCreateRequest {
                key: self.key.clone(),
                start_revision: revision + 1,
                ..WatchCreateRequest::default()
            };
            let mut changes = self.kv.watch(request);
            while let Some(Ok(change)) = changes.next().await {
                let puts = change.events.iter().filter(|event| event.r#type() == EventType::Put);
                let is_unwanted =
                    puts.flat_map(|event| &event.kv).any(|kv| self.is_unwanted(kv.create_revision));
                if change.compact_revision != 0 || is_unwanted {
                    break;
                }
            }
        }
    }
}
