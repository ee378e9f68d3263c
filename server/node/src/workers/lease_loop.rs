//! The lease loop: proposes to revoke expired leases, and periodically checkpoints remaining TTLs. Only the leader does so,
//! and its proposals are valid only in its own term: a deposed leader must not revoke leases that its successor has
//! renewed.
//!
//! It wakes when the next lease expires, so that a lock is held no longer than its TTL, and at least twice a second.

use crate::{
    Error,
    authz::AsUser,
    leader::LeaderView,
    shared::{Shared, unix_nanos},
};
use oxetcd_api::etcdserverpb::{
    InternalRaftRequest, LeaseCheckpoint, LeaseCheckpointRequest, LeaseRevokeRequest, Request,
};
use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

const INTERVAL: Duration = Duration::from_millis(500);
/// The most revocations per interval, so that a mass expiry does not starve other traffic.
const REVOKES_PER_INTERVAL: usize = 2000;
/// The minimum time between two checks, so that leases which expire close together are revoked together.
const LEAST_WAIT: Duration = Duration::from_millis(10);
/// Leases per checkpoint entry.
const CHECKPOINTS_PER_ENTRY: usize = 1000;

/// The lease loop; see the module's header.
pub(crate) struct LeaseLoop {
    pub(crate) shared: Arc<Shared>,
    /// Added to every lease when this member becomes the leader, in milliseconds.
    pub(crate) extend_ms: u64,
}

impl LeaseLoop {
    /// Runs until the member stops.
    pub(crate) async fn run(self) {
        let over = self.shared.shutdown.token();
        let mut timer = tokio::time::interval(INTERVAL);
        timer.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let mut leadership = self.shared.leadership.subscribe();
        // The term in which this member became the primary for leases.
        let mut primary_in = None;
        let mut revokes_left = REVOKES_PER_INTERVAL;
        loop {
            let next_end = self.until_next_end();
            let only_ends_are_due = tokio::select! {
                () = over.cancelled() => return,
                _ = timer.tick() => {
                    revokes_left = REVOKES_PER_INTERVAL;
                    false
                }
                _ = leadership.changed() => false,
                () = tokio::time::sleep(next_end), if primary_in.is_some() && revokes_left > 0 => true,
            };
            let seen = *leadership.borrow_and_update();
            if primary_in.is_some_and(|term| !self.leads_in(seen, term)) {
                self.shared.machine.load().leases().lock().demote();
                primary_in = None;
            }
            if seen.leader == self.shared.member_id && primary_in.is_none() && self.promote(seen).await {
                primary_in = Some(seen.term);
            }
            if let Some(term) = primary_in {
                self.end_leases(term, &mut revokes_left);
                if !only_ends_are_due {
                    self.keep_books(term);
                }
            }
        }
    }

    fn leads_in(&self, seen: LeaderView, term: u64) -> bool {
        seen.leader == self.shared.member_id && seen.term == term
    }

    /// Starts the lease deadlines, once this member has applied all entries of earlier terms.
    async fn promote(&self, seen: LeaderView) -> bool {
        let over = self.shared.shutdown.token();
        let caught_up = tokio::select! {
            () = over.cancelled() => false,
            done = self.shared.read_barrier() => done.is_ok(),
        };
        let leads = caught_up && self.leads_in(self.shared.leadership.seen(), seen.term);
        let (shared, extend_ms) = (self.shared.clone(), self.extend_ms);
        // Promotion sorts all leases, so it runs on another thread, where it does not delay heartbeats.
        let promote = move || {
            let machine = shared.machine.load();
            let are_valid = shared.checkpoints_leases && machine.checkpoints_count_in(seen.term);
            // The book stays locked until the checkpoints are proposed: a renewal clears a checkpoint, and
            // that entry must follow the checkpoint in the log.
            let mut book = machine.leases().lock();
            let repeated = book.promote_and_checkpoint(shared.clock.now_ms(), extend_ms, are_valid);
            for part in repeated.chunks(CHECKPOINTS_PER_ENTRY) {
                propose(&shared, checkpoint(part.to_vec()), seen.term);
            }
        };
        leads && tokio::task::spawn_blocking(promote).await.is_ok()
    }

    /// The time until the next lease may expire. A lease granted later lives longer than the interval.
    fn until_next_end(&self) -> Duration {
        let next_ms = self.shared.machine.load().leases().lock().next_deadline();
        let left =
            next_ms.map(|at_ms| Duration::from_millis(at_ms.saturating_sub(self.shared.clock.now_ms())));
        left.unwrap_or(INTERVAL).clamp(LEAST_WAIT, INTERVAL)
    }

    /// Proposes to revoke expired leases, up to the rate limit.
    fn end_leases(&self, term: u64, revokes_left: &mut usize) {
        let now_ms = self.shared.clock.now_ms();
        let machine = self.shared.machine.load();
        // Locked until all are proposed: a lease could otherwise be revoked and granted again under the same id, ahead of
        // this revocation in the log.
        let mut book = machine.leases().lock();
        let expired = book.expired(now_ms, *revokes_left);
        *revokes_left -= expired.len();
        self.shared.metrics.server.leases_expired.inc_by(expired.len() as u64);
        for id in expired {
            let lease_revoke = Some(LeaseRevokeRequest { id });
            let revoke = InternalRaftRequest { lease_revoke, ..Default::default() };
            // An expired lease is revoked with the cluster's authority, not with a user's permissions.
            propose(&self.shared, revoke.by_cluster(&machine), term);
        }
    }

    /// Checkpoints remaining TTLs, and expires keys in the v2 store.
    fn keep_books(&self, term: u64) {
        let now_ms = self.shared.clock.now_ms();
        let machine = self.shared.machine.load();
        if machine.v2().lock().has_ttl_keys() {
            self.expire_v2(term);
        }
        if !self.shared.checkpoints_leases {
            return;
        }
        // The book stays locked until the checkpoints are proposed: a renewal clears a checkpoint, and that
        // entry must follow the checkpoint in the log.
        let mut book = machine.leases().lock();
        let due = book.checkpoint_due(now_ms, CHECKPOINTS_PER_ENTRY);
        if !due.is_empty() {
            propose(&self.shared, checkpoint(due), term);
        }
    }

    /// Proposes the current time to the v2 store, which then deletes expired keys.
    fn expire_v2(&self, term: u64) {
        let (method, time) = (Some("SYNC".to_owned()), Some(unix_nanos()));
        let sync = Request { method, time, ..Default::default() };
        if let Err(error) = self.shared.submit_v2(sync, Some(term)) {
            tracing::warn!(%error, "failed to propose the time for v2 key expiry");
        }
    }
}

/// Proposes `request` in `term` without waiting for the result. A lost proposal is retried in a later round.
fn propose(shared: &Shared, request: InternalRaftRequest, term: u64) {
    if let Err(error) = shared.submit_in_term(request, term) {
        tracing::warn!(%error, "failed to propose a lease revocation or checkpoint");
    }
}

/// The entry that checkpoints remaining TTLs.
fn checkpoint(checkpoints: Vec<LeaseCheckpoint>) -> InternalRaftRequest {
    let lease_checkpoint = Some(LeaseCheckpointRequest { checkpoints });
    InternalRaftRequest { lease_checkpoint, ..Default::default() }
}

/// Logs the remaining TTL of every lease, if this member leads, so that it outlives the process.
pub async fn write_leases_down(shared: &Shared, timeout: Duration) {
    let now_ms = shared.clock.now_ms();
    let seen = shared.leadership.seen();
    if seen.leader != shared.member_id || !shared.checkpoints_leases {
        return;
    }
    let due = {
        let machine = shared.machine.load();
        let mut book = machine.leases().lock();
        let due = book.checkpoint_all(now_ms);
        // From here on, no checkpointed lease is renewed.
        book.demote();
        due
    };
    let writing = propose_checkpoints(shared, &due, seen.term);
    let written = match shared.position.sole_leader.load(Ordering::Relaxed) {
        true => writing.await,
        // The other members may be stopping too, so the quorum may be lost permanently.
        false => match tokio::time::timeout(timeout, writing).await {
            Ok(written) => written,
            Err(_) => {
                return tracing::warn!(
                    "failed to checkpoint the remaining TTLs of leases: no quorum responded"
                );
            }
        },
    };
    if let Err(error) = written {
        tracing::warn!(%error, "failed to checkpoint the remaining TTLs of leases");
    }
}

async fn propose_checkpoints(shared: &Shared, due: &[LeaseCheckpoint], term: u64) -> Result<(), Error> {
    for part in due.chunks(CHECKPOINTS_PER_ENTRY) {
        shared.submit_in_term(checkpoint(part.to_vec()), term)?.await?;
    }
    Ok(())
}
