//! The handle for the v2 store.

use super::v2_peers::{self, PeerIndexes, UNSUPPORTED_SINCE};
use crate::{
    Error, authn::Logins, clock::unix_nanos, cluster_view::ClusterView, coordination::origin::FirstV2Write,
    database::Database, log_client::LogClient, overload::background, space::quota,
};
use oxetcd_api::{etcdserverpb::Request, internal::limits};
use oxetcd_machine::{Response, meta::version_parts};
use oxetcd_metrics::Metrics;
use oxetcd_v2::{Event, Sink, Stats, Tree, V2Error, Watch, WatchId};
use std::{sync::Arc, time::Duration};

/// Reads above this size run on a background thread.
const INLINE_BYTES: usize = 32 << 10;
/// How long a read on an async worker waits for the v2 tree's lock.
const MAX_LOCK_WAIT: Duration = Duration::from_micros(500);

/// The v2 store, by its full paths. It authorizes nothing: v2 keeps its users in this very store, so the
/// protocol checks them.
#[derive(Clone, Copy)]
pub struct V2<'a> {
    pub(crate) cluster: &'a ClusterView,
    pub(crate) database: &'a Database,
    pub(crate) log: &'a LogClient,
    pub(crate) logins: &'a Logins,
    pub(crate) metrics: &'a Metrics,
    pub(crate) first_write: FirstV2Write,
}

impl V2<'_> {
    /// Whether this member's cluster was migrated from etcd.
    pub fn is_from_etcd(self) -> bool {
        self.first_write.is_from_etcd
    }

    /// The index of the last change in this member's state.
    pub fn index(self) -> u64 {
        self.database.machine().v2().lock().index()
    }

    /// Reads a node from this member's state.
    pub fn get(self, path: &str, recursive: bool) -> Result<Event, V2Error> {
        self.database.machine().v2().lock().get(path, recursive, unix_nanos())
    }

    /// As [`V2::get`], and converts the result with `encode`. For a large response both run on a background
    /// thread. With `lists_hidden`, the result includes the names that begin with an underscore.
    pub async fn get_encoded<T: Send + 'static>(
        self,
        path: &str,
        recursive: bool,
        lists_hidden: bool,
        encode: impl FnOnce(Event) -> T + Send + 'static,
    ) -> Result<T, Error> {
        let machine = Arc::clone(&self.database.machine());
        // The wait is bounded, because a large write may hold the lock.
        let small = machine.v2().try_lock_for(MAX_LOCK_WAIT).and_then(|mut tree| {
            (!lists_hidden && !tree.get_exceeds(path, recursive, INLINE_BYTES))
                .then(|| tree.get(path, recursive, unix_nanos()))
        });
        let path = path.to_owned();
        let read = match small {
            Some(read) => Some(read.map(encode)),
            None => {
                background::run(move || {
                    let subtree = machine.v2().lock().begin_get(&path);
                    let subtree = if lists_hidden { subtree?.with_hidden() } else { subtree? };
                    subtree.get(recursive, unix_nanos()).map(encode)
                })
                .await
            }
        };
        read.ok_or(Error::Stopped)?.map_err(Error::V2)
    }

    /// Waits until this member has applied all acknowledged writes, which makes a following read
    /// linearizable.
    pub async fn sync(self) -> Result<(), Error> {
        self.with_timeout(self.log.read_barrier()).await
    }

    /// Proposes a write, and resolves when this member has applied it.
    pub async fn write(self, mut request: Request) -> Result<Arc<Event>, Error> {
        let peers = v2_peers::check(self.database, self.log, self.cluster).await?;
        if ["PUT", "POST"].contains(&request.method()) {
            let added_bytes = (request.path().len() + request.val().len()) as u64;
            if self.database.machine().v2().lock().bytes() + added_bytes > limits::V2_TREE_BYTES {
                return Err(Error::V2StoreFull);
            }
            // The history on disk keeps both the new and the previous value.
            quota::check(self.database, self.log, self.metrics, 2 * added_bytes).await?;
        }
        let is_first = self.check_first_write(&request).await?;
        if is_first && self.first_write.is_from_etcd && !self.first_write.is_requested {
            return Err(Error::V2NotEnabled);
        }
        if let Some(index) = self.common_index(peers)? {
            oxetcd_v2::carry_index(&mut request, index);
        }
        let proposal = self.log.submit_v2(request, None)?;
        // The warning does not wait for the response, because the entry may commit even if the client
        // disconnects or the request times out.
        if is_first {
            tracing::warn!(
                "proposed the cluster's first v2 write; etcd 3.6 and later crash on a log that holds one, so they can no \
                 longer run on these data directories; --enable-v2=false refuses such writes"
            );
        }
        match self.with_timeout(proposal).await? {
            Response::V2(Some(event)) => Ok(event),
            _ => Err(Error::UnexpectedResponse),
        }
    }

    /// The index that all members must adopt before they apply a write, if any.
    /// `server/v2/src/alignment.rs` explains why.
    fn common_index(self, peers: PeerIndexes) -> Result<Option<u64>, Error> {
        match peers {
            PeerIndexes::InStep => Ok(None),
            // With the highest index, no client sees the index go back.
            PeerIndexes::UpTo(highest) => Ok(Some(self.index().max(highest))),
            PeerIndexes::Fixed { member } => {
                let version = self.cluster.version().as_deref().and_then(version_parts);
                if self.first_write.is_from_etcd && version >= Some(UNSUPPORTED_SINCE) {
                    return Err(Error::V2NeedsUpgrade(member));
                }
                // Here the members have counted the same log, and all must go on counting as that member does.
                Ok(None)
            }
        }
    }

    /// Returns whether `request` would be the first v2 write in the raft log. If that first write would fail
    /// when applied, returns its error now, so that it never enters the log.
    ///
    /// etcd 3.6 and later crash on any v2 entry, also one that changed nothing. A failed write is only a
    /// read, so a read barrier makes its answer linearizable.
    async fn check_first_write(self, request: &Request) -> Result<bool, Error> {
        if !self.log.rules().admits_etcd || self.database.machine().v2().lock().is_in_use() {
            return Ok(false);
        }
        self.sync().await?;
        let machine = self.database.machine();
        let mut tree = machine.v2().lock();
        tree.check_first_write(request).map_err(Error::V2)?;
        Ok(!tree.is_in_use())
    }

    /// Sends the events that `request` waits for to `sink`.
    pub fn watch(self, request: &Request, sink: Box<dyn Sink>) -> Result<Watch, V2Error> {
        self.metrics.store.watch_requests.inc();
        self.with_watchers(|tree| {
            tree.watch(request.path(), request.recursive(), request.stream(), request.since(), sink)
        })
    }

    /// Cancels a watch.
    pub fn unwatch(self, id: WatchId) {
        self.with_watchers(|tree| tree.unwatch(id));
    }

    /// Runs `change` on the tree that has the watchers. A snapshot may replace a tree while its lock is
    /// awaited.
    fn with_watchers<T>(self, change: impl FnOnce(&mut Tree) -> T) -> T {
        loop {
            let machine = self.database.machine();
            let mut tree = machine.v2().lock();
            if Arc::ptr_eq(&machine, &self.database.machine()) {
                return change(&mut tree);
            }
        }
    }

    /// The store's operation counters.
    pub fn stats(self) -> Stats {
        self.database.machine().v2().lock().stats()
    }

    /// Hashes a v2 user's password, off the async workers.
    pub async fn hash_password(self, password: String) -> Result<String, Error> {
        self.logins.passwords().hash_new(password).await
    }

    /// Whether `password` matches `hash`, which is stored for the v2 user `name`.
    pub async fn verify_password(self, name: &str, password: &str, hash: Vec<u8>) -> Result<bool, Error> {
        // The prefix separates the cached results from those of a v3 user with the same name.
        self.logins.passwords().verify(&format!("v2\0{name}"), password, hash).await
    }

    async fn with_timeout<T>(self, work: impl Future<Output = Result<T, Error>>) -> Result<T, Error> {
        tokio::time::timeout(self.log.limits().request_timeout, work).await.unwrap_or(Err(Error::Timeout))
    }
}
