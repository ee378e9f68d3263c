//! The task that monitors the leader: ends streams when there has been none for too long, and fails requests that can
//! no longer get a response, with the reason.

use crate::shared::Shared;
use std::{
    sync::{Arc, atomic::Ordering},
    time::{Duration, Instant},
};

/// The interval between checks for timed-out proposals and reads.
const INTERVAL: Duration = Duration::from_millis(500);

/// Never returns. Dropping the future fails all pending proposals, which would otherwise never time out.
pub(crate) fn watch_leader(shared: Arc<Shared>) -> impl Future<Output = ()> {
    let shared = scopeguard::guard(shared, |shared| shared.waiters.close());
    async move {
        let mut timer = tokio::time::interval(INTERVAL);
        timer.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let watching = shared.leadership.watch();
        tokio::pin!(watching);
        loop {
            tokio::select! {
                () = &mut watching => break,
                _ = timer.tick() => expire(&shared),
            }
        }
    }
}

fn expire(shared: &Shared) {
    let Some(deadline) = Instant::now().checked_sub(shared.limits.request_timeout) else { return };
    let why = |began| shared.leadership.why_lost(began, |leader| connected(shared, leader, began));
    let failed = shared.waiters.expire(deadline, why);
    shared.metrics.server.proposals_failed.inc_by(failed as u64);
    if shared.log.expire_reads(deadline) {
        shared.metrics.server.read_indexes_failed.inc();
    }
}

/// Whether this member has been connected to the leader since `began`; or, if it leads itself, to a majority.
fn connected(shared: &Shared, leader: u64, began: Instant) -> bool {
    let since = |id: u64| shared.peers.active_since(id).is_some_and(|since| since < began);
    if leader != shared.member_id {
        return since(leader);
    }
    let members = shared.machine.load().members().list();
    let reached = members.iter().filter(|member| member.id == shared.member_id || since(member.id)).count();
    reached > members.len() / 2
        || !shared.log.has_quorum_rule()
        || shared.position.sole_leader.load(Ordering::Relaxed)
}
