//! What a member does about a server that contradicts it, or with which it makes no progress.
//!
//! A replaced primary and a standby that still replays look like a database that has lost commits. They may even show a
//! halted head, which was never durable. But they cannot commit. So a contradiction is only a doubt, during which a member
//! neither follows nor claims, and it stops only when a transaction that has repeated the check has committed.

use super::{Leading, Output, ReadCall, Replica, Stop};
use crate::Evidence;
use std::time::Duration;

/// The longest time between two searches for a better server, in election timeouts.
const MAX_SEARCH_INTERVAL: u32 = 8;

/// Work for the host of a replica that has a session, besides its [`Output`]s.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Recovery {
    /// Call [`LogStore::reconnect`](crate::LogStore::reconnect).
    Reconnect,
    /// Call [`LogStore::halt_if_behind`](crate::LogStore::halt_if_behind) in the read lane, and pass its result to
    /// [`Replica::verified`].
    Verify(Evidence, String),
}

#[derive(Default)]
pub(super) struct Recovering {
    /// What a server has contradicted, and why the member stops if that is confirmed.
    doubt: Option<(Evidence, Stop)>,
    progress_at: Duration,
    /// The time of the last search, if there was no progress since.
    searched_at: Option<Duration>,
    work: Vec<Recovery>,
}

impl<R> Replica<R> {
    /// The work that [`Replica::poll`] has found. It must be started before that poll's calls.
    #[doc(hidden)]
    pub fn take_recovery(&mut self) -> Vec<Recovery> {
        std::mem::take(&mut self.recovering.work)
    }

    /// Ends a [`Recovery::Verify`] that has succeeded. A failure is a [`Response::Failed`](super::Response::Failed).
    #[doc(hidden)]
    pub fn verified(&mut self, now: Duration, halted: Option<String>) {
        self.now = now;
        self.read_lane.finish(false, now);
        match (self.recovering.doubt.take(), halted) {
            (Some((_, stop @ Stop::RolledBack { .. })), Some(reason)) if reason == stop.to_string() => {
                self.emit(Output::Stop(stop));
            }
            (_, Some(reason)) => self.emit(Output::Stop(Stop::Halted(reason))),
            (_, None) => {
                self.read_lane.retry_at = now + self.config.heartbeat;
                self.following.needs_head = true;
            }
        }
    }

    pub(super) fn is_in_doubt(&self) -> bool {
        self.recovering.doubt.is_some()
    }

    /// A server or a leader has contradicted `evidence`. A host without a session cannot verify that.
    pub(super) fn doubt(&mut self, evidence: Evidence, stop: Stop) {
        if self.roster.own == 0 {
            self.emit(Output::Stop(stop));
        } else if !self.is_in_doubt() {
            self.recovering.doubt = Some((evidence, stop));
            self.recovering.work.push(Recovery::Reconnect);
            self.following.forget_leader();
        }
    }

    pub(super) fn recover(&mut self) {
        let now = self.now;
        let has_leader = self.leading.as_ref().map_or_else(|| self.leader() != 0, Leading::is_serving);
        let cannot_read = self.delivery.missing().is_some() && self.read_lane.failures > 0;
        let Recovering { doubt, progress_at, searched_at, work } = &mut self.recovering;
        if has_leader && !cannot_read && doubt.is_none() {
            (*progress_at, *searched_at) = (now, None);
        }
        // The intervals double: it may be the peers that this member cannot reach.
        let last = searched_at.unwrap_or(*progress_at);
        let interval = (last - *progress_at).clamp(self.timeout / 2, self.timeout * MAX_SEARCH_INTERVAL);
        if self.roster.own != 0 && now >= last + interval {
            *searched_at = Some(now);
            work.push(Recovery::Reconnect);
        }
        if let Some((evidence, stop)) = doubt.clone()
            && self.read_lane.is_free(now)
        {
            let reason = if matches!(stop, Stop::Halted(_)) { self.rollback() } else { stop };
            self.read_lane.call = Some(ReadCall::Verify);
            self.recovering.work.push(Recovery::Verify(evidence, reason.to_string()));
        }
    }
}
