//! The leader's side of leases: becoming the primary, renewals, checkpoints and expiry.
//!
//! Grants and revocations go through the log, so every member's *lease book* lists the same leases. Renewals
//! do not. Only the *primary*, a leader that has applied all entries of earlier terms, keeps a deadline for
//! each lease. It renews leases in memory, and proposes to revoke the expired ones.
//!
//! A new primary does not know its predecessor's deadlines. It gives each lease its full TTL, or the
//! remaining TTL from the lease's *checkpoint*, a log entry that keeps elections from prolonging a lease
//! forever. A lease may end late, but never early, because its holder may be using it as a lock. So a renewal
//! of a checkpointed lease is acknowledged only after an entry has cleared the checkpoint.
//!
//! A partitioned or paused leader may have been deposed without knowing it. So it responds only after a
//! quorum has confirmed its leadership, and reconfirms after half an election timeout. Concurrent requests
//! share one confirmation, and requests between two confirmations need none. A successor elected right after
//! a confirmation extends every lease by an election timeout, so the TTLs promised here still hold.
//!
//! The steps are `async` only to wait for the host, and need no runtime.

use crate::Error;
use arc_swap::Guard;
use oxetcd_api::{
    LeaseId,
    etcdserverpb::{InternalRaftRequest, LeaseCheckpoint, LeaseCheckpointRequest, LeaseRevokeRequest},
};
use oxetcd_lease::{LeaseBook, LeaseError, LeaseKeys, TimeToLive};
use oxetcd_machine::Machine;
use parking_lot::Mutex;
use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering},
};

/// Leases per checkpoint entry.
const CHECKPOINTS_PER_ENTRY: usize = 1000;

/// The member around the [`Lessor`].
pub trait LeaseHost {
    /// Resolves when this member has applied a proposal. Dropping it does not withdraw the proposal.
    type Proposal: Future<Output = Result<(), Error>>;

    /// The current state machine.
    fn machine(&self) -> Guard<Arc<Machine>>;

    /// The member's monotonic clock.
    fn now_ms(&self) -> u64;

    /// The election timeout.
    fn election_ms(&self) -> u64;

    /// The term in which this member believes that it leads.
    fn leads_in(&self) -> Option<u64>;

    /// Whether this member logs the remaining TTLs of leases while it leads.
    fn logs_checkpoints(&self) -> bool;

    /// Whether a revocation of the lease may be committed, but is not yet applied here.
    fn is_revocation_pending(&self, id: LeaseId) -> bool;

    /// Resolves once a quorum has confirmed the leader, which may be another member by then.
    fn confirm_leader(&self) -> impl Future<Output = Result<(), Error>>;

    /// Resolves once this member has applied all that was committed before the call.
    fn read_barrier(&self) -> impl Future<Output = Result<(), Error>>;

    /// Queues a proposal, with the cluster's authority, behind all earlier ones. The log must drop it unless
    /// this member still leads in `term`: a deposed leader must not revoke leases that its successor has
    /// renewed.
    fn propose(&self, request: InternalRaftRequest, term: u64) -> Result<Self::Proposal, Error>;

    /// Lets a test stop a request at this place.
    fn failpoint(&self, _name: &'static str) -> impl Future<Output = ()> {
        std::future::ready(())
    }
}

/// Why the presumed leader did not serve a lease request.
#[derive(Debug)]
pub enum LessorError {
    /// There is no such lease.
    NotFound,
    /// This member is not the leader, or not ready yet: retry.
    Retry(&'static str),
    /// A permanent failure.
    Failed(Error),
}

impl From<LessorError> for Error {
    fn from(error: LessorError) -> Self {
        match error {
            LessorError::NotFound => Error::LeaseNotFound,
            LessorError::Retry(_) => Error::NotPrimary,
            LessorError::Failed(error) => error,
        }
    }
}

impl From<LeaseError> for LessorError {
    fn from(error: LeaseError) -> Self {
        match error {
            LeaseError::NotFound => LessorError::NotFound,
            // The revocation is pending, but a new leader could still extend the lease.
            LeaseError::Expired => LessorError::Retry("waits for the lease's revocation"),
            _ => LessorError::Retry("is not a primary lessor"),
        }
    }
}

/// The permission to become the primary: this member leads in `term`, and has applied all entries of earlier
/// terms.
#[must_use]
pub struct Promotion {
    term: u64,
}

/// Tracks whether this member is the primary, and serves leases while it is. Requests and [`Lessor::resign`]
/// may run concurrently with anything; a single task makes all the other calls.
#[derive(Debug, Default)]
pub struct Lessor {
    /// The term in which the book's deadlines were started, or 0. It changes only while the book is locked.
    primary_in: AtomicU64,
    /// The term in which a quorum last confirmed this member as its leader, and the time in milliseconds at
    /// which that quorum was asked.
    confirmed: Mutex<(u64, u64)>,
}

impl Lessor {
    /// The term in which this member became the primary.
    pub fn primary_in(&self) -> Option<u64> {
        Some(self.primary_in.load(Ordering::Relaxed)).filter(|term| *term != 0)
    }

    /// Drops the deadlines of a term that has ended, and returns a [`Promotion`] if this member may now
    /// become the primary.
    ///
    /// A new leader first waits until it has applied its predecessors' entries, which may clear checkpoints.
    /// Otherwise it could start a deadline from a checkpoint that a renewal has replaced.
    ///
    /// That wait also covers a snapshot that is still to be installed, and would replace the book. A later
    /// snapshot can only come from a successor, and so is installed after this member has stepped down.
    pub async fn follow_leadership(&self, host: &impl LeaseHost) -> Option<Promotion> {
        let leads_in = host.leads_in();
        if self.primary_in() == leads_in {
            return None;
        }
        if self.primary_in().is_some() {
            let machine = host.machine();
            let mut book = machine.leases().lock();
            book.demote();
            self.primary_in.store(0, Ordering::Relaxed);
        }
        let term = leads_in?;
        // After a failure this member stays demoted, and the lease loop calls again at its next tick.
        host.read_barrier().await.ok()?;
        // Leadership may have changed during the wait. The barrier then proves nothing about the new term.
        (host.leads_in() == Some(term)).then_some(Promotion { term })
    }

    /// Starts the deadlines. This sorts all leases, and so can take long.
    ///
    /// The promotion's term may have ended meanwhile. That is harmless: requests use the deadlines only in
    /// that term, and the log drops the proposals of a term that has ended.
    pub fn promote(&self, host: &impl LeaseHost, Promotion { term }: Promotion) {
        let machine = host.machine();
        // An official etcd member may have led since the checkpoints were logged, and may have renewed leases
        // without clearing them. Such checkpoints would end leases early, so they are cleared instead of
        // used. They count only if they were logged in this term, or in the last earlier term that has an
        // applied entry, so that no other leader can have served renewals in between. That is why each new
        // primary logs them again.
        let are_valid = host.logs_checkpoints() && machine.checkpoints_count_in(term);
        // The book stays locked until the checkpoints are proposed: a renewal clears a checkpoint, and that
        // entry must follow the checkpoint in the log.
        let mut book = machine.leases().lock();
        // `repeated` has one checkpoint for each stored one: the same again if it is valid, and otherwise a
        // remaining TTL of 0, which clears it.
        let repeated = book.promote_and_checkpoint(host.now_ms(), host.election_ms(), are_valid);
        self.primary_in.store(term, Ordering::Relaxed);
        for part in repeated.chunks(CHECKPOINTS_PER_ENTRY) {
            propose_without_waiting(host, checkpoint(part.to_vec()), term);
        }
    }

    /// Proposes to revoke up to `limit` expired leases. Returns their number.
    ///
    /// It needs no confirmation of leadership, because a deposed leader's revocations are bound to its term
    /// and are never forwarded. The book renews no expired lease, so no renewal overtakes a revocation.
    pub fn revoke_expired(&self, host: &impl LeaseHost, limit: usize) -> usize {
        let Some(term) = self.primary_in() else { return 0 };
        let machine = host.machine();
        // The book stays locked until all revocations are proposed. Otherwise a client could revoke a lease
        // and grant it again under the same id, ahead of this revocation in the log, which would then end the
        // new lease. The lock cannot prevent that if both requests were proposed already, and are not yet
        // applied here. Skipping such a lease would not be safe either: a stream of revocations that fail
        // would keep it from ever expiring.
        let mut book = machine.leases().lock();
        let expired = book.expired(host.now_ms(), limit);
        for &id in &expired {
            let lease_revoke = Some(LeaseRevokeRequest { id });
            propose_without_waiting(host, InternalRaftRequest { lease_revoke, ..Default::default() }, term);
        }
        expired.len()
    }

    /// Proposes the checkpoints that are due.
    pub fn checkpoint_due(&self, host: &impl LeaseHost) {
        let Some(term) = self.primary_in().filter(|_| host.logs_checkpoints()) else { return };
        let machine = host.machine();
        // The book stays locked until the checkpoints are proposed, for the same reason as in `promote`.
        let mut book = machine.leases().lock();
        let due = book.checkpoint_due(host.now_ms(), CHECKPOINTS_PER_ENTRY);
        if !due.is_empty() {
            propose_without_waiting(host, checkpoint(due), term);
        }
    }

    /// Logs the remaining TTL of every lease, for a primary that stops. It serves no more requests in this
    /// term. If this member logs no checkpoints, the call does nothing.
    ///
    /// # Errors
    /// When a proposal fails. The leases then last longer.
    pub async fn resign(&self, host: &impl LeaseHost) -> Result<(), Error> {
        let Some(term) = host.leads_in().filter(|_| host.logs_checkpoints()) else { return Ok(()) };
        let due = self.with_deadlines(host, term, |book, now_ms| {
            let due = book.checkpoint_all(now_ms);
            // The book is demoted under the same lock, so that no renewal follows. The checkpoints are
            // proposed after the lock is released, and could otherwise follow the entry with which a
            // renewal clears them.
            book.demote();
            Ok(due)
        });
        // An error means that this member is not the primary of this term, and has no deadlines to log.
        // Otherwise `primary_in` stays set, so `follow_leadership` does not promote it again in this term.
        for part in due.unwrap_or_default().chunks(CHECKPOINTS_PER_ENTRY) {
            host.propose(checkpoint(part.to_vec()), term)?.await?;
        }
        Ok(())
    }

    /// Renews a lease. Returns its TTL in seconds.
    ///
    /// # Errors
    /// When this member is not the primary, or there is no such lease.
    pub async fn renew(&self, host: &impl LeaseHost, id: LeaseId) -> Result<i64, LessorError> {
        let term = self.confirm_leadership(host).await?;
        wait_for_grant(host, id).await?;
        host.failpoint("beforeCheckpointInLeaseRenew").await;
        let (renewal, renewed_ms) =
            self.with_deadlines(host, term, |book, now_ms| Ok((book.renew(now_ms, id)?, now_ms)))?;
        // The book asks for this if the lease has a stored checkpoint, or a proposed one that may commit.
        if renewal.clear_checkpoint {
            // Otherwise the next leader would resume from the checkpoint taken before the renewal.
            let request = checkpoint(vec![LeaseCheckpoint { id, remaining_ttl: 0 }]);
            let cleared = host.propose(request, term).map_err(LessorError::Failed)?.await;
            // If leadership has changed, the client can still be served by the successor.
            cleared.map_err(|error| match host.leads_in() == Some(term) {
                true => LessorError::Failed(error),
                false => LessorError::Retry("was replaced"),
            })?;
            // Later renewals need not propose such an entry, unless a new checkpoint was proposed after
            // `renewed_ms`.
            host.machine().leases().lock().checkpoint_cleared(renewed_ms, id);
        }
        Ok(renewal.ttl_s)
    }

    /// A lease's remaining TTL, and its keys if `with_keys` is set.
    ///
    /// # Errors
    /// As [`Lessor::renew`].
    pub async fn time_to_live(
        &self,
        host: &impl LeaseHost,
        id: LeaseId,
        with_keys: bool,
    ) -> Result<(TimeToLive, Option<LeaseKeys>), LessorError> {
        let term = self.confirm_leadership(host).await?;
        if with_keys {
            // A follower may have applied and acknowledged a put that this leader has yet to apply.
            host.read_barrier().await.map_err(LessorError::Failed)?;
        } else {
            wait_for_grant(host, id).await?;
        }
        host.failpoint("beforeLookupWhenLeaseTimeToLive").await;
        Ok(self.with_deadlines(host, term, |book, now_ms| {
            Ok((book.time_to_live(now_ms, id, false)?, with_keys.then(|| book.keys_of(id)).flatten()))
        })?)
    }

    /// Calls `work` with the book and the time, if the book's deadlines are those of `term`. A member that
    /// was elected again may still have those of its earlier term, which know nothing of the leaders in
    /// between.
    fn with_deadlines<T>(
        &self,
        host: &impl LeaseHost,
        term: u64,
        work: impl FnOnce(&mut LeaseBook, u64) -> Result<T, LeaseError>,
    ) -> Result<T, LeaseError> {
        let machine = host.machine();
        let mut book = machine.leases().lock();
        if self.primary_in() != Some(term) {
            return Err(LeaseError::NotPrimary);
        }
        work(&mut book, host.now_ms())
    }

    /// Confirms that this member is the leader, and returns its term; see the module's header.
    async fn confirm_leadership(&self, host: &impl LeaseHost) -> Result<u64, LessorError> {
        let term = host.leads_in().ok_or(LessorError::Retry("does not lead"))?;
        // A confirmation is dated from the time of the question, because the answers may be delayed for any
        // time, during which a successor may be elected.
        let asked_ms = host.now_ms();
        let (confirmed_term, confirmed_ms) = *self.confirmed.lock();
        if confirmed_term == term && asked_ms < confirmed_ms + host.election_ms() / 2 {
            return Ok(term);
        }
        host.confirm_leader().await.map_err(|_| LessorError::Failed(Error::NotPrimary))?;
        // The quorum may have confirmed another leader.
        if host.leads_in() != Some(term) {
            return Err(LessorError::Retry("was replaced"));
        }
        // Concurrent confirmations finish in any order, and an older one must not replace a newer one.
        let mut confirmed = self.confirmed.lock();
        *confirmed = (*confirmed).max((term, asked_ms));
        Ok(term)
    }
}

/// Waits for a read barrier if the lease book may be stale: the lease is unknown, so its grant may not be
/// applied yet, or its revocation is in the log but not applied.
async fn wait_for_grant(host: &impl LeaseHost, id: LeaseId) -> Result<(), LessorError> {
    if !host.is_revocation_pending(id) && host.machine().leases().lock().contains(id) {
        return Ok(());
    }
    host.read_barrier().await.map_err(LessorError::Failed)
}

/// Proposes a revocation or a checkpoint, and ignores the outcome. The loss of the proposal can only prolong
/// a lease. The book reports a lost revocation or periodic checkpoint as due again later. If the checkpoints
/// of a promotion are lost, the stored ones keep their earlier term, and the next leader does not use them.
/// Losing only some is safe too: applying a term's first nonzero checkpoint clears all the older ones.
fn propose_without_waiting(host: &impl LeaseHost, request: InternalRaftRequest, term: u64) {
    if let Err(error) = host.propose(request, term) {
        tracing::warn!(%error, "failed to propose a lease revocation or checkpoint");
    }
}

/// The entry that checkpoints remaining TTLs.
fn checkpoint(checkpoints: Vec<LeaseCheckpoint>) -> InternalRaftRequest {
    let lease_checkpoint = Some(LeaseCheckpointRequest { checkpoints });
    InternalRaftRequest { lease_checkpoint, ..Default::default() }
}
