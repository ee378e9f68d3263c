//! The order in which peers are asked for hashes. etcd serves no writes while it hashes, so official members come after ours, one at a
//! time, and their leader last.

use crate::{Host, Peer, Rank};
use futures::{FutureExt, StreamExt, future::BoxFuture, stream::FuturesUnordered};

/// Runs `query` for the `peers` up to the rank `last`, until the answers `suffice`.
pub async fn collect<'a, T: Send>(
    host: &dyn Host,
    peers: &'a [Peer],
    last: Rank,
    query: &(dyn Fn(&'a Peer) -> BoxFuture<'a, T> + Sync),
    suffice: &(dyn Fn(&[T]) -> bool + Sync),
) -> Vec<T> {
    let (mut answers, mut postponed) = (Vec::new(), Vec::new());
    // Ours do not wait for the rank of a peer that hangs.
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
    // Their timeouts must not add up. The host still makes one that proves to be official wait for its turn.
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
