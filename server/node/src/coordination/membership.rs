//! Membership changes: the checks made before an operator's change is proposed.
//!
//! These checks protect availability. Validity is decided when the change is committed (see
//! [`oxetcd_machine::MemberSet`]), but a valid change can still leave the cluster without a live quorum, and
//! then it cannot be undone. So members that have never started or were recently disconnected do not count
//! towards the quorum (`--strict-reconfig-check`), and a learner is promoted only once it has nearly all of
//! the log.

use crate::{
    Error,
    cluster_view::ClusterView,
    database::Database,
    log_client::LogClient,
    peer::{
        PeerRequest, PeerResponse,
        routes::{ID_NOT_FOUND, PROMOTABLE, PROMOTE},
    },
};
use http::{HeaderValue, StatusCode, header};
use oxetcd_api::internal::limits;
use oxetcd_config::Url;
use oxetcd_hooks::Timer;
use oxetcd_machine::{Member, MemberChange, MemberId, Response};
use parking_lot::Mutex;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// A peer counts as healthy once it has been connected this long.
const HEALTHY_AFTER: Duration = Duration::from_secs(5);
/// Part of the leader's log, in percent, that a learner needs to become a voter.
const READY_PERCENT: u64 = 90;
/// Delay before retrying a request to the leader.
const RETRY_DELAY: Duration = Duration::from_millis(100);

/// Adds a member. Returns it and the new member list.
///
/// # Errors
/// When it may not be added.
pub(crate) async fn add(
    log: &LogClient,
    cluster: &ClusterView,
    peer_urls: &[String],
    is_learner: bool,
) -> Result<(Member, Vec<Member>), Error> {
    let mut peer_urls = validate_urls(peer_urls)?;
    peer_urls.sort();
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    // The time replaces the cluster token, so that a re-added member gets a new id.
    let id = oxetcd_datadir::member_id(&peer_urls, &now.as_secs().to_string());
    let member = Member { id, peer_urls, is_learner, ..Member::default() };
    if log.limits().strict_reconfig_check {
        may_add(cluster, is_learner)?;
    }
    let members = change(log, MemberChange::Add(member.clone())).await?;
    Ok((member, members))
}

/// Adds a learner under the id that it has chosen. A learner does not change the quorum, so the checks of
/// `--strict-reconfig-check` are skipped.
///
/// # Errors
/// When it may not be added.
pub(crate) async fn add_learner(log: &LogClient, learner: Member) -> Result<(), Error> {
    let peer_urls = validate_urls(&learner.peer_urls)?;
    change(log, MemberChange::Add(Member { is_learner: true, peer_urls, ..learner })).await.map(drop)
}

/// Removes a member. Returns the new member list.
///
/// # Errors
/// When it may not be removed.
pub(crate) async fn remove(
    log: &LogClient,
    cluster: &ClusterView,
    id: MemberId,
) -> Result<Vec<Member>, Error> {
    if log.limits().strict_reconfig_check {
        may_remove(cluster, id)?;
    }
    change(log, MemberChange::Remove(id)).await
}

/// Updates a member's peer URLs. Returns the new member list.
///
/// # Errors
/// If the change is rejected.
pub(crate) async fn update(
    log: &LogClient,
    id: MemberId,
    peer_urls: Vec<String>,
) -> Result<Vec<Member>, Error> {
    let peer_urls = validate_urls(&peer_urls)?;
    change(log, MemberChange::Update { id, peer_urls }).await
}

/// Validates a member's peer URLs before they are proposed, and returns them as they are to be stored.
///
/// Official etcd panics when it applies or loads an empty list or a malformed URL. Committed entries are
/// never checked, because all members must apply them alike. The size is limited because the URLs are sent to
/// every joining member.
pub(super) fn validate_urls(peer_urls: &[String]) -> Result<Vec<String>, Error> {
    let normalize = |url: &String| url.parse::<Url>().map(|url| url.to_string());
    let urls: Vec<String> =
        peer_urls.iter().map(normalize).collect::<Result<_, _>>().map_err(|_| Error::MemberBadUrls)?;
    if urls.is_empty() {
        return Err(Error::MemberBadUrls);
    }
    let bytes = urls.iter().map(String::len).sum();
    if bytes > limits::MEMBER_URLS_BYTES { Err(Error::MemberUrlsTooLong(bytes)) } else { Ok(urls) }
}

/// Promotes a learner to voter, and returns the new member list. Only the leader knows the learner's
/// progress, so a follower forwards the request with the administrator's `token`.
///
/// # Errors
/// When it may not be promoted.
pub(crate) async fn promote(
    database: &Database,
    log: &LogClient,
    cluster: &ClusterView,
    id: MemberId,
    token: Option<&str>,
) -> Result<Vec<Member>, Error> {
    let deadline = tokio::time::Instant::now() + log.limits().request_timeout;
    let was_learner = cluster.member(id).is_some_and(|member| member.is_learner);
    let mut is_repeated = false;
    loop {
        let leader = tokio::time::timeout_at(deadline, log.leadership().leader()).await;
        let leader = leader.map_err(|_| Error::Timeout)?;
        let outcome = if leader == cluster.member_id() {
            promote_here(log, cluster, id).await
        } else if token.is_none() && database.machine().auth().is_enabled() {
            promote_without_token(log, cluster, leader, id).await
        } else {
            forward_promotion(log, cluster, leader, id, token).await.as_ref().and_then(promotion_outcome)
        };
        match outcome {
            // An earlier attempt has succeeded, and only its answer was lost.
            Some(Err(Error::MemberNotLearner)) if was_learner && is_repeated => {
                log.read_barrier().await?;
                return Ok(cluster.members());
            }
            Some(outcome) => return outcome,
            None => is_repeated = true,
        }
        if tokio::time::Instant::now() + RETRY_DELAY > deadline {
            return Err(Error::Timeout);
        }
        tokio::time::sleep(RETRY_DELAY).await;
    }
}

/// Promotes a learner if this member is the leader; `None` otherwise.
pub(crate) async fn promote_here(
    log: &LogClient,
    cluster: &ClusterView,
    id: MemberId,
) -> Option<Result<Vec<Member>, Error>> {
    let outcome = match may_promote(log, cluster, id).await {
        Ok(true) => change(log, MemberChange::Promote(id)).await,
        Ok(false) => return None,
        Err(error) => Err(error),
    };
    cluster.count_promotion(outcome.as_ref().err());
    Some(outcome)
}

/// Promotes a learner for a caller that has only a client certificate, which cannot be forwarded. The leader
/// just checks that the learner is ready, and this member proposes the change. Returns `None` when the
/// request to the leader must be retried.
async fn promote_without_token(
    log: &LogClient,
    cluster: &ClusterView,
    leader: MemberId,
    id: MemberId,
) -> Option<Result<Vec<Member>, Error>> {
    let reply =
        ask_leader(log, cluster, leader, PeerRequest::get(&format!("{PROMOTABLE}{}", id.get()))).await?;
    match reply.status {
        StatusCode::NO_CONTENT => Some(change(log, MemberChange::Promote(id)).await),
        // The leader lacks that route. Earlier releases of ours need no token.
        StatusCode::NOT_FOUND if reply.text() != ID_NOT_FOUND => {
            match forward_promotion(log, cluster, leader, id, None).await? {
                reply if reply.status == StatusCode::INTERNAL_SERVER_ERROR => {
                    Some(Err(Error::CertificateNotForwarded))
                }
                reply => promotion_outcome(&reply),
            }
        }
        _ => promotion_outcome(&reply),
    }
}

/// The leader's response; `None` if it is unreachable.
async fn forward_promotion(
    log: &LogClient,
    cluster: &ClusterView,
    leader: MemberId,
    id: MemberId,
    token: Option<&str>,
) -> Option<PeerResponse> {
    let mut request =
        PeerRequest::post(&format!("{PROMOTE}{}", id.get()), "application/octet-stream", Vec::new());
    if let Some(mut token) = token.and_then(|token| HeaderValue::from_str(token).ok()) {
        token.set_sensitive(true);
        request = request.with_header(header::AUTHORIZATION, token);
    }
    ask_leader(log, cluster, leader, request).await
}

/// `None` if the leader is unreachable, or is replaced before it answers.
async fn ask_leader(
    log: &LogClient,
    cluster: &ClusterView,
    leader: MemberId,
    request: PeerRequest,
) -> Option<PeerResponse> {
    let request = request.within(log.limits().request_timeout);
    log.leadership().unless_replaced(leader, cluster.ask(leader, request)).await?.ok()
}

/// Parses the leader's response to a forwarded promotion; `None` when the request must be retried.
fn promotion_outcome(reply: &PeerResponse) -> Option<Result<Vec<Member>, Error>> {
    match reply.status {
        StatusCode::OK => {
            let members = serde_json::from_slice(&reply.body);
            Some(members.map_err(Error::LeaderResponse))
        }
        StatusCode::NOT_FOUND => Some(Err(Error::MemberNotFound)),
        StatusCode::PRECONDITION_FAILED if reply.text().contains("in sync with leader") => {
            Some(Err(Error::LearnerNotReady))
        }
        StatusCode::PRECONDITION_FAILED if reply.text().contains("--replica") => {
            Some(Err(Error::ReplicaNotPromotable))
        }
        StatusCode::PRECONDITION_FAILED => Some(Err(Error::MemberNotLearner)),
        _ => None,
    }
}

async fn change(log: &LogClient, change: MemberChange) -> Result<Vec<Member>, Error> {
    match log.submit_change(change)?.await? {
        Response::Members(members) => Ok(members),
        _ => Err(Error::UnexpectedResponse),
    }
}

fn voters(cluster: &ClusterView) -> Vec<Member> {
    let members = cluster.members();
    members.into_iter().filter(|member| !member.is_learner).collect()
}

/// Counts the members that have started, which shows by their published names.
fn started(members: &[Member]) -> usize {
    members.iter().filter(|member| !member.name.is_empty()).count()
}

fn quorum(of: usize) -> usize {
    of / 2 + 1
}

/// Counts the `members` that have been connected for [`HEALTHY_AFTER`]. This member counts if it is among
/// them.
fn healthy(cluster: &ClusterView, members: &[Member]) -> usize {
    let me = cluster.member_id();
    let long = |since: Instant| since.elapsed() > Timer::PeerHealthy.cap(HEALTHY_AFTER);
    let healthy = |member: &&Member| member.id == me || cluster.connected_since(member.id).is_some_and(long);
    members.iter().filter(healthy).count()
}

fn may_add(cluster: &ClusterView, is_learner: bool) -> Result<(), Error> {
    let voters = voters(cluster);
    let started = started(&voters);
    let after = voters.len() + 1;
    // A single member may always add a second: that is how a cluster is rebuilt after quorum loss.
    let alone = started == 1 && after == 2;
    if !is_learner && !alone && started < quorum(after) {
        return refused("adding a member", Error::NotEnoughStartedMembers);
    }
    if voters.len() > 1 && healthy(cluster, &voters) < quorum(after) {
        return refused("adding a member", Error::Unhealthy);
    }
    Ok(())
}

fn may_remove(cluster: &ClusterView, id: MemberId) -> Result<(), Error> {
    if cluster.member(id).is_some_and(|member| member.is_learner) {
        return Ok(());
    }
    let voters = voters(cluster);
    let rest: Vec<Member> = voters.iter().filter(|member| member.id != id).cloned().collect();
    if started(&rest) < quorum(rest.len()) {
        return refused("removing a member", Error::NotEnoughStartedMembers);
    }
    // Removing a member that is down does not reduce the live quorum.
    if id != cluster.member_id() && cluster.connected_since(id).is_none() {
        return Ok(());
    }
    if healthy(cluster, &voters).saturating_sub(1) < quorum(voters.len().saturating_sub(1)) {
        return refused("removing a member", Error::Unhealthy);
    }
    Ok(())
}

/// Checks that a learner may be promoted. `false` when this member does not lead, and so does not know.
///
/// # Errors
/// When it may not be promoted.
pub(crate) async fn may_promote(log: &LogClient, cluster: &ClusterView, id: MemberId) -> Result<bool, Error> {
    let Some(raft) = log.replication().await else { return Err(Error::Stopped) };
    let progress = |id| raft.progress.iter().find(|progress| progress.id == id);
    let Some(own) = progress(raft.id) else { return Ok(false) };
    let learner = progress(id).ok_or(Error::MemberNotFound)?;
    if learner.matched.saturating_mul(100) < own.matched.saturating_mul(READY_PERCENT) {
        return refused("promoting a learner", Error::LearnerNotReady).map(|()| true);
    }
    let voters = voters(cluster);
    if log.limits().strict_reconfig_check && started(&voters) + 1 < quorum(voters.len() + 1) {
        return refused("promoting a learner", Error::NotEnoughStartedMembers).map(|()| true);
    }
    Ok(true)
}

/// When a rejection was last logged, and how many were suppressed since.
static REFUSALS: Mutex<(Option<Instant>, u64)> = Mutex::new((None, 0));
/// Rate limit for logging rejections: some automation retries in a loop.
const REFUSAL_LOG_INTERVAL: Duration = Duration::from_secs(1);

fn refused(what: &str, error: Error) -> Result<(), Error> {
    let mut refusals = REFUSALS.lock();
    if refusals.0.is_some_and(|last| last.elapsed() < REFUSAL_LOG_INTERVAL) {
        refusals.1 += 1;
    } else {
        tracing::warn!(
            what,
            %error,
            not_logged = refusals.1,
            "rejected a membership change"
        );
        *refusals = (Some(Instant::now()), 0);
    }
    Err(error)
}
