//! Finds out whether peers have a quorum, mostly by making them read linearizably.

use super::lists::{ask_for_lists, has_served, of_cluster};
use crate::{
    bootstrap::Ids,
    health::MemberReport,
    peer::{PeerClient, PeerRequest, PeerRequestError, PeerResponse, routes::MEMBER_REPORT},
};
use futures::{StreamExt, future::join_all, stream::FuturesUnordered};
use http::StatusCode;
use oxetcd_machine::{ClusterId, Member};
use std::{future::ready, sync::mpsc, time::Duration};
use tokio::{
    runtime::Handle,
    time::{sleep, timeout},
};

/// The pause before a failed read is repeated.
const PAUSE: Duration = Duration::from_millis(100);
const LIST_TIMEOUT: Duration = Duration::from_secs(2);

async fn read(client: &PeerClient, urls: &[String]) -> Result<PeerResponse, PeerRequestError> {
    // The only route of etcd's peer port that reads linearizably.
    client.ask_any(urls, &PeerRequest::get("/downgrade/enabled")).await
}

/// Whether the peer at `urls` completes a linearizable read, and so has applied every entry that was
/// committed before this call.
pub(crate) async fn catches_up(client: &PeerClient, urls: &[String]) -> bool {
    read(client, urls).await.is_ok_and(|reply| reply.status == StatusCode::OK)
}

/// As [`catches_up`] for a peer of this cluster, but waits through elections. The caller sets the time limit.
pub(crate) async fn gets_leader(client: &PeerClient, urls: &[String], cluster_id: ClusterId) -> bool {
    loop {
        match read(client, urls).await {
            Ok(reply) if reply.status == StatusCode::OK => {
                return reply
                    .headers
                    .get("x-etcd-cluster-id")
                    .is_some_and(|id| *id == format!("{cluster_id:x}"));
            }
            Err(error) if !matches!(error, crate::peer::PeerRequestError::TimedOut(_)) => return false,
            Ok(_) | Err(_) => sleep(PAUSE).await,
        }
    }
}

/// Whether the `voters` need no recovery: the others have a leader, or enough of them run to elect one with
/// this member.
async fn has_quorum(client: &PeerClient, ids: Ids, voters: &[Member], limit: Duration) -> bool {
    let others = voters.iter().filter(|voter| voter.id != ids.member);
    let asked: FuturesUnordered<_> =
        others.clone().map(|peer| gets_leader(client, &peer.peer_urls, ids.cluster)).collect();
    if timeout(limit, asked.any(ready)).await == Ok(true) {
        return true;
    }
    let can_vote = join_all(others.map(|voter| can_vote(client, ids, voter, limit))).await;
    oxetcd_gate::boot::has_quorum(can_vote.into_iter().filter(|can| *can).count(), voters.len())
}

/// Whether `voter` answers and remembers this member. A voter whose raft loop has hung for `limit` cannot
/// vote, even though it answers.
async fn can_vote(client: &PeerClient, ids: Ids, voter: &Member, limit: Duration) -> bool {
    let request = PeerRequest::post(MEMBER_REPORT, "application/json", "").within(LIST_TIMEOUT);
    let (lists, report) = tokio::join!(
        ask_for_lists(client, &voter.peer_urls, LIST_TIMEOUT),
        client.ask_any(&voter.peer_urls, &request)
    );
    let report = report.ok().and_then(|reply| serde_json::from_slice::<MemberReport>(&reply.body).ok());
    let hangs = report.is_some_and(|report| Duration::from_millis(report.stalled_ms) >= limit);
    has_served(ids.member, of_cluster(&lists, ids.cluster)) && !hangs
}

/// [`has_quorum`] for a blocking thread.
pub(crate) fn blocking_probe(client: PeerClient, limit: Duration) -> impl Fn(Ids, Vec<Member>) -> bool {
    let runtime = Handle::current();
    move |ids, voters| {
        let client = client.clone();
        let (sender, receiver) = mpsc::channel();
        runtime.spawn(async move { sender.send(has_quorum(&client, ids, &voters, limit).await) });
        // No answer means that startup was cancelled. That must not count as a lost quorum, which would force
        // a new cluster.
        receiver.recv().unwrap_or(true)
    }
}
