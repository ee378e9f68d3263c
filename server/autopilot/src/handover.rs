//! Chooses the voter to which the leader hands over, if any.
//!
//! There are two rules, and the first wins: a leader with a slow disk yields to a voter with a clearly faster one, and
//! any leader yields to a voter with a higher `--leader-priority`. The priority rule never chooses a voter that the
//! disk rule would depose, so the two rules do not pass the leadership back and forth.

use crate::Running;
use std::{cmp::Reverse, time::Duration};

/// The sync latency from which a disk counts as slow.
const SLOW_MS: u64 = 100;
/// How many times faster than a slow disk another disk must be to justify a handover.
const FASTER_FACTOR: u64 = 4;
/// How long a voter must have been healthy to relieve a slow leader. Short, because clients suffer meanwhile.
const STABLE_FOR_DISK: Duration = Duration::from_secs(2);
/// How long a voter must have been healthy to take over by priority.
const STABLE_FOR_PRIORITY: Duration = Duration::from_secs(10);

/// Why the leader hands over.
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

/// Returns the successor's id and the reason, if the leader should hand over to one of the `candidates`.
pub(crate) fn choose(leader: &Running, candidates: &[Candidate<'_>]) -> Option<(u64, Handover)> {
    choose_by_disk(leader, candidates).or_else(|| choose_by_priority(leader, candidates))
}

fn choose_by_disk(leader: &Running, candidates: &[Candidate<'_>]) -> Option<(u64, Handover)> {
    let next = best(candidates, STABLE_FOR_DISK, |voter| is_clearly_faster(voter, leader))?;
    Some((next.id, Handover::SlowDisk { own_ms: leader.sync_ms?, other_ms: next.state.sync_ms? }))
}

fn choose_by_priority(leader: &Running, candidates: &[Candidate<'_>]) -> Option<(u64, Handover)> {
    let would_be_deposed = |voter: &Running| {
        is_clearly_faster(leader, voter)
            || candidates.iter().any(|other| is_clearly_faster(other.state, voter))
    };
    let is_preferred = |voter: &Running| voter.priority > leader.priority && !would_be_deposed(voter);
    let next = best(candidates, STABLE_FOR_PRIORITY, is_preferred)?;
    Some((next.id, Handover::Priority { own: leader.priority, other: next.state.priority }))
}

/// Picks the eligible candidate with the highest priority, and then the lowest sync latency.
fn best<'a>(
    candidates: &'a [Candidate<'a>],
    min_healthy: Duration,
    meets_rule: impl Fn(&Running) -> bool,
) -> Option<&'a Candidate<'a>> {
    let is_eligible = |voter: &&Candidate<'_>| {
        voter.healthy_for >= min_healthy && !voter.state.is_demoted && meets_rule(voter.state)
    };
    candidates
        .iter()
        .filter(is_eligible)
        .max_by_key(|voter| (voter.state.priority, Reverse(voter.state.sync_ms)))
}

/// Whether `other` has a slow disk, and `member` has a much faster one that is not slow. False if a latency is unknown.
fn is_clearly_faster(member: &Running, other: &Running) -> bool {
    let Some(member_ms) = member.sync_ms else { return false };
    let Some(other_ms) = other.sync_ms else { return false };
    member_ms < SLOW_MS && other_ms >= SLOW_MS && other_ms >= member_ms * FASTER_FACTOR
}
