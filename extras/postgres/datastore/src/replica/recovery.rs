//! Handles a database server that contradicts this member, or with which the member makes no progress.
//!
//! A replaced primary, or a standby that still replays, looks like a database that has lost commits. Such a
//! server may even show a halted head that was never durable. But it cannot commit. So a contradiction at
//! first raises only a *doubt*:
//!
//! 1. The member stops following, claiming and delivering, and has its host search for a better server.
//! 2. The host repeats the check in a transaction, which halts the head if the commits are missing.
//! 3. If the halt commits, the loss is real and the member stops. If the server has the commits, the member
//!    continues. If the call fails, it is repeated.

use super::{Output, ReadCall, Replica, Stop};
use crate::Evidence;
use std::time::Duration;

/// The longest time between two searches for a better server, in election timeouts.
const MAX_SEARCH_INTERVAL: u32 = 8;

/// Work for the host of a replica that has a session, besides its [`Output`]s.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Recovery {
    /// Call [`LogStore::reconnect`](crate::LogStore::reconnect).
    Reconnect,
    /// Call [`LogStore::halt_if_behind`](crate::LogStore::halt_if_behind) in the read lane, and pass its
    /// result to [`Replica::verified`].
    Verify(Evidence, String),
}

#[derive(Default)]
pub(super) struct Recovering {
    doubt: Option<Doubt>,
    /// When the member was last [making progress](Replica::is_making_progress).
    progress_at: Duration,
    /// The time of the last search for a better server, if there was no progress since.
    searched_at: Option<Duration>,
    work: Vec<Recovery>,
}

/// A contradiction that is not verified yet.
#[derive(Clone)]
struct Doubt {
    /// The commits that the database must have.
    evidence: Evidence,
    /// The reason to stop if the contradiction is real.
    stop: Stop,
}

impl Recovering {
    /// When to search for a better server. The intervals double, because the fault may lie with the peers
    /// instead.
    fn next_search(&self, election_timeout: Duration) -> Duration {
        let last = self.searched_at.unwrap_or(self.progress_at);
        let without_progress = last - self.progress_at;
        last + without_progress.clamp(election_timeout / 2, election_timeout * MAX_SEARCH_INTERVAL)
    }
}

impl<R> Replica<R> {
    /// The work that [`Replica::poll`] has found. It must be started before that poll's calls.
    pub fn take_recovery(&mut self) -> Vec<Recovery> {
        std::mem::take(&mut self.recovering.work)
    }

    /// Ends a [`Recovery::Verify`] that has succeeded. A failure is a
    /// [`Response::Failed`](super::Response::Failed).
    pub fn verified(&mut self, now: Duration, halted: Option<String>) {
        self.now = now;
        self.read_lane.finish(false, now);
        match (self.recovering.doubt.take(), halted) {
            // The head is halted for the very rollback that this member has found.
            (Some(Doubt { stop: stop @ Stop::RolledBack { .. }, .. }), Some(reason))
                if reason == stop.to_string() =>
            {
                self.emit(Output::Stop(stop));
            }
            (_, Some(reason)) => self.emit(Output::Stop(Stop::Halted(reason))),
            // The contradiction came from a stale server. The pause avoids a busy loop if that server answers
            // again.
            (_, None) => {
                self.read_lane.retry_at = now + self.config.heartbeat;
                self.following.needs_head = true;
            }
        }
    }

    pub(super) fn is_in_doubt(&self) -> bool {
        self.recovering.doubt.is_some()
    }

    /// Raises a doubt, because a server or a leader has contradicted `evidence`. A replica without a session
    /// stops at once, since its host carries out no [`Recovery`].
    pub(super) fn raise_doubt(&mut self, evidence: Evidence, stop: Stop) {
        if self.registrations.own_session.is_none() {
            self.emit(Output::Stop(stop));
        } else if !self.is_in_doubt() {
            self.recovering.doubt = Some(Doubt { evidence, stop });
            self.recovering.work.push(Recovery::Reconnect);
            self.following.forget_leader();
        }
    }

    /// Queues the [`Recovery`] work that is due.
    pub(super) fn recover(&mut self) {
        if self.is_making_progress() {
            self.recovering.progress_at = self.now;
            self.recovering.searched_at = None;
        }
        if self.registrations.own_session.is_some()
            && self.now >= self.recovering.next_search(self.election_timeout)
        {
            self.recovering.searched_at = Some(self.now);
            self.recovering.work.push(Recovery::Reconnect);
        }
        if self.read_lane.is_free(self.now) {
            self.verify_doubt();
        }
    }

    /// Whether a leader is serving, and neither a doubt nor failing reads keep this member from delivering. A
    /// detached member may hear a leader and yet be on a replaced primary, where that leader never sees it.
    fn is_making_progress(&self) -> bool {
        let cannot_catch_up = self.delivery.missing().is_some() && self.read_lane.failures > 0;
        self.serving_leader().is_some() && !cannot_catch_up && !self.is_in_doubt() && !self.is_detached()
    }

    /// Starts the transaction that settles the doubt, if there is one.
    fn verify_doubt(&mut self) {
        let Some(Doubt { evidence, stop }) = self.recovering.doubt.clone() else { return };
        // A halted head keeps its reason. This reason is stored only if the server lacks commits, so it must
        // name a rollback.
        let reason = if matches!(stop, Stop::Halted(_)) { self.rollback() } else { stop };
        self.read_lane.call = Some(ReadCall::Verify);
        self.recovering.work.push(Recovery::Verify(evidence, reason.to_string()));
    }
}
