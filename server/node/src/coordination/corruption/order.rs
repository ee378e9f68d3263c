//! The order in which peers are asked for hashes. etcd serves no writes while it hashes, so official members come after ours, one at a
//! time, and their leader last.

use crate::peer::{
    AskError, PeerClient, PeerRequest,
    routes::{LEASE_RENEW, PROTOBUF, V2_SUPPORTED},
};
use futures::{StreamExt, stream::FuturesUnordered};
use http::StatusCode;
use oxetcd_machine::Member;
use std::time::Duration;

/// A peer that takes longer to show its rank is asked last.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);

/// Peers are asked in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Rank {
    Ours,
    OfficialFollower,
    OfficialLeader,
    Silent,
}

pub(super) async fn is_official(
    client: &PeerClient,
    peer: &Member,
    timeout: Duration,
) -> Result<bool, AskError> {
    let reply = client.ask_any(&peer.peer_urls, &PeerRequest::get(V2_SUPPORTED).within(timeout)).await?;
    Ok(reply.status == StatusCode::NOT_FOUND)
}

pub(super) async fn rank(client: &PeerClient, peer: &Member) -> Rank {
    match is_official(client, peer, PROBE_TIMEOUT).await {
        Ok(true) => {}
        Ok(false) => return Rank::Ours,
        Err(_) => return Rank::Silent,
    }
    // A starting member knows no leader yet. This renews lease 0, which never exists, but only the leader says so.
    let renewal = PeerRequest::post(LEASE_RENEW, PROTOBUF, "").within(PROBE_TIMEOUT);
    match client.ask_any(&peer.peer_urls, &renewal).await {
        Ok(reply) if reply.status == StatusCode::BAD_REQUEST => Rank::OfficialFollower,
        _ => Rank::OfficialLeader,
    }
}

/// Runs `query` for the `peers` up to the rank `last`, until the answers `suffice`.
pub(super) async fn collect<'a, T, F: Future<Output = T>>(
    client: &PeerClient,
    peers: &'a [Member],
    last: Rank,
    query: impl Fn(&'a Member) -> F,
    suffice: impl Fn(&[T]) -> bool,
) -> Vec<T> {
    let (mut answers, mut postponed) = (Vec::new(), Vec::new());
    let query = &query;
    // Ours do not wait for the rank of a peer that hangs.
    let mut ours = FuturesUnordered::new();
    for peer in peers {
        ours.push(async move {
            match rank(client, peer).await {
                Rank::Ours => Ok(query(peer).await),
                rank => Err((rank, peer)),
            }
        });
    }
    while !suffice(&answers)
        && let Some(next) = ours.next().await
    {
        match next {
            Ok(answer) => answers.push(answer),
            Err((rank, peer)) => postponed.extend((rank <= last).then_some((rank, peer))),
        }
    }
    postponed.sort_by_key(|(rank, peer)| (*rank, peer.id));
    // Their timeouts must not add up. One that proves to be official still waits for its turn in `peers::ask`.
    let mut silent = FuturesUnordered::new();
    for (rank, peer) in postponed {
        if rank == Rank::Silent {
            silent.push(query(peer));
        } else if !suffice(&answers) {
            answers.push(query(peer).await);
        }
    }
    while !suffice(&answers)
        && let Some(answer) = silent.next().await
    {
        answers.push(answer);
    }
    answers
}
