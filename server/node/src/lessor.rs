//! Lease renewals and TTL queries, which need the leader's lease book. Served here if this member is the leader,
//! otherwise forwarded to it.
//!
//! A partitioned or paused leader may have been deposed without knowing it. So it responds only after a quorum has
//! confirmed its leadership, and reconfirms after half an election timeout. Concurrent requests share one confirmation,
//! and requests between two need none. A successor elected right after a confirmation extends every lease by an
//! election timeout, so the TTLs promised here still hold.

use crate::{
    Error,
    overload::{ClientId, background},
    peer::{
        AskError, PeerRequest, PeerResponse,
        routes::{LEASE_RENEW, LEASE_TIME_TO_LIVE, PROTOBUF},
    },
    shared::Shared,
};
use bytes::Bytes;
use futures::{FutureExt, future::BoxFuture};
use http::StatusCode;
use oxetcd_api::{
    LeaseId,
    etcdserverpb::{
        InternalRaftRequest, LeaseCheckpoint, LeaseCheckpointRequest, LeaseKeepAliveRequest,
        LeaseKeepAliveResponse, LeaseTimeToLiveRequest, LeaseTimeToLiveResponse,
    },
    leasepb::{LeaseInternalRequest, LeaseInternalResponse},
};
use oxetcd_lease::{LeaseError, LeaseKeys};
use prost::Message;
use std::time::{Duration, Instant};

/// Response size limit: a lease may have very many keys.
const REPLY_LIMIT_BYTES: usize = 100 << 20;
/// For estimating the number of keys in a response.
const SHORT_KEY_BYTES: usize = 16;
/// Delay before a retry, which may go to a new leader.
const RETRY_DELAY: Duration = Duration::from_millis(50);

/// Why the presumed leader did not serve a lease request.
#[derive(Debug)]
pub(crate) enum LessorError {
    /// There is no such lease.
    NotFound,
    /// This member is not the leader, or not ready yet: retry.
    Retry(&'static str),
    /// A permanent failure.
    Failed(Error),
}

impl From<LessorError> for Error {
    fn from(error: LessorError) -> Self {
        match error {
            LessorError::NotFound => Error::LeaseNotFound,
            LessorError::Retry(_) => Error::NotPrimary,
            LessorError::Failed(error) => error,
        }
    }
}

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

/// Renews a lease at the leader. Returns its TTL in seconds.
///
/// # Errors
/// [`LessorError::NotFound`] and [`LessorError::Failed`].
pub(crate) async fn renew(shared: &Shared, id: LeaseId) -> Result<i64, LessorError> {
    let at_other = move |leader| async move {
        let request = LeaseKeepAliveRequest { id };
        let answer: LeaseKeepAliveResponse = ask(shared, leader, LEASE_RENEW, &request).await?;
        if answer.id == id { Ok(answer.ttl) } else { Err(LessorError::Retry("renewed another lease")) }
    };
    at_leader(shared, |leader| match leader {
        None => renew_here(shared, id).boxed(),
        Some(leader) => at_other(leader).boxed(),
    })
    .await
}

/// Gets a lease's remaining TTL from the leader.
///
/// # Errors
/// [`LessorError::NotFound`] and [`LessorError::Failed`].
pub(crate) async fn time_to_live(
    shared: &Shared,
    request: LeaseTimeToLiveRequest,
    client: ClientId,
) -> Result<TimeToLive, LessorError> {
    let at_other = move |leader| async move {
        // Forwards one key listing per client and lease at a time. The leader cannot tell this member's
        // clients apart, so a single client could otherwise fill its queue for the lease.
        let _turn =
            if request.keys { Some(shared.admission().exclusive((client, request.id)).await) } else { None };
        let request = LeaseInternalRequest { lease_time_to_live_request: Some(request) };
        let answer: LeaseInternalResponse = ask(shared, leader, LEASE_TIME_TO_LIVE, &request).await?;
        let response =
            answer.lease_time_to_live_response.ok_or(LessorError::Retry("sent an empty response"))?;
        Ok(TimeToLive { response, keys: None })
    };
    at_leader(shared, |leader| match leader {
        None => time_to_live_here(shared, request).boxed(),
        Some(leader) => at_other(leader).boxed(),
    })
    .await
}

/// Calls `answer` with the leader (`None` for this member), retrying until the request timeout.
async fn at_leader<'a, T>(
    shared: &'a Shared,
    answer: impl Fn(Option<u64>) -> BoxFuture<'a, Result<T, LessorError>>,
) -> Result<T, LessorError> {
    let me = shared.header().member_id;
    let answered = tokio::time::timeout(shared.limits().request_timeout, async {
        loop {
            let leader = shared.leadership().leader().await;
            match answer(Some(leader).filter(|leader| *leader != me)).await {
                Err(LessorError::Retry(why)) => {
                    tracing::debug!(
                        leader = format!("{leader:x}"),
                        why,
                        "retrying a lease request to the leader"
                    );
                }
                answered => return answered,
            }
            tokio::time::sleep(RETRY_DELAY).await;
        }
    });
    answered.await.unwrap_or_else(|_| {
        let led = shared.leadership().seen().leader != 0;
        Err(LessorError::Failed(if led { Error::Timeout } else { Error::NoLeader }))
    })
}

async fn ask<A: Message + Default + 'static>(
    shared: &Shared,
    leader: u64,
    path: &str,
    request: &impl Message,
) -> Result<A, LessorError> {
    let peer_request = PeerRequest::post(path, PROTOBUF, request.encode_to_vec());
    let peer_request = peer_request.within(shared.limits().request_timeout).at_most(REPLY_LIMIT_BYTES);
    match shared.ask(leader, peer_request).await {
        Ok(PeerResponse { status: StatusCode::OK, body, .. }) => {
            let decoded =
                background::offload_unless_small(body.len() / SHORT_KEY_BYTES, || A::decode(body)).await;
            decoded.map_err(LessorError::Failed)?.map_err(|_| LessorError::Retry("sent a malformed response"))
        }
        Ok(PeerResponse { status: StatusCode::NOT_FOUND, .. }) => Err(LessorError::NotFound),
        Ok(_) => Err(LessorError::Retry("refused")),
        Err(AskError::TooLong(_)) => Err(LessorError::Failed(Error::Timeout)),
        Err(_) => Err(LessorError::Retry("is unreachable")),
    }
}

/// Renews a lease locally. Returns its TTL in seconds.
///
/// # Errors
/// When this member does not lead, or there is no such lease.
pub(crate) async fn renew_here(shared: &Shared, id: LeaseId) -> Result<i64, LessorError> {
    confirm_leadership(shared).await?;
    wait_for_grant(shared, id).await?;
    #[cfg(feature = "failpoints")]
    background::failpoint("beforeCheckpointInLeaseRenew").await;
    let term = shared.leadership().seen().term;
    let (renewed, renewed_ms) = {
        let machine = shared.machine();
        let mut book = machine.leases().lock();
        let now_ms = shared.now_ms();
        (book.renew(now_ms, id), now_ms)
    };
    let renewal = renewed.map_err(to_lessor_error)?;
    if renewal.clear_checkpoint {
        // Otherwise the next leader would resume from the checkpoint taken before the renewal.
        let cleared = LeaseCheckpoint { id, remaining_ttl: 0 };
        let lease_checkpoint = Some(LeaseCheckpointRequest { checkpoints: vec![cleared] });
        let request = InternalRaftRequest { lease_checkpoint, ..Default::default() };
        let cleared = shared.submit_in_term(request, term).map_err(LessorError::Failed)?.await;
        if let Err(error) = cleared {
            let same = shared.leadership().seen().term == term;
            return Err(if same { LessorError::Failed(error) } else { LessorError::Retry("was replaced") });
        }
        shared.machine().leases().lock().checkpoint_cleared(renewed_ms, id);
    }
    shared.metrics().lease.renewed.inc();
    Ok(renewal.ttl_s)
}

/// Gets a lease's remaining TTL from this member's lease book.
///
/// # Errors
/// When this member does not lead, or there is no such lease.
pub(crate) async fn time_to_live_here(
    shared: &Shared,
    request: LeaseTimeToLiveRequest,
) -> Result<TimeToLive, LessorError> {
    let LeaseTimeToLiveRequest { id, keys } = request;
    confirm_leadership(shared).await?;
    wait_for_grant(shared, id).await?;
    #[cfg(feature = "failpoints")]
    background::failpoint("beforeLookupWhenLeaseTimeToLive").await;
    let machine = shared.machine();
    let book = machine.leases().lock();
    let found = book.time_to_live(shared.now_ms(), id, false).map_err(to_lessor_error)?;
    let response = LeaseTimeToLiveResponse {
        id,
        ttl: found.remaining_s,
        granted_ttl: found.granted_s,
        ..Default::default()
    };
    Ok(TimeToLive { response, keys: keys.then(|| book.keys_of(id)).flatten() })
}

/// Confirms that this member is the leader; see the module's header.
async fn confirm_leadership(shared: &Shared) -> Result<(), LessorError> {
    let (me, leadership) = (shared.header().member_id, shared.leadership());
    if shared.machine().members().is_removed(me) {
        // A removed member never learns of a new leader.
        return Err(LessorError::Failed(Error::Stopped));
    }
    let seen = leadership.seen();
    if seen.leader != me {
        return Err(LessorError::Retry("does not lead"));
    }
    if leadership.is_confirmed(seen.term) {
        return Ok(());
    }
    let asked = Instant::now();
    let answered = tokio::time::timeout(shared.limits().request_timeout, shared.leader_confirmed());
    if !matches!(answered.await, Ok(Ok(()))) {
        return Err(LessorError::Failed(Error::NotPrimary));
    }
    let now = leadership.seen();
    if (now.leader, now.term) != (me, seen.term) {
        return Err(LessorError::Retry("was replaced"));
    }
    leadership.confirm(seen.term, asked);
    Ok(())
}

/// Waits for a read barrier if the lease book may be stale: the lease is unknown, so its grant may not be
/// applied yet, or its revocation is committed but not applied.
async fn wait_for_grant(shared: &Shared, id: LeaseId) -> Result<(), LessorError> {
    if !shared.is_revocation_pending(id) && shared.machine().leases().lock().contains(id) {
        return Ok(());
    }
    shared.read_barrier().await.map_err(LessorError::Failed)
}

fn to_lessor_error(error: LeaseError) -> LessorError {
    match error {
        LeaseError::NotFound => LessorError::NotFound,
        // The revocation is pending, but a new leader could still extend the lease.
        LeaseError::Expired => LessorError::Retry("waits for the lease's revocation"),
        _ => LessorError::Retry("is not a primary lessor"),
    }
}
