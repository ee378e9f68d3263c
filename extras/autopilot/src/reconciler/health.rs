//! Tracks how long each member has been healthy, absent or silent.
//!
//! The three conditions are not opposites. A member that lags is in none of them, and a member that has moved
//! is absent but not silent. A promotion needs health and a removal needs silence, so a doubtful member gets
//! neither. The timers start anew with each leader.

use super::{Progress, Round};
use crate::{Listed, Report};
use std::{collections::BTreeMap, time::Duration};

/// Measures how long a condition has held without interruption.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Timer {
    since: Option<Duration>,
}

impl Timer {
    fn update(&mut self, holds: bool, now: Duration) {
        self.since = if holds { self.since.or(Some(now)) } else { None };
    }

    /// Whether the condition held in the latest round.
    pub(super) fn holds(self) -> bool {
        self.since.is_some()
    }

    /// How long the condition has held; `None` if it does not hold.
    pub(super) fn elapsed(self, now: Duration) -> Option<Duration> {
        self.since.map(|since| now.saturating_sub(since))
    }

    pub(super) fn has_held_for(self, duration: Duration, now: Duration) -> bool {
        self.elapsed(now).is_some_and(|elapsed| elapsed >= duration)
    }
}

/// The conditions of one member.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Timers {
    /// The member is the leader, or answers at a listed URL and keeps up with the log.
    pub(super) healthy: Timer,
    /// The member answers at none of its listed URLs.
    pub(super) absent: Timer,
    /// The member gives no sign of life: no answer at any URL, and no raft connection.
    pub(super) silent: Timer,
}

/// The timers of all members.
#[derive(Debug, Default)]
pub(super) struct Health {
    by_id: BTreeMap<u64, Timers>,
    /// The leader's applied index in the previous round; `None` in the first.
    previous_applied: Option<u64>,
}

impl Health {
    pub(super) fn of(&self, member: &Listed) -> Timers {
        self.by_id.get(&member.id).copied().unwrap_or_default()
    }

    /// Updates the timers of the listed members, and forgets removed members.
    pub(super) fn observe(&mut self, round: &Round<'_>) {
        self.by_id =
            round.own.members.iter().map(|member| (member.id, self.updated(round, member))).collect();
        self.previous_applied = Some(round.own.applied);
    }

    fn updated(&self, round: &Round<'_>, member: &Listed) -> Timers {
        let progress = round.progress.get(&member.id).copied().unwrap_or_default();
        let report = round.report_at_listed_url(member);
        let is_leader = member.id == round.id;
        let is_healthy = is_leader || report.is_some_and(|report| self.keeps_up(report, progress));
        let is_heard =
            is_leader || report.is_some() || progress.is_connected || round.answers_with_autopilot(member);

        let mut timers = self.of(member);
        timers.healthy.update(is_healthy, round.now);
        timers.absent.update(report.is_none(), round.now);
        timers.silent.update(!is_heard, round.now);
        timers
    }

    /// Whether a follower has stored and applied what the leader had applied one round ago. The leader's
    /// current index would be too strict: under load a follower is always a little behind.
    fn keeps_up(&self, report: &Report, progress: Progress) -> bool {
        let Some(index) = self.previous_applied else { return false };
        let has_applied = match &report.running {
            Some(state) if report.has_autopilot() => state.applied >= index,
            // A member without autopilot does not report its applied index.
            _ => true,
        };
        progress.is_connected && progress.matched >= index && has_applied
    }
}
