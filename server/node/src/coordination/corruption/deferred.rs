//! Tries to confirm a large store without making an official member scan, which would stall it for seconds.
//!
//! During a move, either a majority soon runs oxetcd, or a compaction leaves a hash on every member.

use super::{
    comparison::{Comparison, PAUSE},
    order::{Rank, collect, rank},
    peers::{Wait, ask, yielding_to_compaction},
    verdict::AtStart,
};
use futures::future::join_all;
use oxetcd_mvcc::HashPair;
use std::time::Duration;
use tokio::time::sleep;

/// Kubernetes compacts every five minutes, up to the revision of five minutes before.
const TIMEOUT: Duration = Duration::from_secs(900);
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The time for etcd to finish a compaction that this member has finished. Until then, a request for its hash causes a scan.
const COMPACTION_LAG: Duration = Duration::from_secs(60);

/// Whether a majority has confirmed the data. Any difference is left to a full comparison.
pub(super) async fn confirms(comparison: &Comparison) -> bool {
    let member = &comparison.member;
    let (peers, _) = comparison.voters();
    let ranks = join_all(peers.iter().map(|peer| rank(&member.peer_client, peer))).await;
    if !ranks.contains(&Rank::OfficialFollower) && !ranks.contains(&Rank::OfficialLeader) {
        return false;
    }
    tracing::info!(timeout = ?TIMEOUT, "postponing the hash comparison until a compaction, or until a majority runs oxetcd");
    tokio::select! {
        is_confirmed = by_our_members(comparison) => is_confirmed,
        is_confirmed = by_compaction(comparison) => is_confirmed,
        () = sleep(TIMEOUT) => false,
    }
}

async fn by_our_members(comparison: &Comparison) -> bool {
    let mut pause = PAUSE;
    loop {
        match yielding_to_compaction(&comparison.member, comparison.round_up_to(Rank::Ours)).await {
            Some(round) if round.verdict == AtStart::Unconfirmed => sleep(round.pause(pause)).await,
            round => return round.is_some_and(|round| round.verdict == AtStart::Confirmed),
        }
        pause *= 2;
    }
}

async fn by_compaction(comparison: &Comparison) -> bool {
    let member = &comparison.member;
    let own = next_compaction(comparison).await;
    sleep(COMPACTION_LAG).await;
    let (peers, voters) = comparison.voters();
    let agrees = |peer| async move {
        ask(member, peer, own.etcd.revision, Wait::WhileAlive)
            .await
            .answer
            .is_ok_and(|sample| own.matches(sample.hash))
    };
    let is_majority = |answers: &[bool]| {
        voters - peers.len() + answers.iter().filter(|agrees| **agrees).count() > voters / 2
    };
    is_majority(&collect(&member.peer_client, &peers, Rank::OfficialLeader, agrees, is_majority).await)
}

/// The hash of the first compaction that covers all present records.
async fn next_compaction(comparison: &Comparison) -> HashPair {
    let member = &comparison.member;
    let revision = member.machine().store().revision();
    loop {
        member.hash_next_compaction();
        let hashes = member.machine().store().compaction_hashes();
        if let Some(last) = hashes.last().filter(|last| last.revision >= revision)
            && let Ok((own, _)) = member.hash_in_background(last.revision).await
        {
            return own;
        }
        sleep(POLL_INTERVAL).await;
    }
}
