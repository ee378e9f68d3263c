//! Asks peers for hashes in the order that disturbs the cluster least.
//!
//! An *official member* runs etcd, which serves no writes while it hashes its store. Asking all of them at
//! once could stall a quorum, and asking their leader stalls everybody. So the order is that of [`Rank`]: all
//! oxetcd members at once, then official followers one at a time, then an official leader, and last the peers
//! that did not answer a probe.

use crate::{Host, Peer, Rank};
use futures::{FutureExt, StreamExt, future::BoxFuture, stream::FuturesUnordered};

/// Runs `query` for each of the `peers` whose rank is at most `last`, and returns the answers. It stops as
/// soon as `suffice` accepts the answers so far, so costly peers are often not asked at all.
///
/// The answers are in no fixed order. A peer that was skipped, or whose query was still running, has none, so
/// the caller must count a majority against all voters and not against the answers.
pub async fn collect<'a, T: Send>(
    host: &dyn Host,
    peers: &'a [Peer],
    last: Rank,
    query: &(dyn Fn(&'a Peer) -> BoxFuture<'a, T> + Sync),
    suffice: &(dyn Fn(&[T]) -> bool + Sync),
) -> Vec<T> {
    let mut answers = Vec::new();
    let mut postponed = Vec::new();
    // Finding a peer's rank takes a probe. Each oxetcd member is asked as soon as its own probe returns, so
    // that a peer that hangs does not delay it.
    let mut ours = FuturesUnordered::new();
    for peer in peers {
        let ask_if_ours = async move {
            match host.rank(peer).await {
                Rank::Ours => Ok(query(peer).await),
                rank => Err((rank, peer)),
            }
        };
        ours.push(ask_if_ours.boxed());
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
    // Silent peers are asked together, or their timeouts would add up. If one of them turns out to be an
    // official member, the host still lets only one such member scan at a time.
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
