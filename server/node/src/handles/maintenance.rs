//! The handle for operations on one member.

use super::{
    WritePath,
    snapshot::{self, SnapshotStream},
    write::{entry, response, write},
};
use crate::{
    Error,
    authz::{Authorizer, Context},
    cluster_view::ClusterView,
    coordination::{downgrade, transfer},
    database::{Database, OpenView},
    health::Health,
    integrity::Integrity,
    log_client::LogClient,
    overload::background,
};
use oxetcd_api::etcdserverpb::{
    AlarmMember, AlarmRequest, AlarmResponse, AlarmType, DowngradeInfo, DowngradeRequest, DowngradeResponse,
    HashKvResponse, HashResponse, RangeRequest, ResponseHeader, StatusResponse, alarm_request::AlarmAction,
    downgrade_request::DowngradeAction,
};
use oxetcd_machine::{Downgrade, MemberId};
use oxetcd_metrics::Metrics;
use oxetcd_mvcc::internal::HashPair;
use std::{io, sync::Arc, time::Instant};
use tokio::sync::Semaphore;

/// The quota in the status of a member that has none.
const NO_QUOTA: i64 = -1;
/// Limits the threads that health checks can leave blocked on a hung disk.
static HEALTH_READS: Semaphore = Semaphore::const_new(4);
/// The same for checks of the files. They have their own limit, so that they never delay a liveness check.
static FILE_CHECKS: Semaphore = Semaphore::const_new(4);

/// Operations on this member. With auth enabled, methods that take a [`Context`] need the root role unless
/// they say otherwise; those that take none are for probes and other members, and check nothing.
#[derive(Clone, Copy)]
pub struct Maintenance<'a> {
    pub(crate) authorizer: &'a Authorizer,
    pub(crate) cluster: &'a Arc<ClusterView>,
    pub(crate) database: &'a Arc<Database>,
    pub(crate) health: &'a Health,
    pub(crate) integrity: &'a Integrity,
    pub(crate) log: &'a Arc<LogClient>,
    pub(crate) metrics: &'a Metrics,
    pub(crate) writes: &'a WritePath,
}

impl Maintenance<'_> {
    /// Lists, raises or clears alarms. Any user may list them.
    pub async fn alarm(self, context: &Context, request: AlarmRequest) -> Result<AlarmResponse, Error> {
        context.require_user(self.authorizer).await?;
        if request.action() != AlarmAction::Get {
            context.require_admin_to_propose(self.authorizer).await?;
        }
        response!(
            self.writes,
            Alarm,
            write(self.writes, context, 0, &mut None, entry!(alarm: request)).await?
        )
    }

    /// Returns this member's status to any user.
    pub async fn status(self, context: &Context) -> Result<StatusResponse, Error> {
        context.require_user(self.authorizer).await?;
        let progress = self.log.progress();
        let size = self.database.size();
        let Downgrade { target_version, enabled } = self.cluster.downgrade().unwrap_or_default();
        let no_leader = progress.leader.is_none().then(|| Error::NoLeader.to_string());
        Ok(StatusResponse {
            header: self.writes.complete_header(None),
            version: oxetcd_config::VERSION.to_owned(),
            db_size: size.total_bytes as i64,
            db_size_in_use: size.in_use_bytes as i64,
            leader: MemberId::or_zero(progress.leader),
            raft_index: progress.committed,
            raft_term: progress.term,
            raft_applied_index: progress.applied,
            errors: no_leader.into_iter().chain(self.alarms().iter().map(alarm_text)).collect(),
            is_learner: self.cluster.is_learner(),
            storage_version: self.storage_version()?.unwrap_or_default(),
            db_size_quota: self.database.policy().quota_bytes.map_or(NO_QUOTA, |quota| quota as i64),
            downgrade_info: Some(DowngradeInfo { enabled, target_version }),
        })
    }

    /// Returns free pages to the file system.
    pub async fn defragment(self, context: &Context) -> Result<(), Error> {
        context.require_admin(self.authorizer).await?;
        if !self.database.has_own_records() {
            return Err(Error::Unsupported(
                "there is nothing to defragment: the external database's vacuum frees space",
            ));
        }
        self.blocking(|database| Ok(database.defragment()?)).await
    }

    /// Hashes the whole database.
    pub async fn hash(self, context: &Context) -> Result<HashResponse, Error> {
        context.require_admin(self.authorizer).await?;
        let began = Instant::now();
        let durations = self.metrics.mvcc.hash.clone();
        let hash = self.blocking(move |database| {
            let _reader = database.long_reader();
            let hash = database.machine().store().hash().map_err(|error| database.read_failed(error))?;
            durations.observe(began.elapsed().as_secs_f64());
            Ok(hash)
        });
        Ok(HashResponse { hash: hash.await?, header: self.writes.complete_header(None) })
    }

    /// Hashes the keys up to `revision`; 0 is the current revision.
    pub async fn hash_kv(self, context: &Context, revision: i64) -> Result<HashKvResponse, Error> {
        context.require_admin(self.authorizer).await?;
        let began = Instant::now();
        let (HashPair { etcd: hash, .. }, revision) = self.integrity.hash_in_background(revision).await?;
        self.integrity.note_client_hash(hash.revision);
        self.metrics.mvcc.hash_rev.observe(began.elapsed().as_secs_f64());
        Ok(HashKvResponse {
            header: Some(ResponseHeader { revision, ..self.log.header() }),
            hash: hash.hash,
            compact_revision: hash.compact_revision,
            hash_revision: hash.revision,
        })
    }

    /// Streams the database as a bbolt file, followed by its SHA-256.
    ///
    /// A member that has a leader first catches up, so that the backup has every acknowledged write. A member
    /// that cannot catch up sends what it has, because its data may be the last copy.
    pub async fn snapshot(self, context: &Context) -> Result<SnapshotStream, Error> {
        context.require_admin(self.authorizer).await?;
        if self.log.progress().leader.is_some() {
            let barrier = tokio::time::timeout(self.log.limits().request_timeout, self.log.read_barrier());
            if let Err(error) = barrier.await.unwrap_or(Err(Error::Timeout)) {
                tracing::warn!(%error, "this member could not catch up, so its backup may lack the latest writes");
            }
            // The entries that were applied meanwhile may have revoked the caller's token or role.
            context.require_admin(self.authorizer).await?;
        }
        snapshot::stream(self.blocking(|database| Ok(OpenView::guarded(database)?)).await?)
    }

    /// Transfers leadership to the voter `target`. This member must be the leader.
    pub async fn move_leader(self, context: &Context, target: MemberId) -> Result<(), Error> {
        context.require_admin(self.authorizer).await?;
        if self.log.progress().leader != Some(self.log.member_id()) {
            return Err(Error::NotLeader);
        }
        if self.cluster.member(target).is_none_or(|member| member.is_learner) {
            return Err(Error::BadLeaderTransferee);
        }
        self.health.request_move(self.log.progress().term);
        if target == self.log.member_id() {
            return Ok(());
        }
        transfer(self.log, target, self.log.limits().request_timeout).await
    }

    /// Validates, enables or cancels a downgrade.
    pub async fn downgrade(
        self,
        context: &Context,
        request: DowngradeRequest,
    ) -> Result<DowngradeResponse, Error> {
        context.require_admin_to_propose(self.authorizer).await?;
        if !self.log.rules().admits_etcd {
            return Err(Error::Unsupported(
                "no older etcd runs on an external database: restore a snapshot instead",
            ));
        }
        let version = match DowngradeAction::try_from(request.action).map_err(|_| Error::UnknownMethod)? {
            DowngradeAction::Validate => {
                downgrade::validate(self.log, self.cluster, &request.version).await?
            }
            DowngradeAction::Enable => downgrade::enable(self.log, self.cluster, &request.version).await?,
            DowngradeAction::Cancel => downgrade::cancel(self.log, self.cluster).await,
        };
        Ok(DowngradeResponse { header: self.writes.complete_header(None), version })
    }

    /// The active alarms in this member's state.
    pub fn alarms(self) -> Vec<AlarmMember> {
        self.database.machine().alarms().list(None)
    }

    /// The version of the database's layout.
    pub fn storage_version(self) -> Result<Option<String>, Error> {
        Ok(self.database.machine().members().storage_version())
    }

    /// The revision that a restore bumped the store to, if any.
    pub fn bump_revision(self) -> Option<i64> {
        self.database.machine().store().bump_revision()
    }

    /// Whether this member answers a request for its hash. The request is from a peer's integrity gate if
    /// `is_for_gate`, and otherwise from a leader's periodic check.
    pub fn serves_hash(&self, is_for_gate: bool) -> bool {
        self.integrity.serves_hash(is_for_gate)
    }

    /// The hashes that members compare, up to `revision`, and the current revision.
    pub async fn peer_hash(self, revision: i64) -> Result<(HashPair, i64), Error> {
        if !self.serves_hash(true) {
            return Err(Error::Corrupt);
        }
        // A sole voter asks for the current hash to learn whether its learner is damaged. A hash verifies the
        // checksum too, but not while a compaction deletes records.
        if revision == oxetcd_gate::CURRENT && self.cluster.is_learner() {
            self.database.verify().await?;
        }
        self.integrity.note_hash_request(revision);
        self.integrity.hash_in_background(revision).await
    }

    /// Checks that the store can be read, and with `linearizable` that the log and a quorum respond. The
    /// future can be dropped while the disk hangs.
    pub async fn check_health(self, linearizable: bool) -> Result<(), Error> {
        if linearizable {
            if self.log.is_detached() {
                return Err(Error::DatastoreUnavailable);
            }
            let barrier = tokio::time::timeout(self.log.limits().request_timeout, self.log.log_barrier());
            barrier.await.map_err(|_| Error::Timeout)??;
        }
        let permit = HEALTH_READS.acquire().await.map_err(|_| Error::Stopped)?;
        let database = self.database.clone();
        let read = tokio::task::spawn_blocking(move || {
            let _permit = permit;
            let request =
                RangeRequest { key: vec![0].into(), limit: 1, keys_only: true, ..Default::default() };
            Ok(database.machine().store().range(&request).map(drop)?)
        });
        read.await.map_err(|_| Error::Stopped)?
    }

    /// Checks that a restart would find the database that this member writes. The future can be dropped while
    /// the disk hangs.
    pub async fn check_files(self) -> io::Result<()> {
        let permit = FILE_CHECKS.acquire().await.map_err(io::Error::other)?;
        let database = self.database.clone();
        let check = tokio::task::spawn_blocking(move || {
            let _permit = permit;
            database.check_files()?;
            database.machine().buffer().engine().check_files().map_err(io::Error::other)
        });
        check.await?
    }

    /// Runs `work` on a background thread. It continues if the caller is cancelled, so it must record its own
    /// metrics.
    async fn blocking<T: Send + 'static>(
        self,
        work: impl FnOnce(&Database) -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Error> {
        let database = self.database.clone();
        background::run(move || work(&database)).await.unwrap_or(Err(Error::Stopped))
    }
}

/// Formats an alarm as etcd does in a status.
fn alarm_text(alarm: &AlarmMember) -> String {
    let kind = AlarmType::try_from(alarm.alarm).map_or("UNKNOWN", |kind| kind.as_str_name());
    format!("memberID:{} alarm:{kind} ", alarm.member_id)
}
