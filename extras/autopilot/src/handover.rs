//! Chooses the voter with a higher `--leader-priority` to which the leader transfers the leadership, if any.
//!
//! The successor is never a voter that the [rule for slow disks](oxetcd_leadership::SlowLeader) would depose. Otherwise
//! the two rules would pass the leadership back and forth.

use crate::Running;
use oxetcd_leadership::{Handover, is_clearly_faster};
use std::{cmp::Reverse, time::Duration};

/// How long a voter must have been healthy to take over by priority.
const STABLE_FOR_PRIORITY: Duration = Duration::from_secs(10);
/// The same for a voter that relieves an arbiter: two healthy rounds in a row.
const STABLE_FOR_ARBITER: Duration = Duration::from_secs(1);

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
        .filter(|voter| {
            voter.healthy_for >= required_health(leader, voter.state) && is_preferred(voter.state)
        })
        .max_by_key(|voter| (voter.state.priority, Reverse(voter.state.sync_ms)))?;
    Some((next.id, Handover::Priority { own: leader.priority, other: next.state.priority }))
}

/// How long `voter` must have been healthy to take over from `leader`.
///
/// A negative priority marks an *arbiter*, a member that should lead only while no other can. Every call is slow
/// while it leads, so it waits only briefly. That cannot cause flapping: the successor is no arbiter, so it waits
/// the full time, and no transfer by priority leads back to the arbiter.
fn required_health(leader: &Running, voter: &Running) -> Duration {
    if leader.priority < 0 && voter.priority >= 0 { STABLE_FOR_ARBITER } else { STABLE_FOR_PRIORITY }
}

/// Whether the rule for slow disks would move the leadership from `leader` to `voter`, if the network between
/// them took no time. False if a latency is unknown.
fn could_depose(voter: &Running, leader: &Running) -> bool {
    voter
        .sync_ms
        .zip(leader.sync_ms)
        .is_some_and(|(sync_ms, leader_ms)| is_clearly_faster(sync_ms, 0, leader_ms))
}
