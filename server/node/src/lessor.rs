//! Lease renewals and TTL queries, which need the leader's lease book. Served here if this member is the
//! leader, otherwise forwarded to it.
//!
//! The decisions are those of [`Lessor`], whose host in the server is here.

pub(crate) use crate::protocol::leases::LessorError;
use crate::{
    Error,
    authz::AsUser,
    clock::Clock,
    cluster_view::ClusterView,
    database::Database,
    health::Health,
    log_client::LogClient,
    overload::{Admission, ClientId, background},
    peer::{
        PeerRequest, PeerRequestError, PeerResponse,
        routes::{LEASE_RENEW, LEASE_TIME_TO_LIVE, PROTOBUF},
    },
    protocol::leases::{LeaseHost, Lessor},
};
use arc_swap::Guard;
use bytes::Bytes;
use futures::{FutureExt, TryFutureExt, future::BoxFuture};
use http::StatusCode;
use oxetcd_api::{
    LeaseId,
    etcdserverpb::{
        InternalRaftRequest, LeaseKeepAliveRequest, LeaseKeepAliveResponse, LeaseTimeToLiveRequest,
        LeaseTimeToLiveResponse,
    },
    leasepb::{LeaseInternalRequest, LeaseInternalResponse},
};
use oxetcd_config::Config;
use oxetcd_lease::LeaseKeys;
use oxetcd_machine::{Machine, MemberId};
use oxetcd_metrics::Metrics;
use prost::Message;
use std::{
    sync::Arc,
    time::{Duration, Instant},
};

/// Response size limit: a lease may have very many keys.
const REPLY_LIMIT_BYTES: usize = 100 << 20;
/// For estimating the number of keys in a response.
const SHORT_KEY_BYTES: usize = 16;
/// Delay before a retry, which may go to a new leader.
const RETRY_DELAY: Duration = Duration::from_millis(50);

/// The response to a TTL query, without a header.
pub(crate) struct TimeToLive {
    response: LeaseTimeToLiveResponse,
    /// The keys, if they were requested and are not in the response yet.
    keys: Option<LeaseKeys>,
}

impl TimeToLive {
    pub(crate) fn keys_to_copy(&self) -> usize {
        self.keys.as_ref().map_or(0, LeaseKeys::len)
    }

    /// Adds the keys in ascending order. `pause` is called between batches.
    pub(crate) fn into_response(self, pause: &dyn Fn()) -> LeaseTimeToLiveResponse {
        const KEYS_PER_BUFFER: usize = 512;
        let TimeToLive { mut response, keys } = self;
        let sorted = keys.as_ref().map_or_else(Vec::new, |keys| keys.sorted(pause));
        response.keys.reserve_exact(sorted.len());
        for some in sorted.chunks(KEYS_PER_BUFFER) {
            let mut buffer = Bytes::from(some.concat());
            response.keys.extend(some.iter().map(|key| buffer.split_to(key.len())));
            pause();
        }
        response
    }
}

/// Serves the lease calls that bypass the log, and hosts the [`Lessor`].
pub(crate) struct LeaseManager {
    lessor: Lessor,
    clock: Clock,
    /// Whether this member logs the remaining TTLs of leases while it leads.
    checkpoints_leases: bool,
    database: Arc<Database>,
    log: Arc<LogClient>,
    cluster: Arc<ClusterView>,
    health: Arc<Health>,
    admission: Arc<Admission>,
    metrics: Arc<Metrics>,
}

impl LeaseManager {
    #[expect(clippy::too_many_arguments, reason = "the signature lists the components that leases depend on")]
    pub(crate) fn new(
        config: &Config,
        clock: Clock,
        database: Arc<Database>,
        log: Arc<LogClient>,
        cluster: Arc<ClusterView>,
        health: Arc<Health>,
        admission: Arc<Admission>,
        metrics: Arc<Metrics>,
    ) -> Self {
        let checkpoints_leases = config.features.lease_checkpoints();
        LeaseManager {
            lessor: Lessor::default(),
            clock,
            checkpoints_leases,
            database,
            log,
            cluster,
            health,
            admission,
            metrics,
        }
    }

    pub(crate) fn lessor(&self) -> &Lessor {
        &self.lessor
    }

    /// Renews a lease at the leader. Returns its TTL in seconds.
    ///
    /// # Errors
    /// [`LessorError::NotFound`] and [`LessorError::Failed`].
    pub(crate) async fn renew(&self, id: LeaseId) -> Result<i64, LessorError> {
        let at_other = move |leader| async move {
            let request = LeaseKeepAliveRequest { id };
            let answer: LeaseKeepAliveResponse = self.ask(leader, LEASE_RENEW, &request).await?;
            if answer.id == id { Ok(answer.ttl) } else { Err(LessorError::Retry("renewed another lease")) }
        };
        self.at_leader(|leader| match leader {
            None => self.renew_here(id).boxed(),
            Some(leader) => at_other(leader).boxed(),
        })
        .await
    }

    /// Gets a lease's remaining TTL from the leader.
    ///
    /// # Errors
    /// [`LessorError::NotFound`] and [`LessorError::Failed`].
    pub(crate) async fn time_to_live(
        &self,
        request: LeaseTimeToLiveRequest,
        client: ClientId,
    ) -> Result<TimeToLive, LessorError> {
        let at_other = move |leader| async move {
            // Forwards one key listing per client and lease at a time. The leader cannot tell this member's
            // clients apart, so a single client could otherwise fill its queue for the lease.
            let _turn =
                if request.keys { Some(self.admission.exclusive((client, request.id)).await) } else { None };
            let request = LeaseInternalRequest { lease_time_to_live_request: Some(request) };
            let answer: LeaseInternalResponse = self.ask(leader, LEASE_TIME_TO_LIVE, &request).await?;
            let response =
                answer.lease_time_to_live_response.ok_or(LessorError::Retry("sent an empty response"))?;
            Ok(TimeToLive { response, keys: None })
        };
        self.at_leader(|leader| match leader {
            None => self.time_to_live_here(request).boxed(),
            Some(leader) => at_other(leader).boxed(),
        })
        .await
    }

    /// Calls `answer` with the leader (`None` for this member), retrying until the request timeout. A call
    /// that still waits when the leader is replaced starts again at its successor. An abandoned attempt may
    /// have taken effect, which is harmless: a repeated renewal can only prolong its lease.
    async fn at_leader<'a, T>(
        &'a self,
        answer: impl Fn(Option<MemberId>) -> BoxFuture<'a, Result<T, LessorError>>,
    ) -> Result<T, LessorError> {
        let me = self.log.member_id();
        let answered = tokio::time::timeout(self.log.limits().request_timeout, async {
            loop {
                let leader = self.log.leadership().leader().await;
                let attempt = answer(Some(leader).filter(|leader| *leader != me));
                let Some(answered) = self.log.leadership().unless_replaced(leader, attempt).await else {
                    continue;
                };
                match answered {
                    Err(LessorError::Retry(why)) => {
                        tracing::debug!(
                            leader = format!("{leader:x}"),
                            why,
                            "retrying a lease request to the leader"
                        );
                    }
                    answered => return answered,
                }
                self.log.leadership().unless_replaced(leader, tokio::time::sleep(RETRY_DELAY)).await;
            }
        });
        answered.await.unwrap_or_else(|_| {
            let led = self.log.leadership().seen().leader.is_some();
            Err(LessorError::Failed(if led { Error::Timeout } else { Error::NoLeader }))
        })
    }

    async fn ask<A: Message + Default + 'static>(
        &self,
        leader: MemberId,
        path: &str,
        request: &impl Message,
    ) -> Result<A, LessorError> {
        let peer_request = PeerRequest::post(path, PROTOBUF, request.encode_to_vec());
        let peer_request = peer_request.within(self.log.limits().request_timeout).at_most(REPLY_LIMIT_BYTES);
        match self.cluster.ask(leader, peer_request).await {
            Ok(PeerResponse { status: StatusCode::OK, body, .. }) => {
                let decoded =
                    background::offload_unless_small(body.len() / SHORT_KEY_BYTES, || A::decode(body)).await;
                decoded
                    .map_err(LessorError::Failed)?
                    .map_err(|_| LessorError::Retry("sent a malformed response"))
            }
            Ok(PeerResponse { status: StatusCode::NOT_FOUND, .. }) => Err(LessorError::NotFound),
            Ok(_) => Err(LessorError::Retry("refused")),
            Err(PeerRequestError::TooLong(_)) => Err(LessorError::Failed(Error::Timeout)),
            Err(_) => Err(LessorError::Retry("is unreachable")),
        }
    }

    /// Renews a lease locally. Returns its TTL in seconds.
    ///
    /// # Errors
    /// When this member does not lead, or there is no such lease.
    pub(crate) async fn renew_here(&self, id: LeaseId) -> Result<i64, LessorError> {
        self.check_not_removed()?;
        let ttl_s = self.lessor.renew(self, id).await?;
        self.metrics.lease.renewed.inc();
        Ok(ttl_s)
    }

    /// Gets a lease's remaining TTL from this member's lease book.
    ///
    /// # Errors
    /// When this member does not lead, or there is no such lease.
    pub(crate) async fn time_to_live_here(
        &self,
        request: LeaseTimeToLiveRequest,
    ) -> Result<TimeToLive, LessorError> {
        let LeaseTimeToLiveRequest { id, keys } = request;
        self.check_not_removed()?;
        let (found, keys) = self.lessor.time_to_live(self, id, keys).await?;
        let response = LeaseTimeToLiveResponse {
            id,
            ttl: found.remaining_s,
            granted_ttl: found.granted_s,
            ..Default::default()
        };
        Ok(TimeToLive { response, keys })
    }

    /// Fails on a removed member, which never learns of a new leader and may still take itself for the
    /// leader. The client thus gets a final error at once. Safety does not depend on this check: [`Lessor`]
    /// responds only while a quorum has recently confirmed this member's leadership.
    fn check_not_removed(&self) -> Result<(), LessorError> {
        let is_removed = self.cluster.is_removed(self.log.member_id());
        if is_removed { Err(LessorError::Failed(Error::Stopped)) } else { Ok(()) }
    }
}

impl LeaseHost for LeaseManager {
    type Proposal = BoxFuture<'static, Result<(), Error>>;

    fn machine(&self) -> Guard<Arc<Machine>> {
        self.database.machine()
    }

    fn now_ms(&self) -> u64 {
        self.clock.now_ms()
    }

    fn election_ms(&self) -> u64 {
        self.log.leadership().election.as_millis() as u64
    }

    fn leads_in(&self) -> Option<u64> {
        let seen = self.log.leadership().seen();
        (seen.leader == Some(self.log.member_id())).then_some(seen.term)
    }

    fn logs_checkpoints(&self) -> bool {
        self.checkpoints_leases
    }

    fn is_revocation_pending(&self, id: LeaseId) -> bool {
        self.log.is_revocation_pending(id)
    }

    async fn confirm_leader(&self) -> Result<(), Error> {
        let answered = tokio::time::timeout(self.log.limits().request_timeout, self.log.leader_confirmed());
        // This term may be later than the one in which the request began. `Lessor` checks afterwards that
        // this member still leads in the request's term, and otherwise discards the confirmation.
        let term = self.log.leadership().seen().term;
        let asked = Instant::now();
        // Raft is asked first, because it needs no other connection, and official members answer only that.
        // Its answers wait behind slow disks, so the voters are also polled for their terms. A majority that
        // still follows this member in `term`, when asked after `asked`, proves as much as raft's heartbeats:
        // a member publishes a new term before it votes in it.
        let polled = Box::pin(async move {
            tokio::time::sleep(self.log.leadership().election / 10).await;
            self.health.is_confirmed_by_poll(term, asked).await
        });
        tokio::select! {
            biased;
            answer = answered => answer.map_err(|_| Error::Timeout)?,
            true = polled => Ok(()),
        }
    }

    fn read_barrier(&self) -> impl Future<Output = Result<(), Error>> {
        self.log.read_barrier()
    }

    fn propose(&self, request: InternalRaftRequest, term: u64) -> Result<Self::Proposal, Error> {
        Ok(self.log.submit_in_term(request.by_cluster(&self.database.machine()), term)?.map_ok(drop).boxed())
    }

    #[cfg(feature = "failpoints")]
    fn failpoint(&self, name: &'static str) -> impl Future<Output = ()> {
        background::failpoint(name)
    }
}
