//! Decides which hashes of the store are computed, and lets callers share them. Each hash reads the whole
//! store.
//!
//! Callers that ask for the same records share one *running* scan, which ends when the last of them has gone.
//! No result is remembered, because a later check must read the disk again to find new damage.

use super::Integrity;
use crate::{Error, overload::background};
use futures::{
    FutureExt, TryFutureExt,
    future::{BoxFuture, OptionFuture, WeakShared},
};
use oxetcd_config::Config;
use oxetcd_machine::Machine;
use oxetcd_mvcc::internal::HashPair;
use parking_lot::Mutex;
use std::{
    collections::HashMap,
    sync::{
        Arc,
        atomic::{AtomicI64, AtomicU8, AtomicU64, Ordering},
    },
};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The most concurrent scans. Scans have permits of their own, so that snapshots and defragmentations never
/// wait for them.
const SCANS: usize = 2;
/// How many further compactions are hashed after a peer has asked for a compaction's hash. A leader that
/// checks these hashes keeps asking, which resets the count.
const HASHED_ON_REQUEST: u8 = 10;

/// The hashes, and the store's revision.
type Hashed<E = Arc<Error>> = Result<(HashPair, i64), E>;

/// What a scan covers.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct Scope {
    revision: i64,
    compacted: i64,
    /// Whether "the current revision" was asked for. That scan may cover a later one, so it cannot answer for
    /// a fixed revision.
    is_current: bool,
}

/// The running scans, and the state that decides which compactions are hashed.
pub(super) struct Hashing {
    running: Mutex<HashMap<Scope, WeakShared<BoxFuture<'static, Hashed>>>>,
    permits: Arc<Semaphore>,
    /// Held while an official member hashes for this one.
    official_scan_permit: Arc<Semaphore>,
    is_compact_check_requested: bool,
    /// The number of further compactions to hash for a peer.
    wanted_by_peers: AtomicU8,
    /// The revision of the last hash that a client got.
    client_revision: AtomicI64,
    finished_scans: AtomicU64,
}

impl Hashing {
    pub(super) fn new(config: &Config) -> Self {
        Hashing {
            running: Mutex::default(),
            permits: Arc::new(Semaphore::new(SCANS)),
            official_scan_permit: Arc::new(Semaphore::new(1)),
            is_compact_check_requested: config.features.is_requested("CompactHashCheck"),
            wanted_by_peers: AtomicU8::new(0),
            client_revision: AtomicI64::new(-1),
            finished_scans: AtomicU64::new(0),
        }
    }

    /// Joins the running scan of `scope`, or else runs `scan`.
    async fn share(&self, scope: Scope, scan: BoxFuture<'static, Hashed>) -> Hashed {
        let shared = {
            let mut running = self.running.lock();
            running.retain(|_, scan| scan.upgrade().is_some_and(|scan| scan.peek().is_none()));
            let shared = running.get(&scope).and_then(WeakShared::upgrade).unwrap_or_else(|| scan.shared());
            running.extend(shared.downgrade().map(|weak| (scope, weak)));
            shared
        };
        shared.await
    }
}

impl Integrity {
    /// Whether this member hashes its compactions without being asked by a peer. Only such a member asks
    /// others for their hashes; otherwise members would keep each other scanning forever.
    pub(super) fn wants_compaction_hashes(&self) -> bool {
        self.hashing.is_compact_check_requested || self.database.has_small_store()
    }

    /// Decides whether the compaction at `revision`, which begins now, computes its hash.
    pub(crate) fn decide_compaction_hash(&self, revision: i64) -> bool {
        let counted = self
            .hashing
            .wanted_by_peers
            .try_update(Ordering::Relaxed, Ordering::Relaxed, |left| left.checked_sub(1));
        counted.is_ok()
            || self.wants_compaction_hashes()
            || revision == self.hashing.client_revision.load(Ordering::Relaxed)
    }

    /// Notes that a client got the hash at `revision`. A compaction there keeps that hash, so the client
    /// finds it unchanged afterwards.
    pub(crate) fn note_client_hash(&self, revision: i64) {
        self.hashing.client_revision.store(revision, Ordering::Relaxed);
    }

    /// Notes a peer's request for the hash at `revision`, if that is the revision of a compaction.
    pub(crate) fn note_hash_request(&self, revision: i64) {
        if revision > 0
            && revision == self.database.machine().store().compacted()
            && !self.database.has_small_store()
        {
            self.hashing.wanted_by_peers.store(HASHED_ON_REQUEST, Ordering::Relaxed);
        }
    }

    /// Makes the next compaction compute its hash.
    pub(super) fn hash_next_compaction(&self) {
        self.hashing.wanted_by_peers.fetch_max(1, Ordering::Relaxed);
    }

    /// Waits until no official member hashes for this one.
    pub(super) async fn official_scan_permit(&self) -> Option<OwnedSemaphorePermit> {
        self.hashing.official_scan_permit.clone().acquire_owned().await.ok()
    }

    /// A count that rises whenever a caller gets a hash for which the records were read.
    pub(super) fn finished_scans(&self) -> u64 {
        self.hashing.finished_scans.load(Ordering::Relaxed)
    }

    fn note_finished_scan(&self) {
        self.hashing.finished_scans.fetch_add(1, Ordering::Relaxed);
        // A follower runs no periodic check: its scan is its whole part in the leader's. If that check is
        // given up, the leader reports it.
        if self.log.leadership().seen().leader != Some(self.log.member_id()) {
            self.metrics.server.corruption_check_abandoned.set(0);
        }
    }

    /// [`oxetcd_mvcc::Store::hash_pair`] on a background thread. Dropping the future ends the scan, unless
    /// others wait for it.
    pub(crate) async fn hash_in_background(&self, revision: i64) -> Hashed<Error> {
        let machine = self.database.owned_machine();
        let current = machine.store().revision();
        let compacted = machine.store().compacted();
        // This error must not be shared: a later caller would take it for proof that this member has lost the
        // revision.
        if revision > current {
            return Err(oxetcd_mvcc::Error::FutureRevision.into());
        }
        let is_current = revision == 0;
        let is_cached = machine.store().compaction_hashes().iter().any(|hash| hash.revision == revision);
        let reads_records = is_current || (revision >= compacted.max(1) && !is_cached);
        let scan = || self.run_hash(machine.clone(), revision, reads_records);
        // A request that needs no scan is not shared: its caller wants the store's revision as of its own
        // call.
        if !reads_records {
            return scan().await;
        }
        let scope = Scope { revision: if is_current { current } else { revision }, compacted, is_current };
        let joined = self.hashing.share(scope, scan().map_err(Arc::new).boxed()).await;
        let hashed = match joined.map_err(Arc::into_inner) {
            Ok((hashes, revision_at_start)) => Ok((hashes, revision_at_start.max(current))),
            Err(Some(error)) => Err(error),
            // Another caller takes the shared error, which cannot be cloned, so this one scans again.
            Err(None) => scan().await,
        };
        hashed.inspect(|_| self.note_finished_scan())
    }

    fn run_hash(
        &self,
        machine: Arc<Machine>,
        revision: i64,
        needs_permit: bool,
    ) -> impl Future<Output = Hashed<Error>> + use<> {
        let permits = needs_permit.then(|| self.hashing.permits.clone());
        let database = self.database.clone();
        async move {
            let permit = OptionFuture::from(permits.map(Semaphore::acquire_owned)).await;
            let hashed = background::cancellable(move |end_if_cancelled| {
                let _permit = permit;
                machine
                    .store()
                    .hash_pair(revision, end_if_cancelled)
                    .map_err(|error| database.read_failed(error))
            });
            hashed.await.ok_or(Error::Stopped)?
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::sync::oneshot;

    #[tokio::test]
    async fn a_scan_is_shared_while_it_runs_and_ends_with_its_last_caller() {
        let hashing = Hashing::new(&Config::parse_flags(Vec::<String>::new()).unwrap());
        let call = |compacted| {
            let (finish, finished) = oneshot::channel();
            let scope = Scope { revision: 9, compacted, is_current: false };
            let mut caller = hashing.share(scope, finished.map(|error| Err(error.unwrap())).boxed()).boxed();
            assert!((&mut caller).now_or_never().is_none());
            (caller, finish)
        };
        let [(first, scan), (second, unused), (slow, _), (other, other_scan)] = [1, 1, 1, 2].map(call);
        drop(first);
        assert!(unused.is_closed() && !scan.is_closed() && !other_scan.is_closed());
        drop(other);
        assert!(other_scan.is_closed());
        scan.send(Arc::new(Error::Timeout)).unwrap();
        assert!(matches!(*second.await.unwrap_err(), Error::Timeout));
        let (_later, new_scan) = call(1);
        assert!(!new_scan.is_closed(), "a finished scan answers no later call");
        assert!(matches!(*slow.await.unwrap_err(), Error::Timeout));
    }
}
