//! Which voter should lead. Priority never chooses one that the rule for disks would depose, so the two do not alternate.

use crate::Running;
use std::{cmp::Reverse, time::Duration};

/// Syncs of this latency are slow.
const SLOW_MS: u64 = 100;
/// A disk that is not slow is clearly faster at this factor.
const FASTER: u64 = 4;
/// How long a successor must have been healthy: briefly if clients suffer meanwhile.
const STABLE_FOR_DISK: Duration = Duration::from_secs(2);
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

pub(crate) fn choose(own: &Running, others: &[Candidate<'_>]) -> Option<(u64, Handover)> {
    let best = |stable: Duration, is_fit: &dyn Fn(&Running) -> bool| {
        let fit = others.iter().filter(|other| other.healthy_for >= stable && !other.state.is_demoted);
        fit.filter(|other| is_fit(other.state))
            .max_by_key(|other| (other.state.priority, Reverse(other.state.sync_ms)))
    };
    if let Some(next) = best(STABLE_FOR_DISK, &|other| is_faster(other, own)) {
        return Some((next.id, Handover::SlowDisk { own_ms: own.sync_ms?, other_ms: next.state.sync_ms? }));
    }
    let all = || others.iter().map(|other| other.state).chain([own]);
    let is_preferred =
        |next: &Running| next.priority > own.priority && !all().any(|other| is_faster(other, next));
    let next = best(STABLE_FOR_PRIORITY, &is_preferred)?;
    Some((next.id, Handover::Priority { own: own.priority, other: next.state.priority }))
}

fn is_faster(one: &Running, than: &Running) -> bool {
    let latencies = one.sync_ms.zip(than.sync_ms);
    latencies.is_some_and(|(fast, slow)| fast < SLOW_MS && slow >= SLOW_MS.max(fast * FASTER))
}
