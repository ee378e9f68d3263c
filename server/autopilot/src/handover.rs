//! Chooses the voter with a higher `--leader-priority` to which the leader transfers the leadership, if any.
//!
//! The successor is never a voter that the [rule for slow disks](crate::SlowLeader) would depose. Otherwise
//! the two rules would pass the leadership back and forth.

use crate::Running;
use std::{cmp::Reverse, time::Duration};

/// The sync latency from which a disk counts as slow.
pub(crate) const SLOW_MS: u64 = 100;
/// How many times faster than a slow disk another disk must be to justify a handover.
const FASTER_FACTOR: u64 = 4;
/// How long a voter must have been healthy to take over by priority.
const STABLE_FOR_PRIORITY: Duration = Duration::from_secs(10);

/// Why the leader transfers the leadership.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[allow(missing_docs, reason = "each message explains its variant and fields")]
pub enum Handover {
    #[error("this member's disk takes {own_ms} ms to sync the WAL, and the successor's {other_ms} ms")]
    SlowDisk { own_ms: u64, other_ms: u64 },
    #[error("this member's --leader-priority is {own}, and the successor's {other}")]
    Priority { own: i64, other: i64 },
}

/// A healthy voter with autopilot.
pub(crate) struct Candidate<'a> {
    pub(crate) id: u64,
    pub(crate) state: &'a Running,
    pub(crate) healthy_for: Duration,
}

/// Returns the successor's id and the reason, if the leader should transfer the leadership to one of the
/// `candidates`.
pub(crate) fn choose(leader: &Running, candidates: &[Candidate<'_>]) -> Option<(u64, Handover)> {
    let would_be_deposed = |voter: &Running| {
        could_depose(leader, voter) || candidates.iter().any(|other| could_depose(other.state, voter))
    };
    let is_preferred =
        |voter: &Running| voter.priority > leader.priority && !voter.is_demoted && !would_be_deposed(voter);
    let next = candidates
        .iter()
        .filter(|voter| voter.healthy_for >= STABLE_FOR_PRIORITY && is_preferred(voter.state))
        .max_by_key(|voter| (voter.state.priority, Reverse(voter.state.sync_ms)))?;
    Some((next.id, Handover::Priority { own: leader.priority, other: next.state.priority }))
}

/// Whether the rule for slow disks would move the leadership from `leader` to `voter`, if the network between
/// them took no time. False if a latency is unknown.
fn could_depose(voter: &Running, leader: &Running) -> bool {
    voter
        .sync_ms
        .zip(leader.sync_ms)
        .is_some_and(|(sync_ms, leader_ms)| is_clearly_faster(sync_ms, 0, leader_ms))
}

/// Whether the leader's disk is slow at `leader_ms`, and a voter whose disk takes `sync_ms` would serve much
/// faster. The voter's `round_trip_ms` counts against it, since the leader's clients would pay that for each
/// call.
pub(crate) fn is_clearly_faster(sync_ms: u64, round_trip_ms: u64, leader_ms: u64) -> bool {
    sync_ms < SLOW_MS && leader_ms >= SLOW_MS && leader_ms >= (sync_ms + round_trip_ms) * FASTER_FACTOR
}
