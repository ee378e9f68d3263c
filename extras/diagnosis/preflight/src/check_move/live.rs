//! The running member, as its client sees it.

use super::{copy::MemberDirs, endpoints, error::Obstacle, options::Options, report::progress};
use crate::served::{Served, scan_limit_bytes};
use oxetcd_api::etcdserverpb::{HashKvRequest, Metadata, StatusRequest, StatusResponse};
use oxetcd_client::{Client, Code};
use oxetcd_config::Config;
use oxetcd_consensus::{OsDisk, Wal, WalError};
use oxetcd_machine::MemberId;
use std::time::Duration;
use tokio::time::timeout;

/// The least time that the member gets to hash its database, or to send the next piece of it.
const LONG_TIMEOUT: Duration = Duration::from_secs(120);
/// The share of the quota at which the dry run stops reading the member's database.
const QUOTA_PERCENT: u64 = 80;
const QUOTA_INTERVAL: Duration = Duration::from_millis(50);
/// For how many intervals the latest growth is assumed to go on, since a cancellation takes time.
pub(super) const LOOKAHEAD: u64 = 4;

pub(super) struct LiveMember {
    pub(super) endpoint: String,
    pub(super) client: Client,
    pub(super) status: StatusResponse,
    /// A second connection, on which a status does not queue behind the download.
    monitor: Client,
    quota_bytes: Option<u64>,
    timeout: Duration,
}

impl LiveMember {
    /// Connects to the member that runs on `source`; `None` if it is stopped. It must be this very member,
    /// because etcd leaves some stored records stale, and they differ between members.
    pub(super) async fn find(
        source: &MemberDirs,
        config: &Config,
        options: &Options,
    ) -> Result<Option<Self>, Obstacle> {
        source.wal_dir.read_dir().map_err(Obstacle::reading(&source.wal_dir))?;
        if !Wal::exists(&OsDisk, &source.wal_dir)? {
            return Err(WalError::NotFound(source.wal_dir.clone()).into());
        }
        if !source.is_in_use() {
            return Ok(None);
        }
        let owner = source.owner()?;
        let mut attempts = Vec::new();
        for endpoint in endpoints::of_member(config, options) {
            match LiveMember::connect(&endpoint, config.storage.quota_bytes, options).await {
                Ok(live) if live.is(&owner) => return Ok(Some(live)),
                Ok(_) => attempts.push(format!("{endpoint} is another member")),
                Err(error) => attempts.push(format!("{endpoint}: {error}")),
            }
        }
        if attempts.is_empty() {
            attempts.push("it listens only within its own network namespace".to_owned());
        }
        Err(Obstacle::NotReached { id: MemberId::new(owner.node_id()), attempts })
    }

    async fn connect(endpoint: &str, quota_bytes: Option<u64>, options: &Options) -> Result<Self, Obstacle> {
        let config = options.client_config(&[endpoint.to_owned()])?;
        let timeout = options.timeout("command-timeout");
        // A login would wait out its timeout, and hide why there is no connection.
        let mut anonymous = config.clone();
        anonymous.credentials = None;
        Client::connect(anonymous).await?.with_timeout(options.timeout("dial-timeout")).ready().await?;
        let monitor = Client::connect(config.clone()).await?;
        let client = Client::connect(config).await?;
        let status = client.with_timeout(timeout).status(StatusRequest {}).await?;
        // etcd 3.5 does not report its quota.
        let reported = u64::try_from(status.db_size_quota).ok().filter(|bytes| *bytes > 0);
        let quota_bytes = quota_bytes.map(|configured| reported.unwrap_or(configured));
        Ok(LiveMember { endpoint: endpoint.to_owned(), client, status, monitor, quota_bytes, timeout })
    }

    fn is(&self, owner: &Metadata) -> bool {
        let header = self.status.header.as_ref();
        header.is_some_and(|header| {
            header.member_id == owner.node_id() && header.cluster_id == owner.cluster_id()
        })
    }

    pub(super) fn long_timeout(&self) -> Duration {
        self.timeout.max(LONG_TIMEOUT)
    }

    /// Runs `read` only while the database is well below its quota. A long read keeps freed pages from being
    /// reused, so every write grows the file, and a NOSPACE alarm would stop the writes of the whole cluster.
    pub(super) async fn within_quota<T>(
        &self,
        read: impl Future<Output = Result<T, Obstacle>>,
    ) -> Result<T, Obstacle> {
        let Some(quota_bytes) = self.quota_bytes else { return read.await };
        let size = async || {
            let status = self.monitor.with_timeout(self.long_timeout()).status(StatusRequest {}).await?;
            Ok(status.db_size.unsigned_abs())
        };
        guard(read, size, quota_bytes).await
    }

    /// The member's hash of the revisions that `served` covers.
    pub(super) async fn hash_like(&self, served: &Served, scans_all: bool) -> Result<u32, Obstacle> {
        if self.status.is_learner {
            return Err(Obstacle::Learner);
        }
        if !scans_all && self.status.db_size_in_use.unsigned_abs() > scan_limit_bytes() {
            return Err(Obstacle::TooLarge);
        }
        progress("Warning: hashing the member's data, to compare them with the copy; etcd stalls meanwhile");
        // Asked for the compacted revision, etcd fails or answers from a cache. If that revision is also
        // the current one, asking for revision 0 selects it too.
        let revision = if served.revision == served.compact_revision { 0 } else { served.revision };
        let hash = async {
            match self.client.with_timeout(self.long_timeout()).hash_kv(HashKvRequest { revision }).await {
                Err(error) if error.code() == Code::OutOfRange => Err(Obstacle::Compacted),
                response => Ok(response?),
            }
        };
        let response = self.within_quota(hash).await?;
        // etcd 3.5 does not say which revision it has hashed.
        let current = response.header.map_or(0, |header| header.revision);
        let hashed = [revision, response.hash_revision].into_iter().find(|at| *at > 0).unwrap_or(current);
        let is_alike =
            hashed == served.revision && response.compact_revision.max(0) == served.compact_revision.max(0);
        is_alike.then_some(response.hash).ok_or(Obstacle::Compacted)
    }

    pub(super) async fn has_metrics_at(&self, url: &str) -> bool {
        let page = timeout(self.timeout, self.client.http_get(url, "/metrics")).await;
        page.is_ok_and(|page| page.is_ok_and(|page| page.starts_with(b"# ")))
    }

    /// Whether the member serves the v2 API; `None` if this port does not speak plain HTTP.
    pub(super) async fn serves_v2(&self) -> Option<bool> {
        let body =
            timeout(self.timeout, self.client.http_get(&self.endpoint, "/v2/members")).await.ok()?.ok()?;
        match body.starts_with(br#"{"members""#) {
            true => Some(true),
            false => body.starts_with(b"404").then_some(false),
        }
    }
}

/// Begins `read` only if `size` is far enough from the quota, and drops it once that is about to change.
async fn guard<T>(
    read: impl Future<Output = Result<T, Obstacle>>,
    size: impl AsyncFn() -> Result<u64, Obstacle>,
    quota_bytes: u64,
) -> Result<T, Obstacle> {
    let check = |size_bytes: u64, before_bytes: u64| {
        let growth_bytes = size_bytes.saturating_sub(before_bytes).saturating_mul(LOOKAHEAD);
        let has_room = size_bytes.saturating_add(growth_bytes) < quota_bytes / 100 * QUOTA_PERCENT;
        has_room.then_some(size_bytes).ok_or(Obstacle::Quota { size_bytes, quota_bytes })
    };
    let mut size_bytes = check(size().await?, u64::MAX)?;
    let watch = async {
        loop {
            tokio::time::sleep(QUOTA_INTERVAL).await;
            size_bytes = check(size().await?, size_bytes)?;
        }
    };
    tokio::select! {
        outcome = read => outcome,
        failure = watch => failure,
    }
}

#[cfg(test)]
mod tests {
    use super::{Obstacle, guard};
    use std::{cell::Cell, future::pending};

    #[tokio::test(start_paused = true)]
    async fn read_is_dropped_before_a_growing_database_reaches_the_quota() {
        let bytes = Cell::new(0);
        let size = async || Ok(bytes.replace(bytes.get() + 50));
        let outcome = guard::<()>(pending(), size, 1000).await;
        assert!(matches!(outcome, Err(Obstacle::Quota { size_bytes: 600, .. })), "{outcome:?}");
    }
}
