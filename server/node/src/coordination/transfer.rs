//! Leadership transfer, on an operator's request or before shutdown. Without it, clients would wait for an
//! election.

use crate::{
    Error,
    cluster_view::ClusterView,
    log::{MemberProgress, Replication},
    log_client::LogClient,
};
use oxetcd_machine::MemberId;
use std::{
    cmp::Reverse,
    time::{Duration, Instant},
};

/// Transfers leadership to `to`, and waits until it is the leader.
///
/// # Errors
/// If it is not the leader within `timeout`.
pub(crate) async fn transfer(log: &LogClient, to: MemberId, timeout: Duration) -> Result<(), Error> {
    let me = log.member_id();
    let hex = |id: MemberId| format!("{id:x}");
    let local = hex(me);
    let target = hex(to);
    let began = Instant::now();
    tracing::info!(
        "local-member-id" = local,
        "current-leader-member-id" = local,
        "transferee-member-id" = target,
        "leadership transfer starting"
    );
    let mut leadership = log.leadership().subscribe();
    log.backend().transfer_leadership(to);
    let led = tokio::time::timeout(timeout, leadership.wait_for(|seen| seen.leader == Some(to))).await;
    if !matches!(led, Ok(Ok(_))) {
        return Err(Error::TimeoutTransfer);
    }
    tracing::info!(
        "local-member-id" = local,
        "old-leader-member-id" = local,
        "new-leader-member-id" = target,
        took = ?began.elapsed(),
        "leadership transfer finished"
    );
    Ok(())
}

/// Transfers leadership to another voter before shutdown, if this member leads. Returns the instant of the
/// transfer.
pub(crate) async fn transfer_before_shutdown(
    log: &LogClient,
    cluster: &ClusterView,
    timeout: Duration,
) -> Option<Instant> {
    let local = format!("{:x}", log.member_id());
    let status = tokio::time::timeout(timeout, log.replication()).await.ok().flatten()?;
    if status.leader != Some(status.id) {
        tracing::info!(
            "local-member-id" = local,
            "current-leader-member-id" = format!("{:x}", MemberId::or_zero(status.leader)),
            "skipped leadership transfer; local server is not leader"
        );
        return None;
    }
    if status.progress.iter().filter(|peer| !peer.learner).count() < 2 {
        tracing::info!(
            "local-member-id" = local,
            "skipped leadership transfer for single voting member cluster"
        );
        return None;
    }
    let done = match successor(&status, |id| cluster.connected_since(id)) {
        Some(next) => transfer(log, next, timeout).await,
        None => Err(Error::Unhealthy),
    };
    if let Err(error) = &done {
        tracing::warn!("local-member-id" = local, %error, "leadership transfer failed");
    }
    done.ok().map(|()| Instant::now())
}

/// Chooses the next leader among the connected voters, preferring in this order: recently active, longest
/// log, longest connected.
fn successor(
    status: &Replication,
    connected_since: impl Fn(MemberId) -> Option<Instant>,
) -> Option<MemberId> {
    let rank = |peer: &MemberProgress| {
        let since = connected_since(peer.id)?;
        let fit = peer.id != status.id && !peer.learner && !peer.snapshot_pending;
        fit.then_some(((peer.recently_active, peer.matched, Reverse(since)), peer.id))
    };
    status.progress.iter().filter_map(rank).max().map(|(_, id)| id)
}

#[cfg(test)]
mod tests {
    use super::*;

    const ME: u64 = 1;

    fn peer(id: u64, matched: u64) -> MemberProgress {
        MemberProgress {
            id: MemberId::new(id),
            matched,
            next: matched + 1,
            recently_active: true,
            learner: false,
            snapshot_pending: false,
        }
    }

    #[test]
    fn successor_is_most_caught_up_active_voter() {
        let now = Instant::now();
        // Member n has been connected for n seconds, member 9 is not.
        let since = |id: MemberId| (id.get() != 9).then(|| now - Duration::from_secs(id.get()));
        let cases = [
            (vec![peer(ME, 9)], None),
            (vec![peer(ME, 9), peer(2, 5), peer(3, 4)], Some(2)),
            (vec![peer(ME, 9), peer(2, 5), peer(3, 5)], Some(3)),
            (vec![peer(ME, 9), MemberProgress { recently_active: false, ..peer(2, 9) }, peer(3, 4)], Some(3)),
            // Right after a quorum check no peer is marked active; that alone must not prevent a transfer.
            (vec![peer(ME, 9), MemberProgress { recently_active: false, ..peer(2, 9) }], Some(2)),
            (vec![peer(ME, 9), MemberProgress { learner: true, ..peer(2, 9) }], None),
            (vec![peer(ME, 9), MemberProgress { snapshot_pending: true, ..peer(2, 9) }, peer(3, 1)], Some(3)),
            (vec![peer(ME, 9), peer(9, 9), peer(3, 1)], Some(3)),
            (vec![peer(ME, 9), peer(9, 9)], None),
            (vec![], None),
        ];
        for (progress, expected) in cases {
            let status = Replication { id: MemberId::new(ME), progress, ..Replication::default() };
            assert_eq!(successor(&status, since), expected.map(MemberId::new), "{status:?}");
        }
    }
}
