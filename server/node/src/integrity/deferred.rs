//! Tries to confirm a large store without making an official member scan, which would stall it for seconds.
//!
//! During a migration from etcd, one of two cheap proofs usually appears soon: a majority runs oxetcd, which
//! scans without stalling, or a compaction leaves a hash on every member.

use super::Integrity;
use futures::{FutureExt, future::join_all};
use oxetcd_gate::{Gate, Host, Rank, Verdict, Wait, collect};
use oxetcd_mvcc::internal::HashPair;
use std::time::Duration;
use tokio::time::sleep;

/// Kubernetes compacts every five minutes, up to the revision of five minutes before.
const TIMEOUT: Duration = Duration::from_secs(900);
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The time for etcd to finish a compaction that this member has finished. Until then, a request for its hash
/// causes a scan.
const COMPACTION_LAG: Duration = Duration::from_secs(60);

/// Whether a majority has confirmed the data. Any difference is left to a full comparison.
pub(super) async fn confirms(gate: &Gate, host: &Integrity) -> bool {
    let (peers, _) = host.other_voters();
    if !join_all(peers.iter().map(|peer| host.rank(peer))).await.into_iter().any(Rank::is_official) {
        return false;
    }
    tracing::info!(timeout = ?TIMEOUT, "postponing the hash comparison until a compaction, or until a majority runs oxetcd");
    tokio::select! {
        is_confirmed = gate.is_confirmed_by_ours(host) => is_confirmed,
        is_confirmed = by_compaction(host) => is_confirmed,
        () = sleep(TIMEOUT) => false,
    }
}

/// Waits for the next compaction, and returns whether a majority of the voters has this member's hash of it.
async fn by_compaction(host: &Integrity) -> bool {
    let own = next_compaction(host).await;
    sleep(COMPACTION_LAG).await;
    let (peers, voters) = host.other_voters();
    let agrees = |peer| {
        let answer = host.hash_of(peer, own.etcd.revision, Wait::WhileAlive);
        answer.map(move |answer| answer.is_ok_and(|sample| own.matches(sample.hash))).boxed()
    };
    let is_majority = |answers: &[bool]| {
        // `peers` are the other voters, so the difference is 1 if this member votes, and 0 if it is a
        // learner.
        let same = voters - peers.len() + answers.iter().filter(|agrees| **agrees).count();
        Verdict::of(same, 0, voters) == Verdict::Confirmed
    };
    is_majority(&collect(host, &peers, Rank::OfficialLeader, &agrees, &is_majority).await)
}

/// The hash of the first compaction that covers all present records.
async fn next_compaction(host: &Integrity) -> HashPair {
    let revision = host.database.machine().store().revision();
    loop {
        host.hash_next_compaction();
        let hashes = host.database.machine().store().compaction_hashes();
        if let Some(last) = hashes.last().filter(|last| last.revision >= revision)
            && let Ok((own, _)) = host.hash_in_background(last.revision).await
        {
            return own;
        }
        sleep(POLL_INTERVAL).await;
    }
}
