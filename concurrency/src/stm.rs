//! Software transactional memory: runs a function as an optimistic transaction.
//!
//! The function reads and writes through an [`Stm`], which records the read set and buffers the writes. One
//! store transaction then validates the reads and applies the writes. On a conflict the function runs again
//! with fresh data, so it must have no side effects.

use crate::{Error, ErrorKind, Kv, ops};
use bytes::Bytes;
use oxetcd_api::{
    LeaseId,
    etcdserverpb::{
        Compare, DeleteRangeRequest, PutRequest, RangeRequest, RequestOp, TxnRequest, TxnResponse,
        compare::CompareResult,
    },
    mvccpb::KeyValue,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    future::Future,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

/// How many runs in a row may lose their snapshot to a compaction. Without a limit, a function that takes
/// longer than the history is kept would run forever.
const MAX_COMPACTED_RUNS: usize = 10;

/// The isolation level of a transaction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Isolation {
    /// All reads see one snapshot. The commit fails if a key that was read has changed since, or if a key
    /// that is only written exists and was put since. As in Go's client, the deletion of such a key is no
    /// conflict: read it to see one.
    #[default]
    SerializableSnapshot,
    /// All reads see one snapshot. The commit fails if a key that was read has changed since.
    Serializable,
    /// Rereading a key returns the same value, and the commit fails if it has changed. Different keys may be
    /// read at different revisions.
    RepeatableReads,
    /// Only committed values are read; they may have changed when it commits.
    ReadCommitted,
}

impl Isolation {
    fn reads_snapshot(self) -> bool {
        matches!(self, Isolation::SerializableSnapshot | Isolation::Serializable)
    }
}

/// The result of a committed transaction.
#[derive(Clone, Debug, PartialEq)]
pub struct Committed<T> {
    /// The return value of the function's last run.
    pub value: T,
    /// The response to the committing store transaction.
    pub response: TxnResponse,
}

/// The store, as a function inside [`transact`] sees it: a handle to one run of the function.
pub struct Stm<K> {
    kv: K,
    isolation: Isolation,
    attempt: Arc<Mutex<Attempt>>,
    /// Serializes reads, because the first one fixes the snapshot revision.
    reading: Arc<futures::lock::Mutex<()>>,
}

/// The read set and write set of one run.
#[derive(Default)]
struct Attempt {
    reads: BTreeMap<Bytes, Option<KeyValue>>,
    /// Values at revision `base` that the failed commit has prefetched.
    prefetched: BTreeMap<Bytes, Option<KeyValue>>,
    writes: BTreeMap<Bytes, Write>,
    /// The snapshot revision. It is 0 until the first read, which in a request means the current revision.
    base: i64,
    /// A key that is only written conflicts if it has changed after this revision. `None` until the first
    /// read.
    lowest_read_revision: Option<i64>,
    /// The keys whose last read has failed. The commit could not validate what the run has assumed about
    /// them.
    failed: BTreeSet<Bytes>,
    /// A read has failed, because `base` was compacted.
    is_compacted: bool,
}

enum Write {
    Put(Bytes, LeaseId),
    Delete,
}

/// Runs `body` until what it read and wrote can be committed together.
///
/// If a compaction removes the snapshot that `body` reads, that read fails, and `body` runs again at a newer
/// revision, whatever it has returned. The tenth such run in a row is the last.
///
/// A run that ignores a failed read never commits. That read is repeated: if it fails again, `transact`
/// returns its error, and otherwise `body` runs again.
///
/// ```
/// # use oxetcd_concurrency::{Error, Isolation, Kv, transact};
/// # async fn example<K: Kv>(kv: &K) -> Result<(), Error<K::Error>> {
/// transact(kv, Isolation::default(), |stm| async move {
///     let from = stm.get("from").await?.unwrap_or_default();
///     stm.put("to", from);
///     stm.delete("from");
///     Ok::<_, Error<K::Error>>(())
/// })
/// .await?;
/// # Ok(())
/// # }
/// ```
///
/// # Errors
/// The error of `body`, or any error of the store. Nothing was written, unless the commit itself failed with
/// an unknown outcome.
pub async fn transact<K, T, E, F, Fut>(kv: &K, isolation: Isolation, mut body: F) -> Result<Committed<T>, E>
where
    K: Kv,
    E: From<Error<K::Error>>,
    F: FnMut(Stm<K>) -> Fut,
    Fut: Future<Output = Result<T, E>>,
{
    let mut attempt = Attempt::default();
    let mut compacted_runs = 0;
    loop {
        let stm = Stm {
            kv: kv.clone(),
            isolation,
            attempt: Arc::new(Mutex::new(attempt)),
            reading: Arc::default(),
        };
        let value = {
            let outcome = body(stm.handle()).await;
            compacted_runs = if stm.attempt().is_compacted { compacted_runs + 1 } else { 0 };
            if (1..MAX_COMPACTED_RUNS).contains(&compacted_runs) {
                attempt = Attempt::default();
                continue;
            }
            outcome?
        };
        // The body has ignored a failed read. The commit could not validate what the body has assumed
        // instead.
        let failed = stm.attempt().failed.pop_first();
        if let Some(key) = failed {
            stm.fetch(key).await?;
            attempt = Attempt::default();
            continue;
        }
        match stm.commit().await? {
            CommitOutcome::Committed(response) => return Ok(Committed { value, response }),
            CommitOutcome::Conflict(next) => attempt = next,
        }
    }
}

enum CommitOutcome {
    Committed(TxnResponse),
    /// The next attempt, with what the failed commit has prefetched.
    Conflict(Attempt),
}

impl<K: Kv> Stm<K> {
    fn handle(&self) -> Self {
        Stm {
            kv: self.kv.clone(),
            isolation: self.isolation,
            attempt: self.attempt.clone(),
            reading: self.reading.clone(),
        }
    }

    fn attempt(&self) -> MutexGuard<'_, Attempt> {
        self.attempt.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The value of a key: what this transaction wrote, or else what the store holds. `None` when there is
    /// none.
    ///
    /// # Errors
    /// Any error of the store.
    pub async fn get(&self, key: impl Into<Bytes>) -> Result<Option<Bytes>, Error<K::Error>> {
        let key = key.into();
        let written = self.attempt().writes.get(&key).map(Write::value);
        match written {
            Some(value) => Ok(value),
            None => Ok(self.fetch(key).await?.map(|kv| kv.value)),
        }
    }

    /// The revision of a key's last change in the store; 0 when there is no such key. What this transaction
    /// wrote does not count.
    ///
    /// # Errors
    /// Any error of the store.
    pub async fn revision(&self, key: impl Into<Bytes>) -> Result<i64, Error<K::Error>> {
        Ok(self.fetch(key.into()).await?.map_or(0, |kv| kv.mod_revision))
    }

    /// Writes a key, on commit.
    pub fn put(&self, key: impl Into<Bytes>, value: impl Into<Bytes>) {
        self.put_with_lease(key, value, 0);
    }

    /// Writes a key attached to a lease, on commit.
    pub fn put_with_lease(&self, key: impl Into<Bytes>, value: impl Into<Bytes>, lease: LeaseId) {
        self.attempt().writes.insert(key.into(), Write::Put(value.into(), lease));
    }

    /// Deletes a key, on commit.
    pub fn delete(&self, key: impl Into<Bytes>) {
        self.attempt().writes.insert(key.into(), Write::Delete);
    }

    /// Reads a key from the read set, from the prefetched keys or from the store, and adds it to the read
    /// set.
    async fn fetch(&self, key: Bytes) -> Result<Option<KeyValue>, Error<K::Error>> {
        let _one_at_a_time = self.reading.lock().await;
        let base = {
            let mut attempt = self.attempt();
            if let Some(read) = attempt.reads.get(&key) {
                return Ok(read.clone());
            }
            if let Some(known) = attempt.prefetched.remove(&key) {
                let base = attempt.base;
                attempt.record_read(key, known.clone(), base);
                return Ok(known);
            }
            attempt.base
        };
        let snapshot = self.isolation.reads_snapshot();
        let revision = if snapshot { base } else { 0 };
        let request = RangeRequest { revision, serializable: !snapshot, ..RangeRequest::key(key.clone()) };
        let response = self.kv.range(request).await.inspect_err(|error| {
            let mut attempt = self.attempt();
            attempt.failed.insert(key.clone());
            attempt.is_compacted |= self.kv.error_kind(error) == ErrorKind::Compacted;
        })?;
        let now = response.revision();
        let found = response.kvs.into_iter().next();
        self.attempt().record_read(key, found.clone(), if revision == 0 { now } else { revision });
        Ok(found)
    }

    /// Commits, or returns the next attempt with the read set prefetched.
    async fn commit(&self) -> Result<CommitOutcome, Error<K::Error>> {
        let snapshot = self.isolation.reads_snapshot();
        let (request, keys) = {
            let attempt = self.attempt();
            let keys: Vec<Bytes> = attempt.reads.keys().filter(|_| snapshot).cloned().collect();
            let again = keys.iter().map(|key| RangeRequest::key(key.clone()).into()).collect();
            let compare = attempt.conflicts(self.isolation);
            (TxnRequest { compare, success: attempt.write_ops(), failure: again }, keys)
        };
        let response = self.kv.txn(request).await?;
        if response.succeeded {
            return Ok(CommitOutcome::Committed(response));
        }
        let mut next = Attempt::default();
        if snapshot {
            next.base = response.revision();
            for (key, range) in keys.into_iter().zip(response.ranges()) {
                next.prefetched.insert(key, range.kvs.first().cloned());
            }
        }
        Ok(CommitOutcome::Conflict(next))
    }
}

impl Write {
    fn value(&self) -> Option<Bytes> {
        match self {
            Write::Put(value, _) => Some(value.clone()),
            Write::Delete => None,
        }
    }
}

impl Attempt {
    /// Records a read at `revision`.
    fn record_read(&mut self, key: Bytes, found: Option<KeyValue>, revision: i64) {
        if self.base == 0 {
            self.base = revision;
        }
        self.lowest_read_revision =
            Some(self.lowest_read_revision.map_or(revision, |first| first.min(revision)));
        self.failed.remove(&key);
        self.reads.insert(key, found);
    }

    /// The comparisons that guard the commit.
    fn conflicts(&self, isolation: Isolation) -> Vec<Compare> {
        let read = self.reads.iter().map(|(key, found)| {
            let revision = found.as_ref().map_or(0, |kv| kv.mod_revision);
            Compare::mod_revision_eq(key.clone(), revision)
        });
        let written = self.writes.keys().filter_map(|key| {
            // Without a read there is no snapshot to conflict with.
            Some(ops::compare_mod_revision(key.clone(), CompareResult::Less, self.lowest_read_revision? + 1))
        });
        match isolation {
            Isolation::SerializableSnapshot => read.chain(written).collect(),
            Isolation::Serializable | Isolation::RepeatableReads => read.collect(),
            Isolation::ReadCommitted => Vec::new(),
        }
    }

    fn write_ops(&self) -> Vec<RequestOp> {
        let op = |(key, write): (&Bytes, &Write)| match write {
            Write::Put(value, lease) => PutRequest::new(key.clone(), value.clone()).with_lease(*lease).into(),
            Write::Delete => DeleteRangeRequest::key(key.clone()).into(),
        };
        self.writes.iter().map(op).collect()
    }
}

impl<K> fmt::Debug for Stm<K> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Stm").field("isolation", &self.isolation).finish_non_exhaustive()
    }
}
